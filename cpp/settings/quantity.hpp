// Parses and formats sizes and durations with units, such as 512MiB and 1.5s.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/time.hpp"

namespace kvcluster::settings {

// Returns a size in bytes, rounded down, or nullopt if `text` is invalid or overflows. Units ignore
// case and follow Redis and Kubernetes: K is 1000, while KB, Ki and KiB are 1024.
[[nodiscard]] std::optional<std::int64_t> parse_size(BytesView text);

// Returns a duration as a count of `unit`, which is also the unit of a bare number. Returns nullopt
// if `text` is invalid, overflows or is not a multiple of `unit`. Rounding could produce 0, which
// disables many settings.
[[nodiscard]] std::optional<std::int64_t> parse_duration(BytesView text, Duration unit);

// These use the largest unit that represents the value exactly.
[[nodiscard]] std::string format_size(std::int64_t bytes);
[[nodiscard]] std::string format_duration(Duration duration);

}  // namespace kvcluster::settings
