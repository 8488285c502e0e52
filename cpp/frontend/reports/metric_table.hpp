// The name, help text and accessor of every node metric. /metrics, INFO, KV.STATUS and the
// documentation are generated from this table.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <variant>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "frontend/handler/parts.hpp"
#include "frontend/node_view.hpp"

namespace kvcluster::frontend {

// The inputs of the accessors. Metrics are read between event loop iterations.
struct MetricSource {
  const Parts& parts;
  const NodeStatus& status;
};

// Durations are in seconds in /metrics and INFO, and in microseconds in KV.STATUS. A missing value
// is NaN in /metrics, 0 in INFO, and omitted from KV.STATUS.
using MetricValue = std::variant<std::uint64_t, bool, Duration, std::optional<std::uint64_t>>;

struct Metric {
  enum class Kind : std::uint8_t { kGauge, kCounter };
  // The metric's field in INFO or KV.STATUS. An empty name omits the metric there.
  struct Alias {
    BytesView section;
    BytesView name;
  };

  BytesView name;  // in /metrics, without the "kvcluster_" prefix; empty to omit it there
  Kind kind;
  BytesView help;  // only set in the first of several rows that differ in their labels
  MetricValue (*read)(const MetricSource&);
  Alias info{};
  Alias status{};
  BytesView labels = {};
};
[[nodiscard]] std::span<const Metric> metrics();

struct HistogramMetric {
  BytesView name;
  BytesView help;
  LatencyHistogram NodeLatencies::* histogram;
};
[[nodiscard]] std::span<const HistogramMetric> histogram_metrics();

// A gauge with one sample per member.
struct MemberMetric {
  BytesView name;
  BytesView help;
  // Returns nullopt if this node does not know the value.
  std::optional<std::uint64_t> (*read)(const NodeStatus&, const MemberStatus&);
};
[[nodiscard]] std::span<const MemberMetric> member_metrics();

// Returns a peer's replication progress, or nullptr if this node is not the leader.
[[nodiscard]] const raft::PeerStatus* peer_status(const NodeStatus& status, NodeId id);

}  // namespace kvcluster::frontend
