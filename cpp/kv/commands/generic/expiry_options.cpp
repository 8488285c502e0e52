#include "kv/commands/generic/expiry_options.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "base/check.hpp"
#include "base/integer.hpp"

namespace kvcluster::kv {
namespace {

struct ExpiryOption {
  BytesView name;
  ExpiryUnit unit;
};
constexpr ExpiryOption kOptions[] = {
    {"EX", {.ms = 1000, .relative = true}},
    {"PX", {.ms = 1, .relative = true}},
    {"EXAT", {.ms = 1000, .relative = false}},
    {"PXAT", {.ms = 1, .relative = false}},
};

}  // namespace

std::unexpected<Error> invalid_expire_time(BytesView command) {
  return invalid_argument(fmt::format("ERR invalid expire time in '{}' command", command));
}

std::optional<ExpiryUnit> expiry_unit_of(BytesView option) {
  for (const ExpiryOption& known : kOptions) {
    if (is_option(option, known.name)) return known.unit;
  }
  return std::nullopt;
}

Status parse_expiry(BytesView command, BytesView number, ExpiryUnit unit, Request& request) {
  const auto parsed = parse_number(number);
  if (!parsed) return std::unexpected(parsed.error());
  if (*parsed > INT64_MAX / unit.ms || *parsed < INT64_MIN / unit.ms) {
    return invalid_expire_time(command);
  }
  const std::int64_t ms = *parsed * unit.ms;
  if (unit.relative && ms > kMaxRelativeMs) return invalid_expire_time(command);
  request.flags |= unit.relative ? flag::kRelative : flag::kAbsolute;
  request.numbers[0] = ms;
  return {};
}

Status parse_positive_expiry(BytesView command, BytesView number, ExpiryUnit unit,
                             Request& request) {
  KV_TRY(parse_expiry(command, number, unit, request));
  return request.numbers[0] > 0 ? Status() : invalid_expire_time(command);
}

bool ExpiryOptionParser::accept(Arguments options, std::size_t i, bool has_conflict) {
  const auto unit = expiry_unit_of(options[i]);
  if (!unit || has_conflict || i + 1 == options.size()) return false;
  if (has_expiry() && unit_ != unit) return false;
  unit_ = unit;
  number_ = options[i + 1];
  return true;
}

Status ExpiryOptionParser::store(BytesView command, Request& request) const {
  return unit_ ? parse_positive_expiry(command, number_, *unit_, request) : Status();
}

bool is_valid_expiry(const Request& request, std::uint8_t choices) {
  const auto chosen = static_cast<std::uint8_t>(request.flags & choices);
  if (std::popcount(chosen) > 1) return false;
  const std::int64_t number = request.numbers[0];
  if (request.has(flag::kRelative)) return number <= kMaxRelativeMs;
  return request.has(flag::kAbsolute) || number == 0;
}

std::int64_t requested_expiry_ms(const Request& request, const WriteContext& context) {
  const std::int64_t number = request.numbers[0];
  if (!request.has(flag::kRelative)) return saturated_add(number, -context.wall_offset);
  KV_CHECK(context.time() <= kMaxTimeMs && number <= kMaxRelativeMs,
           "expiry time overflows 63 bits");
  return number + static_cast<std::int64_t>(context.time());
}

std::int64_t reported_expiry_ms(const Request& request, const ReadContext& context,
                                WallMillis expiry) {
  if (request.has(flag::kTtlAbsolute))
    return saturated_add(static_cast<std::int64_t>(expiry), context.wall_offset);
  // A key or field that has expired by the local clock but not by log time has a TTL of 0.
  return static_cast<std::int64_t>(expiry - std::min(expiry, context.ttl_now));
}

std::uint8_t expiry_condition_of(BytesView option) {
  if (is_option(option, "NX")) return flag::kIfMissing;
  if (is_option(option, "XX")) return flag::kIfPresent;
  if (is_option(option, "GT")) return flag::kIfGreater;
  if (is_option(option, "LT")) return flag::kIfLess;
  return 0;
}

bool expiry_condition_holds(const Request& request, std::int64_t requested, WallMillis current_ms) {
  const bool expires = current_ms != 0;
  const auto current = static_cast<std::int64_t>(current_ms);
  if (request.has(flag::kIfMissing) && expires) return false;
  if (request.has(flag::kIfPresent) && !expires) return false;
  if (request.has(flag::kIfGreater) && (!expires || requested <= current)) return false;
  return !(request.has(flag::kIfLess) && expires && requested >= current);
}

}  // namespace kvcluster::kv
