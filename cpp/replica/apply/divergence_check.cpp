#include "replica/apply/divergence_check.hpp"

#include <algorithm>

namespace kvcluster::replica {

std::vector<Outgoing> DivergenceCheck::compare(const kv::Digests& own,
                                               const raft::Configuration& members) {
  status_.differs_from_leader = false;
  if (!comparison_ || comparison_->own.index != own.index)
    comparison_ = Comparison{{own.index, own.history, own.state}, {}};
  std::vector<Outgoing> reports;
  for (const raft::Member& member : members.members) {
    if (member.id != self_ && !comparison_->others.contains(member.id))
      reports.push_back({member.id, comparison_->own});
  }
  return reports;
}

bool DivergenceCheck::begin_round(Instant now, Duration interval) {
  if (!is_due(now)) return false;
  next_attempt_ = now + interval;
  return true;
}

void DivergenceCheck::on_connected(NodeId member) {
  if (comparison_) comparison_->others.erase(member);
  next_attempt_ = Instant::min();
}

std::vector<Outgoing> DivergenceCheck::on_follower_report(NodeId from, const ChecksumReport& report,
                                                          const raft::Configuration& members) {
  if (!comparison_ || report.index != comparison_->own.index) return {};
  const bool is_duplicate = !comparison_->others.insert_or_assign(from, report).second;
  if (is_duplicate) return {};
  ++status_.comparisons;
  if (report != comparison_->own) ++status_.mismatches;

  // Find the checksums that a quorum shares, if any.
  std::vector<std::pair<NodeId, Checksums>> reports(comparison_->others.begin(),
                                                    comparison_->others.end());
  reports.emplace_back(self_, comparison_->own);
  const auto agreed = std::ranges::find_if(reports, [&](const auto& candidate) {
    return raft::quorum_value(members, [&](NodeId voter) {
      return std::ranges::find(reports, std::pair(voter, candidate.second)) != reports.end();
    });
  });
  if (agreed == reports.end()) return {};
  const Checksums majority = agreed->second;
  status_.verified = std::max(status_.verified, majority.index);
  std::vector<Outgoing> verdicts;
  for (const auto& [id, checksums] : reports) {
    if (checksums == majority) continue;
    const ChecksumVerdict verdict{majority.index, majority.history, majority.state};
    if (id == self_) {
      mark_diverged(checksums, verdict);
    } else {
      verdicts.push_back({id, verdict});
    }
  }
  return verdicts;
}

std::optional<Outgoing> DivergenceCheck::on_leader_report(NodeId leader,
                                                          const ChecksumReport& report,
                                                          const kv::StateMachine& state) {
  query_ = Query{leader, report};
  return on_applied(state);
}

std::optional<Outgoing> DivergenceCheck::reply_to_query(const kv::StateMachine& state) {
  const Query query = *query_;
  query_.reset();
  if (state.applied() != query.checksums.index) return std::nullopt;  // already past that index
  const kv::Digests own = state.digests();
  last_report_ = ChecksumReport{own.index, own.history, own.state};
  ++status_.comparisons;
  status_.differs_from_leader = *last_report_ != query.checksums;
  if (status_.differs_from_leader) {
    ++status_.mismatches;
  } else {
    status_.verified = std::max(status_.verified, own.index);
  }
  return Outgoing{query.leader, *last_report_};
}

void DivergenceCheck::on_verdict(const ChecksumVerdict& verdict) {
  if (!last_report_ || last_report_->index != verdict.index) return;
  if (last_report_->history != verdict.history || last_report_->state != verdict.state) {
    mark_diverged(*last_report_, verdict);
  }
}

void DivergenceCheck::mark_diverged(const Checksums& own, const ChecksumVerdict& verdict) {
  status_.diverged = true;
  status_.history_diverged = own.history != verdict.history;
}

}  // namespace kvcluster::replica
