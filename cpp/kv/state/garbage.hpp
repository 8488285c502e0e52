// Deleted page trees, partitions and tombstones that are waiting to be freed by
// Keyspace::reclaim().
//
// The waiting items form a stack. A tree is therefore freed depth first, and only a few of its
// pages are listed at any time.
//
// Space::kGarbage: u64 ~height, big-endian -> u8 kind | varint id | resume position
// The height is inverted so that the top is the first record.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "kv/table/metered_table.hpp"
#include "kv/table/table_key.hpp"

namespace kvcluster::kv {

class Garbage {
 public:
  // The numbers are part of the disk format.
  enum class Kind : std::uint8_t { kTree = 0, kPartition = 1, kSweep = 2 };
  struct Item {
    Kind kind;
    std::uint64_t id;  // a page number, a partition, or the bound of a sweep
    Bytes resume_at;   // everything before this position has been freed
  };

  explicit Garbage(MeteredTable& table) : table_(table) {}
  // Forks `base` for a dry run (trial execution of a write).
  Garbage(const Garbage& base, MeteredTable& table) : table_(table), size_(base.size_) {}

  // Adds a page and all pages below it.
  void push_tree(std::uint64_t page);
  void push_partition(Partition partition, BytesView resume_at = {});
  // See ScanAnchors.
  void push_sweep(std::uint64_t before, BytesView position) {
    push(Kind::kSweep, before, position);
  }
  // Returns nullopt if the stack is empty.
  [[nodiscard]] std::optional<Item> pop();
  [[nodiscard]] bool empty() const { return size_ == 0; }
  [[nodiscard]] std::uint64_t size() const { return size_; }

  // Called after the table was replaced or cleared.
  void reload();

 private:
  void push(Kind kind, std::uint64_t id, BytesView resume_at);

  MeteredTable& table_;
  std::uint64_t size_ = 0;
};

}  // namespace kvcluster::kv
