// Estimates how recently or how often each key is used, for the LRU and LFU eviction policies.
//
// The estimates are local to a node, and applying an entry never depends on them. A key has two
// slots in an array, chosen by its hash, and its estimate is the smaller one (a count-min sketch).
// A collision can therefore make an unused key look used, but never the reverse. For LRU, a slot
// holds the applied index at the last use. For LFU, it holds a counter that is halved periodically,
// as in TinyLFU (Einziger, Friedman and Manes, 2017).
//
// Thread-safety: none; one owner.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "kv/state/eviction_policy.hpp"
#include "kv/table/table_key.hpp"

namespace kvcluster::kv {

class KeyUsage {
 public:
  // The key with the lowest rank is evicted first.
  using Rank = std::pair<std::uint64_t, std::uint64_t>;

  // Sets the time of the following uses, and grows the array to suit the number of keys. A new
  // order discards the estimates. Orders other than LRU and LFU record nothing.
  void update(EvictionPolicy::Order order, Index applied, std::uint64_t keys);

  // No use is recorded during a pause.
  void set_paused(bool is_paused) { is_paused_ = is_paused; }

  // Records a use by a write. It is not reported, because the leader runs every write.
  void on_write(Partition partition, BytesView key) {
    if (!slots_.empty()) record(hash_of(partition, key));
  }
  // Records a read, and adds it to the report.
  void on_read(Partition partition, BytesView key);

  // A report is a sequence of u64 hashes. It is bounded, and omits the reads that do not fit.
  [[nodiscard]] std::size_t report_bytes() const { return report_.size(); }
  [[nodiscard]] Bytes take_report() { return std::exchange(report_, {}); }
  // Records the reads of another node. Accepts any bytes.
  void add_report(BytesView report);

  // `revision` is the index of the key's last write.
  [[nodiscard]] Rank rank(Partition partition, BytesView key, std::uint64_t revision) const;

 private:
  [[nodiscard]] static std::uint64_t hash_of(Partition partition, BytesView key);
  [[nodiscard]] std::pair<std::size_t, std::size_t> slots_of(std::uint64_t hash) const {
    return {hash & (slots_.size() - 1), (hash >> 32U) & (slots_.size() - 1)};
  }
  // Returns false if the use adds nothing to the uses that are already recorded.
  bool record(std::uint64_t hash);

  EvictionPolicy::Order order_ = EvictionPolicy::Order::kNone;
  std::vector<std::uint32_t> slots_;  // the size is zero or a power of two
  std::uint64_t base_index_ = 0;      // LRU slots are relative to it, and 0 means never used
  std::uint32_t now_ = 0;             // the applied index, relative to base_index_
  std::size_t increments_ = 0;        // since the LFU counters were halved
  Bytes report_;
  bool is_paused_ = false;
};

}  // namespace kvcluster::kv
