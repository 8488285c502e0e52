// Which of a leader's entries purge what is due: keys that have expired, the pages of deleted
// collections, the keys of flushed databases (kv::Keyspace::purge_due).
//
// A purge takes as long as some fifty SETs. If every entry had one, the few clients who write just
// after a large DEL would wait for all of the work. So few entries purge, and more of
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
  // What is due for longer is a part of much.
  static constexpr WallMillis kLateMs = 100;

  // `due`: kv::StateMachine::expiry_deadline(now), which is long ago for all but expired keys.
  // The first entry of a batch purges, unless that is much work and an entry of the clock is on its
  // way to do it.
  void begin_batch(WallMillis now, std::optional<WallMillis> due, bool clock_purges) {
    done_until_ = std::min(now, std::max(done_until_.value_or(now), due.value_or(now)));
    stride_ = kLongestStride >> std::min<WallMillis>((now - *done_until_) / kPatienceMs, 63);
    const bool much = due && *due + kLateMs < now;
    if (!much || !clock_purges) since_purge_ = stride_;
  }
  // To be asked once for each entry.
  [[nodiscard]] bool next_purges() {
    if (++since_purge_ < stride_) return false;
    since_purge_ = 0;
    return true;
  }

 private:
  std::optional<WallMillis> done_until_;  // what was due before this time is gone
  std::size_t stride_ = kLongestStride;   // one in so many entries purges
  std::size_t since_purge_ = 0;
};

}  // namespace kvcluster::replica
