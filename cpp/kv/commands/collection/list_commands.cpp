// List commands other than pushes, pops and moves, which are in queue/list_end_commands.cpp.
#include <algorithm>
#include <optional>

#include "kv/collection/collection.hpp"
#include "kv/collection/metered.hpp"
#include "kv/collection/sequence.hpp"
#include "kv/commands/collection/collection_options.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// Bits of Request::flags.
constexpr std::uint8_t kAfterPivot = 0x01;  // LINSERT AFTER

Item list_item(BytesView value) { return {.key = {}, .value = value}; }

// Converts an index to a rank. Negative indexes count from the end. Returns nullopt if the index is
// out of range.
std::optional<std::uint64_t> index_to_rank(std::int64_t index, std::uint64_t size) {
  const auto length = static_cast<std::int64_t>(size);
  if (index < 0) index += length;
  if (index < 0 || index >= length) return std::nullopt;
  return static_cast<std::uint64_t>(index);
}

// Calls `visitor` with the rank of each element equal to `target`, until it returns false. Examines
// at most `limit` elements, starting from the tail if `backward` is true.
template <typename Visitor>
void find_elements(const Sequence& list, BytesView target, bool backward, std::uint64_t limit,
                   const Visitor& visitor) {
  std::uint64_t seen = 0;
  list.visit(backward ? Direction::kBackward : Direction::kForward, 0, [&](const Item& item) {
    ++seen;
    return (item.value != target || visitor(backward ? list.size() - seen : seen - 1)) &&
           seen < limit;
  });
}

// --- reads ---

Reply lindex(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kList)) return wrong_type();
  const Sequence list(context.keyspace, collection_value(lookup));
  const auto rank = index_to_rank(request.numbers[0], list.size());
  if (!rank) return Reply::nil();
  return context.meter().bulk(list.at(*rank).item.value);
}

Reply lrange(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kList)) return wrong_type();
  const Sequence list(context.keyspace, collection_value(lookup));
  const RankRange part = resolve_range(request.numbers[0], request.numbers[1], list.size());
  std::vector<Reply> replies = metered_reserve(context.meter(), part.count);
  list.for_each(Direction::kForward, part.first, part.count,
                [&](const Item& item) { replies.push_back(context.meter().bulk(item.value)); });
  return Reply::array(std::move(replies));
}

Reply lpos(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kList)) return wrong_type();
  const Sequence list(context.keyspace, collection_value(lookup));
  const auto [rank, count, limit] = request.numbers;
  const bool backward = rank < 0;
  std::uint64_t to_skip =
      backward ? 0 - static_cast<std::uint64_t>(rank) - 1 : static_cast<std::uint64_t>(rank) - 1;
  const std::uint64_t scan_limit =
      limit == 0 ? list.size() : std::min(list.size(), static_cast<std::uint64_t>(limit));
  std::vector<Reply> replies;
  const auto on_match = [&](std::uint64_t index) {
    if (to_skip == 0) {
      metered_push(context.meter(), replies, Reply::integer(static_cast<std::int64_t>(index)));
    } else {
      --to_skip;
    }
    return count == 0 || std::ssize(replies) < count;
  };
  find_elements(list, request.args[1], backward, scan_limit, on_match);
  if (request.has(flag::kHasCount)) return Reply::array(std::move(replies));
  return replies.empty() ? Reply::nil() : std::move(replies.front());
}

bool is_valid_lpos(const Request& request) {
  const auto [rank, count, limit] = request.numbers;
  return rank != 0 && rank != INT64_MIN && count >= 0 && limit >= 0 &&
         (request.has(flag::kHasCount) || count == 1);
}

Status parse_lpos(Call& call, Request& request) {
  request.args = {call.args[1], call.args[2]};
  request.numbers = {1, 1, 0};
  for (std::size_t i = 3; i < call.args.size(); i += 2) {
    const BytesView option = call.args[i];
    if (i + 1 == call.args.size()) return syntax_error();
    const auto number = parse_number(call.args[i + 1]);
    if (is_option(option, "RANK")) {
      if (!number) return std::unexpected(number.error());
      if (*number == 0) {
        return invalid_argument(
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
            "or use negative to start from the end of the list");
      }
      if (*number == INT64_MIN) return invalid_argument("ERR value is out of range");
      request.numbers[0] = *number;
    } else if (is_option(option, "COUNT")) {
      if (!number || *number < 0) return invalid_argument("ERR COUNT can't be negative");
      request.numbers[1] = *number;
      request.flags |= flag::kHasCount;
    } else if (is_option(option, "MAXLEN")) {
      if (!number || *number < 0) return invalid_argument("ERR MAXLEN can't be negative");
      request.numbers[2] = *number;
    } else {
      return syntax_error();
    }
  }
  return {};
}

// --- writes ---

Reply lset(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (!lookup.live) return Reply::error(std::string(kNoSuchKey));
  if (is_other_type(lookup, RecordType::kList)) return wrong_type();
  MutableSequence list(context.keyspace, collection_value(lookup));
  const auto rank = index_to_rank(request.numbers[0], list.size());
  if (!rank) return Reply::error("ERR index out of range");
  list.replace(list.locate_rank(*rank), list_item(request.args[1]));
  store(context, key, RecordType::kList, list);
  return Reply::ok();
}

Reply linsert(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kList)) return wrong_type();
  if (!lookup.live) return Reply::integer(0);
  MutableSequence list(context.keyspace, collection_value(lookup));
  std::optional<std::uint64_t> pivot;
  const auto on_match = [&](std::uint64_t index) {
    pivot = index;
    return false;
  };
  find_elements(list, request.args[1], /*backward=*/false, list.size(), on_match);
  if (!pivot) return Reply::integer(-1);
  const std::uint64_t rank = *pivot + (request.has(kAfterPivot) ? 1 : 0);
  list.insert(list.locate_rank(rank), list_item(request.args[2]));
  store(context, key, RecordType::kList, list);
  return Reply::integer(static_cast<std::int64_t>(list.size()));
}

Status parse_linsert(Call& call, Request& request) {
  request.args = {call.args[1], call.args[3], call.args[4]};
  if (is_option(call.args[2], "AFTER")) {
    request.flags = kAfterPivot;
  } else if (!is_option(call.args[2], "BEFORE")) {
    return syntax_error();
  }
  return {};
}

Reply lrem(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kList)) return wrong_type();
  MutableSequence list(context.keyspace, collection_value(lookup));
  const std::int64_t requested = request.numbers[0];
  const bool backward = requested < 0;
  const std::uint64_t limit = requested == 0 ? list.size()
                              : backward     ? 0 - static_cast<std::uint64_t>(requested)
                                             : static_cast<std::uint64_t>(requested);
  std::vector<RankRange> spans;  // each covers adjacent matches
  std::uint64_t removed = 0;
  const auto on_match = [&](std::uint64_t rank) {
    if (spans.empty() ||
        rank != (backward ? spans.back().first - 1 : spans.back().first + spans.back().count)) {
      metered_push(context.meter(), spans, {.first = rank});
    }
    spans.back() = {.first = std::min(spans.back().first, rank), .count = spans.back().count + 1};
    return ++removed < limit;
  };
  find_elements(list, request.args[1], backward, list.size(), on_match);
  if (spans.empty()) return Reply::integer(0);
  // Erase from the back, so that the ranks of the remaining spans stay valid.
  if (!backward) std::ranges::reverse(spans);
  for (const RankRange span : spans) list.erase(span.first, span.count);
  store(context, key, RecordType::kList, list);
  return Reply::integer(static_cast<std::int64_t>(removed));
}

Reply ltrim(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kList)) return wrong_type();
  if (!lookup.live) return Reply::ok();
  MutableSequence list(context.keyspace, collection_value(lookup));
  const RankRange kept = resolve_range(request.numbers[0], request.numbers[1], list.size());
  if (kept.count == list.size()) return Reply::ok();
  const std::uint64_t tail_count = list.size() - kept.first - kept.count;
  if (kept.count == 0) {
    list.erase(0, list.size());
  } else {
    list.erase(kept.first + kept.count, tail_count);
    list.erase(0, kept.first);
  }
  store(context, key, RecordType::kList, list);
  return Reply::ok();
}

}  // namespace

constexpr CommandFamily kListCommands = {
    {{.code = Operation{137}, .read = lindex, .number_count = 1},
     {{"lindex", "key index", kReadonly, "list", "Returns the list element at an index.",
       parse_key_and_numbers}}},
    {{.code = Operation{138}, .read = lrange, .number_count = 2},
     {{"lrange", "key start stop", kReadonly, "list", "Returns a range of list elements.",
       parse_key_and_numbers}}},
    // numbers: rank, count, elements to examine
    {{.code = Operation{139},
      .read = lpos,
      .args = kKeyAndValue,
      .number_count = 3,
      .allowed_flags = flag::kHasCount,
      .validate = is_valid_lpos},
     {{"lpos", "key element [RANK rank] [COUNT count] [MAXLEN length]", kReadonly, "list",
       "Returns the indexes of matching elements in a list.", parse_lpos}}},
    {{.code = Operation{76},
      .write = lset,
      .write_path = direct,
      .args = kKeyAndValue,
      .number_count = 1,
      .events = {'l', "lset"}},
     {{"lset", "key index element", kWrite | kDenyOom, "list",
       "Replaces the list element at an index.", parse_key_number_value}}},
    {{.code = Operation{77},
      .write = linsert,
      .args = {3, 3, KeyPositions::kFirst},
      .allowed_flags = kAfterPivot,
      .events = {'l', "linsert"}},
     {{"linsert", "key BEFORE|AFTER pivot element", kWrite | kDenyOom | kInserts, "list",
       "Inserts an element into a list, before or after a pivot element.", parse_linsert}}},
    {{.code = Operation{78},
      .write = lrem,
      .args = kKeyAndValue,
      .number_count = 1,
      .events = {'l', "lrem", Events::kBeforeDel}},
     {{"lrem", "key count element", kWrite | kDeletes, "list",
       "Removes occurrences of an element from a list. Returns the number removed.",
       parse_key_number_value}}},
    {{.code = Operation{79},
      .write = ltrim,
      .write_path = direct,
      .number_count = 2,
      .events = {'l', "ltrim", Events::kBeforeDel}},
     {{"ltrim", "key start stop", kWrite | kDeletes, "list", "Trims a list to the given range.",
       parse_key_and_numbers}}},
};

}  // namespace kvcluster::kv
