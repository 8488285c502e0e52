#include "settings/quantity.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <span>

#include "base/integer.hpp"
#include "kv/commands/command.hpp"

namespace kvcluster::settings {
namespace {

struct Unit {
  BytesView name;
  std::int64_t factor;
};

// Formatting picks the first unit that divides the value, so the units after "B" are input only.
constexpr auto kSizeUnits = std::to_array<Unit>({
    {"TiB", 1ULL << 40U},
    {"GiB", 1U << 30U},
    {"MiB", 1U << 20U},
    {"KiB", 1U << 10U},
    {"B", 1},
    {"Ti", 1ULL << 40U},
    {"Gi", 1U << 30U},
    {"Mi", 1U << 20U},
    {"Ki", 1U << 10U},
    {"TB", 1ULL << 40U},
    {"GB", 1U << 30U},
    {"MB", 1U << 20U},
    {"KB", 1U << 10U},
    {"T", 1'000'000'000'000},
    {"G", 1'000'000'000},
    {"M", 1'000'000},
    {"K", 1000},
});

constexpr std::chrono::microseconds kMicrosecond(1);
constexpr auto kDurationUnits = std::to_array<Unit>({
    {"d", 86'400'000'000},
    {"h", 3'600'000'000},
    {"m", 60'000'000},
    {"min", 60'000'000},
    {"s", 1'000'000},
    {"ms", 1000},
    {"us", 1},
});

// Parses a decimal number followed by one of `units`. Rounds down, but never to zero.
std::optional<std::int64_t> parse_with_unit(BytesView text, std::span<const Unit> units) {
  std::string digits(text.substr(0, text.find_first_not_of("0123456789.")));
  text.remove_prefix(digits.size());
  if (text.starts_with(' ')) text.remove_prefix(1);
  const auto unit = std::ranges::find(units, kv::lower_case(text), [](const Unit& candidate) {
    return kv::lower_case(candidate.name);
  });
  if (unit == units.end()) return std::nullopt;

  const std::size_t point = std::min(digits.find('.'), digits.size());
  digits.erase(point, 1);
  std::int64_t mantissa = 0;
  const char* const end = digits.data() + digits.size();
  const auto parsed = std::from_chars(digits.data(), end, mantissa);
  if (parsed.ec != std::errc() || parsed.ptr != end || mantissa > INT64_MAX / unit->factor) {
    return std::nullopt;
  }
  std::int64_t value = mantissa * unit->factor;
  for (std::size_t place = point; place < digits.size(); ++place) value /= 10;
  if (value == 0 && mantissa != 0) return std::nullopt;
  return value;
}

std::string format_with_unit(std::int64_t value, std::span<const Unit> units) {
  for (const auto& [name, factor] : units) {
    if (value > 0 && value % factor == 0) return fmt::format("{}{}", value / factor, name);
  }
  return std::to_string(value);
}

}  // namespace

std::optional<std::int64_t> parse_size(BytesView text) {
  if (const auto bytes = parse_integer(text)) return bytes;
  return parse_with_unit(text, kSizeUnits);
}

std::optional<std::int64_t> parse_duration(BytesView text, Duration unit) {
  if (const auto count = parse_integer(text)) return count;
  const auto duration_us = parse_with_unit(text, kDurationUnits);
  const std::int64_t unit_us = unit / kMicrosecond;
  if (!duration_us || *duration_us % unit_us != 0) return std::nullopt;
  return *duration_us / unit_us;
}

std::string format_size(std::int64_t bytes) { return format_with_unit(bytes, kSizeUnits); }

std::string format_duration(Duration duration) {
  return format_with_unit(duration / kMicrosecond, kDurationUnits);
}

}  // namespace kvcluster::settings
