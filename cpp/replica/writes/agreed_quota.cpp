#include "replica/writes/agreed_quota.hpp"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "kv/state/cluster_settings.hpp"
#include "kv/state/keyspace.hpp"

namespace kvcluster::replica {

void AgreedQuota::refresh() {
  // A node that has just started may be elected by members that it has not read yet.
  const bool was_leader = std::exchange(was_leader_, context_.is_leader());
  if (context_.now < next_refresh_ && was_leader == was_leader_) return;
  next_refresh_ = context_.now + context_.options.raft.heartbeat_interval;
  for (const raft::Member& member : context_.core.configuration().members) {
    if (member.id == context_.options.raft.self) continue;
    if (auto settings = context_.options.quota_of(member.id))
      reported_[member.id] = *std::move(settings);
  }
}

AgreedQuota::Quota AgreedQuota::with_stored_settings(std::uint64_t bytes,
                                                     const kv::EvictionSettings& eviction) const {
  const kv::Keyspace& keyspace = context_.state.keyspace();
  bytes = keyspace.max_data_bytes().value_or(bytes);
  if (bytes == 0) return {};
  const auto stored_or = [](BytesView stored, BytesView own) {
    return Bytes(stored.empty() ? own : stored);
  };
  return {bytes,
          kv::EvictionPolicy({stored_or(keyspace.eviction_policy(), eviction.policy),
                              stored_or(keyspace.eviction_databases(), eviction.databases)})};
}

AgreedQuota::Quota AgreedQuota::get() const {
  const Options& options = context_.options;
  Quota agreed = with_stored_settings(options.max_data_bytes, options.eviction);
  if (options.is_bound(kv::kMaxDataSetting)) {
    if (options.max_data_bytes == 0) return {};
    agreed.bytes = std::max(agreed.bytes, options.max_data_bytes);
  }
  if (options.is_bound(kv::kEvictionPolicySetting))
    agreed.policy.restrict_to(kv::EvictionPolicy({options.eviction.policy, "all"}));
  if (options.is_bound(kv::kEvictionDatabasesSetting))
    agreed.policy.restrict_to(kv::EvictionPolicy({"allkeys-lru", options.eviction.databases}));
  if (!context_.is_leader() || agreed.policy.databases.none()) return agreed;

  const raft::Configuration& members = context_.core.configuration();
  absl::InlinedVector<Quota, 4> others;
  for (const auto& [id, settings] : reported_) {
    if (!members.is_voter(id)) continue;
    Quota& other =
        others.emplace_back(with_stored_settings(settings.max_data_bytes, settings.eviction));
    other.policy.databases &= agreed.policy.databases;
  }
  const std::size_t needed = members.quorum() - (members.is_voter(options.raft.self) ? 1 : 0);
  if (others.size() < needed) return {};
  // Any quorum would be safe. This order prefers the members that evict most.
  std::ranges::sort(others, {}, [](const Quota& quota) {
    const kv::EvictionPolicy& policy = quota.policy;
    return std::tuple(policy.databases.none(), quota.bytes, policy.needs_ttl,
                      ~policy.databases.to_ulong());
  });
  for (std::size_t i = 0; i < needed; ++i) {
    agreed.bytes = std::max(agreed.bytes, others[i].bytes);
    agreed.policy.restrict_to(others[i].policy);
  }
  return agreed;
}

}  // namespace kvcluster::replica
