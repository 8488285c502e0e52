#include "server/clock.hpp"

#include <sys/random.h>
#include <time.h>

#include <cerrno>
#include <chrono>
#include <cstring>
#include <string>

namespace kvcluster::server {

namespace {

// getrandom() never returns a short read for up to 256 bytes. A signal can interrupt it only while
// it waits for the entropy pool to be initialized.
Status fill_random(void* out, std::size_t size) {
  for (;;) {
    const ssize_t count = ::getrandom(out, size, 0);
    if (count == static_cast<ssize_t>(size)) return {};
    if (count < 0 && errno == EINTR) continue;
    return fail(ErrorCode::kIo, std::string("cannot read random bytes: ") + std::strerror(errno));
  }
}

template <typename T>
Result<T> random_value() {
  T value{};
  KV_TRY(fill_random(&value, sizeof(value)));
  return value;
}

Duration read_clock(clockid_t clock) {
  timespec now{};
  ::clock_gettime(clock, &now);  // cannot fail on any supported kernel
  return std::chrono::seconds(now.tv_sec) +
         std::chrono::duration_cast<Duration>(std::chrono::nanoseconds(now.tv_nsec));
}

}  // namespace

Instant monotonic_now() { return Instant(read_clock(CLOCK_BOOTTIME)); }
Duration thread_processor_time() { return read_clock(CLOCK_THREAD_CPUTIME_ID); }

WallMillis wall_now() {
  const auto since_epoch = std::chrono::system_clock::now().time_since_epoch();
  const auto millis = std::chrono::duration_cast<std::chrono::milliseconds>(since_epoch).count();
  return millis < 0 ? 0 : static_cast<WallMillis>(millis);
}

Result<std::array<std::uint8_t, 16>> random_id() {
  return random_value<std::array<std::uint8_t, 16>>();
}
Result<std::array<std::uint8_t, 32>> random_key() {
  return random_value<std::array<std::uint8_t, 32>>();
}
Result<std::uint64_t> random_seed() { return random_value<std::uint64_t>(); }

}  // namespace kvcluster::server
