// Finds the pages of one B-tree that a lookup or a scan will need, and has them read ahead.
//
// The kernel's read-ahead is disabled for the map, because key order is not file order. This class
// follows the same paths as LMDB, but asks the kernel about a page before it touches it. Its
// results are only hints. A page that looks wrong counts as present, and the real read reports it.
//
// Thread-safety: like the read transaction that it belongs to.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <array>
#include <bit>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "storage/checkpoint/mapped_file.hpp"
#include "storage/checkpoint/page_format.hpp"
#include "storage/checkpoint/tree.hpp"

namespace kvcluster::storage {

class TreePages {
 public:
  TreePages(MappedFile& file, const lmdb::Database& tree)
      : file_(file), contents_(file.contents()), tree_(tree) {}

  // See TreeView.
  [[nodiscard]] bool request(BytesView key);
  void read_ahead_keys(std::span<const BytesView> keys);
  // Returns a number of steps that the cursor at `key` can take without waiting. If that is 0, it
  // requests as many pages as the scan has read. Never waits.
  [[nodiscard]] std::size_t request_after(BytesView key);

  // A cursor reports each record that it moves to. A scan that starts on the page where the last
  // one ended continues that scan. on_next() reads ahead unless request_after() covered the step.
  void on_seek(const TreeRecord& record);
  void on_next(const TreeRecord& record, bool was_requested) {
    if (page_of(record) != scan_page_) read_ahead_of_scan(record, was_requested);
  }

 private:
  // The neighbor of a missing key that lies outside of a subtree.
  enum class Outside : std::uint8_t { kNone, kBefore, kAfter };
  struct SeenPage {
    std::uint64_t number = lmdb::kNoPage;
    std::chrono::steady_clock::time_point at{};
  };
  struct Window {
    std::size_t pages = 0;  // left to visit; the next record is visited in any case
    std::size_t max_value_pages = SIZE_MAX;
    std::size_t records = 0;  // visited
  };

  // These add the pages that are not in memory to `missing_`. A leaf has height 1.
  Outside visit_key(std::uint64_t number, std::size_t height, BytesView key,
                    std::size_t max_value_pages);
  void visit_after(std::uint64_t number, std::size_t height, BytesView key, Window& window);
  bool visit_page(std::uint64_t number);
  void visit_value(BytesView range);
  bool visit(BytesView range);

  // These return an empty range if there are no such pages in the file.
  [[nodiscard]] BytesView pages(std::uint64_t first, std::uint64_t count) const;
  [[nodiscard]] BytesView overflow_pages(BytesView leaf, std::size_t index,
                                         std::size_t limit) const;

  [[nodiscard]] std::size_t page_of(const TreeRecord& record) const {
    return file_.offset_of(record.stored) >> std::countr_zero(file_.page_bytes());
  }
  void read_ahead_of_scan(const TreeRecord& record, bool was_requested);
  [[nodiscard]] bool should_read_ahead();
  // Empties `missing_`, and returns its ranges with adjacent ones merged.
  [[nodiscard]] std::vector<BytesView> take_missing();

  MappedFile& file_;
  BytesView contents_;
  lmdb::Database tree_;
  std::vector<BytesView> missing_;
  std::array<SeenPage, 256> seen_{};  // in memory; indexed by page number, modulo the size
  absl::flat_hash_set<const char*> resident_values_;  // large ones that were entirely in memory

  bool is_cold_ = false;            // the last read-ahead found a missing page
  std::int64_t major_faults_ = -1;  // of this thread, at the last check
  std::size_t scan_page_ = 0;
  std::size_t scanned_pages_ = 0;
  std::size_t unchecked_pages_ = 0;
  std::size_t check_interval_pages_ = 1;
};

}  // namespace kvcluster::storage
