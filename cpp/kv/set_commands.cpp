// Sets.
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <expected>
#include <memory>

#include "kv/collection/collection.hpp"
#include "kv/collection/dictionary.hpp"
#include "kv/collection_options.hpp"
#include "kv/command_table.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;
using enum SetOperation;

// --- reads ---

Reply set_has(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (is_other_type(slot, RecordType::kSet)) return wrong_type();
  const Sequence members(reading.keyspace, collection_in(slot));
  std::vector<Reply> found;
  for (const BytesView member : std::span(request.args).subspan(1)) {
    found.push_back(Reply::integer(find_name(members, member).found ? 1 : 0));
  }
  return request.has(flag::kAlone) ? std::move(found.front()) : Reply::array(std::move(found));
}

bool set_has_fits(const Request& request) {
  return !request.has(flag::kAlone) || request.args.size() == 2;
}

// The members that several sets make together.
std::expected<std::vector<Bytes>, Reply> combine(const Reading& reading,
                                                 std::span<const BytesView> keys,
                                                 SetOperation operation,
                                                 std::uint64_t most = UINT64_MAX) {
  std::vector<std::unique_ptr<const Sequence>> sets;
  for (const BytesView key : keys) {
    const Slot slot = reading.find(key);
    if (is_other_type(slot, RecordType::kSet)) return std::unexpected(wrong_type());
    sets.push_back(std::make_unique<const Sequence>(reading.keyspace, collection_in(slot)));
  }
  std::vector<Bytes> found;
  const auto add = [&](const Sequence& set, const auto& wanted) {
    if (!may_look_at(reading.budget, set.size())) return false;
    const std::size_t times = operation == SetOperation::kUnion ? 1 : sets.size();
    if (!may_copy(reading.budget, set, {.count = set.size()}, times)) return false;
    set.visit(Direction::kForward, 0, [&](const Item& item) {
      const BytesView name = name_of(set, item);
      if (wanted(name)) found.emplace_back(name);
      return found.size() < most;
    });
    return true;
  };
  if (operation == SetOperation::kUnion) {
    absl::flat_hash_set<Bytes> known;
    const auto is_new = [&](BytesView name) {
      return sets.size() == 1 || known.insert(Bytes(name)).second;
    };
    for (const auto& set : sets) {
      if (!add(*set, is_new)) return std::unexpected(too_many_items());
    }
    return found;
  }
  const bool in_all = operation == SetOperation::kIntersection;
  if (in_all) std::ranges::sort(sets, {}, [](const auto& set) { return set->size(); });
  const auto others = std::span(sets).subspan(1);
  const auto is_wanted = [&](BytesView name) {
    return std::ranges::all_of(
        others, [&](const auto& set) { return find_name(*set, name).found == in_all; });
  };
  const bool fits = may_look_at(reading.budget, sets.front()->size() * 4 * others.size()) &&
                    add(*sets.front(), is_wanted);
  if (!fits) return std::unexpected(too_many_items());
  return found;
}

Reply set_combined(const Reading& reading, const Request& request) {
  auto members = combine(reading, request.args, static_cast<SetOperation>(request.numbers[0]));
  if (!members) return std::move(members).error();
  std::vector<Reply> found;
  found.reserve(members->size());
  for (const Bytes& member : *members) {
    if (!reading.budget.take(member.size())) return reply_too_large();
    found.push_back(Reply::bulk(member));
  }
  return Reply::set(std::move(found));
}

template <SetOperation operation>
Status parse_set_combined(Call& call, Request& request) {
  request.numbers[0] = static_cast<std::int64_t>(operation);
  return parse_as_given(call, request);
}

Reply set_count_intersection(const Reading& reading, const Request& request) {
  const auto limit = static_cast<std::uint64_t>(request.numbers[0]);
  const auto members =
      combine(reading, request.args, SetOperation::kIntersection, limit == 0 ? UINT64_MAX : limit);
  if (!members) return members.error();
  return Reply::integer(static_cast<std::int64_t>(members->size()));
}

// --- writes ---

Reply set_add(const Writing& writing, const Request& request) {
  const BytesView key = request.args[0];
  const Slot slot = slot_to_change(writing, key);
  if (is_other_type(slot, RecordType::kSet)) return wrong_type();
  ChangingSequence members(writing.keyspace, collection_in(slot));
  std::int64_t added = 0;
  for (const BytesView member : std::span(request.args).subspan(1)) {
    if (set_name(members, member, {})) ++added;
  }
  if (added > 0) store(writing, key, RecordType::kSet, members);
  return Reply::integer(added);
}

Reply set_pop(const Writing& writing, const Request& request) {
  const BytesView key = request.args[0];
  const Slot slot = slot_to_change(writing, key);
  if (is_other_type(slot, RecordType::kSet)) return wrong_type();
  const bool is_counted = request.has(flag::kCounted);
  if (!slot.live) return is_counted ? Reply::set({}) : Reply::nil();
  ChangingSequence members(writing.keyspace, collection_in(slot));
  const std::uint64_t count =
      std::min(static_cast<std::uint64_t>(request.numbers[0]), members.size());
  // The first members are as good a sample as any: they are ordered by their hashes.
  if (!may_change(writing.budget, count) || !may_copy(writing.budget, members, {.count = count}))
    return too_many_items();
  Random random = random_of(writing);
  std::vector<Reply> popped;
  for (std::uint64_t i = 0; i < count; ++i) {
    const std::uint64_t rank = random.below(members.size());
    popped.push_back(Reply::bulk(name_of(members, members.at(rank).item)));
    members.erase(rank, 1);
  }
  if (count > 0) store(writing, key, RecordType::kSet, members);
  return is_counted ? Reply::set(std::move(popped)) : std::move(popped.front());
}

Status parse_set_pop(Call& call, Request& request) {
  request.args = {call.args[1]};
  request.numbers[0] = 1;
  if (call.args.size() == 2) return {};
  if (call.args.size() > 3) return syntax_error();
  request.flags = flag::kCounted;
  return parse_pop_count(call.args[2], request);
}

Reply set_move(const Writing& writing, const Request& request) {
  const BytesView from = request.args[0];
  const BytesView to = request.args[1];
  const BytesView member = request.args[2];
  const Slot source = slot_to_change(writing, from);
  if (!source.live) return Reply::integer(0);
  if (is_other_type(source, RecordType::kSet) || is_other_type(writing.find(to), RecordType::kSet))
    return wrong_type();
  ChangingSequence old(writing.keyspace, collection_in(source));
  if (from == to) return Reply::integer(find_name(old, member).found ? 1 : 0);
  if (!erase_name(old, member)) return Reply::integer(0);
  store(writing, from, RecordType::kSet, old);
  ChangingSequence next(writing.keyspace, collection_in(slot_to_change(writing, to)));
  if (set_name(next, member, {})) store(writing, to, RecordType::kSet, next);
  return Reply::integer(1);
}

Reply set_store_combined(const Writing& writing, const Request& request) {
  const BytesView key = request.args[0];
  const auto members = combine(writing.reading(), std::span(request.args).subspan(1),
                               static_cast<SetOperation>(request.numbers[0]));
  if (!members) return members.error();
  if (!may_change(writing.budget, members->size() / kItemsBuiltAsOne)) return too_many_items();
  replace_all(writing, key);
  std::vector<Item> items;
  for (const Bytes& member : *members) items.push_back({member, {}});
  ChangingSequence made(writing.keyspace, {});
  assign_names(made, items);
  if (!items.empty()) store(writing, key, RecordType::kSet, made);
  return Reply::integer(static_cast<std::int64_t>(items.size()));
}

constexpr OperationSpec kSetOperations[] = {
    {.number = Operation::kSetHas,
     .read = set_has,
     .args = kKeyAndValues,
     .item = 1,
     .flags = flag::kAlone,
     .fits = set_has_fits},
    {.number = Operation::kSetCombine,
     .read = set_combined,
     .args = kManyKeys,
     .numbers = 1,
     .fits = has_set_operation,
     .values = whole_reply},
    {.number = Operation::kSetCount,
     .read = set_count_intersection,
     .args = kManyKeys,
     .numbers = 1,
     .fits = limit_fits},
    {.number = Operation::kSetAdd,
     .write = set_add,
     .path = direct,
     .args = kKeyAndValues,
     .item = 1},
    {.number = Operation::kSetPop,
     .write = set_pop,
     .path = path_of_pop,
     .numbers = 1,
     .flags = flag::kCounted,
     .fits = pop_fits,
     .values = popped_values},
    {.number = Operation::kSetMove,
     .write = set_move,
     .path = direct,
     .args = {3, 3, KeyPositions::kFirstTwo}},
    {.number = Operation::kSetStore,
     .write = set_store_combined,
     .args = {2, kAnyCount, KeyPositions::kEvery},
     .numbers = 1,
     .fits = has_set_operation},
};

constexpr DataCommand kSetRows[] = {
    {"sadd", "key member [member ...]", kWrite | kDenyOom | kFast, "set",
     "Adds members to a set; how many are new.", Operation::kSetAdd},
    {"sdiff", "key [key ...]", kReadonly, "set",
     "The members of the first set that no other one has.", Operation::kSetCombine,
     parse_set_combined<kDifference>},
    {"sdiffstore", "destination key [key ...]", kWrite | kDenyOom, "set",
     "Stores what SDIFF answers; how many members that are.", Operation::kSetStore,
     parse_set_combined<kDifference>},
    {"sinter", "key [key ...]", kReadonly, "set", "The members that all of the sets have.",
     Operation::kSetCombine, parse_set_combined<kIntersection>},
    {"sintercard", "numkeys key [key ...] [LIMIT limit]", kReadonly | kMovableKeys, "set",
     "How many members all of the sets have.", Operation::kSetCount, parse_intersection_count},
    {"sinterstore", "destination key [key ...]", kWrite | kDenyOom, "set",
     "Stores what SINTER answers; how many members that are.", Operation::kSetStore,
     parse_set_combined<kIntersection>},
    {"sismember", "key member", kReadonly | kFast | kNoValue, "set", "Whether a set has a member.",
     Operation::kSetHas, parse_as_given, flag::kAlone},
    {"smembers", "key", kReadonly, "set", "All members of a set.", Operation::kSetCombine,
     parse_set_combined<kUnion>},
    {"smismember", "key member [member ...]", kReadonly | kFast | kNoValue, "set",
     "Which of some members a set has.", Operation::kSetHas},
    {"smove", "key newkey member", kWrite | kFast | kReadsToo, "set",
     "Moves a member from one set to another.", Operation::kSetMove},
    {"spop", "key [count]", kWrite | kFast | kReadsToo, "set",
     "Removes some members of a set, and returns them.", Operation::kSetPop, parse_set_pop},
    {"sunion", "key [key ...]", kReadonly, "set", "The members that any of the sets has.",
     Operation::kSetCombine, parse_set_combined<kUnion>},
    {"sunionstore", "destination key [key ...]", kWrite | kDenyOom, "set",
     "Stores what SUNION answers; how many members that are.", Operation::kSetStore,
     parse_set_combined<kUnion>},
};

}  // namespace

constinit const CommandFamily kSetCommands = {kSetRows, kSetOperations};

}  // namespace kvcluster::kv
