#include "replica/reads/read_index.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"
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
  rounds_[++last_round_] = {
      index, {newest_, timekeeper_.time(context_.now)}, std::exchange(followers_, {})};
  return raft::ReadRequest{last_round_};
}

// A rejected round needs no reply, because every node repeats its request.
void ReadIndex::on_outcomes(std::span<const raft::ReadOutcome> outcomes) {
  for (const raft::ReadOutcome& outcome : outcomes) {
    const auto found = rounds_.extract(outcome.id);
    KV_CHECK(!found.empty(), "a round must have exactly one outcome");
    if (!outcome.confirmed) continue;
    const Round& round = found.mapped();
    set_index(round.local, round.index);
    for (const auto& [follower, id] : round.followers)
      send_reply(follower, id, round.index, round.local.time);
  }
}

std::optional<raft::AnnounceCommit> ReadIndex::on_request(NodeId from, ReadIndexRequest request) {
  if (!context_.is_leader()) return std::nullopt;
  if (!context_.core.is_confirmed_by(from)) {
    followers_[from] = request.id;
    return std::nullopt;
  }
  send_reply(from, request.id, context_.core.commit_index(), timekeeper_.time(context_.now));
  return raft::AnnounceCommit{from};
}

void ReadIndex::send_reply(NodeId follower, std::uint64_t id, Index index, WallMillis time) {
  ReadIndexReply reply{id, index, durable_indices(), time};
  if (mutated(Mutant::kReadIndexWithoutTime)) reply.time = 0;
  context_.outbox.send(follower, std::move(reply));
}

void ReadIndex::on_reply(const ReadIndexReply& reply) {
  if (reply.id <= first_id_ || reply.id > first_id_ + requested_) return;
  durable_ = reply.durable;
  Index index = reply.index;
  if (mutated(Mutant::kFollowerReadsTooEarly)) index = context_.state.applied();
  set_index({reply.id - first_id_, reply.time}, index);
}

void ReadIndex::set_index(Reads reads, Index index) {
  if (reads.sequence <= indexed_) return;
  indexed_ = reads.sequence;
  unapplied_.emplace(index, reads);
}

void ReadIndex::on_role_changed() {
  followers_.clear();
  repeat_at_ = context_.now;
}

ReadIndex::Reads ReadIndex::confirmed() {
  while (!unapplied_.empty() && unapplied_.begin()->first <= context_.state.applied()) {
    confirmed_ = std::ranges::max(confirmed_, unapplied_.begin()->second, {}, &Reads::sequence);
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
