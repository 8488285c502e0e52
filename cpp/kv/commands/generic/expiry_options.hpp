// Parses the expiry arguments of SET, GETEX, EXPIRE and related commands. Unlike in Redis, GETEX
// rejects an invalid number even if the key does not exist.
#pragma once

#include <cstdint>
#include <optional>

#include "base/time.hpp"
#include "kv/commands/parse_command.hpp"
#include "kv/state/operation.hpp"

namespace kvcluster::kv {

namespace flag {
inline constexpr std::uint8_t kRelative = 0x01;  // numbers[0]: milliseconds from the entry's time
inline constexpr std::uint8_t kAbsolute = 0x02;  // numbers[0]: milliseconds since the epoch
inline constexpr std::uint8_t kKeepTtl = 0x04;
inline constexpr std::uint8_t kPersist = 0x08;
inline constexpr std::uint8_t kTtlMillis = 0x01;    // TTL and its variants
inline constexpr std::uint8_t kTtlAbsolute = 0x02;  // TTL and its variants
}  // namespace flag

struct ExpiryUnit {
  std::int64_t ms = 1;
  bool relative = true;

  friend bool operator==(const ExpiryUnit&, const ExpiryUnit&) = default;
};
// Returns the unit of EX, PX, EXAT or PXAT, or nullopt for any other word.
[[nodiscard]] std::optional<ExpiryUnit> expiry_unit_of(BytesView option);

[[nodiscard]] std::unexpected<Error> invalid_expire_time(BytesView command);

// Accepts any time, including one in the past. `command` is used in the error message.
[[nodiscard]] Status parse_expiry(BytesView command, BytesView number, ExpiryUnit unit,
                                  Request& request);
// Like parse_expiry(), but requires a positive TTL or a time after the Unix epoch.
[[nodiscard]] Status parse_positive_expiry(BytesView command, BytesView number, ExpiryUnit unit,
                                           Request& request);

// Parses the EX, PX, EXAT or PXAT option of SET and GETEX. Only one of the four may be used. As in
// Redis, it may be repeated, the last value wins, and the value is parsed after all other options.
class ExpiryOptionParser {
 public:
  // Returns true if options[i] is an allowed expiry option followed by a value. `has_conflict`
  // means that KEEPTTL or PERSIST was already given.
  [[nodiscard]] bool accept(Arguments options, std::size_t i, bool has_conflict);
  [[nodiscard]] bool has_expiry() const { return unit_.has_value(); }
  [[nodiscard]] Status store(BytesView command, Request& request) const;

 private:
  std::optional<ExpiryUnit> unit_;
  BytesView number_;
};

inline constexpr std::uint8_t kExpiryFlags = flag::kRelative | flag::kAbsolute;
// Returns true if at most one flag in `choices` is set and numbers[0] is valid for that flag.
[[nodiscard]] bool is_valid_expiry(const Request& request, std::uint8_t choices);
// Returns the requested expiry in cluster time. The result may be negative.
[[nodiscard]] std::int64_t requested_expiry_ms(const Request& request, const WriteContext& context);
// Converts a stored expiry to a TTL, or to a Unix time if the request has flag::kTtlAbsolute.
[[nodiscard]] std::int64_t reported_expiry_ms(const Request& request, const ReadContext& context,
                                              WallMillis expiry);

inline constexpr std::uint8_t kExpiryConditions =
    flag::kIfMissing | flag::kIfPresent | flag::kIfGreater | flag::kIfLess;
// Returns the flag for NX, XX, GT or LT, or 0 for any other word.
[[nodiscard]] std::uint8_t expiry_condition_of(BytesView option);
// Evaluates those conditions. A `current_ms` of 0 counts as an infinite TTL.
[[nodiscard]] bool expiry_condition_holds(const Request& request, std::int64_t requested,
                                          WallMillis current_ms);

}  // namespace kvcluster::kv
