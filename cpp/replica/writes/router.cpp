#include "replica/writes/router.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <set>
#include <tuple>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/codec/request_format.hpp"

namespace kvcluster::replica {
namespace {

constexpr Duration kDeclinedBackoff = std::chrono::milliseconds(20);

// Requires: `entry` is a command entry.
kv::CommandEntry logged_command(const raft::Entry& entry) {
  const auto command = kv::decode_command_entry(entry.payload.view());
  KV_CHECK(command, "a command entry must be validated before it is appended");
  return *command;
}

// Requires: `entry` is a forwarded write.
bool is_fence(const raft::Entry& entry) { return logged_command(entry).request.empty(); }

}  // namespace

Router::Router(const Context& context, std::uint64_t first_id)
    : context_(context),
      executed_(context.options.request_timeout + context.options.leader_wait),
      forwarder_(first_id) {}

Leadership Router::leader() const {
  return {context_.is_leader() ? context_.options.raft.self : context_.core.leader(),
          context_.core.term()};
}

// A follower that does not proxy still forwards the settlements of its own pops.
bool Router::is_for_leader_only(const QueuedWrite& request) const {
  if (context_.options.forward_to_leader) return false;
  return kv::peek_operation(request.encoded.view()) != kv::Operation::kSettlePops;
}

std::vector<QueuedWrite> Router::route(Forwarder::Connections blocked) {
  if (context_.now >= former_leader_deadline_) {
    former_leader_deadline_ = Instant::max();
    handle_lost_replies(forwarder_.take_sent_to_others(leader()));
  }
  cold_writes_ = 0;
  if (context_.is_leader()) {
    std::vector<QueuedWrite> requests = take_routable(std::move(blocked));
    defer_excess(requests);
    if (context_.rehearser.is_active()) defer_cold(requests);
    return requests;
  }
  if (leader().node == kNoNode || context_.now < backoff_until_) {
    for (QueuedWrite& request : std::exchange(arrived_, {})) retry(std::move(request));
  } else {
    for (QueuedWrite& request : take_routable(std::move(blocked)))
      route_as_follower(std::move(request));
  }
  send_fence_if_due();
  return {};
}

// Adds the connections with a forwarded write that may still need a retry to `held`, and queues the
// new requests of all held connections.
void Router::hold_connections(Forwarder::Connections& held) {
  if (former_leader_deadline_ != Instant::max() || forwarder_.has_in_doubt() ||
      forwarder_.has_waiting()) {
    held.merge(forwarder_.blocked_connections(leader()));
  }
  if (held.empty()) return;
  for (QueuedWrite& request : std::exchange(arrived_, {})) {
    if (request.origin.is_local() && held.contains(request.origin.connection)) {
      retry(std::move(request));
    } else {
      arrived_.push_back(std::move(request));
    }
  }
}

// Returns the queued requests, followed by the new ones. Every retry passes through here.
std::vector<QueuedWrite> Router::take_routable(Forwarder::Connections held) {
  drop_abandoned_pipelines();
  hold_connections(held);
  std::vector<QueuedWrite> requests = forwarder_.take_waiting(held);
  std::erase_if(requests, [this](const QueuedWrite& request) {
    bool overtaken = executed_.has_later_command(request.origin);
    if (mutated(Mutant::kReturnedCommandOvertaken)) overtaken = false;
    if (overtaken) refuse_overtaken(request.origin);
    return overtaken;
  });
  if (requests.empty()) {
    requests.swap(arrived_);
  } else {
    std::ranges::move(std::exchange(arrived_, {}), std::back_inserter(requests));
  }
  return requests;
}

// The writes of one event loop iteration form one log batch of bounded size. Requests beyond
// that size wait for the next iteration.
void Router::defer_excess(std::vector<QueuedWrite>& requests) {
  KV_CHECK(arrived_.empty(), "a deferred write must stay ahead of newer writes");
  std::size_t bytes = 0;
  const auto excess = std::ranges::find_if(requests, [&](const QueuedWrite& request) {
    const bool first = bytes == 0;
    bytes += request.encoded.size();
    return bytes > context_.options.max_iteration_bytes && !first;
  });
  std::move(excess, requests.end(), std::back_inserter(arrived_));
  requests.erase(excess, requests.end());
}

// In the log, a write that waits for the disk would delay all later writes and reads.
void Router::defer_cold(std::vector<QueuedWrite>& requests) {
  Rehearser& rehearser = context_.rehearser;
  rehearser.renew_budget();
  std::set<Origin::ConnectionKey> blocked;
  std::vector<QueuedWrite> deferred;
  for (QueuedWrite& write : std::exchange(requests, {})) {
    const bool must_follow = write.must_follow(blocked);
    const bool is_near = !must_follow || deferred.size() <= Rehearser::kLookahead * blocked.size();
    if (is_near &&
        rehearser.is_request_ready(write.cold_wait, write.encoded.view(), write.origin) &&
        !must_follow) {
      requests.push_back(std::move(write));
    } else {
      blocked.insert(write.origin.connection_key());
      deferred.push_back(std::move(write));
    }
  }
  // If nothing has left, the excess has to wait as well.
  cold_writes_ = deferred.size() + (requests.empty() ? arrived_.size() : 0);
  arrived_.insert(arrived_.begin(), std::move_iterator(deferred.begin()),
                  std::move_iterator(deferred.end()));
}

void Router::route_as_follower(QueuedWrite request) {
  if (is_for_leader_only(request))
    return context_.outbox.abandon(request.origin, Outcome::kNotLeader);
  KV_CHECK(request.origin.is_sequenced, "a local write must pass through the sequencer");
  request.is_tagged = true;
  request.origin.sent_at = context_.now;
  const Leadership to = leader();
  KV_CHECK(to.node != kNoNode && !context_.is_leader(),
           "only a follower that knows its leader may forward a write");
  const std::uint64_t connection = request.origin.connection;
  Forward forward = forwarder_.send(to, std::move(request), context_.request_deadline());
  if (context_.state.level() < kSecondLevel)
    return context_.outbox.send(to.node, std::move(forward));
  ConnectionForward write{std::move(forward), connection};
  if (context_.state.level() >= kFifthLevel && context_.options.has_tracking_clients())
    return context_.outbox.send(to.node, AwaitedForward{std::move(write)});
  context_.outbox.send(to.node, std::move(write));
}

// The outcome of an in-doubt write becomes known when a fence or an entry of a later term is
// applied (forwarder.hpp). If only the link was lost, there is no later term.
void Router::send_fence_if_due() {
  if (!forwarder_.has_in_doubt() || context_.now < next_fence_ || leader().node == kNoNode) {
    return;
  }
  next_fence_ = context_.now + context_.options.raft.heartbeat_interval;
  if (auto fence = forwarder_.fence(leader())) {
    context_.outbox.send(leader().node, *std::move(fence));
  }
}

// A leader also queues a request that a peer forwarded. If the leader returned the request to the
// peer, the peer's next request could overtake it.
void Router::retry(QueuedWrite request) {
  if (!context_.is_leader() && leader().node != kNoNode && is_for_leader_only(request)) {
    context_.outbox.abandon(request.origin, Outcome::kNotLeader);
  } else if (forwarder_.size() >= context_.options.max_pending_requests) {
    context_.outbox.refuse(request.origin,
                           kv::Reply::error("TRYAGAIN too many commands are waiting for a leader",
                                            LimitKind::kWaitingRequests));
  } else {
    requeue(std::move(request));
  }
}

void Router::requeue(QueuedWrite request) {
  KV_CHECK(request.origin.is_local() || context_.is_leader(),
           "only a leader may queue a write from a peer");
  // Without this limit, a request that stalls a leader until an election would depose every leader.
  if (context_.now >= context_.timeouts.extended(request.origin.retry_deadline)) {
    return context_.outbox.abandon(request.origin, Outcome::kNoLeader);
  }
  forwarder_.enqueue(std::move(request));
}

void Router::refuse_overtaken(const Origin& origin) {
  context_.outbox.refuse(origin,
                         "TRYAGAIN no leader replied to this command, and a later command on this "
                         "connection may already have been executed");
}

// A reply that an outage has delayed may grant a lock that has expired. This node then answers from
// its own log, which shows the TTLs (see Applier).
bool Router::may_be_outdated(Instant delayed_since) const {
  return context_.now - delayed_since > kMaxReplyDelay &&
         context_.service.may_be_overdue(delayed_since, context_.now);
}

void Router::on_reply(NodeId from, const ForwardReply& reply) {
  const QueuedWrite* const write = forwarder_.find_sent_to(from, reply.id);
  if (reply.outcome != ForwardOutcome::kReplied || write == nullptr || !write->is_tagged)
    return handle_reply(from, reply);
  const Instant sent_at = write->origin.sent_at;
  if (may_be_outdated(sent_at)) return;
  bool must_hold = context_.options.has_tracking_clients();
  if (mutated(Mutant::kReplyBeforeApply)) must_hold = false;
  if (!must_hold || context_.core.is_receiving_snapshot()) return handle_reply(from, reply);
  const Instant since =
      context_.service.may_be_overdue(sent_at, context_.now) ? sent_at : context_.now;
  const Instant timeout = context_.timeouts.extended(sent_at + context_.options.request_timeout);
  held_replies_.add({from, reply, since, std::min(since + HeldReplies::kMaxHold, timeout)});
}

void Router::release_replies(Instant due_by) {
  for (const HeldReplies::Held& held : held_replies_.take_due(due_by)) {
    if (!may_be_outdated(held.since)) handle_reply(held.from, held.reply);
  }
}

void Router::on_snapshot_installed() {
  release_replies(Instant::max());
  handle_lost_replies(forwarder_.on_snapshot_installed());
}

void Router::handle_reply(NodeId from, const ForwardReply& reply) {
  if (reply.outcome == ForwardOutcome::kUncertain && forwarder_.mark_in_doubt(from, reply.id))
    return;
  auto request = forwarder_.take_replied(from, reply.id);
  if (!request) return;  // already completed from the log, or timed out
  if (reply.outcome == ForwardOutcome::kNotLeader) {
    return handle_declined(from, *std::move(request));
  }
  const Origin& origin = request->origin;
  auto result = kv::decode_reply(reply.reply.view());
  if (reply.outcome == ForwardOutcome::kRefused) {
    if (!result) return context_.outbox.refuse(origin, "ERR malformed reply from the leader");
    return context_.outbox.refuse(origin, *std::move(result));
  }
  if (reply.outcome == ForwardOutcome::kReplied && result) {
    context_.outbox.reply(origin, *std::move(result), reply.index);
  } else {
    context_.outbox.abandon(origin, Outcome::kUncertain, reply.index);
  }
  executed_.add(origin);
}

void Router::on_not_sent(NodeId to, std::uint64_t forward_id) {
  if (auto request = forwarder_.take_replied(to, forward_id))
    handle_declined(to, *std::move(request));
}

// The leader is transferring leadership, overloaded, deposed or unreachable. An immediate retry
// would fail.
void Router::handle_declined(NodeId by, QueuedWrite request) {
  if (by == context_.core.leader()) backoff_until_ = context_.now + kDeclinedBackoff;
  retry(std::move(request));
}

std::optional<std::uint64_t> Router::forward_id_of(const raft::Entry& entry) const {
  if (!forwarder_.has_sent() || entry.kind != raft::EntryKind::kCommand) return std::nullopt;
  const kv::CommandEntry logged = logged_command(entry);
  if (logged.sender != context_.options.raft.self) return std::nullopt;
  return logged.forward_id;
}

Origin* Router::writer_of(const raft::Entry& entry) {
  const auto id = forward_id_of(entry);
  return id ? forwarder_.find(entry.term, *id) : nullptr;
}

void Router::on_applied(const raft::Entry& entry, kv::Reply& result) {
  const auto id = forward_id_of(entry);
  if (!id) return;
  if (forwarder_.has_in_doubt() && is_fence(entry))
    handle_skipped(forwarder_.take_skipped(entry.term, *id));
  if (const auto request = forwarder_.take_applied(entry.term, *id)) {
    held_replies_.remove(*id);
    executed_.add(request->origin);
    context_.outbox.reply(request->origin, std::move(result), entry.index);
  }
}

// Handles forwarded writes that can no longer be applied, because a later entry has been. A tagged
// write (forwarder.hpp) is resent, since this node would have recognized it in the log. An untagged
// write may have been applied unnoticed, so its outcome is unknown.
void Router::handle_skipped(std::vector<QueuedWrite> requests) {
  for (QueuedWrite& request : requests) {
    if (request.is_tagged) {
      request.is_overdue |= request.leader_deadline <= context_.now;
      requeue(std::move(request));
    } else {
      handle_lost_replies({std::move(request)});
    }
  }
}

// Handles forwarded writes that will never get a reply. The leader may have appended them.
void Router::handle_lost_replies(std::vector<QueuedWrite> writes) {
  for (QueuedWrite& write : writes) {
    if (mutated(Mutant::kBlindRetry)) {
      requeue(std::move(write));
      continue;
    }
    executed_.add(write.origin);
    context_.outbox.abandon(write.origin, Outcome::kUncertain);
  }
}

void Router::on_role_changed() {
  backoff_until_ = {};
  const Duration grace = context_.options.raft.election_timeout_min;
  former_leader_deadline_ = leader().node == kNoNode ? Instant::max() : context_.now + grace;
}

void Router::decline(NodeId peer) {
  const auto decline = [&](const QueuedWrite& write) {
    if (write.origin.node == peer) context_.outbox.abandon(write.origin, Outcome::kNotLeader);
    return write.origin.node == peer;
  };
  std::ignore = forwarder_.take_waiting_if(decline);
  std::erase_if(arrived_, decline);
}

// Rejects the requests of peers, because a forwarded write is valid only in the term it was sent
// for.
void Router::on_stepped_down(std::vector<QueuedWrite> unproposed) {
  for (const QueuedWrite& request : forwarder_.take_peer_requests()) {
    context_.outbox.abandon(request.origin, Outcome::kNotLeader);
  }
  for (QueuedWrite& request : unproposed) {
    request.leader_deadline = context_.leader_deadline();
    arrived_.push_back(std::move(request));
  }
  std::ranges::sort(arrived_, {},
                    [](const QueuedWrite& request) { return request.origin.sequence; });
  std::erase_if(arrived_, [this](const QueuedWrite& request) {
    if (!request.origin.is_local()) context_.outbox.abandon(request.origin, Outcome::kNotLeader);
    return !request.origin.is_local();
  });
}

// Long requests extend the wait for a leader that is busy, but not for one that is missing.
Instant Router::extended_if_led(Instant deadline) const {
  return context_.service.has_leader() ? context_.timeouts.extended(deadline) : deadline;
}

// The service state does not show every delay of a write that waits for a leader. A former leader
// can still be in contact, and the input of a pause is read over several iterations.
bool Router::check_overdue(QueuedWrite& write) const {
  const ServiceState& service = context_.service;
  const Duration max_silence = service.limits.max_silence;
  // A long request does not explain the delay of a write that has also waited for an election.
  const auto has_passed = [&](Instant deadline) {
    const bool extend = service.has_leader_since(write.origin.arrived_at);
    return (extend ? context_.timeouts.extended(deadline) : deadline) <= context_.now;
  };
  write.is_overdue |= service.is_overdue(write.origin.arrived_at);
  write.is_overdue |= has_passed(write.leader_deadline);
  if (context_.is_leader()) return write.is_overdue;
  const Instant started_at = write.leader_deadline - context_.options.election_wait;
  return write.is_overdue |= has_passed(started_at + max_silence) ||
                             write.origin.arrived_at <= service.outage_ended_at() + max_silence;
}

// Drops the overdue writes of clients that have hung up, and their later writes. The sequencer then
// drops those that have not started, so the writes that are applied form a prefix of the pipeline.
// The node's own requests (connection 0) are dropped too, so that their senders can reconsider
// them.
void Router::drop_abandoned_pipelines() {
  if (mutated(Mutant::kAbandonedWriteRuns)) return;
  // A write that arrived just after an outage may have been throttled during it.
  const auto is_delayed = [this, &service = context_.service](const QueuedWrite& write) {
    const Instant arrived_at = write.origin.arrived_at;
    return service.is_overdue(arrived_at) ||
           (arrived_at <= service.outage_ended_at() + service.limits.max_silence &&
            arrived_at + service.limits.max_silence <= context_.now);
  };
  if (!forwarder_.has_waiting() && std::ranges::none_of(arrived_, is_delayed)) return;
  absl::flat_hash_map<std::uint64_t, bool> has_hung_up;  // the connections with an overdue write
  const auto is_abandoned = [&](const QueuedWrite& write) {
    const auto found = has_hung_up.find(write.origin.connection);
    return write.origin.is_local() && found != has_hung_up.end() && found->second;
  };
  bool has_dropped = false;
  const auto drop = [&](const QueuedWrite& write, bool is_overdue) {
    const std::uint64_t connection = write.origin.connection;
    if (write.origin.is_local() && is_overdue && !has_hung_up.contains(connection))
      has_hung_up[connection] = connection == 0 || context_.has_hung_up(connection);
    if (!is_abandoned(write)) return false;
    context_.outbox.abandon(write.origin, Outcome::kNoLeader);
    has_dropped = true;
    return true;
  };
  std::ignore = forwarder_.take_waiting_if(
      [&](QueuedWrite& write) { return drop(write, check_overdue(write)); });
  std::erase_if(arrived_, [&](const QueuedWrite& write) { return drop(write, is_delayed(write)); });
  if (has_dropped) forwarder_.mark_sent_overdue(is_abandoned);  // in case the leader declines them
}

void Router::expire_waiting() {
  drop_abandoned_pipelines();
  const Instant now = context_.now;
  const bool has_leader = context_.service.has_leader();
  absl::flat_hash_map<std::uint64_t, ClientWait> waits;
  const auto has_expired = [&](const QueuedWrite& write) {
    const Origin& origin = write.origin;
    if (now >= context_.service.outage_deadline()) return true;
    if (now < extended_if_led(write.leader_deadline)) return false;
    if (!origin.is_local()) return true;
    if (has_leader && now >= context_.timeouts.extended(origin.retry_deadline)) return true;
    const auto [wait, is_new] = waits.try_emplace(origin.connection);
    if (is_new) wait->second = context_.options.client_wait(origin.connection);
    if (wait->second == ClientWait::kElection) return true;
    next_client_check_ = now + context_.options.raft.heartbeat_interval;
    return false;
  };
  for (const QueuedWrite& write : forwarder_.take_waiting_if(has_expired))
    context_.outbox.abandon(write.origin, Outcome::kNoLeader);
}

Instant Router::next_expiry_of_waiting() const {
  if (!forwarder_.has_waiting()) return Instant::max();
  const Instant first = extended_if_led(forwarder_.next_leader_deadline());
  return std::min(std::max(first, next_client_check_), context_.service.outage_deadline());
}

void Router::expire() {
  if (context_.now >= next_expiry_of_waiting()) expire_waiting();
  release_replies(context_.now);
  handle_lost_replies(forwarder_.take_expired_sent(context_.timeouts.cutoff(context_.now)));
  executed_.prune(context_.now);
}

Instant Router::next_deadline() const {
  const bool log_is_full = context_.is_leader() && !context_.core.may_propose();
  if (arrived_.size() > cold_writes_ && !log_is_full) return context_.now;
  Instant queued = next_expiry_of_waiting();
  if (forwarder_.has_waiting() && context_.now < backoff_until_) {
    queued = std::min(queued, backoff_until_);
  }
  const Instant sent = context_.timeouts.extended(forwarder_.next_reply_deadline());
  return std::min({queued, sent, former_leader_deadline_, held_replies_.next_deadline()});
}

}  // namespace kvcluster::replica
