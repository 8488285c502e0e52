// The file `closed` in a checkpoint's directory describes the data file as its node last left it. A
// start skips the check of the records if the data file still matches. LMDB commits atomically, so
// the marker outlasts a kill or a power cut. Any sign of damage removes it. See
// docs/internals/format.md, "Checkpoint".
//
// Thread-safety: any thread may call remove(). One thread at a time may call the other methods.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "base/result.hpp"
#include "storage/checkpoint/tree.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

class ClosedMarker {
 public:
  // Requires: `disk` has a path.
  ClosedMarker(Disk& disk, std::string directory);
  // Removes a marker that was adopted or written, unless it was last written as TreeState::kClosed.
  ~ClosedMarker();
  ClosedMarker(const ClosedMarker&) = delete;
  ClosedMarker& operator=(const ClosedMarker&) = delete;

  // Returns true if a marker exists and matches the data file. Removes a marker that does not.
  [[nodiscard]] bool adopt();
  // Does nothing after remove(). Errors: kCorruption, kDiskFull, kIo.
  [[nodiscard]] Status write(TreeState state);
  // Needs no disk space. If it fails, the next start meets the damage again.
  void remove();
  // Removes the markers of all data files that this process uses. Safe in a signal handler.
  static void remove_all();

 private:
  // Includes this marker in remove_all(). Returns false if too many files are open.
  [[nodiscard]] bool claim_slot();
  [[nodiscard]] Result<Bytes> describe(TreeState state) const;

  Disk& disk_;
  const std::string directory_;
  const int directory_fd_;
  std::atomic<int>* slot_ = nullptr;
  std::unique_ptr<File> file_;  // stays open, so that a write never recreates a removed marker
  std::uint8_t unfinished_writes_ = 0;  // consecutive, across restarts
  TreeState state_ = TreeState::kIdle;
  std::atomic<bool> removed_ = false;
};

}  // namespace kvcluster::storage
