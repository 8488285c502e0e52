// Which of a leader's entries purge what is due: keys that have expired, the pages of deleted
// collections, the keys of flushed databases (kv::Keyspace::purge_due).
//
// A purge takes as long as some fifty SETs. If every entry had one, the few clients who write just
// after a large DEL would wait for all of the work. So few entries of a batch purge, and more of
// them the longer something has been waiting: a load cannot leave garbage faster than it is purged,
// unless each single entry does.
//
// Thread-safety: none; one owner.
#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>

#include "base/time.hpp"

namespace kvcluster::replica {

class PurgePace {
 public:
  static constexpr std::size_t kLongestStride = 64;
  // For each such time that something has waited, twice as many entries purge.
  static constexpr WallMillis kPatienceMs = 5000;

  // One in so many entries of the next batch is to purge, beginning with the first.
  // `due`: kv::StateMachine::expiry_deadline(now), which is long ago for all but expired keys.
  [[nodiscard]] std::size_t stride(WallMillis now, std::optional<WallMillis> due) {
    done_until_ = std::min(now, std::max(done_until_.value_or(now), due.value_or(now)));
    const WallMillis halvings = (now - *done_until_) / kPatienceMs;
    return std::max<std::size_t>(kLongestStride >> std::min<WallMillis>(halvings, 63), 1);
  }

 private:
  std::optional<WallMillis> done_until_;  // what was due before this time is gone
};

}  // namespace kvcluster::replica
