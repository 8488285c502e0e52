#include "replica/routing/sent_writes.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"

namespace kvcluster::replica {

Connections SentWrites::blocked_connections(const Leadership& leader,
                                            const WaitingWrites& waiting) const {
  if (sent_.empty()) return {};
  absl::flat_hash_map<std::uint64_t, std::uint64_t> first_waiting;  // by connection
  for (const auto& [sequence, write] : waiting.all()) {
    if (write.origin.is_local()) first_waiting.try_emplace(write.origin.connection, sequence);
  }
  if (mutated(Mutant::kReturnedCommandOvertaken)) first_waiting.clear();
  const auto is_ahead = [&first_waiting](const Origin& sent) {
    const auto first = first_waiting.find(sent.connection);
    return first != first_waiting.end() && first->second < sent.sequence;
  };
  Connections connections;
  for (const auto& [id, sent] : sent_) {
    const Origin& origin = sent.write.origin;
    if (sent.to != leader || sent.in_doubt || is_ahead(origin)) {
      connections.insert(origin.connection);
    }
  }
  return connections;
}

Forward SentWrites::send(const Leadership& to, QueuedWrite write, Instant deadline) {
  KV_CHECK(write.origin.is_local(), "a write from a peer must not be forwarded again");
  const std::uint64_t id = next_id_++;
  Forward forward{id, write.encoded, to.term};
  sent_.emplace_hint(sent_.end(), id, Sent{to, std::move(write), deadline});
  return forward;
}

QueuedWrite SentWrites::take(SentById::iterator it) {
  if (it->second.in_doubt) {
    KV_CHECK(in_doubt_ > 0, "every write in doubt must be counted");
    --in_doubt_;
  }
  KV_CHECK(in_doubt_ < sent_.size(), "only pending writes may be counted as in doubt");
  return std::move(sent_.extract(it).mapped().write);
}

template <typename Predicate>
std::vector<QueuedWrite> SentWrites::take_sent_if(Predicate&& predicate) {
  std::vector<QueuedWrite> writes;
  for (auto next = sent_.begin(); next != sent_.end();) {
    const auto it = next++;
    if (predicate(it->first, it->second)) writes.push_back(take(it));
  }
  return writes;
}

std::optional<QueuedWrite> SentWrites::take_replied(NodeId from, std::uint64_t forward_id) {
  const auto it = sent_.find(forward_id);
  if (it == sent_.end() || it->second.to.node != from) return std::nullopt;
  return take(it);
}

bool SentWrites::mark_in_doubt(Sent& sent) {
  if (mutated(Mutant::kBlindRetry)) return false;
  if (!sent.write.is_tagged) return false;
  if (!std::exchange(sent.in_doubt, true)) ++in_doubt_;
  return true;
}

bool SentWrites::mark_in_doubt(NodeId from, std::uint64_t forward_id) {
  const auto it = sent_.find(forward_id);
  return it != sent_.end() && it->second.to.node == from && mark_in_doubt(it->second);
}

std::vector<QueuedWrite> SentWrites::take_sent_to(NodeId peer) {
  return take_sent_if([this, peer](std::uint64_t, Sent& sent) {
    if (mutated(Mutant::kUncertainTooSoon)) return sent.to.node == peer;
    return sent.to.node == peer && !mark_in_doubt(sent);
  });
}

std::vector<QueuedWrite> SentWrites::take_sent_to_others(const Leadership& leader) {
  return take_sent_if(
      [&](std::uint64_t, Sent& sent) { return sent.to != leader && !mark_in_doubt(sent); });
}

void SentWrites::set_execution_time(NodeId from, const ExecutionReport& report) {
  const auto it = sent_.find(report.id);
  if (it != sent_.end() && it->second.to.node == from)
    it->second.write.origin.execution_time = report.time;
}

const QueuedWrite* SentWrites::find_sent_to(NodeId peer, std::uint64_t forward_id) const {
  const auto it = sent_.find(forward_id);
  return it == sent_.end() || it->second.to.node != peer ? nullptr : &it->second.write;
}

Origin* SentWrites::find(Term term, std::uint64_t forward_id) {
  const auto it = sent_.find(forward_id);
  return it == sent_.end() || it->second.to.term != term ? nullptr : &it->second.write.origin;
}

std::optional<QueuedWrite> SentWrites::take_applied(Term term, std::uint64_t forward_id) {
  const auto it = sent_.find(forward_id);
  if (it == sent_.end() || it->second.to.term != term) return std::nullopt;
  return take(it);
}

std::vector<QueuedWrite> SentWrites::take_skipped(Term term, std::uint64_t forward_id) {
  const bool sent_by_this_process = first_id_ <= forward_id && forward_id < next_id_;
  if (!sent_by_this_process) return {};
  std::vector<QueuedWrite> writes;
  for (auto next = sent_.begin(); next != sent_.end() && next->first < forward_id;) {
    const auto it = next++;
    if (!it->second.in_doubt || it->second.to.term != term) continue;
    KV_CHECK(it->second.write.is_tagged, "a write in doubt must be recognizable in the log");
    writes.push_back(take(it));
  }
  return writes;
}

std::vector<QueuedWrite> SentWrites::take_sent_before(Term term) {
  const auto is_decided = [term](const auto& item) {
    return item.second.write.is_tagged && item.second.to.term < term;
  };
  if (std::ranges::none_of(sent_, is_decided)) return {};
  return take_sent_if([term](std::uint64_t, const Sent& sent) { return sent.to.term < term; });
}

std::optional<Forward> SentWrites::fence(const Leadership& leader) {
  const auto needs_fence = [&leader](const auto& item) {
    return item.second.in_doubt && item.second.to == leader;
  };
  if (std::ranges::none_of(sent_, needs_fence)) return std::nullopt;
  return Forward{.id = next_id_++, .request = {}, .term = leader.term};
}

std::vector<QueuedWrite> SentWrites::on_snapshot_installed() {
  return take_sent_if([](std::uint64_t, Sent& sent) {
    sent.write.is_tagged = false;
    return sent.in_doubt;
  });
}

std::vector<QueuedWrite> SentWrites::take_expired(Instant now) {
  // All writes have the same timeout, so deadlines increase with the ID.
  std::vector<QueuedWrite> writes;
  if (mutated(Mutant::kForwardNeverExpires)) return writes;
  while (!sent_.empty() && sent_.begin()->second.deadline <= now) {
    writes.push_back(take(sent_.begin()));
  }
  return writes;
}

Instant SentWrites::next_deadline() const {
  if (mutated(Mutant::kForwardNeverExpires)) return Instant::max();
  if (sent_.empty()) return Instant::max();
  return sent_.begin()->second.deadline;
}

}  // namespace kvcluster::replica
