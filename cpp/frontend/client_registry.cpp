#include "frontend/client_registry.hpp"

#include <algorithm>

#include "frontend/command_pipeline.hpp"

namespace kvcluster::frontend {

void ClientRegistry::add(ClientState& client, const CommandPipeline& pipeline) {
  clients_.emplace(client.id, &client);
  pipelines_.emplace(client.id, &pipeline);
}

void ClientRegistry::remove(std::uint64_t connection) {
  clients_.erase(connection);
  pipelines_.erase(connection);
}

std::string ClientRegistry::describe(std::uint64_t connection) const {
  return pipelines_.at(connection)->describe();
}

void ClientRegistry::extend_pause(ClientPause pause) {
  const ClientPause previous = pause_.value_or(ClientPause{});
  pause_ = {.until = std::max(pause.until, previous.until), .all = pause.all || previous.all};
}

}  // namespace kvcluster::frontend
