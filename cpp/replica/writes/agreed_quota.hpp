// Decides which quota and which eviction policy a leader enforces.
//
// The members' settings can differ, by mistake or while they are restarted with new ones. A leader
// evicts a key only if its own settings and those of a quorum would evict that key. If the quorum's
// quota is larger than its own, it also accepts writes up to that size.
#pragma once

#include <cstdint>
#include <map>

#include "kv/state/eviction_policy.hpp"
#include "replica/context/context.hpp"

namespace kvcluster::replica {

class AgreedQuota {
 public:
  static constexpr std::uint64_t kUnlimited = UINT64_MAX;
  struct Quota {
    std::uint64_t bytes = kUnlimited;
    kv::EvictionPolicy policy{{}};
  };

  explicit AgreedQuota(const Context& context) : context_(context) {}

  // Reads the other members' settings, once in a heartbeat interval and after an election.
  void refresh();
  // A member that has never reported counts as one without a quota.
  [[nodiscard]] Quota get() const;

 private:
  [[nodiscard]] Quota with_stored_settings(std::uint64_t bytes,
                                           const kv::EvictionSettings& eviction) const;

  Context context_;
  std::map<NodeId, kv::QuotaSettings> reported_;  // kept while a member is unreachable
  Instant next_refresh_{};
  bool was_leader_ = false;
};

}  // namespace kvcluster::replica
