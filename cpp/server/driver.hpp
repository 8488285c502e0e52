// The server's event loop. Each iteration runs the ready socket handlers and then Node::iterate().
// Its requests share one WAL write, one frame per peer and one socket write per client.
//
// Thread-safety: the event loop only, except for post().
#pragma once

#include <asio/executor_work_guard.hpp>
#include <asio/io_context.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "frontend/clients/clients.hpp"
#include "frontend/local_node.hpp"
#include "net/flush_queue.hpp"
#include "net/http_server.hpp"
#include "net/listener.hpp"
#include "net/peer_tls.hpp"
#include "node/election_log.hpp"
#include "node/node.hpp"
#include "server/certificates.hpp"
#include "server/logging/node_log.hpp"
#include "server/membership.hpp"
#include "server/workers.hpp"
#include "settings/node_options.hpp"

namespace kvcluster::server {

class Driver final : public frontend::LocalNode, node::Machine, node::Observer {
 public:
  // Recovers the data directory and binds the listeners. Server::start() lists the errors.
  [[nodiscard]] static Result<std::unique_ptr<Driver>> open(settings::NodeOptions options);
  ~Driver() override;
  Driver(const Driver&) = delete;
  Driver& operator=(const Driver&) = delete;

  // Runs the event loop until the node stops or fails. Server::start() describes `exit_process`.
  void run(std::function<void()> exit_process);
  // Schedules `task` on the event loop. It does not run if the loop has exited. Thread-safe.
  void post(std::function<void()> task);
  // Runs the tasks that were still queued when run() returned.
  void run_remaining_tasks();

  [[nodiscard]] node::Node& node() override { return node_; }
  [[nodiscard]] const frontend::Parts& parts() const { return clients_.parts(); }

  // Reopens the log file and reloads the TLS certificate and the password file.
  void reload();

  // The ports bound by open(). http_port() is 0 if HTTP is disabled.
  [[nodiscard]] std::uint16_t client_port() const { return client_port_; }
  [[nodiscard]] std::uint16_t peer_port() const { return peer_port_; }
  [[nodiscard]] std::uint16_t http_port() const { return http_port_; }
  // Requires: run() has not been called.
  [[nodiscard]] std::string describe_listeners() const;

  // frontend::NodeView (driver_status.cpp). now() and wall() also implement node::Machine.
  [[nodiscard]] const settings::NodeOptions& options() const override { return options_; }
  [[nodiscard]] frontend::NodeStatus status() const override;
  [[nodiscard]] frontend::NodeActivity activity() const override;
  [[nodiscard]] frontend::ProcessUsage process_usage() const override;
  [[nodiscard]] Bytes random_bytes(std::size_t count) override;
  [[nodiscard]] std::string why() const override;
  [[nodiscard]] const std::string& client_address() const override { return client_address_; }
  [[nodiscard]] Instant now() const override;
  [[nodiscard]] WallMillis wall() const override;
  void change_options(const settings::NodeOptions& options) override;
  [[nodiscard]] Status join(const std::string& addresses, NodeId replaces) override;
  void request_stop() override {
    post([this] { node_.stop(); });
  }

 private:
  Driver(settings::NodeOptions options, std::shared_ptr<NodeLog> log,
         const Membership::Random& random, const raft::Incarnation& fresh_incarnation);

  [[nodiscard]] Status listen();
  [[nodiscard]] Status listen_for_http();
  // Sets the advertised addresses, and logs the bound ones.
  void announce();

  // node::Machine, node::Observer
  [[nodiscard]] Result<std::uint64_t> free_disk_bytes() const override;
  [[nodiscard]] std::size_t nodes_on_disk() const override { return nodes_on_disk_; }
  [[nodiscard]] std::uint64_t take_page_faults() override;
  [[nodiscard]] Duration processor_time() const override;
  [[nodiscard]] std::uint64_t peer_bytes() const override {
    return flush_queue_.peer_traffic.in.bytes + flush_queue_.peer_traffic.out.bytes;
  }
  void on_replica_start(const raft::Restored& restored) override;
  void on_trace(const std::vector<raft::Trace>& trace, const raft::Core& core) override;
  void on_iteration(const replica::Replica& replica) override;
  void on_busy() override;

  // frontend::LocalNode
  [[nodiscard]] const node::Node& node() const override { return node_; }
  [[nodiscard]] const node::Peers& peers() const override { return membership_.peers(); }
  [[nodiscard]] std::string peer_address() const override { return peer_address_; }

  void iterate();
  void wait_and_drain();
  // Runs ready handlers, and returns the time that they took.
  Duration drain();
  void poll_http(bool probes_only);
  [[nodiscard]] bool is_alone() const;
  // Marks a new directory if the node has --delete-at-stop, and makes any other one durable.
  [[nodiscard]] Status decide_persistence();
  void keep_data();
  void on_redis_file_changed(const std::string& path, bool is_stale);
  // Records the latency of any WAL syncs since the last call.
  void record_sync_latency();

  settings::NodeOptions options_;
  std::size_t nodes_on_disk_ = 1;
  std::uint64_t page_faults_ = 0;          // at the last take_page_faults()
  std::uint64_t startup_page_faults_ = 0;  // on another thread; they reveal a cold checkpoint
  std::shared_ptr<NodeLog> log_;
  node::ElectionLog election_log_;

  asio::io_context io_{1};
  asio::executor_work_guard<asio::io_context::executor_type> work_{io_.get_executor()};
  net::FlushQueue flush_queue_;
  // HTTP has its own event queue, so that health checks can be served during a long request.
  asio::io_context http_io_{1};
  net::FlushQueue http_flush_queue_;
  Instant next_http_poll_{};
  bool polling_http_ = false;
  std::shared_ptr<const net::PeerTls> peer_tls_;
  std::unique_ptr<Certificates> certificates_;          // null if client TLS is disabled
  std::unique_ptr<net::FileWatcher> password_watcher_;  // null without a password file
  std::unique_ptr<net::FileWatcher> redis_watcher_;     // null without files of Redis
  std::string changed_redis_file_;

  frontend::Clients clients_;
  Membership membership_;
  Workers workers_;
  node::Node node_;
  node::LogCounters last_log_counters_;

  std::unique_ptr<net::Listener> client_listener_;  // null once the node is stopping
  std::unique_ptr<net::Listener> peer_listener_;    // null without --peer-port
  std::unique_ptr<net::HttpServer> http_;
  bool listens_locally_ = false;
  std::uint16_t client_port_ = 0;
  std::uint16_t peer_port_ = 0;
  std::uint16_t http_port_ = 0;
  std::string client_address_;
  std::string peer_address_;
};

}  // namespace kvcluster::server
