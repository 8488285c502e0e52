#include "frontend/client_registry.hpp"

#include <algorithm>

#include "frontend/connection/connection.hpp"

namespace kvcluster::frontend {

void ClientRegistry::add(const Connection& connection, ClientState& client) {
  clients_.emplace(client.id, &client);
  connections_.emplace(client.id, &connection);
}

void ClientRegistry::remove(std::uint64_t connection) {
  clients_.erase(connection);
  connections_.erase(connection);
}

std::string ClientRegistry::describe(std::uint64_t connection) const {
  return connections_.at(connection)->describe();
}

void ClientRegistry::extend_pause(ClientPause pause) {
  const ClientPause previous = pause_.value_or(ClientPause{});
  pause_ = {.until = std::max(pause.until, previous.until), .all = pause.all || previous.all};
}

}  // namespace kvcluster::frontend
