// How a node stops: another one leads before its clients notice, they are let go one share after
// the other, and what was asked before is answered.
#include <algorithm>
#include <chrono>

#include "node/node.hpp"

namespace kvcluster::node {
namespace {

constexpr auto kHandOverTime = std::chrono::milliseconds(1000);
constexpr auto kAnswerTime = std::chrono::milliseconds(1000);
constexpr auto kSharePause = std::chrono::milliseconds(1);
// A client that sent something just then would lose its last replies to a reset.
constexpr auto kDrainGrace = std::chrono::milliseconds(10);

}  // namespace

void Node::stop() {
  if (is_stopping(phase_)) return;
  ports_.log.info("stopping", {{"event", "stopping"}});
  if (phase_ == Phase::kServing) {
    phase_ = Phase::kHandingOver;
    stop_deadline_ = now() + kHandOverTime;
    transfer_leadership(kNoNode);
    return;
  }
  while (ports_.clients.stop_reading()) {
  }
  drained(now());
}

// No client is read from any more.
void Node::drained(Instant now) {
  phase_ = Phase::kStopping;
  stop_deadline_ = now + kAnswerTime;
  stop_earliest_ = std::max(stop_earliest_, now + kDrainGrace);
}

void Node::go_on_stopping() {
  const Instant now = this->now();
  if (phase_ == Phase::kHandingOver) {
    const raft::Core& core = engine_->replica.core();
    const bool alone = core.configuration().voter_count() < 2;
    if (core.role() == raft::Role::kLeader && !alone && now < stop_deadline_) {
      // Commands that peers send before they hear of the next leader are sent back, not lost.
      stop_earliest_ = now + options_.replica.raft.heartbeat_interval;
      next_deadline_ = std::min(next_deadline_, stop_deadline_);
      return;
    }
    phase_ = Phase::kDraining;
    next_share_ = now;
  }
  if (phase_ == Phase::kDraining) {
    if (now >= next_share_) {
      next_share_ = now + kSharePause;
      if (!ports_.clients.stop_reading()) drained(now);
      static_cast<void>(ports_.network.flush());
    }
    if (phase_ == Phase::kDraining) next_deadline_ = std::min(next_deadline_, next_share_);
  }
  if (phase_ != Phase::kStopping) return;
  const bool waiting = engine_ && (busy_ || ports_.clients.pending_replies() > 0);
  const Instant end = waiting ? stop_deadline_ : stop_earliest_;
  if (now >= end) {
    // So that damage to the log's end is told from a torn write.
    if (const Status marked = log_ ? log_->rest() : Status(); !marked) return fail(marked.error());
    phase_ = Phase::kEnded;
  } else {
    next_deadline_ = std::min(next_deadline_, end);
  }
}

}  // namespace kvcluster::node
