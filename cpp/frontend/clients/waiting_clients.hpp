// Does the work for clients that is triggered by applied entries or by timers:
//
// - Retries blocked commands, such as BLPOP, when their keys change, and times them out.
// - Pushes key changes to watchers. A watcher is a connection that uses KV.WATCH or CLIENT
//   TRACKING. It is unrelated to the WATCH command of transactions.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <set>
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
  // Schedules a check if there is a blocked command or a watcher. Cheap to call per command.
  void schedule_wait_check();
  // Makes the next poll() offer the available elements to blocked clients.
  void schedule_serve_blocked();
  // Executes pending CLIENT UNBLOCK commands.
  void unblock();
  // Delivers the redirected invalidations, which are charged to no connection until then.
  void push_redirected();

 private:
  using ConnectionIds = std::vector<std::uint64_t>;

  // Calls `action` for each open connection and schedules a flush of its output.
  void for_each(const ConnectionIds& connections, const std::function<void(Connection&)>& action);
  // Applies ACL changes to all connections.
  void enforce_users();
  void serve_blocked();
  // Notifies watchers, and ends blocked commands that timed out or can no longer be served.
  void check_waits();
  // Returns the available elements, without those that PopTurns leaves for other nodes.
  [[nodiscard]] std::uint64_t unreserved_elements(const kv::AwaitedKey& key);
  // Each kind of push also does the work of those before it.
  enum class Push : std::uint8_t {
    kWithinBudget,
    kOverdue,   // invalidates all keys of the tracking clients that lag too far
    kProgress,  // tells KV.WATCH clients the revision that they have reached
  };
  void push_changes(Push push);
  // Schedules sending changes to watchers in a later event loop iteration, so that a backlog cannot
  // stall the loop.
  void schedule_push_changes();

  ClientHost& host_;
  Parts& parts_;
  // Instant::max() means that nothing is scheduled.
  Instant wait_deadline_ = Instant::max();  // for check_waits()
  Instant push_deadline_ = Instant::max();  // for push_changes()
  std::uint64_t push_first_ = 0;            // the connection that is served first
  Instant next_progress_notification_{};
  Instant next_overdue_at_{};
  Index next_overdue_;  // becomes KeyWatches::overdue at that time
  bool serve_scheduled_ = false;
  std::set<kv::AwaitedKey> reserved_keys_;  // check_waits() serves them again
};

}  // namespace kvcluster::frontend
