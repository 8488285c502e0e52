// ZUNION, ZINTER, ZDIFF and their variants. The inputs may be sorted sets or plain sets.
#include <fmt/format.h>

#include <vector>

#include "kv/collection/collection.hpp"
#include "kv/collection/metered.hpp"
#include "kv/collection/sorted_set.hpp"
#include "kv/commands/collection/collection_options.hpp"
#include "kv/commands/collection/score_range.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;
using enum SetOperation;

// `args` holds the keys, followed by one argument that packs all weights.
CombineOptions zset_combination(Arguments args, const Request& request) {
  return {.keys = args.first(args.size() - 1),
          .operation = static_cast<SetOperation>(request.numbers[0]),
          .type = RecordType::kSortedSet,
          .aggregate = static_cast<Aggregate>(request.numbers[1]),
          .weights = args.back()};
}

Reply zset_combine(const ReadContext& context, const Request& request) {
  auto members = combine_sets(context, zset_combination(request.args, request));
  if (!members) return wrong_type();
  Meter& meter = context.meter();
  metered_sort(meter, *members, [&](const ScoredMember& a, const ScoredMember& b) {
    return a.score != b.score ? a.score < b.score : metered_compare(meter, a.member, b.member) < 0;
  });
  const bool with_scores = request.has(flag::kWithValues);
  std::vector<Reply> replies = metered_reserve(meter, members->size() * (with_scores ? 2 : 1));
  for (const auto& [member, score] : *members) {
    replies.push_back(meter.bulk(member));
    if (with_scores) metered_push(meter, replies, {score});
  }
  return with_scores ? Reply::pairs(std::move(replies)) : Reply::array(std::move(replies));
}

Reply zintercard(const ReadContext& context, const Request& request) {
  const auto limit = static_cast<std::uint64_t>(request.numbers[0]);
  const auto members = combine_sets(context, {.keys = request.args,
                                              .operation = kIntersection,
                                              .type = RecordType::kSortedSet,
                                              .limit = limit});
  return members ? Reply::integer(std::ssize(*members)) : wrong_type();
}

Reply zset_store_combined(const WriteContext& context, const Request& request) {
  const auto members = combine_sets(context.read_context(),
                                    zset_combination(Arguments(request.args).subspan(1), request));
  return members ? store_members(context, request.args[0], *members) : wrong_type();
}

bool is_valid_zset_combine(const Request& request) {
  const std::size_t keys = request.args.size() - (is_write(request.operation) ? 2 : 1);
  const BytesView weights = request.args.back();
  return has_set_operation(request) && request.numbers[1] >= 0 &&
         request.numbers[1] <= static_cast<std::int64_t>(Aggregate::kMax) &&
         (weights.empty() || weights.size() == keys * sizeof(double));
}

Status parse_aggregate(BytesView word, Request& request) {
  constexpr BytesView kWords[] = {"SUM", "MIN", "MAX"};
  for (std::size_t i = 0; i < std::size(kWords); ++i) {
    if (!is_option(word, kWords[i])) continue;
    request.numbers[1] = static_cast<std::int64_t>(i);
    return {};
  }
  return syntax_error();
}

template <SetOperation operation>
Status parse_zset_combine(Call& call, Request& request) {
  const bool stores = is_write(request.operation);
  KV_TRY(parse_numbers(call.args.subspan(stores ? 2 : 1, 1), request));
  request.numbers = {static_cast<std::int64_t>(operation), 0};
  if (stores) request.args.push_back(call.args[1]);
  const auto rest =
      parse_numkeys(call.args.subspan(stores ? 2 : 1),
                    fmt::format("ERR at least 1 input key is needed for '{}' command", call.name),
                    "ERR syntax error", request);
  if (!rest) return std::unexpected(rest.error());
  const std::size_t keys = request.args.size() - (stores ? 1 : 0);
  const Arguments options = *rest;
  for (std::size_t pos = 0; pos < options.size(); ++pos) {
    const std::size_t remaining = options.size() - pos - 1;
    if (operation != SetOperation::kDifference && is_option(options[pos], "WEIGHTS") &&
        remaining >= keys) {
      call.scratch.clear();
      for (std::size_t i = 0; i < keys; ++i) {
        const auto weight = parse_score(options[++pos]);
        if (!weight) return invalid_argument("ERR weight value is not a float");
        call.scratch.append(score_key(*weight));
      }
    } else if (operation != SetOperation::kDifference && is_option(options[pos], "AGGREGATE") &&
               remaining >= 1) {
      KV_TRY(parse_aggregate(options[++pos], request));
    } else if (!stores && is_option(options[pos], "WITHSCORES")) {
      request.flags |= flag::kWithValues;
    } else {
      return syntax_error();
    }
  }
  request.args.emplace_back(call.scratch);
  return {};
}

void notify_zset_store(const KeyEvents& key) {
  constexpr BytesView kEvents[] = {"zunionstore", "zinterstore", "zdiffstore"};
  key.emit('z', kEvents[key.request.numbers[0]]);
}

}  // namespace

constexpr CommandFamily kSortedSetCombineCommands = {
    // numbers: SetOperation, Aggregate; args: keys, weights
    {{.code = Operation{144},
      .read = zset_combine,
      .args = {2, kAnyCount, KeyPositions::kAllButLast},
      .number_count = 2,
      .allowed_flags = flag::kWithValues,
      .validate = is_valid_zset_combine},
     {{"zdiff", "numkeys key [key ...] [WITHSCORES]", kReadonly | kMovableKeys, "sorted-set",
       "Returns the difference between the first sorted set and the others.",
       parse_zset_combine<kDifference>},
      {"zinter",
       "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|AGGREGATE MIN|AGGREGATE "
       "MAX] [WITHSCORES]",
       kReadonly | kMovableKeys, "sorted-set", "Returns the intersection of sorted sets.",
       parse_zset_combine<kIntersection>},
      {"zunion",
       "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|AGGREGATE MIN|AGGREGATE "
       "MAX] [WITHSCORES]",
       kReadonly | kMovableKeys, "sorted-set", "Returns the union of sorted sets.",
       parse_zset_combine<kUnion>}}},
    {{.code = Operation{145},
      .read = zintercard,
      .args = kManyKeys,
      .number_count = 1,
      .validate = non_negative_number},
     {{"zintercard", "numkeys key [key ...] [LIMIT limit]", kReadonly | kMovableKeys, "sorted-set",
       "Returns the size of the intersection of sorted sets.", parse_intersection_count}}},
    // args: destination, then those of ZUNION
    {{.code = Operation{86},
      .write = zset_store_combined,
      .args = {3, kAnyCount, KeyPositions::kAllButLast},
      .number_count = 2,
      .validate = is_valid_zset_combine,
      .events = {notify_zset_store}},
     {{"zdiffstore", "destination numkeys key [key ...]",
       kWrite | kDenyOom | kMovableKeys | kOverwrites, "sorted-set",
       "Stores the difference of sorted sets and returns its size.",
       parse_zset_combine<kDifference>},
      {"zinterstore",
       "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|AGGREGATE "
       "MIN|AGGREGATE MAX]",
       kWrite | kDenyOom | kMovableKeys | kOverwrites, "sorted-set",
       "Stores the intersection of sorted sets and returns its size.",
       parse_zset_combine<kIntersection>},
      {"zunionstore",
       "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|AGGREGATE "
       "MIN|AGGREGATE MAX]",
       kWrite | kDenyOom | kMovableKeys | kOverwrites, "sorted-set",
       "Stores the union of sorted sets and returns its size.", parse_zset_combine<kUnion>}}},
};

}  // namespace kvcluster::kv
