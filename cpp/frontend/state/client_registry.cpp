#include "frontend/state/client_registry.hpp"

#include <algorithm>

namespace kvcluster::frontend {

void ClientRegistry::add(ClientState& client, Describe describe_client) {
  clients_.emplace(client.id, &client);
  descriptions_.emplace(client.id, std::move(describe_client));
}

void ClientRegistry::remove(std::uint64_t connection) {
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
