#include "frontend/clients/connected_client.hpp"

#include <utility>

namespace kvcluster::frontend {

ConnectedClient::ConnectedClient(std::uint64_t id, std::unique_ptr<Socket> accepted, Parts& parts)
    : socket(std::move(accepted)),
      connection(
          id, socket->remote(), parts, socket->output(), [this] { return socket->has_hung_up(); },
          socket->local()),
      address(socket->source()),
      connection_memory(parts.registry.memory()),
      authenticated(connection.client().authenticated) {
  connection_memory.set(connection.memory_bytes());
  set_limits(parts.view.options());
}

// Before AUTH, the input limit exceeds the parser's, so that an oversized command gets a protocol
// error from the parser. After AUTH, the shared client memory limit applies instead.
void ConnectedClient::set_limits(const settings::NodeOptions& options) const {
  const settings::ClientLimits& limits = options.client_limits;
  socket->set_limits(authenticated ? SIZE_MAX : 4 * limits.max_unauthenticated_bytes,
                     limits.idle_timeout);
}

}  // namespace kvcluster::frontend
