// Persists the recent changes leading up to a checkpoint, so that KV.WATCH clients can resume after
// a restart. The file is stored in the checkpoint's directory and is deleted with it.
//
// The file is a sequence of blocks, and a checkpoint appends one with the changes since the last
// checkpoint. Once the file has twice the size of the history, the writer starts again at its
// beginning. It overwrites the file in place, because freeing disk blocks delays the WAL's syncs.
//
// The history is best effort. It is not synced, and a failed write (such as on a full disk) just
// deletes it. The first block with an invalid checksum ends it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.hpp"
#include "kv/state/events/change.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

inline constexpr const char* kWatchHistoryFile = "changes";

class WatchHistoryWriter {
 public:
  // `disk` must outlive this object.
  explicit WatchHistoryWriter(Disk& disk) : disk_(disk) {}

  // Makes `history` the history of `directory`, or deletes the file if `history` is nullopt.
  // Requires: all histories for one directory come from the same producer, in order.
  // Errors: kIo if the file can be neither written nor removed.
  [[nodiscard]] Status write(const std::string& directory,
                             const std::optional<kv::WatchHistory>& history);

 private:
  // The end of the last block.
  struct Position {
    std::string directory;
    std::uint64_t offset = 0;
    std::uint32_t checksum = 0;
    std::uint64_t added_bytes = 0;  // see kv::WatchHistory
  };

  [[nodiscard]] Status write_block(const std::string& directory, const kv::WatchHistory& history);

  Disk& disk_;
  Position end_;
};

// Returns nullopt if the file is missing or has no valid block. The rows may begin before `oldest`.
[[nodiscard]] std::optional<kv::WatchHistory> read_watch_history(Disk& disk,
                                                                 const std::string& directory);

}  // namespace kvcluster::storage
