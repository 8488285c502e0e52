#include "server/spare_memory.hpp"

#include <algorithm>
#include <chrono>

#include "server/clock.hpp"

// tcmalloc's, from gperftools/malloc_extension_c.h. Weak: the program that a node runs in chooses
// the allocator.
// NOLINTBEGIN(readability-identifier-naming)
extern "C" {
[[gnu::weak]] int MallocExtension_GetNumericProperty(const char* property, std::size_t* value);
[[gnu::weak]] void MallocExtension_ReleaseToSystem(std::size_t bytes);
}
// NOLINTEND(readability-identifier-naming)

namespace kvcluster::server {
namespace {

constexpr Duration kPause = std::chrono::milliseconds(250);
constexpr Duration kNothingToDo = std::chrono::hours(1);
constexpr unsigned kReviewsOfAPeriod = 8;
// What is needed again and again need not come from the system each time.
constexpr std::size_t kKept = std::size_t{16} << 20U;
// Memory that lies in small pieces, as a memtable leaves it, takes a system call for each.
constexpr std::size_t kPart = std::size_t{256} << 10U;
constexpr Duration kLongestWork = std::chrono::milliseconds(1);
constexpr Duration kRest = std::chrono::milliseconds(10);

std::size_t free_bytes() {
  std::size_t free = 0;
  MallocExtension_GetNumericProperty("tcmalloc.pageheap_free_bytes", &free);
  return free;
}

}  // namespace

Instant SpareMemory::review(Instant now) {
  if (MallocExtension_GetNumericProperty == nullptr) return now + kNothingToDo;
  if (to_give_back_ > 0 && now >= rest_ends_) give_back(now + kLongestWork);
  if (now >= next_) count_free(now);
  return to_give_back_ > 0 ? std::clamp(rest_ends_, now, next_) : next_;
}

void SpareMemory::count_free(Instant now) {
  next_ = now + kPause;
  least_free_ = reviews_ == 0 ? free_bytes() : std::min(least_free_, free_bytes());
  if (++reviews_ < kReviewsOfAPeriod) return;
  reviews_ = 0;
  to_give_back_ = least_free_ > kKept ? least_free_ - kKept : 0;
}

void SpareMemory::give_back(Instant until) {
  to_give_back_ = std::min(to_give_back_, free_bytes());
  while (to_give_back_ > 0) {
    const std::size_t bytes = std::min(to_give_back_, kPart);
    MallocExtension_ReleaseToSystem(bytes);
    to_give_back_ -= bytes;
    if (monotonic_now() >= until) break;
  }
  rest_ends_ = until + kRest;
}

}  // namespace kvcluster::server
