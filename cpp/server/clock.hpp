// The operating system's clocks and random numbers. Lower layers receive them only as values.
#pragma once

#include <array>
#include <cstdint>

#include "base/result.hpp"
#include "base/time.hpp"

namespace kvcluster::server {

// Reads CLOCK_BOOTTIME, which is monotonic and keeps running while the machine is suspended.
[[nodiscard]] Instant monotonic_now();
[[nodiscard]] WallMillis wall_now();
// Returns the processor time that the calling thread has used.
[[nodiscard]] Duration thread_processor_time();

// Return random values from getrandom(). Errors: kIo.
[[nodiscard]] Result<std::array<std::uint8_t, 16>> random_id();
[[nodiscard]] Result<std::array<std::uint8_t, 32>> random_key();
[[nodiscard]] Result<std::uint64_t> random_seed();

}  // namespace kvcluster::server
