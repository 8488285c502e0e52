#include "kvproxy/heap.hpp"

#include <malloc.h>

#include <chrono>

namespace kvcluster::kvproxy {
namespace {

// The highest values that glibc's own adjustment of these thresholds reaches (see mallopt(3)).
constexpr int kMinMappedBytes = 32 << 20;
constexpr int kMaxFreeTopBytes = 2 * kMinMappedBytes;
// A busy proxy faults its buffers in again after each trim, which can take 100 ms.
constexpr Duration kTrimInterval = std::chrono::seconds(5);

}  // namespace

// A failure costs only processor time.
Heap::Heap() {
  (void)::mallopt(M_MMAP_THRESHOLD, kMinMappedBytes);
  (void)::mallopt(M_TRIM_THRESHOLD, kMaxFreeTopBytes);
}

void Heap::tick(Instant now) {
  if (now - trimmed_at_ < kTrimInterval) return;
  trimmed_at_ = now;
  (void)::malloc_trim(0);
}

}  // namespace kvcluster::kvproxy
