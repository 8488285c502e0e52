#include "replica/routing/retries.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.hpp"
#include "replica/routing/abandoned_writes.hpp"

namespace kvcluster::replica {

// A leader also queues a write that a peer forwarded. If the leader returned the write to the peer,
// the peer's next write could overtake it.
void Retries::retry(QueuedWrite write) {
  if (!context_.is_leader() && context_.core.leader() != kNoNode &&
      !write.may_be_forwarded(context_.options)) {
    context_.outbox.report_outcome(write.origin, Outcome::kNotLeader);
  } else if (waiting_.all().size() + sent_.size() >= context_.options.max_pending_requests) {
    context_.outbox.refuse(write.origin,
                           kv::Reply::error("TRYAGAIN too many commands are waiting for a leader",
                                            LimitKind::kWaitingRequests));
  } else {
    requeue(std::move(write));
  }
}

void Retries::requeue(QueuedWrite write) {
  KV_CHECK(write.origin.is_local() || context_.is_leader(),
           "only a leader may queue a write from a peer");
  // Without this limit, a write that stalls a leader until an election would depose every leader.
  if (context_.now >= context_.timeouts.extended(write.origin.retry_deadline))
    return context_.outbox.report_outcome(write.origin, Outcome::kNoLeader);
  waiting_.add(std::move(write));
}

// The leader is transferring leadership, overloaded, deposed or unreachable. An immediate retry
// would fail.
void Retries::on_declined(NodeId by, QueuedWrite write) {
  constexpr Duration kBackoff = std::chrono::milliseconds(20);
  if (by == context_.core.leader()) backoff_until_ = context_.now + kBackoff;
  retry(std::move(write));
}

// Long requests extend the wait for a leader that is busy, but not for one that is missing.
Instant Retries::extended_if_led(Instant deadline) const {
  return context_.service.has_leader() ? context_.timeouts.extended(deadline) : deadline;
}

void Retries::expire() {
  const Instant now = context_.now;
  if (now < next_expiry()) return;
  drop_abandoned_writes(context_, unrouted_, waiting_, sent_);
  const bool has_leader = context_.service.has_leader();
  absl::flat_hash_map<std::uint64_t, ClientWait> waits;
  const auto has_expired = [&](const QueuedWrite& write) {
    const Origin& origin = write.origin;
    if (now >= context_.service.unavailable_from()) return true;
    if (now < extended_if_led(write.leader_deadline)) return false;
    if (!origin.is_local()) return true;
    if (has_leader && now >= context_.timeouts.extended(origin.retry_deadline)) return true;
    const auto [wait, is_new] = waits.try_emplace(origin.connection);
    if (is_new) wait->second = context_.options.client_wait(origin.connection);
    if (wait->second == ClientWait::kElection) return true;
    next_client_check_ = now + context_.options.raft.heartbeat_interval;
    return false;
  };
  for (const QueuedWrite& write : waiting_.take_if(has_expired))
    context_.outbox.report_outcome(write.origin, Outcome::kNoLeader);
}

Instant Retries::next_expiry() const {
  if (waiting_.empty()) return Instant::max();
  const Instant first = extended_if_led(waiting_.next_deadline());
  return std::min(std::max(first, next_client_check_), context_.service.unavailable_from());
}

Instant Retries::next_deadline() const {
  const bool resumes = !waiting_.empty() && is_backing_off();
  return std::min(next_expiry(), resumes ? backoff_until_ : Instant::max());
}

}  // namespace kvcluster::replica
