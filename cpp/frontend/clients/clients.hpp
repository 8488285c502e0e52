// The entry point of the frontend. It owns the clients, each with a Socket and a Connection.
//
// In each iteration of the event loop, the pipelines parse their input into batch(), and the caller
// runs poll(). The node then takes the batch, passes each completion to complete(), and flushes
// once per client. If a completion unblocks a pipeline, its remaining input is parsed in the next
// iteration.
//
// Clients share a connection limit and a memory limit. At either, the largest consumer is evicted.
//
// The frontend uses no sockets, clocks or threads, so the simulator runs the same code as the
// server. Thread-safety: none.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "frontend/acl/password_history.hpp"
#include "frontend/admin/eviction_arguments.hpp"
#include "frontend/clients/client_log.hpp"
#include "frontend/clients/connections_by_address.hpp"
#include "frontend/clients/outage_handler.hpp"
#include "frontend/clients/probe_reporter.hpp"
#include "frontend/clients/proxy_link.hpp"
#include "frontend/clients/rdb_transfers.hpp"
#include "frontend/clients/subscribers.hpp"
#include "frontend/clients/waiting_clients.hpp"
#include "frontend/presence/presence.hpp"
#include "node/ports.hpp"

namespace kvcluster::frontend {

class Clients final : public node::Clients, ClientHost {
 public:
  // Requires: the arguments outlive this object, and view.options() is already initialized.
  Clients(NodeView& view, node::EventLog& log, ClientIds ids = {});
  ~Clients();
  Clients(const Clients&) = delete;
  Clients& operator=(const Clients&) = delete;

  // --- Events of the sockets. Each may destroy any socket, including the caller.

  // Returns the connection ID for the socket's other events.
  std::uint64_t accept(std::unique_ptr<Socket> socket);
  // Tries to make room for a client whose Socket::source() is `address`, by evicting another
  // client. Returns false if the new client must be rejected.
  [[nodiscard]] bool evict_for(const std::string& address);
  [[nodiscard]] bool is_full() const {
    return clients_.size() >= view_.options().client_limits.max_connections;
  }
  // Admits a stream of a ProxyLink, or returns the last output for it.
  [[nodiscard]] std::optional<Bytes> refusal_for(const std::string& remote,
                                                 const std::string& source);
  // Returns the answer to a probe on a ProxyLink.
  [[nodiscard]] Bytes probe_report() { return probes_.report(client_check(), drain_.has_value()); }
  // Receives all unconsumed input, and returns the number of bytes consumed.
  [[nodiscard]] std::size_t on_input(std::uint64_t id, BytesView bytes);
  // Called when the client has hung up and no input awaits another on_input().
  // Returns false if no replies remain, in which case the socket must close.
  [[nodiscard]] bool on_end_of_input(std::uint64_t id);
  // Called when all output has been sent or discarded while the flow is not kReading.
  void on_drained(std::uint64_t id);
  void on_closed(std::uint64_t id);
  // Returns true if the client is waiting for a reply, messages or key changes.
  [[nodiscard]] bool is_waiting(std::uint64_t id);

  // --- The event loop.

  // Does the work that is due, and returns the messages to send to peers. Must be called before
  // each Node::iterate(), and no later than next_poll().
  [[nodiscard]] std::vector<replica::Outgoing> poll(Instant now);
  [[nodiscard]] Instant next_poll() const;
  // Records the time and announces any leader change. Called before each batch of completions.
  void begin_replies();
  // Tells the proxies that long work delays the answers to their probes. May be called from within
  // any other method.
  void announce_busy();
  // These update the statistics of LATENCY, INFO and /metrics.
  void record_iteration(Instant begin, Instant end);
  void record_wal_sync(Duration elapsed);
  // Applies the new NodeView::options() after CONFIG SET.
  void options_changed();

  // node::Clients. Completions for closed connections are dropped.
  [[nodiscard]] replica::RequestBatch& batch() override { return parts_.batch; }
  void complete(replica::Completion&& completion) override;
  [[nodiscard]] bool has_unread_replies(std::uint64_t id) const override;
  [[nodiscard]] replica::ClientWait client_wait(std::uint64_t id) const override;
  [[nodiscard]] bool wants_reply(std::uint64_t request, bool is_optional) const override;
  [[nodiscard]] bool has_tracking_clients() const override {
    return parts_.listeners.watches.has_tracking();
  }
  [[nodiscard]] std::optional<kv::QuotaSettings> quota_of(NodeId member) const override;
  [[nodiscard]] bool is_bound(BytesView name) const override {
    return parts_.bounds.contains(name);
  }
  void on_entries_applied() override { waiting_.on_entries_applied(); }
  [[nodiscard]] bool has_blocked_clients() const override { return !parts_.key_waits.empty(); }
  void notify(const node::AppliedEvents& events) override;
  [[nodiscard]] bool stop_reading() override;
  [[nodiscard]] std::size_t pending_replies() const override;
  void close_all() override;

  void set_users_file(UsersFile file) { parts_.access.set_file(std::move(file)); }
  [[nodiscard]] PasswordHistory& passwords() { return passwords_; }
  [[nodiscard]] Presence& presence() { return parts_.presence; }
  [[nodiscard]] const MemoryShare::Total& memory_total() const { return parts_.registry.memory(); }
  [[nodiscard]] const Parts& parts() const { return parts_; }
  // Returns the users as this node has applied them.
  [[nodiscard]] const AccessControl& access() {
    parts_.access.refresh(view_.state());
    return parts_.access;
  }

  // Called once, when a stopping node must no longer accept connections.
  std::function<void()> on_stop_accepting = [] {};
  // Returns the error with which to reject a client at this host:port, or "" to admit it.
  std::function<BytesView(const std::string&)> denial_for = [](auto&) { return BytesView(); };
  // Returns how the node verifies TLS clients, or "" if it has no TLS.
  std::function<BytesView()> client_check = [] { return BytesView(); };

 private:
  // How often unauthenticated connections are checked for the handshake timeout.
  static constexpr Duration kHandshakeCheckInterval = std::chrono::seconds(1);

  // The clients that a stopping node has not yet disconnected.
  struct Drain {
    std::vector<std::uint64_t> remaining;
    std::size_t batch_size = 0;
    Instant deadline;  // see kDrainGrace
  };

  // The requests that a closed connection had in flight. They count as client memory until the
  // first of them completes. The node may discard them silently, so they also have a deadline.
  struct Orphaned {
    std::size_t bytes = 0;
    Instant deadline;
  };
  using OrphanedRequests = std::map<std::uint64_t, Orphaned>;  // by connection

  // ClientHost
  [[nodiscard]] ConnectedClient* find(std::uint64_t id) override;
  void after_progress(ConnectedClient& client) override;
  void close(ConnectedClient& client) override;

  void close_killed();
  void become_link(ConnectedClient& client);
  void poll_links(Instant now);
  void resume_paused(Instant now);

  // client_eviction.cpp
  void close_at_limit(ConnectedClient& client, LimitKind limit, BytesView detail);
  // Returns false if there are none.
  bool close_unused_links();
  void make_room_for_link();
  [[nodiscard]] bool is_over_memory_limit();
  void evict_largest();
  void evict_to_fit(std::uint64_t id, const kv::Reply& reply);
  void release_orphaned(OrphanedRequests::iterator requests);
  [[nodiscard]] ConnectedClient* oldest_unauthenticated();
  void close_expired_handshakes(Instant now);

  NodeView& view_;
  Parts parts_;
  ClientLog log_;
  PasswordHistory passwords_;
  EvictionArguments arguments_;
  ProbeReporter probes_{parts_};
  WaitingClients waiting_{*this, parts_};
  RdbTransfers rdb_transfers_{*this, view_, parts_.stats.limit_hits};
  Subscribers subscribers_{*this, parts_, log_};
  OutageHandler outages_{*this, parts_, subscribers_, log_};

  // Ordered, so that the simulator is deterministic.
  std::map<std::uint64_t, ProxyLink> links_;
  std::map<std::uint64_t, std::unique_ptr<ConnectedClient>> clients_;
  absl::flat_hash_map<std::uint64_t, ConnectedClient*> by_id_;  // a faster index of clients_
  ConnectionsByAddress by_address_;
  OrphanedRequests orphaned_;
  std::uint64_t lru_clock_ = 0;
  std::uint64_t oversized_client_ = 0;          // caches the search in is_over_memory_limit()
  std::vector<std::uint64_t> unauthenticated_;  // oldest first; may contain outdated IDs
  Instant next_link_check_{};
  Instant next_busy_announcement_{};
  Instant next_handshake_check_ = Instant::max();
  std::set<std::pair<Instant, std::uint64_t>> paused_;  // by the time at which they resume
  // The batch may still contain requests of a closed connection, so the node learns of the close
  // only after its next iteration.
  std::vector<std::uint64_t> closed_since_poll_;
  std::vector<std::uint64_t> closed_before_poll_;
  std::optional<Drain> drain_;
};

}  // namespace kvcluster::frontend
