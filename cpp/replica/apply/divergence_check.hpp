// Detects divergence by comparing the replicas' checksums at the same log index. The state checksum
// covers the data, and the history checksum covers the entries applied so far.
//
// The leader sends its checksums at an applied index. Each follower replies with its own when it
// reaches that index. The checksums that a majority shares are authoritative, and the leader sends
// them as a *verdict* to any member that differs. An incomplete comparison does not count as a
// success.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/ids.hpp"
#include "kv/machine/state_machine.hpp"
#include "replica/peer_message.hpp"
#include "replica/replica.hpp"

namespace kvcluster::replica {

class DivergenceCheck {
 public:
  using Checksums = ChecksumReport;  // both checksums at an index

  explicit DivergenceCheck(NodeId self) : self_(self) {}

  // Leader: starts a comparison at the current index and returns the report to broadcast. Returns
  // nullopt if that index was already compared.
  [[nodiscard]] std::optional<ChecksumReport> open(const kv::Digests& own);
  // Leader: starts a comparison every `interval`.
  [[nodiscard]] std::optional<ChecksumReport> open_if_due(Instant now, Duration interval,
                                                          const kv::StateMachine& state);
  [[nodiscard]] bool is_due(Instant now) const { return now >= next_attempt_; }
  // Leader: handles a follower's report and returns the verdicts to send. Learners are checked too,
  // but do not count toward the quorum.
  [[nodiscard]] std::vector<Outgoing> on_follower_report(NodeId from, const ChecksumReport& report,
                                                         const raft::Configuration& members);
  // Abandons the comparison when this node steps down.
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
