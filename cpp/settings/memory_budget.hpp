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

  // The pages that one checkpoint modifies, most of which are in the page cache. A random write
  // dirties a whole page, so this share determines the write amplification.
  std::size_t dirty_page_bytes = std::min(total_bytes / 2, kLmdbSpillBytes);
  // Applied log entries. Older ones are read from the WAL.
  std::size_t log_cache_bytes = std::min(total_bytes / 128, 8 * kMiB);
  // Applies separately to uncommitted entries and to committed entries that are not yet applied.
  std::size_t log_backlog_bytes = std::min(total_bytes / 64, 64 * kMiB);
  // Entries in flight to one follower. The budget counts two followers.
  std::size_t peer_bytes = std::min(total_bytes / 128, 8 * kMiB);
  // Recent changes for watchers. Counted twice, because a checkpoint holds a copy.
  std::size_t watch_bytes = total_bytes / 128;
  std::size_t script_cache_bytes = total_bytes / 32;

  // The allocator, the memtables and the clients share the rest. The ratio leaves the clients an
  // eighth of a small budget, half of which is for dirty pages.
  std::size_t remaining_bytes = total_bytes - dirty_page_bytes - log_cache_bytes -
                                script_cache_bytes -
                                2 * (log_backlog_bytes + peer_bytes + watch_bytes);
  // Freed memory that the allocator keeps for reuse. It holds the buffers of a few large batches.
  std::size_t allocator_reserve_bytes = std::min(total_bytes / 32, 16 * kMiB);
  // The replies to the recent writes of proxies.
  std::size_t saved_reply_bytes = std::min(total_bytes / 64, 32 * kMiB);
  // The records that recent writes have replaced, for the reads of a moving proxy.
  std::size_t old_version_bytes = std::min(total_bytes / 64, 32 * kMiB);
  // Recent messages, for the subscribers that move to this node.
  std::size_t message_history_bytes = std::min(total_bytes / 64, 16 * kMiB);
  // The active and the frozen memtable together.
  std::size_t memtable_bytes = remaining_bytes / 8 * 5 - allocator_reserve_bytes -
                               saved_reply_bytes - old_version_bytes - message_history_bytes;
  // Buffered requests and replies.
  std::size_t client_bytes = remaining_bytes - remaining_bytes / 8 * 5;

  // The log after the newest durable checkpoint. Startup reads its WAL segments into memory, while
  // the other shares are still unused. These two limits ensure that the segments fit.
  std::size_t replay_bytes = total_bytes / 2;
  std::size_t wal_segment_bytes = total_bytes / 16;
};

}  // namespace kvcluster::settings
