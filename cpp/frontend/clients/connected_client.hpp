// The state of one client: its socket, Connection and resource usage.
//
// Thread-safety: not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "base/memory_share.hpp"
#include "frontend/connection/connection.hpp"
#include "frontend/handler/parts.hpp"
#include "frontend/socket.hpp"
#include "settings/node_options.hpp"

namespace kvcluster::frontend {

struct ConnectedClient {
  ConnectedClient(std::uint64_t id, std::unique_ptr<Socket> accepted, Parts& parts);

  // Passes the limits that depend on `options` and `authenticated` to the socket.
  void set_limits(const settings::NodeOptions& options) const;
  [[nodiscard]] std::size_t memory_bytes() const {
    return socket->memory_bytes() + connection_memory.bytes() +
           connection.queue().referenced_bytes();
  }

  std::unique_ptr<Socket> socket;
  Connection connection;
  std::string address;  // Socket::source()
  MemoryShare connection_memory;
  std::uint64_t last_used = 0;  // logical time of the last input, for LRU eviction
  bool authenticated;           // as of the last after_progress()
  Flow flow = Flow::kReading;
  Instant last_input_at = connection.client().connected_at;
  bool awaits_hang_up = false;    // see OutageHandler::await_hang_up()
  bool resume_scheduled = false;  // input is paused until Clients::poll() resumes it
  bool has_new_messages = false;  // since the output limit was last checked
  bool was_blocked = false;       // blocked on a key, as of the last after_progress()
};

// Interface to the owner of a node's clients.
class ClientHost {
 public:
  // Returns nullptr if the client has disconnected.
  [[nodiscard]] virtual ConnectedClient* find(std::uint64_t id) = 0;
  // Must be called after the client's Connection has run. May close this client and others.
  virtual void after_progress(ConnectedClient& client) = 0;
  virtual void close(ConnectedClient& client) = 0;

 protected:
  ~ClientHost() = default;
};

}  // namespace kvcluster::frontend
