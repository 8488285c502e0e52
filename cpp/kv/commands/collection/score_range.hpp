// Range arguments of ZRANGE and related commands.
//
// A score or lexicographic range is a half-open interval [from, to) of sort keys
// (collection/sorted_set.hpp). Lexicographic bounds omit the score. Request layout:
//   numbers: first, last     with kByRank, counted in the requested direction
//            offset, count   otherwise (a negative count means unlimited)
//   args:    key, from, to   both bounds are empty with kByRank
#pragma once

#include <cstdint>
#include <functional>

#include "kv/collection/sorted_set.hpp"
#include "kv/commands/parse_command.hpp"

namespace kvcluster::kv {

namespace flag {
inline constexpr std::uint8_t kByRank = 0x10;
inline constexpr std::uint8_t kByLex = 0x20;
inline constexpr std::uint8_t kNoUpperBound = 0x40;  // only with kByLex
inline constexpr std::uint8_t kRangeFlags =
    kByRank | kByLex | kNoUpperBound | kReverse | kWithValues;
}  // namespace flag

// Parses ZRANGE and ZRANGESTORE, whose options select the type of range.
[[nodiscard]] Status parse_score_range(Call& call, Request& request);
// Parses commands whose name implies the type of range, such as ZCOUNT or ZREMRANGEBYLEX.
[[nodiscard]] Status parse_implied_range(Call& call, Request& request);
// Validates a decoded request, which may come from a peer.
[[nodiscard]] bool is_valid_score_range(const Request& request);

// A range resolved to an offset and a count from one end of the set.
struct ResolvedRange {
  Direction direction = Direction::kForward;
  std::uint64_t offset = 0;
  std::uint64_t count = 0;

  // Returns the lowest rank in the range for a set with `size` members.
  [[nodiscard]] std::uint64_t min_rank(std::uint64_t size) const {
    return direction == Direction::kForward ? offset : size - offset - count;
  }
};
// Resolves the request's range against `set`. `from` is the index of the lower bound in args.
[[nodiscard]] ResolvedRange resolve_score_range(const SortedSet& set, const Request& request,
                                                std::size_t from);

}  // namespace kvcluster::kv
