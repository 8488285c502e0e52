// Chooses the keys to evict, and defines the log entry that deletes them.
//
// The leader samples its applied state and logs the chosen keys. Entries between that state and the
// eviction can change a key or the policy, so each node evicts only the keys that have not been
// written since and that the policy still allows.
//
// Sampling needs no index of its own. The scan anchors (scan_anchors.hpp) divide a database into
// ranges of about 16 keys, and the order of their numbers is unrelated to the names or ages of the
// keys. The sampler visits the ranges in that order, so it reaches every key.
//
// Thread-safety: none; one owner.
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "kv/state/eviction_policy.hpp"

namespace kvcluster::kv {

// Returns false if evicting every key that was written before the entry `before` would free less
// than `bytes`. The state does not know the size of those keys, so this adds them up. The result is
// true if that takes too long, or if garbage of unknown size is waiting to be freed.
[[nodiscard]] bool may_evict_bytes(const Keyspace& keyspace, const EvictionPolicy& policy,
                                   Index before, std::uint64_t bytes);

class EvictionSampler {
 public:
  // Returns a request that frees about `bytes`, or less if that takes more than a few milliseconds.
  // `keyspace` is the state at `applied`. Returns nullopt if the sample had no candidate. The next
  // call continues the search.
  [[nodiscard]] std::optional<Bytes> next_request(const Keyspace& keyspace, Index applied,
                                                  const EvictionPolicy& policy,
                                                  std::uint64_t bytes);

 private:
  class Sample;

  void sample_ranges(Sample& sample);
  void sample_expiry_index(Sample& sample);

  std::array<std::uint32_t, kDatabases> next_anchor_{};
  Bytes next_expiry_entry_;
};

}  // namespace kvcluster::kv
