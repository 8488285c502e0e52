// Records each node's failures and silences on the true clock. A node is silent while it is out of
// contact with a leader that hears from a majority. The checks use this record to decide which
// guarantees apply. Not thread-safe.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <vector>

#include "base/time.hpp"
#include "testing/sim/profile.hpp"

namespace kvcluster::sim {

class Outages {
 public:
  // A longer silence is an outage, in which the node drops the writes of clients that hang up.
  static constexpr Duration kMinOutage = std::chrono::milliseconds(500);
  // The time in which a node learns of an outage that has ended: a round trip on the slowest link.
  static constexpr Duration kLearningTime = std::chrono::seconds(1);

  struct Silence {
    Instant begin;
    Instant end;
  };

  explicit Outages(const Profile& profile) : profile_(profile) {}

  // Called when the node closes all connections, because it exits or discards its data.
  void on_failure(std::uint8_t node, Instant now) { nodes_[node].failures.push_back(now); }
  // Called when the node fails a request of a connected Redis client for lack of a leader, or with
  // an unknown outcome.
  void on_request_failed(std::uint8_t node, Instant now) {
    nodes_[node].failed_requests.push_back(now);
  }
  // Called when a leader receives a Raft message of its term from `member`.
  void on_message(std::uint8_t leader, const raft::Configuration& members, std::uint8_t member,
                  Instant now, bool needs_snapshot = false);
  // Called when a serving node receives any message from `member`.
  void on_heard(std::uint8_t node, const raft::Configuration& members, std::uint8_t member,
                Instant now);
  // Called when a leader receives a request for a read index.
  void on_read_request(std::uint8_t member, Instant now) { nodes_[member].read_requested_at = now; }
  // A node with a hung disk may still answer heartbeats, but it cannot follow the leader.
  void on_disk_hung(std::uint8_t node, Instant now) {
    nodes_[node].disk_hangs.push_back({now, Instant::max()});
  }
  void on_disk_resumed(std::uint8_t node, Instant now);
  void set_paused(std::uint8_t node, bool paused, Instant now);
  // Called in each iteration of the node. A sole voter is not silent, even while it is paused.
  void on_iteration(std::uint8_t node, bool leads_alone, Instant now);

  // A node acts as if it had restarted after a longer absence.
  [[nodiscard]] Duration absence_limit() const;
  // Returns the end of the node's pause that includes `time`, or `time` if it was not paused.
  [[nodiscard]] Instant next_running(std::uint8_t node, Instant time) const;
  // The last time at which the node was in contact, or a leader received a read from it.
  [[nodiscard]] Instant last_contact(std::uint8_t node) const {
    return std::max(nodes_[node].contact, nodes_[node].read_requested_at);
  }
  // The silences that have ended, in order. Those of up to two heartbeats are omitted.
  [[nodiscard]] const std::vector<Silence>& silences(std::uint8_t node) const {
    return nodes_[node].silences;
  }

  // Returns true if the node heard no majority for over kMinOutage, at some time in this period.
  [[nodiscard]] bool was_cut_off(std::uint8_t node, Instant since, Instant until) const;
  // Returns true if `time` is within twice the combined length of the node's last consecutive
  // outages, plus two seconds, of their end.
  [[nodiscard]] bool is_in_retransmission_window(std::uint8_t node, Instant time) const;
  [[nodiscard]] bool has_failed(std::uint8_t node, Instant begin, Instant end) const;
  [[nodiscard]] bool has_failed_request(std::uint8_t node, Instant begin, Instant end) const;

  // A node measures its outages with its own clock, and learns of them late. These two return true
  // if the node has failed between `begin` and `end`, or may have acted on an outage in that time.
  // Requires: `end` is not in the future.
  //
  // The outage is a silence, a hang of the disk or a time in which nothing can commit, above
  // `length`.
  [[nodiscard]] bool had_outage(std::uint8_t node, Instant begin, Instant end,
                                Duration length = kMinOutage) const;
  // The outage is an absence above the limit. Time without any leader does not count, unless a
  // node has restarted since. As a leader, that node can only estimate the absence from its log.
  [[nodiscard]] bool had_long_absence(std::uint8_t node, Instant begin, Instant end) const;

 private:
  struct Node {
    Instant contact{};
    Instant read_requested_at{};
    bool leads_alone = false;
    std::array<Instant, 8> heard_at{};          // from each member, while this node was the leader
    std::array<Instant, 8> heard_working_at{};  // the same, but only while it could store entries
    std::array<Instant, 8> heard_any_at{};      // from each member, in any role
    Instant majority_heard_at{};
    std::vector<Silence> cut_offs;
    std::vector<Silence> silences;
    std::vector<Silence> disk_hangs;
    std::vector<Silence> pauses;
    std::vector<Instant> failures;
    std::vector<Instant> failed_requests;
  };
  // This element of nodes_ is silent while no leader hears from a majority.
  static constexpr std::uint8_t kCluster = 0;
  // This one is also silent while that majority needs a member whose disk hangs, or that
  // waits for a snapshot.
  static constexpr std::uint8_t kWorkingMajority = 8;

  void on_contact(std::uint8_t node, Instant now);
  [[nodiscard]] std::vector<Silence> silences_around(std::uint8_t node, Instant begin,
                                                     Instant end) const;
  [[nodiscard]] bool may_exceed(Duration measured, Duration limit) const;

  const Profile& profile_;
  std::array<Node, 9> nodes_;
};

}  // namespace kvcluster::sim
