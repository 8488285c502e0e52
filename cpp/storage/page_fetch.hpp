// Has the system read the pages on the way to some records of a mapped checkpoint, and never waits
// for one. LMDB cannot do that: it finds the next page by reading the one above. So this follows
// its trees as far as they are in memory (mincore), and asks for the first page that is not
// (madvise). Who tries again later gets one level further.
//
// What it finds decides nothing but the time. A damaged page ends the way, and is left to whoever
// reads it.
//
// Thread-safety: none; one for each try.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>

#include "base/bytes.hpp"

namespace kvcluster::storage {

class PageFetch {
 public:
  // To ask for one takes up to 50 microseconds in a virtual machine.
  static constexpr std::size_t kMostRequests = 16;
  static constexpr std::size_t kPagesOfARequest = 16;
  // Beyond, all counts as at hand: of many long values only the first are read.
  static constexpr std::size_t kMostPages = 1024;

  // `file`: the map, up to its last page. `page_bytes`: LMDB's, and the system's.
  PageFetch(BytesView file, std::size_t page_bytes) : file_(file), page_bytes_(page_bytes) {}

  // So many records from the first key >= `from` on, in the tree below `root`.
  void add(std::uint64_t root, BytesView from, std::size_t records);
  [[nodiscard]] bool is_at_hand() const { return requests_ == 0; }

 private:
  // Gives how many of the records are left for the pages behind it.
  std::size_t follow(std::uint64_t page, BytesView from, std::size_t records, std::size_t depth);
  void add_long_value(std::uint64_t first, std::size_t bytes);
  [[nodiscard]] bool has_enough() const;
  // False: they are on their way, or not in the file.
  bool bring(std::uint64_t first, std::size_t pages);

  BytesView file_;
  std::size_t page_bytes_;
  absl::flat_hash_map<std::uint64_t, bool> brought_;  // the answers, by the first page
  std::size_t pages_ = 0;
  std::size_t requests_ = 0;
};

}  // namespace kvcluster::storage
