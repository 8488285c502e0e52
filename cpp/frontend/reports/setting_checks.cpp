#include "frontend/reports/setting_checks.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <vector>

#include "base/digest.hpp"
#include "base/integer.hpp"
#include "kv/state/cluster_settings.hpp"
#include "kv/state/events/notifications.hpp"
#include "kv/state/eviction_policy.hpp"
#include "settings/secret_file.hpp"
#include "settings/setting_text.hpp"

namespace kvcluster::frontend {
namespace {

constexpr BytesView kRequestMemorySetting = "max-request-memory-bytes";
constexpr const char* kPasswordSetting = "requirepass-file";
// With different values, the cluster's behavior depends on the leader or on the client's node.
// The members also compare all mutable settings, because a CONFIG SET can miss a member.
constexpr BytesView kSharedSettings[] = {kv::kMaxDataSetting,
                                         kv::kEvictionPolicySetting,
                                         kv::kEvictionDatabasesSetting,
                                         kv::kNotifySetting,
                                         "databases",
                                         "disabled-commands",
                                         "lease-reads",
                                         "replace-lost-disk-seconds"};
// Sizes that each node derives from its memory or free disk space vary even on equal machines.
constexpr std::int64_t kDerivedSizeTolerancePercent = 10;
// 16 bits distinguish passwords, but are too few to confirm a guess.
constexpr std::size_t kFingerprintDigits = 4;

// The IDs of the members that have each value of one setting.
using MembersByValue = std::map<std::string, std::vector<std::uint64_t>>;

// Returns the value from CONFIG SET that replaces the nodes' own values, if there is one.
std::optional<BytesView> stored_setting(const NodeView& view, BytesView name) {
  if (view.state() == nullptr) return std::nullopt;
  const auto value = view.state()->keyspace().named().get(kv::Space::kSetting, name);
  if (value && value->empty() && name != kv::kNotifySetting) return std::nullopt;
  return value;
}

std::map<std::string, MembersByValue> values_of_members(const MetricSource& source) {
  std::map<std::string, MembersByValue> result;
  for (const MemberStatus& member : source.status.members) {
    const SettingValues values =
        member.id == source.status.id
            ? shared_settings(source)
            : peer_report(source.parts, member.id).value_or(MemberReport{}).settings;
    for (const auto& [name, value] : values) result[name][value].push_back(member.id.value());
  }
  return result;
}

bool are_similar_sizes(const MembersByValue& values) {
  std::vector<std::int64_t> sizes;
  for (const auto& [value, ids] : values) sizes.push_back(parse_integer(value).value_or(0));
  const auto [min, max] = std::ranges::minmax(sizes);
  return min > 0 && max - min <= max / 100 * kDerivedSizeTolerancePercent;
}

// Sizes are never rounded, because different values must look different.
std::string display_setting(BytesView name, BytesView value) {
  if (value.empty()) return "empty";
  if (name == kv::kMaxDataSetting && value == "0") return "unlimited";
  const auto size = name.ends_with("-bytes") ? parse_integer(value) : std::nullopt;
  if (!size) return std::string(value);
  for (const auto& [bytes, unit] :
       {std::pair{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}}) {
    if (*size % bytes == 0) return fmt::format("{} {}", *size / bytes, unit);
  }
  return fmt::format("{} bytes", *size);
}

std::string name_members(const std::vector<std::uint64_t>& ids) {
  return fmt::format("{} {}", ids.size() == 1 ? "node" : "nodes", fmt::join(ids, ", "));
}

}  // namespace

SettingValues own_settings(const settings::NodeOptions& options) {
  SettingValues values;
  settings::for_each_setting(options, [&](const settings::Setting& setting, const auto& value) {
    if (setting.details.is_mutable ||
        std::ranges::count(kSharedSettings, BytesView(setting.name)) != 0)
      values[setting.name] = text_of(setting, value);
  });
  if (options.dump_file.empty()) values.erase("dump-interval-ms");
  for (auto& [name, value] : values) {
    if (const kv::ClusterSetting* const setting = kv::find_cluster_setting(name))
      value = setting->normalize(value).value_or(value);
  }
  return values;
}

SettingValues shared_settings(const MetricSource& source) {
  const settings::NodeOptions& options = source.parts.view.options();
  SettingValues values = own_settings(options);
  std::string& fingerprints = values[kPasswordSetting];
  for (const BytesView password : settings::split_secrets(options.password)) {
    const Digest digest = blake2b_256(replica::to_hex(source.status.cluster_id) + Bytes(password));
    fingerprints += digest.hex().substr(0, kFingerprintDigits) + "\n";
  }
  return values;
}

std::vector<SettingValues> peer_settings(const Parts& parts) {
  std::vector<SettingValues> all;
  for (const MemberStatus& member : parts.view.status().members) {
    if (auto report = peer_report(parts, member.id)) all.push_back(std::move(report->settings));
  }
  return all;
}

std::optional<kv::QuotaSettings> peer_quota(const Parts& parts, NodeId member) {
  SettingValues values = peer_report(parts, member).value_or(MemberReport{}).settings;
  const auto bytes = parse_integer(values[Bytes(kv::kMaxDataSetting)]);
  if (!bytes) return std::nullopt;
  return {
      {static_cast<std::uint64_t>(*bytes),
       {values[Bytes(kv::kEvictionPolicySetting)], values[Bytes(kv::kEvictionDatabasesSetting)]}}};
}

std::optional<Problem> settings_differ(const MetricSource& source) {
  auto all_values = values_of_members(source);
  const auto policy = stored_setting(source.parts.view, kv::kEvictionPolicySetting);
  const bool is_cache = policy
                            ? *policy != "noeviction"
                            : !all_values[Bytes(kv::kEvictionPolicySetting)].contains("noeviction");
  std::string differences;
  all_values.erase(kPasswordSetting);
  for (const auto& [name, values] : all_values) {
    if (values.size() < 2 || stored_setting(source.parts.view, name)) continue;
    const bool may_be_derived =
        name == kRequestMemorySetting || (name == kv::kMaxDataSetting && is_cache);
    if (may_be_derived && are_similar_sizes(values)) continue;
    std::vector<std::string> groups;
    for (const auto& [value, ids] : values)
      groups.push_back(fmt::format("{} on {}", display_setting(name, value), name_members(ids)));
    differences += fmt::format(" {} is {}.", name, fmt::join(groups, " but "));
  }
  if (differences.empty()) return std::nullopt;
  return Problem{"The members have different settings." + differences};
}

// During a rotation the members' passwords differ, but one password works everywhere.
std::optional<Problem> passwords_differ(const MetricSource& source) {
  const MembersByValue values = values_of_members(source)[kPasswordSetting];
  if (values.size() < 2) return std::nullopt;
  for (const BytesView fingerprint : settings::split_secrets(values.begin()->first)) {
    const auto accepts = [&](const auto& group) { return group.first.contains(fingerprint); };
    if (std::ranges::all_of(values, accepts)) return std::nullopt;
  }
  std::vector<std::string> groups;
  for (const auto& [value, ids] : values)
    groups.push_back(name_members(ids) + (value.empty() ? " (no password)" : ""));
  std::ranges::sort(groups);
  return Problem{fmt::format("The password differs between {}.", fmt::join(groups, " and "))};
}

bool needs_peer_secret(const settings::NodeOptions& options, bool allows_anonymous_admin) {
  if (!options.peer_secret.empty() && !options.plain_peers) return false;
  return !allows_anonymous_admin || (!options.tls_ca_file.empty() &&
                                     options.tls_auth_clients == settings::TlsAuthClients::kYes);
}

std::optional<Problem> no_peer_secret(const MetricSource& source) {
  const settings::NodeOptions& options = source.parts.view.options();
  const AccessControl& access = source.parts.access;
  // An empty node loads no users until a client connects.
  const bool is_open = access.users() ? access.allows_anonymous_admin() : options.password.empty();
  if (source.status.members.size() <= 1 || !needs_peer_secret(options, is_open))
    return std::nullopt;
  return Problem{fmt::format("Node {} requires credentials from clients, but not from peers.",
                             source.status.id.value())};
}

// The report needs no login, so it must not contain the hashes.
std::optional<Problem> extra_passwords(const MetricSource& source) {
  const NodeView& view = source.parts.view;
  const PasswordHashes configured = configured_passwords(view.options());
  if (view.state() == nullptr || configured.empty()) return std::nullopt;
  const auto count =
      std::ranges::count_if(view.state()->users()->find(kv::kDefaultUser)->second.passwords,
                            [&](const Bytes& hash) { return !configured.contains(hash); });
  if (count == 0) return std::nullopt;
  return Problem{fmt::format("The default user has {} password{} besides the configured one.",
                             count, count == 1 ? "" : "s")};
}

std::optional<Problem> setting_overridden(const MetricSource& source) {
  const settings::NodeOptions& options = source.parts.view.options();
  std::string overrides;
  for (const std::string& name : options.given_settings) {
    const auto stored = stored_setting(source.parts.view, name);
    if (!stored) continue;
    const std::string own = own_settings(options)[name];
    if (*stored == own) continue;
    overrides += fmt::format(" {} is {} instead of {}.", name, display_setting(name, *stored),
                             display_setting(name, own));
  }
  if (overrides.empty()) return std::nullopt;
  return Problem{fmt::format("A stored CONFIG SET overrides the settings of node {}.{}",
                             source.status.id.value(), overrides)};
}

}  // namespace kvcluster::frontend
