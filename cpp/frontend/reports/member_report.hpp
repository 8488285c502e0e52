// The data that a node sends to its peers for their health reports. It is part of each
// heartbeat of Presence, so every node can report on the whole cluster.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "frontend/reports/health_checks.hpp"

namespace kvcluster::frontend {

// Values in command-line syntax, by the name of the setting.
using SettingValues = std::map<std::string, std::string>;

struct MemberReport {
  SettingValues settings;                   // see shared_settings()
  std::map<std::string, Problem> problems;  // by name; see HealthCheck::Scope
  Delays delays;
};

// Returns the encoded MemberReport of this node.
[[nodiscard]] Bytes member_report(const Parts& parts, const NodeStatus& status);
// Decodes the member's member_report().
// Returns nullopt if the member is this node, is unreachable or has sent no valid report.
[[nodiscard]] std::optional<MemberReport> peer_report(const Parts& parts, NodeId member);

}  // namespace kvcluster::frontend
