// Read access to the durable log, for entries that have been evicted from memory.
#pragma once

#include <cstddef>
#include <vector>

#include "base/ids.hpp"
#include "raft/log_entry.hpp"

namespace kvcluster::raft {

class LogReader {
 public:
  // Returns consecutive entries starting at `first`, or none if they cannot be read. Log truncation
  // reaches the disk asynchronously, so the result may include entries that were already removed
  // from the in-memory log. The caller must compare terms to detect them.
  [[nodiscard]] virtual std::vector<Entry> read(Index first) = 0;

 protected:
  ~LogReader() = default;
};

struct LogCacheOptions {
  LogReader* reader = nullptr;        // must outlive the log; nullptr disables eviction
  std::size_t max_bytes = 8U << 20U;  // limit on applied and durable entries in memory
};

}  // namespace kvcluster::raft
