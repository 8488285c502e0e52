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
  if (pause_) pause.until = std::max(pause.until, pause_->until);
  pause_ = pause;
}

}  // namespace kvcluster::frontend
