// Compares the timestamps in the log with the simulator's true clock. Keys, hash fields and
// sessions expire only by these timestamps, so the checks hold for every client and every command:
//
//   - Between any two committed entries, cluster time advances no faster than true time. A key
//     therefore never expires earlier than its TTL after the request was sent.
//   - The timestamp of a committed entry plus the logged wall offset is the true time. Absolute
//     deadlines and the estimate after a full restart depend on this.
//   - A new leader does not lose time that the previous leader has reported to it.
//
// All `now` arguments are the scheduler's time since the start of the run. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "kv/machine/state_machine.hpp"
#include "raft/core.hpp"

namespace kvcluster::sim {

// Wall-clock time at the start of a run.
inline constexpr WallMillis kWallOrigin = 1'700'000'000'000;

class TimeCheck {
 public:
  // No clock's rate differs from that of the true clock by more than `max_drift_ppm`.
  TimeCheck(std::size_t nodes, std::int64_t max_drift_ppm)
      : max_drift_ppm_(max_drift_ppm), nodes_(nodes + 1) {}

  // The true clock and the wall clocks also count the time for which all machines were suspended.
  [[nodiscard]] Duration true_time(Duration now) const { return now + suspended_; }
  void on_suspended(Duration length) { suspended_ += length; }

  // Returns how early a key may expire, if its TTL was sent at `sent_at` and it was read by
  // `read_at`. Both are true times.
  [[nodiscard]] Duration expiry_allowance(Duration sent_at, Duration read_at) const;
  // Returns how late that key may expire: by the drift of the clocks, and by the time that was lost
  // in failovers. Returns nullopt while a leader of that period has logged no time.
  [[nodiscard]] std::optional<Duration> max_expiry_delay(Duration sent_at, Duration read_at) const;

  void on_start(std::uint8_t node) { nodes_[node].clocks.clear(); }
  void on_clock_skew(std::int64_t skew_ms);
  // Called before the node's event loop runs. Its requests were all sent by `now`.
  void on_iteration_begin(std::uint8_t node, Duration now) {
    nodes_[node].iteration_began_at = true_time(now);
  }
  // Called when the node receives the time of the leader of `term`.
  void on_leader_time(std::uint8_t node, Term term, WallMillis time, Duration now);

  // The following methods return the description of a violation, if there is one.
  //
  // Called after every iteration of the node's event loop.
  [[nodiscard]] std::optional<std::string> observe(std::uint8_t node, const raft::Core& core,
                                                   const kv::StateMachine& state, Duration now);
  // Called once for each committed entry, in log order.
  [[nodiscard]] std::optional<std::string> on_committed(const raft::Entry& entry);

 private:
  struct NodeRecord {
    Duration iteration_began_at{};
    // For each term whose clock the process knows, the highest report minus min_progress().
    std::map<Term, Duration> clocks;
  };
  struct Leadership {
    Duration elected_at{};
    Duration allowed_jump{};  // by how much its clock may be ahead of the previous term's
    Index observed;           // its last entry that was observed
    // The range by which its timestamps were behind the true clock.
    Duration min_lag = Duration::max();
    Duration max_lag = Duration::min();
  };
  // The true time at which an entry got its timestamp lies in this interval.
  struct Interval {
    Duration earliest{};
    Duration latest{};
    Duration suspended{};  // suspended_ at that time
  };

  [[nodiscard]] Duration drift(Duration elapsed) const;
  [[nodiscard]] Duration wall_error(Duration now) const { return max_skew_ + drift(now); }
  void on_elected(NodeRecord& node, const raft::Core& core, const kv::StateMachine& state,
                  Duration now);

  std::int64_t max_drift_ppm_;
  Duration max_skew_{};
  Duration suspended_{};
  std::vector<NodeRecord> nodes_;  // indexed by node id
  std::map<Term, Leadership> terms_;
  std::map<raft::EntryId, Interval> stamped_;

  // As of the last committed entry.
  Term term_;
  Duration time_{};  // cluster time
  Duration wall_offset_{};
  Duration last_suspended_{};
  std::optional<Duration> first_time_;
  std::optional<Duration> max_lead_;  // how far cluster time may lead the fastest possible clock
};

}  // namespace kvcluster::sim
