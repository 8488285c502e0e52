// Whether there is room for more writes. A write that is refused in time costs a client an error; a
// disk that fills up under the log costs the node its quorum.
#pragma once

#include <cstdint>

#include "base/ids.hpp"
#include "base/time.hpp"

namespace kvcluster::node {

// Keeps a reserve: the low water mark, what the next checkpoint takes, which frees the log before
// it, and some segments for that log. Below, only what needs no room is taken; all again a quarter
// of the mark above, so that it does not flap. Pure.
class DiskSpace {
 public:
  explicit DiskSpace(std::uint64_t low_water_bytes) : low_water_bytes_(low_water_bytes) {}

  struct Measured {
    std::uint64_t free_bytes = 0;
    std::uint64_t held_bytes = 0;              // for the next checkpoint; not free
    std::uint64_t file_bytes = 0;              // of the checkpoint
    std::uint64_t unused_bytes = 0;            // in that file, for the next ones
    std::uint64_t checkpoint_bytes = 0;        // what the next one writes at most
    std::uint64_t segment_bytes = 0;           // what the log needs to go on in a new one
    std::uint64_t smallest_segment_bytes = 0;  // what one takes at least
  };
  void measured(const Measured& room);
  // The log found no room (true), or has written again (false); nor has it any for deletes.
  void append_refused(bool refused, bool reserve_spent = false) {
    append_refused_ = refused;
    reserve_spent_ = reserve_spent;
  }
  // The same for a checkpoint.
  void checkpoint_refused(bool refused) { checkpoint_refused_ = refused; }

  // `waits`: for want of room the next entries are applied only after a checkpoint. A node that
  // falls more than a second behind by that is full, whatever its old state leaves free: as a
  // leader it would answer nobody in time.
  void applying(Instant now, bool waits, Index applied, Index committed);

  // Only what needs no room is taken.
  [[nodiscard]] bool full() const {
    return append_refused_ || checkpoint_refused_ || below_mark_ || behind_;
  }
  // Nor is that.
  [[nodiscard]] bool spent() const { return reserve_spent_ || (checkpoint_refused_ && last_room_); }
  // No checkpoint fits, and what is free is just enough for the one after a FLUSHALL.
  [[nodiscard]] bool on_last_reserve() const {
    return checkpoint_refused_ && last_room_ && flush_fits_;
  }
  // Full, or soon: checkpoints come early, and nothing is kept that can be done without.
  [[nodiscard]] bool scarce() const { return scarce_ || full(); }
  [[nodiscard]] std::uint64_t free_bytes() const { return free_bytes_; }
  // What may be taken for a while, and no write is refused for it that would be accepted.
  [[nodiscard]] std::uint64_t spare_bytes() const { return full() ? free_bytes_ : spare_bytes_; }
  // Below which writes are refused.
  [[nodiscard]] std::uint64_t needed_bytes() const { return needed_bytes_; }
  // What a checkpoint must leave of the disk, so that writes can be taken after it: its file gives
  // room back only when a copy fits beside it. The log's files have `log_bytes` already.
  [[nodiscard]] std::uint64_t log_share_bytes(std::uint64_t log_bytes) const;

 private:
  std::uint64_t low_water_bytes_;
  std::uint64_t free_bytes_ = 0;
  std::uint64_t needed_bytes_ = 0;
  std::uint64_t spare_bytes_ = 0;
  std::uint64_t log_share_bytes_ = 0;
  bool below_mark_ = false;
  bool scarce_ = false;
  bool last_room_ = false;
  bool flush_fits_ = false;
  bool append_refused_ = false;
  bool checkpoint_refused_ = false;
  bool reserve_spent_ = false;
  bool behind_ = false;
  Index awaited_;  // was committed when entries began to wait
  Instant awaited_since_{};
};

}  // namespace kvcluster::node
