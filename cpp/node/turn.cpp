// One turn of a node's loop, in the order on which its speed and its guarantees rest: all that came
// is proposed as one batch; the log is given its batches; what needs no sync leaves; then this
// node's own disk works, while its peers and clients do (dissertation, 10.2.1). What is committed
// is applied when all of them are at work.
#include <chrono>
#include <set>
#include <utility>
#include <variant>

#include "node/node.hpp"

namespace kvcluster::node {
namespace {

// Of one turn; what is left is taken by the next one, so that nobody waits for ever.
constexpr int kMaxPasses = 3;
constexpr auto kHousekeeping = std::chrono::milliseconds(250);

}  // namespace

void Node::turn() {
  busy_ = false;
  end_long_work();  // of the sessions and the network, since the last turn
  for (int i = 0; i < kMaxPasses && phase_ != Phase::kEnded; ++i) {
    const auto again = pass();
    if (!again) return fail(again.error());
    busy_ = *again;
    // After long work the peers' answers are read first: the timers would take them for silent.
    if (!busy_ || announced_busy_) break;
  }
  if (phase_ == Phase::kEnded) return;
  if (engine_ && !damaged()) {
    // Where processors are few: a commit waits for the log's writer, not for a follower's state.
    if (engine_->replica.is_at_leisure(now())) ports_.machine.give_way();
    if (engine_->replica.apply(now())) busy_ = true;
  }
  end_long_work();
  if (now() >= next_housekeeping_) {
    const Status done = housekeeping(now());
    if (!done) return fail(done.error());
  }
  go_on_stopping();
}

void Node::end_long_work() {
  if (engine_ && announced_busy_) engine_->replica.resumed(now(), now() - *work_began_);
  work_began_.reset();
  announced_busy_.reset();
}

Instant Node::report_progress() {
  ports_.observer.on_progress();
  const Instant at = now();
  if (!work_began_) work_began_ = at;
  const Duration silence = at - announced_busy_.value_or(*work_began_);
  if (silence >= options_.replica.raft.heartbeat_interval / 2) announce_busy();
  return at;
}

void Node::announce_busy() {
  announced_busy_ = now();
  if (!work_began_) work_began_ = announced_busy_;
  ports_.observer.on_busy();
  if (!engine_) return;
  const replica::Busy busy{
      static_cast<std::uint32_t>((now() - *work_began_) / std::chrono::milliseconds(1))};
  for (const NodeId peer : engine_->replica.peers_awaiting_heartbeats()) {
    if (ports_.peers.introduced(peer)) ports_.network.send_at_once(peer, busy);
  }
}

Result<bool> Node::pass() {
  if (!engine_) {
    const replica::Genesis* const genesis = ports_.peers.genesis();
    const replica::GenesisOffer* const place = ports_.peers.place();
    if (genesis != nullptr && phase_ == Phase::kBootstrapping) {
      KV_TRY(place != nullptr       ? take_place(*place)
             : genesis->predecessor ? form_with_backup(replica::Genesis(*genesis))
                                    : form(replica::Genesis(*genesis)));
      return true;
    }
    static_cast<void>(ports_.network.flush());
    next_deadline_ = next_housekeeping_;
    return false;
  }
  if (damaged()) on_damaged();
  if (repair_.due()) {
    if (is_stopping(phase_)) {  // the next start finds the same
      phase_ = Phase::kEnded;
      return false;
    }
    if (log_->idle()) {
      KV_TRY(renew_store());
      return true;
    }
    // Under load the writer would never rest: it gets nothing more, and its report wakes this loop.
    // One that waits for room may do so for long, and a state that only differs can still vote.
    if (!log_->disk_full() || damaged()) {
      // Nothing is answered from here on, and a disk that hangs may keep the writer for long.
      if (ports_.clients.pending_replies() > 0) ports_.clients.close_all();
      static_cast<void>(ports_.network.flush());
      next_deadline_ = next_housekeeping_;
      return false;
    }
  }
  return exchange();
}

Result<bool> Node::exchange() {
  replica::Replica& replica = engine_->replica;
  // One time for both: submit() evaluates local reads, and however long they take, no timer may
  // run out before the peers were listened to.
  const Instant begin = now();
  const WallMillis wall = ports_.machine.wall();
  if (!ports_.clients.batch().empty()) replica.submit(begin, ports_.clients.batch());
  replica::Output out = replica.end_turn(begin, wall);
  ports_.observer.on_turn(replica);
  // Nothing that was computed from a damaged record leaves the node.
  if (damaged()) return true;
  const Result<bool> told = perform(out);
  if (!told) return told;
  const bool more_to_send = ports_.network.flush();
  // A link may have broken while it was written to: the replica's next deadline is nearer now.
  const std::set<NodeId> lost = ports_.peers.take_lost();
  for (const NodeId peer : lost) KV_TRY(engine_->checkpoints.end_transfer(peer));
  const auto durable = log_->finish();
  if (!durable) return std::unexpected(durable.error());
  if (*durable != 0) replica.persisted(now(), *durable);
  if (log_ran_short() || much_is_logged()) judge_disk_space();
  // An answer may have made a client's connection ask something more.
  const bool asked = !ports_.clients.batch().empty();
  return *told || more_to_send || !lost.empty() || *durable != 0 || asked;
}

Result<bool> Node::perform(replica::Output& out) {
  Checkpoints& checkpoints = engine_->checkpoints;
  KV_TRY(store_->set_level(engine_->replica.core().configuration().level));
  log_->expect_stalls(checkpoints.uses_disk() || engine_->replica.state().keyspace().is_freeing());
  log_->client_read(engine_->replica.last_read());
  KV_TRY(log_->start(std::move(out.persist)));
  const bool told = send(out.messages);
  for (replica::Completion& completion : out.completions) {
    ports_.clients.complete(std::move(completion));
  }
  tell_changes();
  next_deadline_ = out.next_deadline;

  KV_TRY(checkpoints.read_snapshots(now(), out.snapshot_reads));
  if (out.snapshot_store) {
    KV_TRY(checkpoints.store_snapshot(now(), std::move(*out.snapshot_store)));
  }
  if (out.log_compacted) KV_TRY(log_->compact(*out.log_compacted));
  KV_TRY(checkpoints.begin_if_due());

  if (!out.trace.empty()) ports_.observer.on_trace(out.trace, engine_->replica.core());
  for (const raft::Trace& step : out.trace) {
    if (step.kind == raft::Trace::Kind::kFollowerCaughtUp) {
      KV_TRY(checkpoints.end_transfer(step.peer));
    }
  }
  if (out.role_changed) {
    if (engine_->replica.core().role() != raft::Role::kLeader) {
      KV_TRY(checkpoints.end_transfer(kNoNode));
    }
    ports_.peers.review(now());
  }
  if (out.diverged) on_diverged();
  return told;
}

// True when the replica was told of commands that were not sent.
bool Node::send(std::vector<replica::Outgoing>& messages) {
  bool told = false;
  for (replica::Outgoing& outgoing : messages) {
    const auto* const forward = std::get_if<replica::Forward>(&outgoing.message);
    const std::uint64_t forward_id = forward != nullptr ? forward->id : 0;
    // A small command must not overtake a large one for which the link had no room.
    const bool held_up = forward != nullptr && told;
    if (!held_up && ports_.peers.introduced(outgoing.to) &&
        ports_.network.send(outgoing.to, std::move(outgoing.message))) {
      continue;
    }
    // All else is sent again by whoever needs it.
    if (forward_id != 0) {
      engine_->replica.forward_not_sent(now(), outgoing.to, forward_id);
      told = true;
    }
  }
  return told;
}

// All that was applied until now has been answered: clients may wait for what it changed.
void Node::tell_changes() {
  // First: it also ends the reads of those who have lost the right to them.
  if (std::exchange(changes_told_, changes_.last()) != changes_.last()) {
    ports_.clients.changes_applied();
  }
  ChangeFeed& feed = engine_->feed;
  if (!feed.news.empty()) ports_.clients.tell(std::exchange(feed.news, {}));
  feed.keys_are_awaited = ports_.clients.awaits_keys();
}

Status Node::housekeeping(Instant now) {
  next_housekeeping_ = now + kHousekeeping;
  ports_.peers.review(now);
  ports_.network.review(now);
  if (!is_stopping(phase_) && ports_.peers.removed(now)) {
    ports_.log.critical(
        "this node was removed from its cluster, and ends; its data directory is not needed any "
        "more",
        {{"event", "removed"}});
    stop();
  }
  KV_TRY(store_->check_place());
  KV_TRY(log_->rest());
  judge_disk_space();
  KV_TRY(review_repair());
  if (!engine_) return {};
  KV_TRY(engine_->checkpoints.tend(now));
  return drop_what_is_outdated();
}

}  // namespace kvcluster::node
