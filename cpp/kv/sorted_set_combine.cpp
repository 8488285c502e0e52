// What several sorted sets, or sets, make together: ZUNION, ZINTER, ZDIFF and their kind.
#include <absl/container/flat_hash_map.h>
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <expected>
#include <memory>

#include "kv/collection/collection.hpp"
#include "kv/collection/sorted_set.hpp"
#include "kv/collection_options.hpp"
#include "kv/command_table.hpp"
#include "kv/score_range.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;
using enum SetOperation;

// A sorted set, or a set, whose members have the score 1.
class Source {
 public:
  Source(const Reading& reading, const Slot& slot, double weight, std::size_t place)
      : is_set_(slot.live && slot.record.type == RecordType::kSet),
        keeps_nan_(reading.keyspace.level() >= kAsInRedisLevel),
        weight_(weight),
        place_(place),
        members_(reading.keyspace, is_set_ ? collection_in(slot) : BytesView()),
        scores_(reading.keyspace, is_set_ ? BytesView() : collection_in(slot)) {}

  [[nodiscard]] std::uint64_t size() const { return is_set_ ? members_.size() : scores_.size(); }
  // Redis takes the smallest first, which decides the last digit of a sum.
  [[nodiscard]] auto turn() const { return std::pair(size(), place_); }
  // May be no number, as in Redis: that makes a sum 0, and is neither least nor greatest.
  [[nodiscard]] std::optional<double> score(BytesView member) const {
    if (!is_set_) {
      const auto found = scores_.score(member);
      if (!found) return std::nullopt;
      return keeps_nan_ ? weight_ * *found : weighted(*found);
    }
    return find_name(members_, member).found ? std::optional(weighted(1)) : std::nullopt;
  }
  [[nodiscard]] bool may_be_copied(ReplyBudget& budget, std::uint64_t times) const {
    return may_copy(budget, is_set_ ? members_ : scores_.order(), {.count = size()}, times);
  }
  template <typename Visitor>
  void visit(const Visitor& visitor) const {
    if (is_set_) {
      members_.visit(Direction::kForward, 0, [&](const Item& item) {
        return visitor(Scored{.member = name_of(members_, item), .score = weighted(1)});
      });
    } else {
      scores_.order().visit(Direction::kForward, 0, [&](const Item& item) {
        const Scored each = scored(item);
        return visitor(Scored{.member = each.member, .score = weighted(each.score)});
      });
    }
  }

 private:
  // Nothing is not a number here: infinity times 0 is 0.
  [[nodiscard]] double weighted(double score) const {
    const double product = weight_ * score;
    return std::isnan(product) ? 0 : product;
  }

  bool is_set_;
  bool keeps_nan_;
  double weight_;
  std::size_t place_;  // among the keys
  Sequence members_;
  SortedSet scores_;
};

double aggregated(double a, double b, Aggregate aggregate) {
  if (aggregate == Aggregate::kMin) return std::min(a, b);
  if (aggregate == Aggregate::kMax) return std::max(a, b);
  const double sum = a + b;
  return std::isnan(sum) ? 0 : sum;  // of both infinities
}

// The last argument has the weights; empty: all are 1.
double weight_of(BytesView weights, std::size_t place) {
  return weights.empty() ? 1 : score_in(weights.substr(place * sizeof(double)));
}

using Members = std::vector<std::pair<Bytes, double>>;

// In order. `args`: keys, weights.
std::expected<Members, Reply> combine(const Reading& reading, std::span<const BytesView> args,
                                      const Request& request, std::uint64_t most = UINT64_MAX) {
  const auto operation = static_cast<SetOperation>(request.numbers[0]);
  const auto aggregate = static_cast<Aggregate>(request.numbers[1]);
  std::vector<std::unique_ptr<const Source>> sources;
  std::uint64_t all = 0;
  for (std::size_t i = 0; i + 1 < args.size(); ++i) {
    const Slot slot = reading.find(args[i]);
    if (is_other_type(slot, RecordType::kSortedSet) && slot.record.type != RecordType::kSet) {
      return std::unexpected(wrong_type());
    }
    sources.push_back(std::make_unique<const Source>(reading, slot, weight_of(args.back(), i), i));
    all += sources.back()->size();
  }
  if (reading.keyspace.level() >= kAsInRedisLevel && operation != SetOperation::kDifference) {
    std::ranges::sort(sources, {}, &Source::turn);
  } else if (operation == SetOperation::kIntersection) {
    std::ranges::sort(sources, {}, &Source::size);
  }
  Members members;
  if (operation == SetOperation::kUnion) {
    if (!may_look_at(reading.budget, 4 * all)) return std::unexpected(too_many_items());
    absl::flat_hash_map<BytesView, double> sums;
    for (const auto& source : sources) {
      if (!source->may_be_copied(reading.budget, 1)) return std::unexpected(too_many_items());
      source->visit([&](const Scored& each) {
        const auto [place, is_new] = sums.try_emplace(each.member, each.score);
        if (!is_new) place->second = aggregated(place->second, each.score, aggregate);
        return true;
      });
    }
    members.assign(sums.begin(), sums.end());
  } else {
    const bool in_all = operation == SetOperation::kIntersection;
    const auto others = std::span(sources).subspan(1);
    const std::uint64_t looks = sources.front()->size() * (1 + 4 * others.size());
    if (!may_look_at(reading.budget, looks) ||
        !sources.front()->may_be_copied(reading.budget, sources.size()))
      return std::unexpected(too_many_items());
    sources.front()->visit([&](Scored each) {
      for (const auto& other : others) {
        const auto score = other->score(each.member);
        if (score.has_value() != in_all) return true;
        if (score) each.score = aggregated(each.score, *score, aggregate);
      }
      members.emplace_back(each.member, each.score);
      return members.size() < most;
    });
  }
  std::ranges::sort(members, {}, [](const auto& member) {
    return std::pair(member.second, BytesView(member.first));
  });
  return members;
}

Reply score_combined(const Reading& reading, const Request& request) {
  const auto members = combine(reading, request.args, request);
  if (!members) return members.error();
  const bool with_scores = request.has(flag::kWithValues);
  std::vector<Reply> found;
  for (const auto& [member, score] : *members) {
    if (!reading.budget.take(member.size())) return reply_too_large();
    found.push_back(Reply::bulk(member));
    if (with_scores) found.push_back({score});
  }
  return with_scores ? Reply::pairs(std::move(found)) : Reply::array(std::move(found));
}

Reply score_count_intersection(const Reading& reading, const Request& request) {
  const auto limit = static_cast<std::uint64_t>(request.numbers[0]);
  Request all = request;
  all.numbers = {static_cast<std::int64_t>(SetOperation::kIntersection), 0};
  all.args.push_back({});
  const auto members = combine(reading, all.args, all, limit == 0 ? UINT64_MAX : limit);
  if (!members) return members.error();
  return Reply::integer(static_cast<std::int64_t>(members->size()));
}

Reply score_store_combined(const Writing& writing, const Request& request) {
  const auto found = combine(writing.reading(), std::span(request.args).subspan(1), request);
  if (!found) return found.error();
  if (!may_change(writing.budget, found->size() / kItemsBuiltAsOne)) return too_many_items();
  std::vector<Scored> members;
  for (const auto& [member, score] : *found) members.push_back({member, score});
  return store_members(writing, request.args[0], members);
}

bool score_combine_fits(const Request& request) {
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
Status parse_score_combined(Call& call, Request& request) {
  const bool stores = is_write(request.operation);
  KV_TRY(parse_numbers(call.args.subspan(stores ? 2 : 1, 1), request));
  request.numbers = {static_cast<std::int64_t>(operation), 0};
  if (stores) request.args.push_back(call.args[1]);
  const auto rest = parse_counted_keys(
      call.args.subspan(stores ? 2 : 1),
      fmt::format("ERR at least 1 input key is needed for '{}' command", call.name),
      "ERR syntax error", request);
  if (!rest) return std::unexpected(rest.error());
  const std::size_t keys = request.args.size() - (stores ? 1 : 0);
  const Arguments options = *rest;
  for (std::size_t at = 0; at < options.size(); ++at) {
    const std::size_t left = options.size() - at - 1;
    if (operation != SetOperation::kDifference && is_option(options[at], "WEIGHTS") &&
        left >= keys) {
      call.made.clear();
      for (std::size_t i = 0; i < keys; ++i) {
        const auto weight = parse_score(options[++at]);
        if (!weight) return invalid_argument("ERR weight value is not a float");
        call.made.append(score_key(*weight));
      }
    } else if (operation != SetOperation::kDifference && is_option(options[at], "AGGREGATE") &&
               left >= 1) {
      KV_TRY(parse_aggregate(options[++at], request));
    } else if (!stores && is_option(options[at], "WITHSCORES")) {
      request.flags |= flag::kWithValues;
    } else {
      return syntax_error();
    }
  }
  request.args.emplace_back(call.made);
  return {};
}

constexpr OperationSpec kCombineOperations[] = {
    {.number = Operation::kScoreCombine,
     .read = score_combined,
     .args = {2, kAnyCount, KeyPositions::kAllButLast},
     .numbers = 2,
     .flags = flag::kWithValues,
     .fits = score_combine_fits,
     .values = whole_reply},
    {.number = Operation::kScoreCombineCount,
     .read = score_count_intersection,
     .args = kManyKeys,
     .numbers = 1,
     .fits = limit_fits},
    {.number = Operation::kScoreStore,
     .write = score_store_combined,
     .args = {3, kAnyCount, KeyPositions::kAllButLast},
     .numbers = 2,
     .fits = score_combine_fits},
};

constexpr DataCommand kCombineRows[] = {
    {"zdiff", "numkeys key [key ...] [WITHSCORES]", kReadonly | kMovableKeys, "sorted-set",
     "The members of the first sorted set that no other one has.", Operation::kScoreCombine,
     parse_score_combined<kDifference>},
    {"zdiffstore", "destination numkeys key [key ...]", kWrite | kDenyOom | kMovableKeys,
     "sorted-set", "Stores what ZDIFF answers; how many members that are.", Operation::kScoreStore,
     parse_score_combined<kDifference>},
    {"zinter",
     "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|AGGREGATE MIN|AGGREGATE "
     "MAX] [WITHSCORES]",
     kReadonly | kMovableKeys, "sorted-set", "The members that all of the sorted sets have.",
     Operation::kScoreCombine, parse_score_combined<kIntersection>},
    {"zintercard", "numkeys key [key ...] [LIMIT limit]", kReadonly | kMovableKeys, "sorted-set",
     "How many members all of the sorted sets have.", Operation::kScoreCombineCount,
     parse_intersection_count},
    {"zinterstore",
     "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|AGGREGATE "
     "MIN|AGGREGATE MAX]",
     kWrite | kDenyOom | kMovableKeys, "sorted-set",
     "Stores what ZINTER answers; how many members that are.", Operation::kScoreStore,
     parse_score_combined<kIntersection>},
    {"zunion",
     "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|AGGREGATE MIN|AGGREGATE "
     "MAX] [WITHSCORES]",
     kReadonly | kMovableKeys, "sorted-set", "The members that any of the sorted sets has.",
     Operation::kScoreCombine, parse_score_combined<kUnion>},
    {"zunionstore",
     "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM|AGGREGATE "
     "MIN|AGGREGATE MAX]",
     kWrite | kDenyOom | kMovableKeys, "sorted-set",
     "Stores what ZUNION answers; how many members that are.", Operation::kScoreStore,
     parse_score_combined<kUnion>},
};

}  // namespace

constinit const CommandFamily kSortedSetCombineCommands = {kCombineRows, kCombineOperations};

}  // namespace kvcluster::kv
