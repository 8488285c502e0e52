// Which keys may be evicted to keep the data below max-data-bytes, and in which order.
#pragma once

#include <array>
#include <bitset>
#include <cstdint>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/database.hpp"
#include "kv/record/record.hpp"
#include "kv/state/cluster_settings.hpp"

namespace kvcluster::kv {

class Keyspace;

// The values of Redis's maxmemory-policy.
inline constexpr const char* kEvictionPolicies =
    "noeviction|allkeys-lru|allkeys-lfu|allkeys-random|volatile-lru|volatile-lfu|volatile-random|"
    "volatile-ttl";

// The settings maxmemory-policy and eviction-databases.
struct EvictionSettings {
  Bytes policy = "noeviction";
  Bytes databases = "all";
};

// What a node was started with.
struct QuotaSettings {
  std::uint64_t max_data_bytes = 0;  // 0 means no quota
  EvictionSettings eviction;

  // Requires: `name` is in kEvictionLimits.
  [[nodiscard]] Bytes value_of(BytesView name) const;
};

inline constexpr std::array kEvictionLimits = {kEvictionPolicySetting, kEvictionDatabasesSetting,
                                               kMaxDataSetting};
// Returns true if the setting `name` evicts nothing with `value` that it keeps with `other`.
[[nodiscard]] bool evicts_no_more(BytesView name, BytesView value, BytesView other);

// These two return the form that CONFIG GET reports. An empty value is valid, and stays empty.
// Errors: kInvalidArgument.
[[nodiscard]] Result<Bytes> normalize_eviction_policy(BytesView value);
[[nodiscard]] Result<Bytes> normalize_eviction_databases(BytesView value);

// Returns `defaults`, overridden by what CONFIG SET has stored.
[[nodiscard]] EvictionSettings eviction_settings(const Keyspace& keyspace,
                                                 const EvictionSettings& defaults);

struct EvictionPolicy {
  enum class Order : std::uint8_t { kNone, kLru, kLfu, kEarliestExpiry, kRandom };
  // `policy` is a value of maxmemory-policy.
  [[nodiscard]] static Order order_of(BytesView policy);

  // Requires: the settings are valid.
  explicit EvictionPolicy(const EvictionSettings& settings);

  // Returns true if this policy allows the eviction of every key that `other` allows.
  [[nodiscard]] bool covers(const EvictionPolicy& other) const {
    return other.databases.none() ||
           ((other.databases & ~databases).none() && (other.needs_ttl || !needs_ttl));
  }
  // Keeps the keys that `other` keeps, too.
  void restrict_to(const EvictionPolicy& other) {
    databases &= other.databases;
    needs_ttl |= other.needs_ttl;
  }
  [[nodiscard]] bool allows(Database database, const Record& record) const {
    return databases[database] && (!needs_ttl || record.expire_at_ms != 0);
  }
  // Returns true if the policy allows the eviction of some key in `database`.
  [[nodiscard]] bool has_candidates(const Keyspace& keyspace, Database database) const;

  std::bitset<kDatabases> databases;  // none for noeviction
  bool needs_ttl = false;
  Order order;
};

}  // namespace kvcluster::kv
