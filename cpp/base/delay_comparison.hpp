// Finds sick nodes by comparing the delays that one observer measures. A proxy compares the nodes,
// and a voter compares its peers.
//
// The observer probes all nodes once per round. A node is *late* in a round if its delay exceeds
// twice the shortest delay plus 25 ms. Nobody is late when all nodes are slow.
//
// - A node is *stalled* if its delay exceeds 700 ms, and it was late in the last three rounds. A
//   pause of the observer distorts only one round.
// - A node is *slow* if it was late in eight more rounds than another node within three seconds.
//   A delay that keeps growing counts at most four times, so a single pause is not slowness.
//
// The classes have no clock and no randomness.
#pragma once

#include <bitset>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "base/time.hpp"

namespace kvcluster {

// Differs from the 100 ms period of processor quotas, so that the probes meet all of its phases.
inline constexpr Duration kProbeInterval = std::chrono::milliseconds(90);
// The late rounds within this time are counted.
inline constexpr Duration kDelayWindow = std::chrono::seconds(3);
// Exceeds two retransmissions of TCP, which take 200 and 400 ms.
inline constexpr Duration kStallDelay = std::chrono::milliseconds(700);

class DelayComparison {
 public:
  using Key = std::uint64_t;  // identifies a node

  struct Sample {
    // The delay of the last probe, or the age of an unanswered one. The observer has subtracted the
    // node's shortest round trip, so that distance never counts.
    Duration delay{};
    // Load explains the delay, and would follow a move. The round does not count toward *slow*.
    bool is_loaded = false;
    // The node delivers bytes, or has announced long work. It is not *stalled*.
    bool is_working = false;
  };
  using Round = std::map<Key, Sample>;

  // Requires: one call per kProbeInterval. Forgets the nodes that are not in `round`.
  void add(const Round& round);

  // These describe the last round. They return false or zero for a node that was not in it.
  [[nodiscard]] bool is_late(Key node) const { return find(node).late[0]; }
  [[nodiscard]] bool is_stalled(Key node) const;
  [[nodiscard]] bool is_slow(Key node) const;
  // Counts those within kDelayWindow.
  [[nodiscard]] std::size_t late_rounds(Key node) const { return find(node).late.count(); }
  [[nodiscard]] Duration delay(Key node) const { return find(node).last.delay; }

 private:
  // One bit for each round within kDelayWindow. Bit 0 is the last round.
  using Rounds = std::bitset<kDelayWindow / kProbeInterval>;

  struct Node {
    Sample last;
    Rounds late;
    Rounds counted;           // the late rounds that count toward *slow*
    std::size_t growing = 0;  // the late rounds in a row in which the delay has grown
  };

  [[nodiscard]] Node find(Key node) const;

  std::map<Key, Node> nodes_;
};

// Stops load from driving an observer from node to node. If the next node becomes slow within a
// minute, the load has followed, and slowness is no reason to leave a node for ten minutes.
class FollowingLoad {
 public:
  // Records that a node was left because it was slow.
  void on_left(Instant now) { left_at_ = now; }
  // Records that the node in use is slow. Returns true if it may be left.
  [[nodiscard]] bool on_slow(Instant now);
  [[nodiscard]] bool has_followed(Instant now) const { return now < stays_until_; }

 private:
  std::optional<Instant> left_at_;
  Instant stays_until_ = Instant::min();
};

}  // namespace kvcluster
