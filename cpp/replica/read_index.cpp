#include "replica/read_index.hpp"

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"

namespace kvcluster::replica {

Instant ReadIndex::next_deadline() const {
  if (indexed_ == newest_ || context_.core.leader() == kNoNode) return Instant::max();
  return requested_ < newest_ ? context_.now : repeat_at_;
}

std::optional<raft::ReadRequest> ReadIndex::request_if_due() {
  if (context_.now < next_deadline() && followers_.empty()) return std::nullopt;
  requested_ = newest_;
  repeat_at_ = context_.now + context_.options.raft.heartbeat_interval;
  if (!context_.is_leader()) {
    context_.outbox.send(context_.core.leader(), ReadIndexRequest{first_id_ + newest_});
    return std::nullopt;
  }
  Index index = std::max(context_.core.commit_index(), noop_index_);
  if (mutated(Mutant::kReadBeforeNoop)) index = context_.core.commit_index();
  rounds_[++last_round_] = {index, newest_, std::exchange(followers_, {})};
  return raft::ReadRequest{last_round_};
}

// A rejected round needs no reply, because every node repeats its request.
void ReadIndex::on_outcomes(std::span<const raft::ReadOutcome> outcomes) {
  for (const raft::ReadOutcome& outcome : outcomes) {
    const auto found = rounds_.extract(outcome.id);
    if (found.empty() || !outcome.confirmed) continue;
    const Round& round = found.mapped();
    set_index(round.sequence, round.index);
    for (const auto& [follower, id] : round.followers) {
      context_.outbox.send(follower, ReadIndexReply{id, round.index, durable_indices()});
    }
  }
}

void ReadIndex::on_reply(const ReadIndexReply& reply) {
  if (reply.id <= first_id_ || reply.id > first_id_ + requested_) return;
  durable_ = reply.durable;
  Index index = reply.index;
  if (mutated(Mutant::kFollowerReadsTooEarly)) index = context_.state.applied();
  set_index(reply.id - first_id_, index);
}

void ReadIndex::set_index(std::uint64_t sequence, Index index) {
  if (sequence <= indexed_) return;
  indexed_ = sequence;
  unapplied_.emplace(index, sequence);
}

void ReadIndex::on_role_changed() {
  followers_.clear();
  repeat_at_ = context_.now;
}

std::uint64_t ReadIndex::confirmed() {
  while (!unapplied_.empty() && unapplied_.begin()->first <= context_.state.applied()) {
    confirmed_ = std::max(confirmed_, unapplied_.begin()->second);
    unapplied_.erase(unapplied_.begin());
  }
  return confirmed_;
}

DurableIndices ReadIndex::durable_indices() const {
  if (!context_.is_leader()) return durable_;
  const raft::CoreStatus status = context_.core.status();
  DurableIndices durable{status.durable_index, {}};
  for (const raft::PeerStatus& peer : status.peers) {
    if (peer.recently_active) durable.followers.push_back(peer.match_index);
  }
  return durable;
}

}  // namespace kvcluster::replica
