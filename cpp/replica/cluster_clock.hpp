// The time by which keys expire, and which a leader writes into the log. It runs as long as one
// node does, by elapsed time: no wall clock is asked what has passed, unless all nodes were down.
//
// Each node goes on counting from what the leader last told it. Voters tell a candidate where they
// are, and who wins goes on from the furthest of them. Where nobody has counted, the wall clocks
// tell: the time is the one that a quorum of them has reached, so that none can hurry it alone. A
// new cluster begins with the latest of them: were it behind the others, all would seem to have
// been down for as long when they start anew. Until a time is committed each leader may begin
// with another one, so what a node has counted until then holds for its term only.
//
// Pure; one owner. `now` is this node's monotonic clock, and never goes back.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "raft/configuration.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::replica {

class ClusterClock {
 public:
  // `heard_lately`: what another node said longer ago than this counts for nothing.
  explicit ClusterClock(Duration heard_lately) : heard_lately_(heard_lately) {}

  // What this node tells of its clocks. `wall_ahead`: of its state (kv::StateMachine::wall_ahead).
  [[nodiscard]] ClockReport report(Instant now, WallMillis wall, std::int64_t wall_ahead) const;
  // The same, as if it had not counted.
  [[nodiscard]] static ClockReport guess(WallMillis wall, std::int64_t wall_ahead);

  // What it has counted and heard may be of a beginning that was never committed.
  void forget();
  // The leader's time is this node's.
  void follow(Instant now, const ClockReport& leaders);
  // A voter's, to a candidate or a leader.
  void heard(Instant now, NodeId voter, const ClockReport& report);
  // Who is no voter any more counts for nothing.
  void keep_voters(const raft::Configuration& configuration);
  // This node leads from now on. `begins`: the log bears no time yet.
  void lead(Instant now, const ClockReport& own, std::size_t quorum, bool begins = false);
  // The log is not behind the clock that wrote it.
  void catch_up(Instant now, WallMillis logged);

  // 0: it does not run yet.
  [[nodiscard]] WallMillis time(Instant now) const;
  // Leader: `current`, moved no further than a quorum of the wall clocks wants it.
  [[nodiscard]] std::int64_t agreed_wall_ahead(Instant now, const ClockReport& own,
                                               std::int64_t current, std::size_t quorum) const;

 private:
  struct Voter {
    Instant heard;
    ClockReport report;
  };
  // Of the voters that were heard lately, as they stand now, and of this node.
  [[nodiscard]] std::vector<ClockReport> reports(Instant now, const ClockReport& own) const;

  Duration heard_lately_;
  std::optional<std::int64_t> zero_;  // what the time was when `now` was 0, in milliseconds
  std::map<NodeId, Voter> voters_;
};

}  // namespace kvcluster::replica
