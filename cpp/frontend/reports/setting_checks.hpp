// Health checks for mistakes in the settings that do harm only after an election or a restart.
#pragma once

#include <optional>
#include <vector>

#include "frontend/reports/member_report.hpp"

namespace kvcluster::frontend {

// Returns this node's own values of the settings in which all members must agree.
[[nodiscard]] SettingValues own_settings(const settings::NodeOptions& options);
// Like own_settings(), with fingerprints of the passwords.
[[nodiscard]] SettingValues shared_settings(const MetricSource& source);
// Returns the shared_settings() of the other members that are reachable.
[[nodiscard]] std::vector<SettingValues> peer_settings(const Parts& parts);
[[nodiscard]] std::optional<kv::QuotaSettings> peer_quota(const Parts& parts, NodeId member);

[[nodiscard]] std::optional<Problem> settings_differ(const MetricSource& source);
[[nodiscard]] std::optional<Problem> passwords_differ(const MetricSource& source);
// Whether administrators need a login or a certificate, while peers need no secret.
[[nodiscard]] bool needs_peer_secret(const settings::NodeOptions& options,
                                     bool allows_anonymous_admin);
[[nodiscard]] std::optional<Problem> no_peer_secret(const MetricSource& source);
[[nodiscard]] std::optional<Problem> extra_passwords(const MetricSource& source);
[[nodiscard]] std::optional<Problem> setting_overridden(const MetricSource& source);

}  // namespace kvcluster::frontend
