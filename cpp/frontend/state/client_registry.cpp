#include "frontend/state/client_registry.hpp"

#include <algorithm>

#include "base/mutant.hpp"

namespace kvcluster::frontend {

void ClientRegistry::add(ClientState& client, Describe describe_client) {
  client.client_id = ids_.of(client.id);
  clients_.emplace(client.id, &client);
  descriptions_.emplace(client.id, std::move(describe_client));
}

void ClientRegistry::add_stream(ClientState& client) {
  if (mutated(Mutant::kClientIdChangesAtMove)) return;
  client.client_id = ClientIds::of_stream(client.stream.proxy, client.stream.number);
  streams_.insert_or_assign({client.client_id, client.stream.epoch}, &client);
}

Result<ClientState*> ClientRegistry::find(std::int64_t client_id) const {
  const auto after = streams_.upper_bound({client_id, UINT64_MAX});
  if (after != streams_.begin() && std::prev(after)->first.first == client_id)
    return std::prev(after)->second;
  if (ClientIds::is_of_stream(client_id)) return nullptr;
  const auto connection = ids_.local_connection(client_id);
  if (!connection) return std::unexpected(connection.error());
  const auto found = clients_.find(*connection);
  return found != clients_.end() && found->second->client_id == client_id ? found->second : nullptr;
}

void ClientRegistry::remove(std::uint64_t connection) {
  const ClientState* const client = clients_.at(connection);
  const auto stream = streams_.find({client->client_id, client->stream.epoch});
  if (stream != streams_.end() && stream->second == client) streams_.erase(stream);
  clients_.erase(connection);
  descriptions_.erase(connection);
}

std::string ClientRegistry::describe(std::uint64_t connection) const {
  return descriptions_.at(connection)();
}

void ClientRegistry::extend_pause(ClientPause pause) {
  if (pause_) pause.until = std::max(pause.until, pause_->until);
  pause_ = pause;
}

}  // namespace kvcluster::frontend
