// The connections of this node, as the CLIENT commands see them, and the memory that they share.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/memory_share.hpp"
#include "frontend/state/client_ids.hpp"
#include "frontend/state/client_state.hpp"

namespace kvcluster::frontend {

// An active CLIENT PAUSE. It delays writes, or every command if `all` is set.
struct ClientPause {
  Instant until{};
  bool all = false;
};

class ClientRegistry {
 public:
  // Returns the line of CLIENT LIST.
  using Describe = std::function<std::string()>;

  explicit ClientRegistry(ClientIds ids) : ids_(ids) {}

  // A connection is registered for its lifetime.
  void add(ClientState& client, Describe describe_client);
  void remove(std::uint64_t connection);
  // Gives the client the ID of its stream. Requires: `client.stream` is set.
  void add_stream(ClientState& client);
  // Returns the client with this ID, or nullptr if it has gone.
  // Errors: see ClientIds::local_connection().
  [[nodiscard]] Result<ClientState*> find(std::int64_t client_id) const;
  // By connection id.
  [[nodiscard]] const std::map<std::uint64_t, ClientState*>& all() const { return clients_; }
  // Returns the line of CLIENT LIST. Requires: the connection exists.
  [[nodiscard]] std::string describe(std::uint64_t connection) const;
  [[nodiscard]] ClientIds& ids() { return ids_; }

  // CLIENT KILL. Clients closes the socket after the current command.
  void kill(std::uint64_t connection) { killed_.push_back(connection); }
  [[nodiscard]] std::vector<std::uint64_t> take_killed() { return std::exchange(killed_, {}); }

  // CLIENT PAUSE. As in Redis, a second pause never shortens the first. It cannot weaken the
  // first either, because a pause of all commands also delays CLIENT PAUSE.
  void extend_pause(ClientPause pause);
  void end_pause() { pause_.reset(); }
  [[nodiscard]] const std::optional<ClientPause>& pause() const { return pause_; }

  // The memory used by the requests and replies of all clients.
  [[nodiscard]] const MemoryShare::Total& memory() const { return memory_; }

 private:
  ClientIds ids_;
  std::map<std::uint64_t, ClientState*> clients_;
  // By client ID and epoch. A stream that moves to the same node briefly has two connections.
  std::map<std::pair<std::int64_t, std::uint64_t>, ClientState*> streams_;
  std::map<std::uint64_t, Describe> descriptions_;
  std::vector<std::uint64_t> killed_;
  std::optional<ClientPause> pause_;
  MemoryShare::Total memory_ = std::make_shared<std::size_t>(0);
};

}  // namespace kvcluster::frontend
