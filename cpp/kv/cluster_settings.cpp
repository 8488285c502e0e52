#include "kv/cluster_settings.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "kv/command_table.hpp"
#include "kv/integer.hpp"

namespace kvcluster::kv {
namespace {

Result<Bytes> any_integer(BytesView value) {
  if (parse_integer(value)) return Bytes(value);
  return invalid_argument("argument couldn't be parsed into an integer");
}

Result<Bytes> any_count(BytesView value) {
  if (value.starts_with('-')) return invalid_argument("argument must not be negative");
  return any_integer(value);
}

Result<Bytes> session_seconds(BytesView value) {
  constexpr std::int64_t kMin = 60;  // a session must outlive the retries of its client
  const std::int64_t seconds = parse_integer(value).value_or(0);
  if (seconds >= kMin && seconds <= INT32_MAX) return Bytes(value);
  return invalid_argument(
      fmt::format("argument must be between {} and {} inclusive", kMin, INT32_MAX));
}

// Redis's thresholds change what OBJECT ENCODING answers, and never how a value is stored.
constexpr ClusterSetting kClusterSettings[] = {
    {"hash-max-listpack-entries", "128", any_count, "hash-max-ziplist-entries"},
    {"hash-max-listpack-value", "64", any_count, "hash-max-ziplist-value"},
    {"list-compress-depth", "0", any_count},
    {"list-max-listpack-size", "-2", any_integer, "list-max-ziplist-size"},
    {kNotifySetting, "", normalize_event_classes},
    {kSessionTimeoutSetting, "86400", session_seconds},
    {"set-max-intset-entries", "512", any_count},
    {"zset-max-listpack-entries", "128", any_count, "zset-max-ziplist-entries"},
    {"zset-max-listpack-value", "64", any_count, "zset-max-ziplist-value"},
};

Status check_settings(Arguments pairs) {
  std::vector<const ClusterSetting*> seen;
  for (std::size_t at = 0; at < pairs.size(); at += 2) {
    const BytesView name = pairs[at].substr(0, 128);
    const ClusterSetting* const setting = find_cluster_setting(name);
    if (setting == nullptr || at + 1 == pairs.size()) {
      return invalid_argument(
          fmt::format("ERR Unknown option or number of arguments for CONFIG SET - '{}'", name));
    }
    const bool is_repeated = std::ranges::find(seen, setting) != seen.end();
    const auto value =
        is_repeated ? invalid_argument("duplicate parameter") : setting->normalize(pairs[at + 1]);
    if (!value) {
      return invalid_argument(
          fmt::format("ERR CONFIG SET failed (possibly related to argument '{}') - {}", name,
                      value.error().context));
    }
    seen.push_back(setting);
  }
  return {};
}

bool configure_fits(const Request& request) { return check_settings(request.args).has_value(); }

Reply configure(const Writing& writing, const Request& request) {
  for (std::size_t at = 0; at < request.args.size(); at += 2) {
    const ClusterSetting& setting = *find_cluster_setting(request.args[at]);
    writing.keyspace.write_own_record(Space::kSetting, setting.name,
                                      *setting.normalize(request.args[at + 1]));
  }
  writing.keyspace.reconfigure();
  return Reply::ok();
}

constexpr OperationSpec kSettingOperations[] = {
    {.number = Operation::kConfigure,
     .write = configure,
     .path = direct,
     .args = {2, kAnyCount, KeyPositions::kNone},
     .fits = configure_fits},
};

}  // namespace

// The row of CONFIG is the session's.
constinit const CommandFamily kSettingCommands = {{}, kSettingOperations};

std::span<const ClusterSetting> cluster_settings() { return kClusterSettings; }

const ClusterSetting* find_cluster_setting(BytesView name) {
  for (const ClusterSetting& setting : kClusterSettings) {
    if (equals_ignoring_case(name, setting.name)) return &setting;
    if (!name.empty() && equals_ignoring_case(name, setting.old_name)) return &setting;
  }
  return nullptr;
}

BytesView setting_text(const Keyspace& keyspace, BytesView name) {
  const ClusterSetting& setting = *find_cluster_setting(name);
  return keyspace.own_record(Space::kSetting, setting.name).value_or(setting.initial);
}

std::uint64_t setting_count(const Keyspace& keyspace, BytesView name) {
  return static_cast<std::uint64_t>(parse_integer(setting_text(keyspace, name)).value_or(0));
}

Result<Bytes> encode_settings(Arguments pairs) {
  KV_TRY(check_settings(pairs));
  Bytes encoded;
  encode({.operation = Operation::kConfigure, .args = {pairs.begin(), pairs.end()}}, encoded);
  return encoded;
}

}  // namespace kvcluster::kv
