// The state and the statistics of waits for records that are not in memory (rehearser.hpp).
#pragma once

#include <cstdint>

#include "base/time.hpp"

namespace kvcluster::replica {

// Belongs to one request, log entry or other piece of work.
struct ColdWait {
  Instant since = Instant::max();  // when it began to wait
  Instant retry_at{};
  std::uint32_t records_in_memory = 0;  // at its last rehearsal
  std::uint8_t backoff = 0;             // doublings of the retry interval
  bool was_cold = false;
  bool is_over = false;
};

// Totals since the replica started.
struct ColdReads {
  std::uint64_t waits = 0;
  Duration wait_time{};
  std::uint64_t page_faults = 0;  // the reads that stopped the event loop
};

}  // namespace kvcluster::replica
