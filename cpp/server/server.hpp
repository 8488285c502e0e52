// A cluster node that runs in this process. It owns a data directory, listeners and threads
// (event loop, WAL writer, checkpointer and watchdog). There is no global state, so one process can
// run several servers with different data directories.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/result.hpp"
#include "base/time.hpp"
#include "frontend/node_view.hpp"
#include "settings/node_options.hpp"

namespace kvcluster::server {

// The fields of KV.HASH FULL.
struct StateHash {
  Index index;
  Digest state;
  std::uint64_t keys = 0;
};

// Checks the version of the storage library, as a start does. Errors: kVersionMismatch.
[[nodiscard]] Status check_storage_library();

// Thread-safety: all methods are thread-safe, but must not race with the destructor.
class Server {
 public:
  // Opens and recovers the data directory, binds the listeners and starts the threads. The node
  // then forms or joins its cluster in the background. If a request is stuck (watchdog.hpp), the
  // node logs it and calls `exit_process`, unless that is empty. The function must not return.
  // Errors: kInvalidArgument (options), kBusy (data directory or port in use), kWrongIdentity,
  // kVersionMismatch, kCorruption, kDiskFull, kIo.
  [[nodiscard]] static Result<std::unique_ptr<Server>> start(
      settings::NodeOptions options, std::function<void()> exit_process = {});

  // Calls stop_now().
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // Shuts down gracefully: transfers leadership (waiting up to about a second), completes pending
  // requests where possible and joins the threads. Does nothing if the node has already stopped.
  void stop();
  // Starts a graceful shutdown without waiting for it, for example in response to a signal.
  void request_stop();
  // Stops without transferring leadership or sending replies. Acknowledged writes remain durable.
  void stop_now();
  // Blocks until the node has stopped or failed.
  void wait();
  // Like wait(), but returns false if the node is still running after `timeout`.
  [[nodiscard]] bool wait_for(std::chrono::milliseconds timeout);

  [[nodiscard]] bool running() const;
  // Returns the fatal error that stopped the node, if any, such as a failed write or sync.
  [[nodiscard]] std::optional<Error> failed() const;

  // The bound ports. http_port() is 0 if HTTP is disabled.
  [[nodiscard]] std::uint16_t client_port() const;
  [[nodiscard]] std::uint16_t peer_port() const;
  [[nodiscard]] std::uint16_t http_port() const;
  // Describes the bound addresses, such as "clients and peers on 127.0.0.1:9001".
  [[nodiscard]] const std::string& listeners() const;
  [[nodiscard]] const settings::NodeOptions& options() const;

  // These run on the event loop between its iterations, so their results are consistent. why()
  // returns the diagnosis that KV.WHY reports. Errors: kClosed.
  [[nodiscard]] Result<frontend::NodeStatus> status() const;
  [[nodiscard]] Result<std::string> why() const;
  // Returns what /readyz reports. A node that has stopped is not ready.
  [[nodiscard]] bool is_ready() const;
  // Returns the fields of KV.STATUS as JSON. Errors: kClosed.
  [[nodiscard]] Result<std::string> status_json() const;
  // Blocks the event loop while it reads all data.
  // Errors: kClosed, kCorruption, kUnavailable (the node has not joined a cluster yet).
  [[nodiscard]] Result<StateHash> state_hash() const;
  // Transfers leadership to `to`, or to the best follower for kNoNode. Does nothing on a follower.
  void transfer_leadership(NodeId to);
  // Reopens the log file and reloads the TLS certificate and the password file.
  void reload();

 private:
  struct Impl;
  explicit Server(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvcluster::server
