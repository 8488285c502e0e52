// Does the work for clients that is triggered by applied entries or by timers:
//
// - Retries blocked commands, such as BLPOP, when their keys change, and times them out.
// - Pushes key changes to watchers. A watcher is a connection that uses KV.WATCH or CLIENT
//   TRACKING. It is unrelated to the WATCH command of transactions.
// - Confirms pops. With --return-pops, the cluster requeues a popped element unless this node
//   confirms, in a log entry, that the pop was delivered. A pop counts as delivered once its reply
//   is written to the socket and the client sends more input or a grace period ends.
//   A worker may drop its job if its next request fails, and that request can use any connection.
//   A request that fails in an outage therefore cancels all pending confirmations of this node.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "frontend/clients/connected_client.hpp"
#include "node/applied_events.hpp"

namespace kvcluster::frontend {

class WaitingClients {
 public:
  // The arguments must outlive this object.
  WaitingClients(ClientHost& host, Parts& parts) : host_(host), parts_(parts) {}

  // Does the scheduled work that is due. The caller must poll again no later than next_poll().
  void poll(Instant now);
  [[nodiscard]] Instant next_poll() const {
    return serve_scheduled_ ? Instant{} : std::min(wait_deadline_, push_deadline_);
  }

  // Propagates ACL changes to connections, notifies watchers and retries blocked commands.
  void on_entries_applied();
  // Retries the commands that are blocked on the keys in `events`.
  void on_keys_changed(const node::AppliedEvents& events);
  // Schedules a check if there is a blocked command, a watcher or an unconfirmed pop. Cheap enough
  // to call after every command.
  void schedule_wait_check();
  // Schedules one pass that offers available elements to blocked clients.
  void schedule_serve_blocked();
  // Executes pending CLIENT UNBLOCK commands.
  void unblock();
  // Schedules sending changes to watchers in a later event loop iteration, so that a backlog cannot
  // stall the loop.
  void schedule_push_changes();

  // Adds the client's delivered pops to the next confirmation. The grace period has ended for pops
  // applied before `cutoff`. Does nothing while the client has unsent output.
  void collect_delivered_pops(ConnectedClient& client, Instant cutoff = Instant::max());
  // Retries a failed confirmation, or cancels all confirmations if a client's request failed.
  void on_completion(const replica::Completion& completion);
  // Nonzero while a confirmation is due or in flight.
  [[nodiscard]] std::size_t unconfirmed_pops() const {
    return parts_.registry.with_unconfirmed_pops().size() + delivered_pops_.size() +
           confirming_.size();
  }

 private:
  using ConnectionIds = std::vector<std::uint64_t>;

  // Calls `action` for each open connection and schedules a flush of its output.
  void for_each(const ConnectionIds& connections,
                const std::function<void(CommandPipeline&)>& action);
  // Applies ACL changes to all connections.
  void enforce_users();
  void serve_blocked();
  void confirm_pops();
  void abandon_pops();
  void observe_leader();
  // Notifies watchers, and ends blocked commands that timed out or can no longer be served.
  void check_waits();
  // If `notify_progress` is set, KV.WATCH clients also receive the revision they have reached.
  void push_changes(bool notify_progress);

  ClientHost& host_;
  Parts& parts_;
  // Instant::max() means that nothing is scheduled.
  Instant wait_deadline_ = Instant::max();  // for confirm_pops() and check_waits()
  Instant push_deadline_ = Instant::max();  // for push_changes()
  std::uint64_t push_first_ = 0;            // the connection that is served first
  Instant next_progress_notification_{};
  Instant leader_last_seen_{};
  std::optional<NodeId> observed_leader_;
  Instant confirm_not_before_{};
  Instant last_outage_ = Instant::min();                    // a leader change or a failed request
  std::vector<Index> delivered_pops_;                       // log indexes for the next confirmation
  std::map<std::uint64_t, std::vector<Index>> confirming_;  // in flight, by request ID
  // Next request ID for a confirmation. Confirmations use connection ID 0.
  std::uint16_t next_confirmation_ = 0;
  bool serve_scheduled_ = false;
};

}  // namespace kvcluster::frontend
