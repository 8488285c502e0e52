// How --memory-bytes is divided. docs/runbooks/sizing.md quotes the watch and client shares.
//
// Each share is an upper bound, and nothing is allocated in advance. The budget excludes the
// working memory of the executing request (kv::Limits).
#pragma once

#include <algorithm>
#include <cstddef>

namespace kvcluster::settings {

struct MemoryBudget {
  static constexpr std::size_t kMiB = 1U << 20U;
  // LMDB keeps at most 2^17 dirty pages, and writes further ones to the file before the commit.
  static constexpr std::size_t kLmdbSpillBytes = 512 * kMiB;

  std::size_t total_bytes;

  // The pages that one checkpoint modifies. A random write dirties a whole page, so this share
  // determines the write amplification.
  std::size_t dirty_page_bytes = std::min(total_bytes / 2, kLmdbSpillBytes);
  // Per memtable (active and frozen). The cap bounds the WAL replay at startup.
  std::size_t memtable_bytes = std::min(total_bytes / 8, 192 * kMiB);
  // Applied log entries. Older ones are read from the WAL.
  std::size_t log_cache_bytes = std::min(total_bytes / 128, 8 * kMiB);
  // Applies separately to uncommitted entries and to committed entries that are not yet applied.
  std::size_t log_backlog_bytes = std::min(total_bytes / 64, 64 * kMiB);
  // Entries in flight to one follower. The budget counts two followers.
  std::size_t peer_bytes = std::min(total_bytes / 128, 8 * kMiB);
  // Recent changes for watchers. Counted twice, because a checkpoint holds a copy.
  std::size_t watch_bytes = total_bytes / 128;
  std::size_t script_cache_bytes = total_bytes / 32;
  // Buffered requests and replies.
  std::size_t client_bytes = total_bytes - dirty_page_bytes - log_cache_bytes - script_cache_bytes -
                             2 * (memtable_bytes + log_backlog_bytes + peer_bytes + watch_bytes);

  // Startup reads all WAL segments written since the last checkpoint into memory. The shares for
  // dirty pages and clients are still unused at that time, and these two limits ensure that the
  // segments fit into them.
  std::size_t wal_bytes_per_checkpoint = std::min(total_bytes / 4, 256 * kMiB);
  std::size_t wal_segment_bytes = total_bytes / 16;
};

}  // namespace kvcluster::settings
