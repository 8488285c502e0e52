#include "kv/commands/collection/score_range.hpp"

#include <algorithm>
#include <optional>

#include "kv/collection/collection.hpp"

namespace kvcluster::kv {
namespace {

// Converts a score bound to an inclusive start key, or to an exclusive end key if `is_end`.
Result<Bytes> score_bound(BytesView text, bool is_end) {
  const bool exclusive = text.starts_with('(');
  if (exclusive) text.remove_prefix(1);
  const auto score = text.empty() ? std::optional(0.0) : parse_score(text);  // matches strtod()
  if (!score) return invalid_argument("ERR min or max is not a float");
  return exclusive == is_end ? score_key(*score) : next_score_key(*score);
}

// Like score_bound(), for a lexicographic bound. Returns nullopt for "+" (past all members).
Result<std::optional<Bytes>> member_bound(BytesView text, bool is_end) {
  if (text == "-") return std::optional<Bytes>(Bytes());
  if (text == "+") return std::optional<Bytes>();
  if (!text.starts_with('[') && !text.starts_with('(')) {
    return invalid_argument("ERR min or max not valid string range item");
  }
  Bytes key(text.substr(1));
  if (text.starts_with('(') != is_end) key.push_back('\0');  // immediate successor
  return std::optional(std::move(key));
}

// Stores the encoded bounds in call.scratch and appends views of them to request.args.
Status set_bounds(Call& call, BytesView min, BytesView max, Request& request) {
  Bytes from;
  Bytes to;
  if (request.has(flag::kByLex)) {
    auto first = member_bound(min, /*is_end=*/false);
    if (!first) return std::unexpected(first.error());
    auto end = member_bound(max, /*is_end=*/true);
    if (!end) return std::unexpected(end.error());
    if (!*end) request.flags |= flag::kNoUpperBound;
    if (!*first) {  // a range that starts at "+" is empty
      request.flags &= static_cast<std::uint8_t>(~flag::kNoUpperBound);
    } else {
      from = std::move(**first);
      if (*end) to = std::move(**end);
    }
  } else {
    KV_TRY(parse_into(from, score_bound(min, /*is_end=*/false)));
    KV_TRY(parse_into(to, score_bound(max, /*is_end=*/true)));
  }
  call.scratch = from + to;
  request.args.push_back(BytesView(call.scratch).substr(0, from.size()));
  request.args.push_back(BytesView(call.scratch).substr(from.size()));
  return {};
}

Status set_ranks(Arguments texts, Request& request) {
  request.args.insert(request.args.end(), 2, BytesView());
  return parse_numbers(texts, request);
}

// Returns the rank of the first member >= `member`. As in Redis, scores may differ as long as the
// members are in lexicographic order. That case needs a binary search. Requires: set.size() > 0.
std::uint64_t rank_of_member(const SortedSet& set, BytesView member) {
  const auto score_at = [&](std::uint64_t rank) {
    return decode_score(set.order().locate_rank(rank).item.key);
  };
  if (const double score = score_at(0); score == score_at(set.size() - 1))
    return set.order().rank_of(score_key(score).append(member));
  std::uint64_t low = 0;
  for (std::uint64_t high = set.size(); low < high;) {
    const std::uint64_t middle = (low + high) / 2;
    const Sequence::Position place = set.order().at(middle);
    if (place.found && decode_scored_member(place.item).member < member) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

}  // namespace

Status parse_score_range(Call& call, Request& request) {
  const bool stores = call.name == "zrangestore";
  const Arguments args = call.args.subspan(1);
  const std::size_t key_count = stores ? 2 : 1;
  request.args.assign(args.begin(), args.begin() + static_cast<std::ptrdiff_t>(key_count));
  std::uint8_t range_type = flag::kByRank;
  request.numbers = {0, -1};
  for (std::size_t i = key_count + 2; i < args.size(); ++i) {
    if (is_option(args[i], "BYSCORE")) {
      range_type = 0;
    } else if (is_option(args[i], "BYLEX")) {
      range_type = flag::kByLex;
    } else if (is_option(args[i], "REV")) {
      request.flags |= flag::kReverse;
    } else if (is_option(args[i], "WITHSCORES") && !stores) {
      request.flags |= flag::kWithValues;
    } else if (is_option(args[i], "LIMIT") && i + 2 < args.size()) {
      KV_TRY(parse_numbers(args.subspan(i + 1, 2), request));
      i += 2;
    } else {
      return syntax_error();
    }
  }
  request.flags |= range_type;
  if (request.numbers[1] != -1 && range_type == flag::kByRank) {
    return invalid_argument(
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  }
  if (request.has(flag::kWithValues) && range_type == flag::kByLex) {
    return invalid_argument("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  }
  const Arguments bounds = args.subspan(key_count, 2);
  if (range_type == flag::kByRank) return set_ranks(bounds, request);
  const bool reverse = request.has(flag::kReverse);
  return set_bounds(call, bounds[reverse ? 1 : 0], bounds[reverse ? 0 : 1], request);
}

Status parse_implied_range(Call& call, Request& request) {
  request.args = {call.args[1]};
  const Arguments bounds = call.args.subspan(2, 2);
  if (request.has(flag::kByRank)) {
    for (const BytesView option : call.args.subspan(4)) {
      if (!is_option(option, "WITHSCORES")) return syntax_error();
      request.flags |= flag::kWithValues;
    }
    return set_ranks(bounds, request);
  }
  request.numbers = {0, -1};
  const Arguments options = call.args.subspan(4);
  for (std::size_t i = 0; i < options.size(); ++i) {
    if (is_option(options[i], "WITHSCORES") && !request.has(flag::kByLex)) {
      request.flags |= flag::kWithValues;
    } else if (is_option(options[i], "LIMIT") && i + 2 < options.size()) {
      KV_TRY(parse_numbers(options.subspan(i + 1, 2), request));
      i += 2;
    } else {
      return syntax_error();
    }
  }
  const bool reverse = request.has(flag::kReverse);
  return set_bounds(call, bounds[reverse ? 1 : 0], bounds[reverse ? 0 : 1], request);
}

bool is_valid_score_range(const Request& request) {
  constexpr std::uint8_t kBoth = flag::kByRank | flag::kByLex;
  if ((request.flags & kBoth) == kBoth) return false;
  const BytesView from = request.args[request.args.size() - 2];
  const BytesView to = request.args.back();
  if (request.has(flag::kByLex)) return !request.has(flag::kWithValues);
  if (request.has(flag::kNoUpperBound)) return false;
  const std::size_t bytes = request.has(flag::kByRank) ? 0 : sizeof(double);
  return from.size() == bytes && to.size() == bytes;
}

ResolvedRange resolve_score_range(const SortedSet& set, const Request& request, std::size_t from) {
  ResolvedRange range;
  const std::uint64_t size = set.size();
  const bool reverse = request.has(flag::kReverse);
  if (reverse) range.direction = Direction::kBackward;
  if (size == 0) return range;
  const auto [offset, limit, unused] = request.numbers;
  if (request.has(flag::kByRank)) {
    const RankRange part = resolve_range(offset, limit, size);
    range.offset = part.first;
    range.count = part.count;
    return range;
  }
  const auto rank_of = [&](BytesView bound) {
    return request.has(flag::kByLex) ? rank_of_member(set, bound) : set.order().rank_of(bound);
  };
  const std::uint64_t start_rank = rank_of(request.args[from]);
  const std::uint64_t end_rank =
      request.has(flag::kNoUpperBound) ? size : rank_of(request.args[from + 1]);
  if (end_rank <= start_rank || offset < 0) return range;
  const std::uint64_t count = end_rank - start_rank;
  const std::uint64_t skip_count = std::min(static_cast<std::uint64_t>(offset), count);
  range.offset = (reverse ? size - end_rank : start_rank) + skip_count;
  range.count = count - skip_count;
  if (limit >= 0) range.count = std::min(range.count, static_cast<std::uint64_t>(limit));
  return range;
}

}  // namespace kvcluster::kv
