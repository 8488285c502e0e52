#include "replica/routing/router.hpp"

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "replica/routing/abandoned_writes.hpp"

namespace kvcluster::replica {

std::vector<QueuedWrite> Router::route(Connections blocked) {
  if (context_.now >= former_leader_deadline_) {
    former_leader_deadline_ = Instant::max();
    outcomes_.on_former_leaders_lost();
  }
  if (context_.is_leader()) {
    std::vector<QueuedWrite> batch = take_routable(std::move(blocked));
    unrouted_.defer_from(batch);
    return batch;
  }
  if (context_.leader().node == kNoNode || retries_.is_backing_off()) {
    for (QueuedWrite& write : unrouted_.take_all()) retries_.retry(std::move(write));
  } else {
    for (QueuedWrite& write : take_routable(std::move(blocked))) forward(std::move(write));
  }
  send_fence_if_due();
  return {};
}

// Adds the connections with a forwarded write that may still need a retry to `held`, and queues the
// new writes of all held connections.
void Router::hold_connections(Connections& held) {
  if (former_leader_deadline_ != Instant::max() || sent_.has_in_doubt() || !waiting_.empty()) {
    held.merge(sent_.blocked_connections(context_.leader(), waiting_));
  }
  if (held.empty()) return;
  for (QueuedWrite& write : unrouted_.take_all()) {
    if (write.origin.is_local() && held.contains(write.origin.connection)) {
      retries_.retry(std::move(write));
    } else {
      unrouted_.add(std::move(write));
    }
  }
}

// Returns the queued writes, followed by the new ones. Every retry passes through here.
std::vector<QueuedWrite> Router::take_routable(Connections held) {
  drop_abandoned_writes(context_, unrouted_, waiting_, sent_);
  hold_connections(held);
  std::vector<QueuedWrite> writes = waiting_.take_except(held);
  std::erase_if(writes, [this](const QueuedWrite& write) {
    if (mutated(Mutant::kReturnedCommandOvertaken)) return false;
    if (!outcomes_.is_overtaken(write.origin)) return false;
    context_.outbox.refuse(write.origin,
                           "TRYAGAIN no leader replied to this command, and a later command on "
                           "this connection may already have been executed");
    return true;
  });
  if (writes.empty()) return unrouted_.take_all();
  std::ranges::move(unrouted_.take_all(), std::back_inserter(writes));
  return writes;
}

void Router::forward(QueuedWrite write) {
  if (!write.may_be_forwarded(context_.options))
    return context_.outbox.report_outcome(write.origin, Outcome::kNotLeader);
  KV_CHECK(write.origin.is_sequenced, "a local write must pass through the sequencer");
  write.is_tagged = true;
  write.origin.sent_at = context_.now;
  const Leadership to = context_.leader();
  KV_CHECK(to.node != kNoNode && !context_.is_leader(),
           "only a follower that knows its leader may forward a write");
  const std::uint64_t connection = write.origin.connection;
  ConnectionForward message{sent_.send(to, std::move(write), context_.request_deadline()),
                            connection};
  if (context_.options.has_tracking_clients())
    return context_.outbox.send(to.node, AwaitedForward{std::move(message)});
  context_.outbox.send(to.node, std::move(message));
}

// The outcome of an in-doubt write becomes known when a fence or an entry of a later term is
// applied (sent_writes.hpp). If only the link was lost, there is no later term.
void Router::send_fence_if_due() {
  const Leadership leader = context_.leader();
  if (!sent_.has_in_doubt() || context_.now < next_fence_ || leader.node == kNoNode) return;
  next_fence_ = context_.now + context_.options.raft.heartbeat_interval;
  if (auto fence = sent_.fence(leader)) context_.outbox.send(leader.node, *std::move(fence));
}

void Router::on_role_changed() {
  retries_.on_role_changed();
  const Duration grace = context_.options.raft.election_timeout_min;
  former_leader_deadline_ =
      context_.leader().node == kNoNode ? Instant::max() : context_.now + grace;
}

void Router::decline_if(absl::FunctionRef<bool(const Origin&)> predicate) {
  const auto decline = [&](const QueuedWrite& write) {
    if (!predicate(write.origin)) return false;
    context_.outbox.report_outcome(write.origin, Outcome::kNotLeader);
    return true;
  };
  std::ignore = waiting_.take_if(decline);
  unrouted_.erase_if(decline);
}

void Router::decline(NodeId peer) {
  decline_if([peer](const Origin& origin) { return origin.node == peer; });
}

// A forwarded write is valid only in the term for which it was sent.
void Router::on_stepped_down(std::vector<QueuedWrite> unproposed) {
  for (QueuedWrite& write : unproposed) write.leader_deadline = context_.leader_deadline();
  unrouted_.put_back(std::move(unproposed));
  decline_if([](const Origin& origin) { return !origin.is_local(); });
}

Instant Router::next_deadline() const {
  const bool log_is_full = context_.is_leader() && !context_.core.may_propose();
  return unrouted_.has_ready_write() && !log_is_full ? context_.now : former_leader_deadline_;
}

}  // namespace kvcluster::replica
