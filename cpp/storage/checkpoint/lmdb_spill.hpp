// Releases the memory of an LMDB write transaction without committing it.
//
// LMDB keeps modified pages in anonymous memory. When it has 2^17 of them, it "spills" some to
// their final places in the file. No commit refers to those places yet, so the transaction stays
// atomic. The threshold is a compile-time constant of the library, and too high for a small
// container.
#pragma once

#include <absl/functional/function_ref.h>

#include <bit>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/bytes.hpp"

struct MDB_txn;

namespace kvcluster::storage {

// Spills all modified pages except the roots and those under a cursor. Returns an LMDB error code.
// Requires: the environment has an unused database handle.
[[nodiscard]] int spill_dirty_pages(MDB_txn* transaction);

// The changes since the last spill. The size of their pages is an estimate: a page for each change
// would be far too high for small neighboring keys, and every spill costs CPU time.
//
// LMDB does not tell where it spills a page, and the pages may lie anywhere in a large file. The
// portion therefore keeps a sample of its keys. After the spill, their records divide the file into
// slices with a few modified pages each.
class WritebackPortion {
 public:
  struct Sample {
    std::uint8_t space;
    Bytes key;
  };

  void add_change(std::uint8_t space, BytesView key, std::uint64_t value_bytes) {
    bytes_ += key.size() + value_bytes;
    if (bytes_ < sampled_bytes_ + kSampleBytes) return;
    sampled_bytes_ = bytes_;
    samples_.push_back({space, Bytes(key)});
  }
  // Counts a page, unless `record` is on the same page of memory as the previous one.
  void add_page_of(const void* record, std::uint64_t page_bytes) {
    const std::uintptr_t page = std::bit_cast<std::uintptr_t>(record) / page_bytes;
    if (std::exchange(page_, page) != page) bytes_ += page_bytes;
  }
  [[nodiscard]] bool is_full() const { return bytes_ >= kMaxBytes; }
  [[nodiscard]] bool has_samples() const { return !samples_.empty(); }
  // Returns ascending file offsets. `find` returns the record nearest to a sample's key, and `file`
  // is the map that holds the spilled records.
  [[nodiscard]] std::vector<std::uint64_t> slice_ends(
      absl::FunctionRef<BytesView(const Sample&)> find, BytesView file) const;

 private:
  static constexpr std::uint64_t kMaxBytes = 4U << 20U;
  static constexpr std::uint64_t kSampleBytes = 16U << 10U;  // four scattered pages

  std::uint64_t bytes_ = 0;
  std::uint64_t sampled_bytes_ = 0;  // bytes_ at the last sample
  std::uintptr_t page_ = 0;
  std::vector<Sample> samples_;
};

// Frees the list of spilled pages, which takes 1 MiB and which LMDB 0.9.24 leaks (ITS#9155). Does
// nothing with other versions.
// Requires: this write transaction has just ended, and the next one has not begun.
void free_spill_list(MDB_txn* transaction);

}  // namespace kvcluster::storage
