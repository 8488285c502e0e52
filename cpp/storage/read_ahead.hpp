// Which part of a mapped checkpoint the system should read before it is asked for.
//
// LMDB reads what it is asked for alone (MDB_NORDAHEAD): where the data is larger than the memory,
// a key that is looked up would cost half a megabyte. Who walks on is read ahead for.
//
// Thread-safety: none; one for each cursor or view.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "base/bytes.hpp"
#include "storage/page_format.hpp"

namespace kvcluster::storage {

// Both calls give what is to be read now; empty: nothing.
class ReadAhead {
 public:
  static constexpr std::uint64_t kStepsOfALook = 32;
  static constexpr std::size_t kAheadBytes = 512U << 10U;
  static constexpr std::size_t kPageBytes = lmdb::kUsualPageBytes;

  // Of a cursor that has gone to the next record.
  [[nodiscard]] BytesView stepped_to(const char* record) {
    if (++steps_ <= kStepsOfALook) return {};
    if (record >= ahead_.data() && record < ahead_.data() + ahead_.size()) return {};
    return ahead_ = {record - std::bit_cast<std::uintptr_t>(record) % kPageBytes, kAheadBytes};
  }
  // Look-ups that go on through the file are a walk, too: a purge reads pages so.
  [[nodiscard]] BytesView looked_up(const char* record) {
    const std::uintptr_t page = std::bit_cast<std::uintptr_t>(record) / kPageBytes;
    if (furthest_page_ - page < kNearPages) return {};  // not beyond it
    if (page - std::exchange(furthest_page_, page) >= kNearPages) steps_ = 0;
    return stepped_to(record);
  }

 private:
  static constexpr std::uintptr_t kNearPages = kAheadBytes / kPageBytes;

  std::uint64_t steps_ = 0;
  std::uintptr_t furthest_page_ = 0;
  BytesView ahead_;
};

}  // namespace kvcluster::storage
