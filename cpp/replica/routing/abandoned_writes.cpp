#include "replica/routing/abandoned_writes.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <tuple>

#include "base/mutant.hpp"

namespace kvcluster::replica {
namespace {

// Such a write may have been unread in its socket during the outage.
bool arrived_just_after_outage(const ServiceState& service, const QueuedWrite& write) {
  return write.origin.arrived_at <= service.outage_ended_at() + service.limits.max_contact_gap;
}

// A long request does not explain the delay of a write that has also waited for an election.
bool is_late_since_arrival(const Context& context, const QueuedWrite& write) {
  const ServiceState& service = context.service;
  const Instant arrived_at = write.origin.arrived_at;
  return arrived_at + service.limits.max_contact_gap <= context.now &&
         (arrived_just_after_outage(service, write) || !service.has_leader_since(arrived_at));
}

bool is_late_while_waiting(const Context& context, const QueuedWrite& write) {
  const auto has_passed = [&](Instant deadline) {
    return context.timeouts.extended(deadline) <= context.now;
  };
  if (is_late_since_arrival(context, write) || has_passed(write.leader_deadline)) return true;
  if (context.is_leader()) return false;
  const Instant started_at = write.leader_deadline - context.options.election_wait;
  return has_passed(started_at + context.service.limits.max_contact_gap) ||
         arrived_just_after_outage(context.service, write);
}

}  // namespace

void drop_abandoned_writes(const Context& context, UnroutedWrites& unrouted, WaitingWrites& waiting,
                           SentWrites& sent) {
  if (mutated(Mutant::kAbandonedWriteRuns)) return;
  absl::flat_hash_map<std::uint64_t, bool> hang_ups;  // of the connections with a delayed write
  bool has_dropped = false;
  const auto drop = [&](const QueuedWrite& write, bool is_late) {
    const std::uint64_t connection = write.origin.connection;
    const auto has_hung_up = [&] {
      const auto [answer, is_new] = hang_ups.try_emplace(connection);
      if (is_new) answer->second = connection == 0 || context.has_hung_up(connection);
      return answer->second;
    };
    if (!write.origin.is_local()) return false;
    const bool follows_delayed_write = hang_ups.contains(connection);
    const Instant pending_since = std::min(write.origin.arrived_at, write.throttled_since);
    if (!((is_late || follows_delayed_write) && has_hung_up()) &&
        !context.service.is_abandoned(pending_since, has_hung_up))
      return false;
    context.outbox.report_outcome(write.origin, Outcome::kNoLeader);
    return has_dropped = true;
  };
  std::ignore = waiting.take_if([&](QueuedWrite& write) {
    return drop(write, write.is_late |= is_late_while_waiting(context, write));
  });
  unrouted.erase_if(
      [&](const QueuedWrite& write) { return drop(write, is_late_since_arrival(context, write)); });
  if (!has_dropped) return;
  // The leader may still decline the writes that these connections have in flight.
  sent.mark_late([&](const QueuedWrite& write) {
    const auto answer = hang_ups.find(write.origin.connection);
    return answer != hang_ups.end() && answer->second;
  });
}

}  // namespace kvcluster::replica
