#include "kv/state/eviction_policy.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "base/integer.hpp"
#include "kv/arguments.hpp"
#include "kv/state/cluster_settings.hpp"
#include "kv/state/keyspace.hpp"

namespace kvcluster::kv {
namespace {

std::optional<std::bitset<kDatabases>> parse_database_list(BytesView text) {
  std::bitset<kDatabases> databases;
  if (text.empty() || equals_ignoring_case(text, "all")) return databases.set();
  for (std::size_t begin = 0; begin <= text.size();) {
    const std::size_t end = std::min(text.find(',', begin), text.size());
    const std::int64_t number = parse_integer(text.substr(begin, end - begin)).value_or(-1);
    if (!is_database(number)) return std::nullopt;
    databases.set(static_cast<std::size_t>(number));
    begin = end + 1;
  }
  return databases;
}

}  // namespace

Bytes QuotaSettings::value_of(BytesView name) const {
  if (name == kMaxDataSetting) return std::to_string(max_data_bytes);
  return name == kEvictionPolicySetting ? eviction.policy : eviction.databases;
}

bool evicts_no_more(BytesView name, BytesView value, BytesView other) {
  if (name == kMaxDataSetting) {
    return value == "0" || (other != "0" && parse_integer(value) >= parse_integer(other));
  }
  const auto policy = [name](BytesView text) {
    return name == kEvictionPolicySetting ? EvictionPolicy({Bytes(text), "all"})
                                          : EvictionPolicy({"allkeys-lru", Bytes(text)});
  };
  return policy(other).covers(policy(value));
}

Result<Bytes> normalize_eviction_policy(BytesView value) {
  Bytes name = lower_case(value);
  const bool is_listed = fmt::format("|{}|", kEvictionPolicies).contains("|" + name + "|");
  if (name.empty() || (is_listed && !name.contains('|'))) return name;
  return invalid_argument(fmt::format("argument must be one of {}", kEvictionPolicies));
}

Result<Bytes> normalize_eviction_databases(BytesView value) {
  constexpr std::size_t kMaxListBytes = std::size_t{3} * kDatabases;
  if (value.size() <= kMaxListBytes && parse_database_list(value)) return lower_case(value);
  return invalid_argument(fmt::format(
      "argument must be 'all' or a list of databases from 0 to {}, such as 1,2", kDatabases - 1));
}

EvictionSettings eviction_settings(const Keyspace& keyspace, const EvictionSettings& defaults) {
  const auto stored_or = [&keyspace](BytesView name, BytesView fallback) {
    const BytesView stored = setting_text(keyspace, name);
    return Bytes(stored.empty() ? fallback : stored);
  };
  return {stored_or(kEvictionPolicySetting, defaults.policy),
          stored_or(kEvictionDatabasesSetting, defaults.databases)};
}

EvictionPolicy::EvictionPolicy(const EvictionSettings& settings)
    : needs_ttl(settings.policy.starts_with("volatile-")), order(order_of(settings.policy)) {
  if (needs_ttl || settings.policy.starts_with("allkeys-"))
    databases = parse_database_list(settings.databases).value();
}

EvictionPolicy::Order EvictionPolicy::order_of(BytesView policy) {
  if (policy.ends_with("-lru")) return Order::kLru;
  if (policy.ends_with("-lfu")) return Order::kLfu;
  if (policy.ends_with("-ttl")) return Order::kEarliestExpiry;
  return policy.ends_with("-random") ? Order::kRandom : Order::kNone;
}

bool EvictionPolicy::has_candidates(const Keyspace& keyspace, Database database) const {
  const Databases& counts = keyspace.databases();
  return databases[database] &&
         (needs_ttl ? counts.expiring[database].count : counts.keys[database]) > 0;
}

}  // namespace kvcluster::kv
