// Decides which node a proxy uses, from the results of its checks.
//
// All connections use one node. The proxy does not follow the leader, and an election moves
// nothing. It leaves its node in these cases:
//
// - The node refuses connections, and another one accepts them.
// - The node has failed its checks for a second while another one was usable.
// - No node has been ready for 10 seconds, and the HTTP port of another node seems to be blocked.
// - The node cannot serve a stream, and another one is usable.
// - The node does not belong to the proxy's cluster (cluster_choice.hpp).
//
// The class has no clock and no randomness. It prefers the nodes in the order in which they are
// given, so the caller shuffles them.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "proxy/check_result.hpp"
#include "proxy/cluster_choice.hpp"
#include "proxy/history.hpp"

namespace kvcluster::proxy {

inline constexpr Duration kCheckInterval = std::chrono::milliseconds(250);
inline constexpr Duration kCheckTimeout = std::chrono::seconds(1);
// The default of leader-wait-ms, after which a node fails its waiting commands.
inline constexpr Duration kLongOutage = std::chrono::seconds(10);

using NodeIndex = std::size_t;

struct NodeAddress {
  Endpoint client;
  std::uint16_t http_port = 0;

  [[nodiscard]] Endpoint http() const { return {client.host, http_port}; }
};

using LogLines = std::vector<std::string>;

class NodeChooser {
 public:
  NodeChooser(const std::vector<NodeAddress>& nodes, Instant now);

  [[nodiscard]] LogLines on_readiness(NodeIndex node, CheckResult result, Instant now);
  [[nodiscard]] LogLines on_client_port(NodeIndex node, CheckResult result, Instant now);
  // Moves to a usable node that is not in `excluded`, if there is one.
  [[nodiscard]] LogLines leave(std::vector<NodeIndex> excluded, std::string_view reason,
                               Instant now);

  // Returns false while the first checks may still find a node.
  [[nodiscard]] bool has_started() const;
  [[nodiscard]] std::optional<NodeIndex> node_in_use() const { return in_use_; }
  [[nodiscard]] std::uint64_t moves() const { return moves_; }
  // The moves, and the periods without service.
  [[nodiscard]] const History& history() const { return history_; }
  // Requires: the node has been checked.
  [[nodiscard]] const CheckResult& last_readiness(NodeIndex node) const {
    return *nodes_[node].readiness.last;
  }

  [[nodiscard]] std::size_t size() const { return nodes_.size(); }
  [[nodiscard]] std::string name(NodeIndex node) const;
  // A node is usable if it is ready, has no other cluster, and its client port is not known to
  // fail.
  [[nodiscard]] bool is_usable(NodeIndex node) const { return nodes_[node].is_usable(); }
  [[nodiscard]] std::size_t usable_nodes() const;
  [[nodiscard]] bool has_answered(NodeIndex node) const {
    return nodes_[node].readiness.has_answer();
  }
  // Returns true if the node has not been ready yet, although it can be checked.
  [[nodiscard]] bool is_starting(NodeIndex node) const {
    return nodes_[node].readiness.passed_at == Instant::min() &&
           !nodes_[node].has_blocked_http_port();
  }
  // Such a node has died, or is stopping.
  [[nodiscard]] bool is_refusing(NodeIndex node) const {
    return nodes_[node].client_port.is(Outcome::kRefused);
  }
  // Returns true if no node has been usable for kLongOutage, or ever.
  [[nodiscard]] bool has_no_service(Instant now) const {
    return !usable_at_ || is_long_outage(now);
  }
  // Returns true if no node answers, and all of them have failed their checks for kLongOutage.
  [[nodiscard]] bool reaches_no_node() const;
  // Returns why the node is not usable, or "" if it is.
  [[nodiscard]] std::string problem(NodeIndex node) const;

 private:
  // The history of one kind of check.
  struct Checks {
    void record(CheckResult result, Instant now);
    [[nodiscard]] bool is(Outcome outcome) const { return last && last->outcome == outcome; }
    [[nodiscard]] bool is_failing() const { return failures > 0; }
    [[nodiscard]] bool has_answer() const { return is(Outcome::kPassed) || is(Outcome::kNotReady); }
    // Returns true if several checks failed in a row, for a second within the given period.
    [[nodiscard]] bool failed_during(Instant begin, Instant end) const;

    std::optional<CheckResult> last;
    std::uint64_t failures = 0;  // in a row
    Instant ended_at{};
    Instant since{};            // the start of the current series of passes or failures
    Instant answering_since{};  // valid if has_answer()
    Instant passed_at = Instant::min();
  };

  struct Node {
    [[nodiscard]] bool is_checked() const { return readiness.last && client_port.last; }
    [[nodiscard]] bool is_usable() const;
    [[nodiscard]] bool has_blocked_http_port() const;

    NodeAddress address;
    Checks readiness{};
    Checks client_port{};
    std::string objection{};                      // of the ClusterChoice
    std::optional<std::string> logged_problem{};  // without digits, and empty if it was usable
    Instant logged_at{};
  };

  [[nodiscard]] LogLines decide(Instant now);
  void log_state(NodeIndex index, Instant now, LogLines& log);
  void choose_first(Instant now, LogLines& log);
  void consider_moving(Instant now, LogLines& log);
  void move_to(std::optional<NodeIndex> next, std::string_view reason, Instant now, LogLines& log);
  [[nodiscard]] std::optional<NodeIndex> best_node(const std::vector<NodeIndex>& excluded,
                                                   Instant now) const;
  [[nodiscard]] bool has_failed(const Node& node) const;
  [[nodiscard]] bool is_long_outage(Instant now) const;

  std::vector<Node> nodes_;
  ClusterChoice clusters_;
  History history_;
  Instant started_at_;
  std::optional<Instant> usable_at_;  // when a node was last usable
  std::optional<NodeIndex> in_use_;
  std::uint64_t moves_ = 0;
};

}  // namespace kvcluster::proxy
