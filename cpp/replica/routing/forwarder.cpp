#include "replica/routing/forwarder.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"

namespace kvcluster::replica {

void Forwarder::enqueue(QueuedWrite command) {
  const std::uint64_t sequence = command.origin.sequence;
  const auto after = waiting_.lower_bound(sequence);
  KV_CHECK(after == waiting_.end() || after->first != sequence, "a write must not be queued twice");
  if (after != waiting_.end()) {  // a retry must not delay the timeouts behind it
    command.leader_deadline = std::min(command.leader_deadline, after->second.leader_deadline);
  }
  waiting_.emplace_hint(after, sequence, std::move(command));
}

Forwarder::Connections Forwarder::blocked_connections(const Leadership& leader) const {
  if (sent_.empty()) return {};
  absl::flat_hash_map<std::uint64_t, std::uint64_t> first_waiting;  // by connection
  for (const auto& [sequence, command] : waiting_) {
    if (command.origin.is_local()) first_waiting.try_emplace(command.origin.connection, sequence);
  }
  if (mutated(Mutant::kReturnedCommandOvertaken)) first_waiting.clear();
  const auto is_ahead = [&first_waiting](const Origin& sent) {
    const auto first = first_waiting.find(sent.connection);
    return first != first_waiting.end() && first->second < sent.sequence;
  };
  Connections connections;
  for (const auto& [id, sent] : sent_) {
    const Origin& origin = sent.command.origin;
    if (sent.to != leader || sent.in_doubt || is_ahead(origin)) {
      connections.insert(origin.connection);
    }
  }
  return connections;
}

std::vector<QueuedWrite> Forwarder::take_waiting(const Connections& held) {
  return take_waiting_if([&held](const QueuedWrite& write) {
    return !write.origin.is_local() || !held.contains(write.origin.connection);
  });
}

std::vector<QueuedWrite> Forwarder::take_waiting_if(
    absl::FunctionRef<bool(QueuedWrite&)> predicate) {
  std::vector<QueuedWrite> taken;
  for (auto it = waiting_.begin(); it != waiting_.end();) {
    if (!predicate(it->second)) {
      ++it;
      continue;
    }
    taken.push_back(std::move(it->second));
    it = waiting_.erase(it);
  }
  return taken;
}

Forward Forwarder::send(const Leadership& to, QueuedWrite command, Instant deadline) {
  KV_CHECK(command.origin.is_local(), "a write from a peer must not be forwarded again");
  const std::uint64_t id = next_id_++;
  Forward forward{id, command.encoded, to.term};
  sent_.emplace_hint(sent_.end(), id, Sent{to, std::move(command), deadline});
  return forward;
}

QueuedWrite Forwarder::take(SentById::iterator it) {
  if (it->second.in_doubt) {
    KV_CHECK(in_doubt_ > 0, "every write in doubt must be counted");
    --in_doubt_;
  }
  KV_CHECK(in_doubt_ < sent_.size(), "only pending writes may be counted as in doubt");
  return std::move(sent_.extract(it).mapped().command);
}

template <typename Predicate>
std::vector<QueuedWrite> Forwarder::take_sent_if(Predicate&& predicate) {
  std::vector<QueuedWrite> commands;
  for (auto next = sent_.begin(); next != sent_.end();) {
    const auto it = next++;
    if (predicate(it->first, it->second)) commands.push_back(take(it));
  }
  return commands;
}

std::optional<QueuedWrite> Forwarder::take_replied(NodeId from, std::uint64_t forward_id) {
  const auto it = sent_.find(forward_id);
  if (it == sent_.end() || it->second.to.node != from) return std::nullopt;
  return take(it);
}

bool Forwarder::mark_in_doubt(Sent& sent) {
  if (mutated(Mutant::kBlindRetry)) return false;
  if (!sent.command.is_tagged) return false;
  if (!std::exchange(sent.in_doubt, true)) ++in_doubt_;
  return true;
}

bool Forwarder::mark_in_doubt(NodeId from, std::uint64_t forward_id) {
  const auto it = sent_.find(forward_id);
  return it != sent_.end() && it->second.to.node == from && mark_in_doubt(it->second);
}

std::vector<QueuedWrite> Forwarder::take_sent_to(NodeId peer) {
  return take_sent_if([this, peer](std::uint64_t, Sent& sent) {
    if (mutated(Mutant::kUncertainTooSoon)) return sent.to.node == peer;
    return sent.to.node == peer && !mark_in_doubt(sent);
  });
}

std::vector<QueuedWrite> Forwarder::take_sent_to_others(const Leadership& leader) {
  return take_sent_if(
      [&](std::uint64_t, Sent& sent) { return sent.to != leader && !mark_in_doubt(sent); });
}

void Forwarder::set_execution_time(NodeId from, const ExecutionReport& report) {
  const auto it = sent_.find(report.id);
  if (it != sent_.end() && it->second.to.node == from)
    it->second.command.origin.execution_time = report.time;
}

const QueuedWrite* Forwarder::find_sent_to(NodeId peer, std::uint64_t forward_id) const {
  const auto it = sent_.find(forward_id);
  return it == sent_.end() || it->second.to.node != peer ? nullptr : &it->second.command;
}

Origin* Forwarder::find(Term term, std::uint64_t forward_id) {
  const auto it = sent_.find(forward_id);
  return it == sent_.end() || it->second.to.term != term ? nullptr : &it->second.command.origin;
}

std::optional<QueuedWrite> Forwarder::take_applied(Term term, std::uint64_t forward_id) {
  const auto it = sent_.find(forward_id);
  if (it == sent_.end() || it->second.to.term != term) return std::nullopt;
  return take(it);
}

std::vector<QueuedWrite> Forwarder::take_skipped(Term term, std::uint64_t forward_id) {
  const bool sent_by_this_process = first_id_ <= forward_id && forward_id < next_id_;
  if (!sent_by_this_process) return {};
  std::vector<QueuedWrite> commands;
  for (auto next = sent_.begin(); next != sent_.end() && next->first < forward_id;) {
    const auto it = next++;
    if (!it->second.in_doubt || it->second.to.term != term) continue;
    KV_CHECK(it->second.command.is_tagged, "a write in doubt must be recognizable in the log");
    commands.push_back(take(it));
  }
  return commands;
}

std::vector<QueuedWrite> Forwarder::take_sent_before(Term term) {
  const auto is_decided = [term](const auto& item) {
    return item.second.command.is_tagged && item.second.to.term < term;
  };
  if (std::ranges::none_of(sent_, is_decided)) return {};
  return take_sent_if([term](std::uint64_t, const Sent& sent) { return sent.to.term < term; });
}

std::optional<Forward> Forwarder::fence(const Leadership& leader) {
  const auto needs_fence = [&leader](const auto& item) {
    return item.second.in_doubt && item.second.to == leader;
  };
  if (std::ranges::none_of(sent_, needs_fence)) return std::nullopt;
  return Forward{.id = next_id_++, .request = {}, .term = leader.term};
}

std::vector<QueuedWrite> Forwarder::on_snapshot_installed() {
  return take_sent_if([](std::uint64_t, Sent& sent) {
    sent.command.is_tagged = false;
    return sent.in_doubt;
  });
}

std::vector<QueuedWrite> Forwarder::take_expired_sent(Instant now) {
  // All commands have the same timeout, so deadlines increase with the ID.
  std::vector<QueuedWrite> commands;
  if (mutated(Mutant::kForwardNeverExpires)) return commands;
  while (!sent_.empty() && sent_.begin()->second.deadline <= now) {
    commands.push_back(take(sent_.begin()));
  }
  return commands;
}

Instant Forwarder::next_reply_deadline() const {
  if (mutated(Mutant::kForwardNeverExpires)) return Instant::max();
  if (sent_.empty()) return Instant::max();
  return sent_.begin()->second.deadline;
}

Instant Forwarder::next_leader_deadline() const {
  KV_CHECK(has_waiting(), "only a queued write has a leader deadline");
  return waiting_.begin()->second.leader_deadline;
}

}  // namespace kvcluster::replica
