// The conditions that an operator should act on. KV.STATUS reports them, so `kvcluster status` and
// the status page show the same warnings as the metric kvcluster_warning.
//
// A warning never contains a key, a value or a secret, because the HTTP port has no login.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "base/bytes.hpp"
#include "frontend/reports/metric_table.hpp"

namespace kvcluster::frontend {

inline constexpr BytesView kRedisFilesAdvice =
    "If Redis still ran on this volume, its last writes are missing here. Stop it, and choose "
    "which writes to keep, as in docs/guides/replacing-redis.md#if-redis-was-still-running. "
    "A Kubernetes Deployment needs `strategy: Recreate`.";

struct Problem {
  // Complete sentences. Nodes that see the same problem of the cluster use the same words.
  std::string text;
  bool is_critical = false;  // requests are failing now
};

struct HealthCheck {
  // Any member can find a problem of the cluster. A node sends its own problems to its peers.
  // The leader also sends the problems that only it can find, and its followers repeat them.
  enum class Scope : std::uint8_t { kCluster, kNode, kLeader };

  BytesView name;
  Scope scope;
  std::optional<Problem> (*find_problem)(const MetricSource&);
  BytesView next_step;
};
[[nodiscard]] std::span<const HealthCheck> health_checks();

// Returns true if writes have waited for a commit for longer than an election takes.
[[nodiscard]] bool are_writes_stalled(const Parts& parts);

// Returns true if the member is disconnected or hung.
[[nodiscard]] bool is_down(const MetricSource& source, const MemberStatus& member);

}  // namespace kvcluster::frontend
