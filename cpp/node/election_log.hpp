// Converts Raft trace events, such as the steps of an election, into log messages.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "base/time.hpp"
#include "node/event_log.hpp"
#include "raft/configuration.hpp"
#include "raft/effects.hpp"

namespace kvcluster::node {

class ElectionLog {
 public:
  // `log` must outlive this object.
  explicit ElectionLog(EventLog& log) : log_(log) {}

  // The node's `uptime` caps the reported time without a leader, which is unknown before startup.
  void write(const std::vector<raft::Trace>& trace, const raft::Configuration& configuration,
             Duration uptime);

 private:
  // Returns true if `step` repeats a recent message. A node without a quorum campaigns and is
  // rejected several times per second. This is logged again only after another event or a delay.
  [[nodiscard]] bool should_suppress(const raft::Trace& step, Duration uptime);

  EventLog& log_;
  Term last_campaign_term_;  // 0 unless the last logged event was a pre-vote campaign
  // The term and time of the last logged vote rejection for each candidate.
  std::map<NodeId, std::pair<Term, Duration>> refused_;
  bool transferring_ = false;
  Duration last_logged_at_{};
};

}  // namespace kvcluster::node
