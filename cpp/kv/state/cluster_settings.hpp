// Settings that affect how entries are applied. They are replicated, so CONFIG SET changes them on
// all nodes and they survive restarts. A setting that has been set is stored by name in
// Space::kSetting.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "base/bytes.hpp"
#include "base/result.hpp"

namespace kvcluster::kv {

class Keyspace;

// Idle time after which a KV.ONCE session is deleted, in seconds.
inline constexpr BytesView kSessionTimeoutSetting = "session-timeout";
// Whether a pop is undone unless its reply reaches the client (commands/queue/redelivery.hpp).
inline constexpr BytesView kRedeliverSetting = "redeliver-pops";
// The quota (replica/writes/data_quota.hpp). If it is empty, each node uses its own setting of that
// name.
inline constexpr BytesView kMaxDataSetting = "max-data-bytes";
// Eviction (eviction_policy.hpp). Like the quota, these override the nodes' settings unless empty.
inline constexpr BytesView kEvictionPolicySetting = "maxmemory-policy";
inline constexpr BytesView kEvictionDatabasesSetting = "eviction-databases";
// The limit on the total size of stored scripts and function libraries.
inline constexpr BytesView kMaxScriptSetting = "max-script-bytes";
// The Unix times of the last KV.BACKUP STORED, ARCHIVED and ARCHIVED GAP, in seconds. They are only
// used for monitoring.
inline constexpr BytesView kLastBackupSetting = "last-backup-time";
inline constexpr BytesView kLastArchiveSetting = "last-archive-time";
inline constexpr BytesView kArchiveGapSetting = "last-archive-gap-time";

struct ClusterSetting {
  BytesView name;
  BytesView default_value;
  // Validates a value and returns the form that CONFIG GET reports. Errors: kInvalidArgument.
  Result<Bytes> (*normalize)(BytesView value);
  BytesView alias{};  // another name that Redis uses or once used

  // Whether the value records an event, such as the time of a backup, and configures nothing.
  [[nodiscard]] bool is_report() const { return name.starts_with("last-"); }
};

[[nodiscard]] std::span<const ClusterSetting> cluster_settings();
// Looks up a setting by its name or alias, ignoring case. Returns nullptr if it is unknown.
[[nodiscard]] const ClusterSetting* find_cluster_setting(BytesView name);

// The result is valid until the keyspace is modified. Requires: the setting exists.
[[nodiscard]] BytesView setting_text(const Keyspace& keyspace, BytesView name);
// Requires: the setting is a non-negative integer.
[[nodiscard]] std::uint64_t setting_count(const Keyspace& keyspace, BytesView name);

}  // namespace kvcluster::kv
