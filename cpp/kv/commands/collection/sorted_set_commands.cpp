// Sorted set commands that operate on individual members and on ranges.
#include <algorithm>
#include <cmath>
#include <optional>

#include "kv/collection/collection.hpp"
#include "kv/collection/metered.hpp"
#include "kv/collection/sorted_set.hpp"
#include "kv/commands/collection/collection_options.hpp"
#include "kv/commands/collection/score_range.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/queue/redelivery.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// Bits of Request::flags.
constexpr std::uint8_t kByIncrement = 0x02;  // ZADD INCR

// --- reads ---

Reply zmscore(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kSortedSet)) return wrong_type();
  const SortedSet set(context.keyspace, collection_value(lookup));
  std::vector<Reply> replies = metered_reserve(context.meter(), request.args.size() - 1);
  for (const BytesView member : std::span(request.args).subspan(1)) {
    const auto score = set.score(member);
    replies.push_back(score ? Reply{*score} : Reply::nil());
  }
  return request.has(flag::kSingleItem) ? std::move(replies.front())
                                        : Reply::array(std::move(replies));
}

Reply zrank(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kSortedSet)) return wrong_type();
  const SortedSet set(context.keyspace, collection_value(lookup));
  const auto found = set.rank(request.args[1]);
  const bool with_score = request.has(flag::kWithValues);
  if (!found) return with_score ? Reply::nil_array() : Reply::nil();
  Reply rank = Reply::integer(
      static_cast<std::int64_t>(request.has(flag::kReverse) ? set.size() - 1 - *found : *found));
  if (!with_score) return rank;
  return array_of(std::move(rank), Reply{set.score(request.args[1]).value_or(0)});
}

Status parse_zrank(Call& call, Request& request) {
  request.args = {call.args[1], call.args[2]};
  if (call.args.size() == 3) return {};
  if (call.args.size() > 4) return odd_arguments(call.name);
  request.flags |= flag::kWithValues;
  return is_option(call.args[3], "WITHSCORE") ? Status() : syntax_error();
}

std::vector<Reply> range_replies(const Sequence& order, const ResolvedRange& range,
                                 bool with_scores) {
  Meter& meter = order.keyspace().meter();
  std::vector<Reply> replies = metered_reserve(meter, range.count * (with_scores ? 2 : 1));
  order.for_each(range.direction, range.offset, range.count, [&](const Item& item) {
    const ScoredMember entry = decode_scored_member(item);
    replies.push_back(meter.bulk(entry.member));
    if (with_scores) metered_push(meter, replies, {entry.score});
  });
  return replies;
}

Reply zrange(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kSortedSet)) return wrong_type();
  const SortedSet set(context.keyspace, collection_value(lookup));
  const ResolvedRange range = resolve_score_range(set, request, 1);
  if (range.count == 0) return Reply::array({});
  const bool with_scores = request.has(flag::kWithValues);
  std::vector<Reply> replies = range_replies(set.order(), range, with_scores);
  return with_scores ? Reply::pairs(std::move(replies)) : Reply::array(std::move(replies));
}

Reply zcount(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kSortedSet)) return wrong_type();
  const SortedSet set(context.keyspace, collection_value(lookup));
  return Reply::integer(static_cast<std::int64_t>(resolve_score_range(set, request, 1).count));
}

// --- ZADD, ZINCRBY ---

Reply zadd(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kSortedSet)) return wrong_type();
  MutableSortedSet set(context.keyspace, collection_value(lookup));
  std::int64_t added = 0;
  std::int64_t changed = 0;
  Reply new_score = Reply::nil();
  for (std::size_t i = 1; i < request.args.size(); i += 2) {
    const BytesView member = request.args[i + 1];
    const MutableSortedSet::Member found = set.find(member);
    const std::optional<double> old = found.score;
    double score = decode_score(request.args[i]);
    if (old ? request.has(flag::kIfMissing) : request.has(flag::kIfPresent)) continue;
    if (request.has(kByIncrement)) {
      score += old.value_or(0);
      if (std::isnan(score)) return Reply::error("ERR resulting score is not a number (NaN)");
    }
    if (old && request.has(flag::kIfGreater) && score <= *old) continue;
    if (old && request.has(flag::kIfLess) && score >= *old) continue;
    new_score = {score};
    if (!old) ++added;
    if (old && score != *old) ++changed;
    set.set(member, score, found);
  }
  if (added + changed > 0) store(context, key, RecordType::kSortedSet, set);
  if (request.has(kByIncrement)) return new_score;
  return Reply::integer(request.has(flag::kCountChanged) ? added + changed : added);
}

bool is_valid_zadd(const Request& request) {
  const bool has_complete_pairs = request.args.size() % 2 == 1;
  const auto is_score = [](BytesView text) {
    return text.size() == sizeof(double) && !std::isnan(decode_score(text));
  };
  for (std::size_t i = 1; has_complete_pairs && i < request.args.size(); i += 2) {
    if (!is_score(request.args[i])) return false;
  }
  const bool greater = request.has(flag::kIfGreater);
  const bool less = request.has(flag::kIfLess);
  const bool only_if_missing = request.has(flag::kIfMissing);
  return has_complete_pairs && (!request.has(kByIncrement) || request.args.size() == 3) &&
         !(only_if_missing && (request.has(flag::kIfPresent) || greater || less)) &&
         !(greater && less);
}

// Parses alternating scores and members into `request`.
Status parse_score_pairs(Call& call, Arguments score_member_args, Request& request) {
  call.scratch.reserve(score_member_args.size() / 2 *
                       sizeof(double));  // reallocation would invalidate views
  request.args = {call.args[1]};
  for (std::size_t pos = 0; pos < score_member_args.size(); pos += 2) {
    const auto score = parse_score(score_member_args[pos]);
    if (!score) return invalid_argument("ERR value is not a valid float");
    call.scratch.append(score_key(*score));
    request.args.push_back(BytesView(call.scratch).substr(call.scratch.size() - sizeof(double)));
    request.args.push_back(score_member_args[pos + 1]);
  }
  return {};
}

Status parse_zadd(Call& call, Request& request) {
  struct Option {
    BytesView name;
    std::uint8_t flag;
  };
  static constexpr Option kAddOptions[] = {{"NX", flag::kIfMissing},    {"XX", flag::kIfPresent},
                                           {"GT", flag::kIfGreater},    {"LT", flag::kIfLess},
                                           {"CH", flag::kCountChanged}, {"INCR", kByIncrement}};
  std::size_t pos = 2;
  for (; pos < call.args.size(); ++pos) {
    const auto* const option = std::ranges::find_if(
        kAddOptions, [&](const Option& known) { return is_option(call.args[pos], known.name); });
    if (option == std::end(kAddOptions)) break;
    request.flags |= option->flag;
  }
  const Arguments score_member_args = call.args.subspan(pos);
  if (score_member_args.empty() || score_member_args.size() % 2 != 0) return syntax_error();
  const bool greater = request.has(flag::kIfGreater);
  const bool less = request.has(flag::kIfLess);
  const bool only_if_missing = request.has(flag::kIfMissing);
  if (only_if_missing && request.has(flag::kIfPresent)) {
    return invalid_argument("ERR XX and NX options at the same time are not compatible");
  }
  if ((greater && only_if_missing) || (less && only_if_missing) || (greater && less)) {
    return invalid_argument("ERR GT, LT, and/or NX options at the same time are not compatible");
  }
  if (request.has(kByIncrement) && score_member_args.size() > 2) {
    return invalid_argument("ERR INCR option supports a single increment-element pair");
  }
  return parse_score_pairs(call, score_member_args, request);
}

Status parse_zincrby(Call& call, Request& request) {
  return parse_score_pairs(call, call.args.subspan(2), request);
}

// --- pops and range writes ---

// Pops `pop_count` members from one end. Returns alternating members and scores, in pop order.
std::vector<Reply> pop_members(MutableSortedSet& set, bool at_end, std::uint64_t pop_count) {
  const Direction direction = at_end ? Direction::kBackward : Direction::kForward;
  if (pop_count == 0) return {};
  std::vector<Reply> popped = range_replies(
      set.order(), {.direction = direction, .count = pop_count}, /*with_scores=*/true);
  set.erase_ranks(at_end ? set.size() - pop_count : 0, pop_count);
  return popped;
}

Reply zpop(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kSortedSet)) return wrong_type();
  MutableSortedSet set(context.keyspace, collection_value(lookup));
  const std::uint64_t pop_count =
      std::min(static_cast<std::uint64_t>(request.numbers[0]), set.size());
  std::vector<Reply> popped = pop_members(set, request.has(flag::kAtEnd), pop_count);
  if (pop_count > 0) store(context, key, RecordType::kSortedSet, set);
  keep_pending(context, request, key, lookup.record.expire_at_ms, popped);
  return request.has(flag::kHasCount) ? Reply::pairs(std::move(popped))
                                      : Reply::array(std::move(popped));
}

Reply zmpop(const WriteContext& context, const Request& request) {
  for (const BytesView key : request.args) {
    const KeyLookup lookup = find_for_write(context, key);
    if (is_other_type(lookup, RecordType::kSortedSet)) return wrong_type();
    if (!lookup.live) continue;
    MutableSortedSet set(context.keyspace, collection_value(lookup));
    const std::uint64_t pop_count =
        std::min(static_cast<std::uint64_t>(request.numbers[0]), set.size());
    std::vector<Reply> popped = pop_members(set, request.has(flag::kAtEnd), pop_count);
    store(context, key, RecordType::kSortedSet, set);
    keep_pending(context, request, key, lookup.record.expire_at_ms, popped);
    if (request.has(flag::kSingleItem)) {
      popped.insert(popped.begin(), Reply::bulk(key));
      return Reply::array(std::move(popped));
    }
    context.meter().charge(3 * pop_count * sizeof(Reply));
    std::vector<Reply> pairs;
    pairs.reserve(pop_count);
    for (std::size_t i = 0; i < popped.size(); i += 2) {
      pairs.push_back(array_of(std::move(popped[i]), std::move(popped[i + 1])));
    }
    return array_of(Reply::bulk(key), Reply::array(std::move(pairs)));
  }
  return Reply::nil_array();
}

Status parse_zmpop(Call& call, Request& request) {
  return parse_pop_any(call, "MIN", "MAX", request);
}

Reply zremrange(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kSortedSet)) return wrong_type();
  const ResolvedRange range =
      resolve_score_range(SortedSet(context.keyspace, collection_value(lookup)), request, 1);
  if (range.count == 0) return Reply::integer(0);
  MutableSortedSet set(context.keyspace, collection_value(lookup));
  set.erase_ranks(range.min_rank(set.size()), range.count);
  store(context, key, RecordType::kSortedSet, set);
  return Reply::integer(static_cast<std::int64_t>(range.count));
}

Reply zrangestore(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup source = context.find(request.args[1]);
  if (is_other_type(source, RecordType::kSortedSet)) return wrong_type();
  const SortedSet set(context.keyspace, collection_value(source));
  const ResolvedRange range = resolve_score_range(set, request, 2);
  auto members = metered_reserve<ScoredMember>(context.meter(), range.count);
  set.order().for_each(range.direction, range.offset, range.count, [&](const Item& item) {
    metered_push(context.meter(), members, decode_scored_member(item));
  });
  return store_members(context, key, members);
}

constexpr RequestArgs kRange = {3, 3, KeyPositions::kFirst};

void notify_zadd(const KeyEvents& key) {
  key.emit('z', key.request.has(kByIncrement) ? "zincr" : "zadd");
}

void notify_zpop(const KeyEvents& key) {
  key.emit('z', key.request.has(flag::kAtEnd) ? "zpopmax" : "zpopmin");
}

void notify_zremrange(const KeyEvents& key) {
  if (key.request.has(flag::kByRank)) return key.emit('z', "zremrangebyrank");
  key.emit('z', key.request.has(flag::kByLex) ? "zremrangebylex" : "zremrangebyscore");
}

constexpr std::uint8_t kByRank = flag::kByRank;
constexpr std::uint8_t kByLex = flag::kByLex;
constexpr std::uint8_t kReverse = flag::kReverse;

}  // namespace

constexpr CommandFamily kSortedSetCommands = {
    {{.code = Operation{140},
      .read = zmscore,
      .args = kKeyAndValues,
      .allowed_flags = flag::kSingleItem,
      .validate = is_valid_member_lookup},
     {{"zmscore", "key member [member ...]", kReadonly | kFast, "sorted-set",
       "Returns the scores of multiple members."},
      {"zscore", "key member", kReadonly | kFast, "sorted-set", "Returns the score of a member.",
       parse_verbatim, flag::kSingleItem}}},
    {{.code = Operation{141},
      .read = zrank,
      .args = kKeyAndValue,
      .allowed_flags = flag::kReverse | flag::kWithValues},
     {{"zrank", "key member [WITHSCORE]", kReadonly | kFast, "sorted-set",
       "Returns the rank of a member, counting from the lowest score.", parse_zrank},
      {"zrevrank", "key member [WITHSCORE]", kReadonly | kFast, "sorted-set",
       "Returns the rank of a member, counting from the highest score.", parse_zrank, kReverse}}},
    {{.code = Operation{142},
      .read = zrange,
      .args = kRange,
      .number_count = 2,
      .allowed_flags = flag::kRangeFlags,
      .validate = is_valid_score_range},
     {{"zrange", "key min max [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]", kReadonly,
       "sorted-set", "Returns a range of members by rank, score or lexicographic order.",
       parse_score_range},
      {"zrangebylex", "key min-member max-member [LIMIT offset count]", kReadonly, "sorted-set",
       "Returns the members in a lexicographic range.", parse_implied_range, kByLex},
      {"zrangebyscore", "key min max [WITHSCORES] [LIMIT offset count]", kReadonly, "sorted-set",
       "Returns the members in a score range.", parse_implied_range},
      {"zrevrange", "key start stop [WITHSCORES]", kReadonly, "sorted-set",
       "Returns the members in a range of ranks, in descending order.", parse_implied_range,
       kByRank | kReverse},
      {"zrevrangebylex", "key max-member min-member [LIMIT offset count]", kReadonly, "sorted-set",
       "Returns the members in a lexicographic range, in descending order.", parse_implied_range,
       kByLex | kReverse},
      {"zrevrangebyscore", "key max min [WITHSCORES] [LIMIT offset count]", kReadonly, "sorted-set",
       "Returns the members in a score range, in descending order.", parse_implied_range,
       kReverse}}},
    {{.code = Operation{143},
      .read = zcount,
      .args = kRange,
      .number_count = 2,
      .allowed_flags = flag::kRangeFlags,
      .validate = is_valid_score_range},
     {{"zcount", "key min max", kReadonly | kFast, "sorted-set",
       "Counts the members in a score range.", parse_implied_range},
      {"zlexcount", "key min-member max-member", kReadonly | kFast, "sorted-set",
       "Counts the members in a lexicographic range.", parse_implied_range, kByLex}}},
    // args: key, then score_key() and member pairs
    {{.code = Operation::kZsetAdd,
      .write = zadd,
      .write_path = direct,
      .args = {3, kAnyCount, KeyPositions::kFirst},
      .allowed_flags = flag::kCountChanged | kByIncrement | flag::kIfMissing | flag::kIfPresent |
                       flag::kIfGreater | flag::kIfLess,
      .validate = is_valid_zadd,
      .events = {notify_zadd}},
     {{"zadd", "key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]",
       kWrite | kDenyOom | kFast, "sorted-set",
       "Adds members to a sorted set or updates their scores.", parse_zadd},
      {"zincrby", "key increment member", kWrite | kDenyOom | kFast | kReadWrite, "sorted-set",
       "Increments the score of a member.", parse_zincrby, kByIncrement}}},
    {{.code = Operation{83},
      .write = zpop,
      .write_path = pop_write_path,
      .number_count = 1,
      .allowed_flags = flag::kAtEnd | flag::kHasCount | flag::kHasOwner,
      .validate = is_valid_pop,
      .pop_type = RecordType::kSortedSet,
      .events = {notify_zpop, Events::kBeforeDel}},
     {{"zpopmax", "key [count]", kWrite | kFast | kReadWrite | kDeletes, "sorted-set",
       "Removes and returns the members with the highest scores.", parse_pop, flag::kAtEnd},
      {"zpopmin", "key [count]", kWrite | kFast | kReadWrite | kDeletes, "sorted-set",
       "Removes and returns the members with the lowest scores.", parse_pop}}},
    {{.code = Operation{87},
      .write = zmpop,
      .write_path = pop_write_path,
      .args = kManyKeys,
      .number_count = 1,
      .allowed_flags = flag::kAtEnd | flag::kSingleItem | flag::kHasOwner,
      .validate = is_valid_pop_any,
      .pop_type = RecordType::kSortedSet,
      .events = {notify_zpop, Events::kBeforeDel}},
     {{"bzmpop", "timeout numkeys key [key ...] MIN|MAX [COUNT count]",
       kWrite | kMovableKeys | kReadWrite | kBlocking | kDeletes, "sorted-set",
       "Like ZMPOP, but blocks until a member is available.", parse_after_timeout<parse_zmpop>},
      {"bzpopmax", "key [key ...] timeout", kWrite | kFast | kReadWrite | kBlocking | kDeletes,
       "sorted-set",
       "Pops the highest-scoring member of the first non-empty sorted set. Blocks if all are "
       "empty.",
       parse_blocking_pop, flag::kAtEnd},
      {"bzpopmin", "key [key ...] timeout", kWrite | kFast | kReadWrite | kBlocking | kDeletes,
       "sorted-set",
       "Pops the lowest-scoring member of the first non-empty sorted set. Blocks if all are empty.",
       parse_blocking_pop},
      {"zmpop", "numkeys key [key ...] MIN|MAX [COUNT count]",
       kWrite | kMovableKeys | kReadWrite | kDeletes, "sorted-set",
       "Pops the lowest- or highest-scoring members of the first non-empty sorted set.",
       parse_zmpop}}},
    {{.code = Operation{84},
      .write = zremrange,
      .args = kRange,
      .number_count = 2,
      .allowed_flags = flag::kRangeFlags,
      .validate = is_valid_score_range,
      .events = {notify_zremrange, Events::kBeforeDel}},
     {{"zremrangebylex", "key min-member max-member", kWrite | kDeletes, "sorted-set",
       "Removes the members in a lexicographic range.", parse_implied_range, kByLex},
      {"zremrangebyrank", "key start stop", kWrite | kDeletes, "sorted-set",
       "Removes the members in a range of ranks.", parse_implied_range, kByRank},
      {"zremrangebyscore", "key min max", kWrite | kDeletes, "sorted-set",
       "Removes the members in a score range.", parse_implied_range}}},
    // args: destination, then those of ZRANGE
    {{.code = Operation{85},
      .write = zrangestore,
      .args = {4, 4, KeyPositions::kFirstTwo},
      .number_count = 2,
      .allowed_flags = flag::kRangeFlags,
      .validate = is_valid_score_range,
      .events = {'z', "zrangestore"}},
     {{"zrangestore", "destination key min max [BYSCORE|BYLEX] [REV] [LIMIT offset count]",
       kWrite | kDenyOom | kOverwrites, "sorted-set",
       "Stores a range of a sorted set and returns its size.", parse_score_range}}},
};

}  // namespace kvcluster::kv
