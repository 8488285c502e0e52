// Detects divergence by comparing the replicas' checksums at the same log index. The state checksum
// covers the data, and the history checksum covers the entries applied so far.
//
// The leader sends its checksums at an applied index. Each follower replies with its own when it
// reaches that index. The checksums that a majority shares are authoritative, and the leader sends
// them as a *verdict* to any member that differs. An incomplete comparison does not count as a
// success. The leader repeats its checksums to each member that has not replied on its current
// connection, so a member that returns is checked even if the index stays the same.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/ids.hpp"
#include "kv/machine/state_machine.hpp"
#include "replica/peer_message.hpp"
#include "replica/status.hpp"

namespace kvcluster::replica {

class DivergenceCheck {
 public:
  using Checksums = ChecksumReport;  // both checksums at an index

  explicit DivergenceCheck(NodeId self) : self_(self) {}

  // Leader: compares at the index of `own`. Returns the report for each member that owes a reply.
  [[nodiscard]] std::vector<Outgoing> compare(const kv::Digests& own,
                                              const raft::Configuration& members);
  // Leader: returns true every `interval`, when compare() must be called.
  [[nodiscard]] bool begin_round(Instant now, Duration interval);
  [[nodiscard]] bool is_due(Instant now) const { return now >= next_attempt_; }
  // Leader: handles a follower's report and returns the verdicts to send. Learners are checked too,
  // but do not count toward the quorum.
  [[nodiscard]] std::vector<Outgoing> on_follower_report(NodeId from, const ChecksumReport& report,
                                                         const raft::Configuration& members);
  // Leader: forgets the member's reply, because it may have other data now, or have lost a verdict.
  void on_connected(NodeId member);
  // Cancels the comparison when this node steps down.
  void close() { comparison_.reset(); }

  // Follower: handles the leader's report. Returns the reply if the state is at that index. If the
  // state is behind, on_applied() replies later. If it is ahead, there is no reply.
  [[nodiscard]] std::optional<Outgoing> on_leader_report(NodeId leader,
                                                         const ChecksumReport& report,
                                                         const kv::StateMachine& state);
  // Follower: must be called for every applied index.
  [[nodiscard]] std::optional<Outgoing> on_applied(const kv::StateMachine& state) {
    if (!query_ || state.applied() < query_->checksums.index) return std::nullopt;
    return reply_to_query(state);
  }
  // Follower: handles a verdict from the leader.
  void on_verdict(const ChecksumVerdict& verdict);

  [[nodiscard]] const StateHashStatus& status() const { return status_; }

 private:
  struct Comparison {
    Checksums own;
    std::map<NodeId, Checksums> others;
  };
  struct Query {
    NodeId leader;
    Checksums checksums;
  };
  void mark_diverged(const Checksums& own, const ChecksumVerdict& verdict);
  [[nodiscard]] std::optional<Outgoing> reply_to_query(const kv::StateMachine& state);

  NodeId self_;
  Instant next_attempt_;
  std::optional<Comparison> comparison_;
  std::optional<Query> query_;
  std::optional<Checksums> last_report_;  // the last report sent, for comparison with a verdict
  StateHashStatus status_;
};

}  // namespace kvcluster::replica
