// Decides which node a proxy uses, from the results of its checks.
//
// All connections use one node. The proxy does not follow the leader, and an election moves
// nothing. It leaves its node in these cases:
//
// - The node refuses connections, and another one accepts them.
// - The node has failed its checks for a second while another one was usable.
// - No node has been ready for 10 seconds, and the HTTP port of another node seems to be blocked.
//
// The class has no clock and no randomness. It prefers the nodes in the order in which they are
// given, so the caller shuffles them.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/time.hpp"
#include "proxy/check_result.hpp"

namespace kvcluster::proxy {

inline constexpr Duration kCheckInterval = std::chrono::milliseconds(250);
inline constexpr Duration kCheckTimeout = std::chrono::seconds(1);
// A stopping node waits for its replies for at most a second after it has stopped reading.
inline constexpr Duration kStoppingGrace = std::chrono::seconds(3);

using NodeIndex = std::size_t;

struct NodeAddress {
  Endpoint client;
  std::uint16_t http_port = 0;

  [[nodiscard]] Endpoint http() const { return {client.host, http_port}; }
};

// The connections that now exist to `node` must be closed after `grace`.
struct Eviction {
  NodeIndex node = 0;
  Duration grace{};

  friend bool operator==(const Eviction&, const Eviction&) = default;
};

struct Decisions {
  std::vector<std::string> log;
  std::vector<Eviction> evictions;
};

class NodeChooser {
 public:
  NodeChooser(const std::vector<NodeAddress>& nodes, Instant now);

  [[nodiscard]] Decisions on_readiness(NodeIndex node, CheckResult result, Instant now);
  [[nodiscard]] Decisions on_client_port(NodeIndex node, CheckResult result, Instant now);
  // Records that a client's connection has reached the node.
  void on_connected(NodeIndex node) { nodes_[node].may_have_connections = true; }

  // Returns the node for a new connection that has already tried the nodes in `tried`. That is the
  // node in use, unless it does not accept connections. Otherwise it is the likely successor.
  [[nodiscard]] std::optional<NodeIndex> node_to_try(const std::vector<NodeIndex>& tried,
                                                     Instant now) const;
  // Returns false while the first checks may still find a node.
  [[nodiscard]] bool has_started() const;
  [[nodiscard]] std::optional<NodeIndex> node_in_use() const { return in_use_; }
  [[nodiscard]] std::uint64_t moves() const { return moves_; }

  [[nodiscard]] std::size_t size() const { return nodes_.size(); }
  [[nodiscard]] std::string name(NodeIndex node) const;
  // A node is usable if it is ready, and its client port is not known to fail.
  [[nodiscard]] bool is_usable(NodeIndex node) const { return nodes_[node].is_usable(); }
  [[nodiscard]] std::size_t usable_nodes() const;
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
    bool may_have_connections = false;
    std::optional<std::string> logged_problem{};  // without digits, and empty if it was usable
    Instant logged_at{};
  };

  [[nodiscard]] Decisions decide(NodeIndex changed, Instant now);
  void log_state(NodeIndex index, Instant now, Decisions& decisions);
  void choose_first(Instant now, Decisions& decisions);
  void consider_moving(Instant now, Decisions& decisions);
  [[nodiscard]] std::optional<NodeIndex> best_node(const std::vector<NodeIndex>& excluded,
                                                   Instant now) const;
  [[nodiscard]] bool has_failed(const Node& node) const;
  [[nodiscard]] bool is_long_outage(Instant now) const;

  std::vector<Node> nodes_;
  Instant started_at_;
  std::optional<Instant> usable_at_;  // when a node was last usable
  std::optional<NodeIndex> in_use_;
  std::uint64_t moves_ = 0;
};

}  // namespace kvcluster::proxy
