// Synchronizes the cluster clock with the peers, and creates time-driven entries. Keys never expire
// by a local clock. Instead, the leader logs a purge entry when an expiry is due.
#pragma once

#include <cstdint>
#include <vector>

#include "replica/clock/cluster_clock.hpp"
#include "replica/clock/purge_schedule.hpp"
#include "replica/context/context.hpp"

namespace kvcluster::replica {

class Timekeeper {
 public:
  explicit Timekeeper(const Context& context);

  void set_wall(WallMillis wall);
  // On a leader, this is the timestamp for a new entry.
  [[nodiscard]] WallMillis time(Instant at) const { return clock_.time(at, context_.core.term()); }
  // The present cluster time. A node that has heard no leader derives it from its wall clock.
  [[nodiscard]] WallMillis estimate() const;
  // Returns true if the core accepts proposals and the log has the wall offset of this term.
  [[nodiscard]] bool may_propose() const {
    return has_wall_offset_ && context_.core.may_propose() && !context_.options.writes_must_wait();
  }

  // Like time(), for an entry whose dry run follows.
  [[nodiscard]] WallMillis begin_dry_run(Instant at) {
    dry_run_at_ = at;
    return time(at);
  }
  // Returns the cluster time for TIME. It is at least `earliest`, and exceeds the previous result.
  [[nodiscard]] std::uint64_t next_time_us(Instant at, WallMillis earliest);
  // Like next_time_us(), but reuses the clock reading that gave the script its `timestamp`. A
  // common ID generator pairs TIME with a counter that expires after 1 ms, so both must tick
  // together.
  [[nodiscard]] std::uint64_t script_time_us(WallMillis timestamp);
  // Sends the last result to the followers, if it is new. TIME then also rises for a follower's
  // client, whose scripts run on the leader.
  void announce_time();
  void on_time_used(const TimeUsed& used);

  [[nodiscard]] ClockReport report(Term term) const;
  void on_report(NodeId from, const ClockReport& received);
  void on_elected();

  // Sends the leader's time to the peers, once a second.
  void synchronize();
  // Advances the cluster time if this node is the only voter and its wall clock has jumped forward,
  // as after its machine was suspended. Returns by how much. Must precede due_wall_offset().
  [[nodiscard]] Duration follow_wall_clock();
  // Returns an entry that the caller must propose, if the logged wall offset is out of date.
  [[nodiscard]] std::vector<raft::Propose::Item> due_wall_offset();
  // Returns purge entries that the caller must propose.
  [[nodiscard]] std::vector<raft::Propose::Item> due_purges();
  // Purges pause during a write stall. Returns an entry that only advances the time, so that reads
  // of due keys need not wait for the end of the stall. The caller must propose it.
  [[nodiscard]] std::vector<raft::Propose::Item> due_time_in_stall();
  [[nodiscard]] Instant next_purge() const;
  [[nodiscard]] PurgeSchedule& purges() { return purges_; }

 private:
  [[nodiscard]] WallMillis wall() const;
  [[nodiscard]] LoggedTime logged_time() const;
  [[nodiscard]] raft::Propose::Item wall_offset_entry() const;

  Context context_;
  ClusterClock clock_;
  PurgeSchedule purges_;
  WallMillis wall_ = 0;
  Instant wall_read_at_;
  std::uint64_t last_time_us_ = 0;

  // Leader only.
  Instant dry_run_at_;
  std::uint64_t announced_time_us_ = 0;
  Instant next_report_;
  std::int64_t wall_offset_ = 0;     // the last one in the log
  bool has_wall_offset_ = false;     // wall_offset_ fits the clock of this term
  bool wall_offset_is_due_ = false;  // it must be compared with the voters' wall clocks
};

}  // namespace kvcluster::replica
