// Finds slow voters. From feature level 7 on, each voter probes the others and compares their
// delays (base/delay_comparison.hpp). Each reply says whether its sender finds the prober slow.
//
// A leader transfers leadership if a majority of the voters finds it slow, so one bad link cannot
// cause a transfer.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/delay_comparison.hpp"
#include "replica/context/context.hpp"

namespace kvcluster::replica {

class VoterProbes {
 public:
  explicit VoterProbes(const Context& context) : context_(context) {}

  void on_connected(const Hello& hello);
  void on_probe(NodeId from, const DelayProbe& probe) const;
  void on_reply(NodeId from, const DelayReply& reply);
  void on_busy(NodeId from, Duration elapsed);
  // Long work has delayed the next round, which is therefore no sign of a pause.
  void on_resumed() { next_round_ = context_.now; }
  // Runs a round if one is due, and returns its result for the core.
  [[nodiscard]] std::optional<raft::SlowNodes> advance();
  [[nodiscard]] Instant next_deadline() const {
    return peers_.size() < 2 ? Instant::max() : next_round_;
  }
  // See Replica::slowness().
  [[nodiscard]] std::string describe() const;

 private:
  struct Peer {
    std::uint64_t run_id = 0;
    std::uint64_t round = 0;  // of the last probe, or 0 before the first one
    Instant sent_at{};
    std::optional<Duration> round_trip;  // empty while the probe is unanswered
    Duration shortest_round_trip = std::chrono::hours(1);
    DelayReply reply;  // the last one
    Instant replied_at{};
    Instant busy_until{};  // shortly after its last Busy
    Duration busy_for{};   // according to that message
    Instant loaded_until{};
    Instant slow_until{};
  };

  [[nodiscard]] bool is_slow(NodeId id) const;
  // Returns the voters that find this node slow, if they are a majority.
  [[nodiscard]] std::vector<NodeId> witnesses() const;
  void compare_delays();

  Context context_;
  std::map<NodeId, Peer> peers_;  // all that have connected
  DelayComparison comparison_;
  FollowingLoad load_;
  NodeId last_leader_;
  std::uint64_t round_ = 0;
  Instant next_round_{};
};

}  // namespace kvcluster::replica
