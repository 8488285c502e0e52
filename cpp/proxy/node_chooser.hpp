// Decides which node a proxy uses, from the results and the delays of its probes.
// base/delay_comparison.hpp defines *late*, *stalled* and *slow*.
//
// All connections use one node. The proxy does not follow the leader, and an election moves
// nothing. It leaves its node in these cases:
//
// - The node refuses connections, and another one answers.
// - The node does not belong to the proxy's cluster (cluster_choice.hpp).
// - Another node is usable, and this one is stalled, cannot serve a stream, or has not been usable
//   for a second.
// - The node is slow, another one is prompt, and the load has not followed an earlier move.
// - It may return to a nearer node (distances.hpp).
//
// While a connection cannot move, the proxy stays with a slow node, and gives a stalled one two
// seconds.
//
// The class has no clock and no randomness. Among equally healthy and equally near nodes, it
// prefers the one that is given first, so the caller shuffles them.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/delay_comparison.hpp"
#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "proxy/check_result.hpp"
#include "proxy/cluster_choice.hpp"
#include "proxy/distances.hpp"
#include "proxy/history.hpp"
#include "proxy/probed_link.hpp"

namespace kvcluster::proxy {

// Linux repeats a lost connection request after a second.
inline constexpr Duration kConnectTimeout = std::chrono::seconds(1);
// The default of leader-wait-ms, after which a node fails its waiting commands.
inline constexpr Duration kLongOutage = std::chrono::seconds(10);

using NodeIndex = std::size_t;
using Measurements = std::map<NodeIndex, Measurement>;
using LogLines = std::vector<std::string>;

class NodeChooser {
 public:
  NodeChooser(const std::vector<Endpoint>& nodes, Instant now);

  [[nodiscard]] LogLines on_result(NodeIndex node, CheckResult result, Instant now);
  // `is_pinned` is true if a move would close a connection.
  [[nodiscard]] LogLines on_round(const Measurements& round, bool is_pinned, Instant now);
  // Moves to a usable node that is not in `excluded`, if there is one.
  [[nodiscard]] LogLines leave(std::vector<NodeIndex> excluded, std::string_view reason,
                               Instant now);
  // Requires: a move would close no connection.
  [[nodiscard]] LogLines return_to_nearer_node(Instant now);

  // Returns false while the first probes may still find a node.
  [[nodiscard]] bool has_started() const;
  [[nodiscard]] std::optional<NodeIndex> node_in_use() const { return in_use_; }
  [[nodiscard]] std::uint64_t moves() const { return moves_; }
  // The moves, the reasons for staying with a slow node, and the periods without service.
  [[nodiscard]] const History& history() const { return history_; }

  [[nodiscard]] std::size_t size() const { return nodes_.size(); }
  [[nodiscard]] std::string name(NodeIndex node) const { return nodes_[node].address.text(); }
  // Requires: the node has a result.
  [[nodiscard]] const CheckResult& last_result(NodeIndex node) const { return *nodes_[node].last; }
  // A node is usable if it is ready, is not stalled, and has no other cluster.
  [[nodiscard]] bool is_usable(NodeIndex node) const { return nodes_[node].is_usable(); }
  [[nodiscard]] bool is_slow(NodeIndex node) const { return delays_.is_slow(node); }
  [[nodiscard]] std::size_t usable_nodes() const;
  [[nodiscard]] bool has_answered(NodeIndex node) const { return nodes_[node].has_answer(); }
  // Returns true if the node has not been ready yet, although it could say so.
  [[nodiscard]] bool is_starting(NodeIndex node) const {
    return nodes_[node].passed_at == Instant::min() && !nodes_[node].is(Outcome::kRejected);
  }
  // Such a node has died, or is stopping.
  [[nodiscard]] bool is_refusing(NodeIndex node) const { return nodes_[node].is_refusing(); }
  // Returns true if no node has been usable for kLongOutage, or ever.
  [[nodiscard]] bool has_no_service(Instant now) const {
    return !usable_at_ || now - *usable_at_ >= kLongOutage;
  }
  // Returns true if no node has given any sign of life for kLongOutage.
  [[nodiscard]] bool reaches_no_node(Instant now) const {
    return cut_off_since_ && now - *cut_off_since_ >= kLongOutage;
  }
  // Returns "ready", "slow: ..." or "not usable: ...".
  [[nodiscard]] std::string state(NodeIndex node) const;

 private:
  struct Node {
    [[nodiscard]] bool is(Outcome outcome) const { return last && last->outcome == outcome; }
    [[nodiscard]] bool has_answer() const { return last && last->has_answer(); }
    [[nodiscard]] bool is_alive() const { return has_answer() || is(Outcome::kRejected); }
    [[nodiscard]] bool is_refusing() const {
      return is(Outcome::kRefused) || (last && last->is_stopping);
    }
    [[nodiscard]] bool is_usable() const {
      return is(Outcome::kPassed) && !is_refusing() && !is_stalled && objection.empty();
    }

    Endpoint address;
    std::optional<CheckResult> last{};
    Instant passed_at = Instant::min();
    std::size_t doubtful_rounds = 0;  // the comparison forgets a node while it does not answer
    Duration late_delay{};            // in its last late round
    bool is_stalled = false;
    std::string objection{};                    // of the ClusterChoice
    std::optional<std::string> logged_state{};  // without digits
    bool was_logged_usable = false;
    Instant logged_at{};
  };

  [[nodiscard]] LogLines decide(Instant now);
  void log_state(NodeIndex index, Instant now, LogLines& log);
  void choose_first(Instant now, LogLines& log);
  void leave_failed_node(NodeIndex current, Instant now, LogLines& log);
  void leave_slow_node(NodeIndex current, Instant now, LogLines& log);
  void move_to(std::optional<NodeIndex> next, std::string_view reason, Instant now, LogLines& log);
  [[nodiscard]] std::optional<NodeIndex> best_node(const std::vector<NodeIndex>& excluded) const;
  [[nodiscard]] bool is_prompt(NodeIndex node) const;
  [[nodiscard]] std::string problem(NodeIndex index) const;

  std::vector<Node> nodes_;
  ClusterChoice clusters_;
  Distances distances_;
  DelayComparison delays_;
  // An election explains why a read waits, but not why a node is silent.
  DelayComparison silences_;
  FollowingLoad load_;
  History history_;
  Instant started_at_;
  std::optional<Instant> usable_at_;  // when a node was last usable
  std::optional<Instant> cut_off_since_;
  std::optional<NodeIndex> in_use_;
  std::optional<Instant> failing_since_;  // of the node in use, while another one is usable
  std::uint64_t moves_ = 0;
  bool is_pinned_ = false;
};

}  // namespace kvcluster::proxy
