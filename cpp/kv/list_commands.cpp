// Lists.
#include <algorithm>
#include <optional>

#include "kv/collection/collection.hpp"
#include "kv/collection/sequence.hpp"
#include "kv/collection_options.hpp"
#include "kv/command_table.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

Item element(BytesView value) { return {.key = {}, .value = value}; }

// Where a place counted from either end is; nullopt: outside.
std::optional<std::uint64_t> rank_of(std::int64_t place, std::uint64_t size) {
  const auto length = static_cast<std::int64_t>(size);
  if (place < 0) place += length;
  if (place < 0 || place >= length) return std::nullopt;
  return static_cast<std::uint64_t>(place);
}

// --- reads ---

Reply list_index(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (is_other_type(slot, RecordType::kList)) return wrong_type();
  const Sequence list(reading.keyspace, collection_in(slot));
  const auto rank = rank_of(request.numbers[0], list.size());
  if (!rank) return Reply::nil();
  const BytesView value = list.at(*rank).item.value;
  if (!reading.budget.take(value.size())) return reply_too_large();
  return Reply::bulk(value);
}

Status parse_list_index(Call& call, Request& request) {
  request.args = {call.args[1]};
  return parse_numbers(call.args.subspan(2), request);
}

Reply list_range(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (is_other_type(slot, RecordType::kList)) return wrong_type();
  const Sequence list(reading.keyspace, collection_in(slot));
  const Part part = part_of(request.numbers[0], request.numbers[1], list.size());
  if (part.count == 0) return Reply::array({});
  if (!may_look_at(reading.budget, part.count)) return too_many_items();
  std::vector<Reply> found;
  bool fits = true;
  list.visit(Direction::kForward, part.first, [&](const Item& item) {
    fits = reading.budget.take(item.value.size());
    if (fits) found.push_back(Reply::bulk(item.value));
    return fits && found.size() < part.count;
  });
  return fits ? Reply::array(std::move(found)) : reply_too_large();
}

Reply list_find(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (is_other_type(slot, RecordType::kList)) return wrong_type();
  const Sequence list(reading.keyspace, collection_in(slot));
  const auto [rank, count, most] = request.numbers;
  const bool backward = rank < 0;
  std::uint64_t skipped =
      backward ? 0 - static_cast<std::uint64_t>(rank) - 1 : static_cast<std::uint64_t>(rank) - 1;
  const std::uint64_t looked_at =
      most == 0 ? list.size() : std::min(list.size(), static_cast<std::uint64_t>(most));
  std::vector<Reply> found;
  std::uint64_t at = 0;
  bool fits = true;
  if (looked_at > 0) {
    const auto direction = backward ? Direction::kBackward : Direction::kForward;
    list.visit(direction, 0, [&](const Item& item) {
      if (at % 64 == 0) fits = may_look_at(reading.budget, 64);
      if (!fits) return false;
      if (item.value == request.args[1]) {
        if (skipped > 0) {
          --skipped;
        } else {
          const std::uint64_t place = backward ? list.size() - 1 - at : at;
          found.push_back(Reply::integer(static_cast<std::int64_t>(place)));
        }
      }
      const bool enough = count != 0 && std::ssize(found) >= count;
      return ++at < looked_at && !enough;
    });
  }
  if (!fits) return too_many_items();
  if (request.has(flag::kCounted)) return Reply::array(std::move(found));
  return found.empty() ? Reply::nil() : std::move(found.front());
}

bool list_find_fits(const Request& request) {
  const auto [rank, count, most] = request.numbers;
  return rank != 0 && rank != INT64_MIN && count >= 0 && most >= 0 &&
         (request.has(flag::kCounted) || count == 1);
}

Status parse_list_find(Call& call, Request& request) {
  request.args = {call.args[1], call.args[2]};
  request.numbers = {1, 1, 0};
  for (std::size_t at = 3; at < call.args.size(); at += 2) {
    const BytesView option = call.args[at];
    if (at + 1 == call.args.size()) return syntax_error();
    const auto number = parse_number(call.args[at + 1]);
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
      request.flags |= flag::kCounted;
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

void push_at(ChangingSequence& list, bool at_end, BytesView value) {
  list.insert(list.at(at_end ? list.size() : 0), element(value));
}

Reply list_push(const Writing& writing, const Request& request) {
  const BytesView key = request.args[0];
  const Slot slot = slot_to_change(writing, key);
  if (is_other_type(slot, RecordType::kList)) return wrong_type();
  if (request.has(flag::kIfPresent) && !slot.live) return Reply::integer(0);
  ChangingSequence list(writing.keyspace, collection_in(slot));
  for (const BytesView value : std::span(request.args).subspan(1)) {
    push_at(list, request.has(flag::kAtEnd), value);
  }
  store(writing, key, RecordType::kList, list);
  return Reply::integer(static_cast<std::int64_t>(list.size()));
}

// Takes out some at an end, the outermost first.
std::vector<Reply> pop_some(ChangingSequence& list, bool at_end, std::uint64_t count) {
  std::vector<Reply> popped;
  if (count == 0) return popped;
  list.visit(at_end ? Direction::kBackward : Direction::kForward, 0, [&](const Item& item) {
    popped.push_back(Reply::bulk(item.value));
    return popped.size() < count;
  });
  list.erase(at_end ? list.size() - count : 0, count);
  return popped;
}

Reply list_pop(const Writing& writing, const Request& request) {
  const BytesView key = request.args[0];
  const Slot slot = slot_to_change(writing, key);
  if (is_other_type(slot, RecordType::kList)) return wrong_type();
  const bool is_counted = request.has(flag::kCounted);
  if (!slot.live) return is_counted ? Reply::nil_array() : Reply::nil();
  ChangingSequence list(writing.keyspace, collection_in(slot));
  const std::uint64_t count = std::min(static_cast<std::uint64_t>(request.numbers[0]), list.size());
  if (!may_look_at(writing.budget, count)) return too_many_items();
  std::vector<Reply> popped = pop_some(list, request.has(flag::kAtEnd), count);
  if (count > 0) store(writing, key, RecordType::kList, list);
  return is_counted ? Reply::array(std::move(popped)) : std::move(popped.front());
}

Status parse_list_pop(Call& call, Request& request) {
  request.args = {call.args[1]};
  request.numbers[0] = 1;
  if (call.args.size() == 2) return {};
  if (call.args.size() > 3) return wrong_arity(call.name);
  request.flags |= flag::kCounted;
  return parse_pop_count(call.args[2], request);
}

Reply list_pop_any(const Writing& writing, const Request& request) {
  for (const BytesView key : request.args) {
    const Slot slot = slot_to_change(writing, key);
    if (is_other_type(slot, RecordType::kList)) return wrong_type();
    if (!slot.live) continue;
    ChangingSequence list(writing.keyspace, collection_in(slot));
    const std::uint64_t count =
        std::min(static_cast<std::uint64_t>(request.numbers[0]), list.size());
    if (!may_look_at(writing.budget, count)) return too_many_items();
    std::vector<Reply> popped = pop_some(list, request.has(flag::kAtEnd), count);
    store(writing, key, RecordType::kList, list);
    return Reply::array({Reply::bulk(key), Reply::array(std::move(popped))});
  }
  return Reply::nil_array();
}

bool list_pop_any_fits(const Request& request) { return request.numbers[0] > 0; }

Status parse_list_pop_any(Call& call, Request& request) {
  return parse_pop_any(call, "LEFT", "RIGHT", request);
}

Reply list_move(const Writing& writing, const Request& request) {
  const BytesView from = request.args[0];
  const BytesView to = request.args[1];
  const Slot source = slot_to_change(writing, from);
  if (!source.live) return Reply::nil();
  if (is_other_type(source, RecordType::kList) ||
      is_other_type(writing.find(to), RecordType::kList))
    return wrong_type();
  Bytes value;
  {
    ChangingSequence list(writing.keyspace, collection_in(source));
    const std::uint64_t rank = request.has(flag::kAtEnd) ? list.size() - 1 : 0;
    value = list.at(rank).item.value;
    if (from == to) {  // which must not go meanwhile
      push_at(list, request.has(flag::kToEnd), value);
      list.erase(request.has(flag::kToEnd) ? rank : rank + 1, 1);
      store(writing, from, RecordType::kList, list);
      return Reply::bulk(value);
    }
    list.erase(rank, 1);
    store(writing, from, RecordType::kList, list);
  }
  ChangingSequence list(writing.keyspace, collection_in(slot_to_change(writing, to)));
  push_at(list, request.has(flag::kToEnd), value);
  store(writing, to, RecordType::kList, list);
  return Reply::bulk(value);
}

Status parse_list_move(Call& call, Request& request) {
  request.args = {call.args[1], call.args[2]};
  if (call.args.size() == 3) {  // RPOPLPUSH
    request.flags = flag::kAtEnd;
    return {};
  }
  constexpr std::uint8_t kFlags[] = {flag::kAtEnd, flag::kToEnd};
  for (std::size_t i = 0; i < 2; ++i) {
    if (is_option(call.args[3 + i], "RIGHT")) {
      request.flags |= kFlags[i];
    } else if (!is_option(call.args[3 + i], "LEFT")) {
      return syntax_error();
    }
  }
  return {};
}

Reply list_set(const Writing& writing, const Request& request) {
  const BytesView key = request.args[0];
  const Slot slot = slot_to_change(writing, key);
  if (!slot.live) return Reply::error(std::string(kNoSuchKey));
  if (is_other_type(slot, RecordType::kList)) return wrong_type();
  ChangingSequence list(writing.keyspace, collection_in(slot));
  const auto rank = rank_of(request.numbers[0], list.size());
  if (!rank) return Reply::error("ERR index out of range");
  list.replace(list.at(*rank), element(request.args[1]));
  store(writing, key, RecordType::kList, list);
  return Reply::ok();
}

Status parse_list_set(Call& call, Request& request) {
  request.args = {call.args[1], call.args[3]};
  return parse_numbers(call.args.subspan(2, 1), request);
}

Reply list_insert(const Writing& writing, const Request& request) {
  const BytesView key = request.args[0];
  const Slot slot = slot_to_change(writing, key);
  if (is_other_type(slot, RecordType::kList)) return wrong_type();
  if (!slot.live) return Reply::integer(0);
  ChangingSequence list(writing.keyspace, collection_in(slot));
  if (!may_look_at(writing.budget, list.size())) return too_many_items();
  std::uint64_t rank = 0;
  bool found = false;
  list.visit(Direction::kForward, 0, [&](const Item& item) {
    found = item.value == request.args[1];
    if (!found) ++rank;
    return !found;
  });
  if (!found) return Reply::integer(-1);
  if (request.has(flag::kBehind)) ++rank;
  list.insert(list.at(rank), element(request.args[2]));
  store(writing, key, RecordType::kList, list);
  return Reply::integer(static_cast<std::int64_t>(list.size()));
}

Status parse_list_insert(Call& call, Request& request) {
  request.args = {call.args[1], call.args[3], call.args[4]};
  if (is_option(call.args[2], "AFTER")) {
    request.flags = flag::kBehind;
  } else if (!is_option(call.args[2], "BEFORE")) {
    return syntax_error();
  }
  return {};
}

Reply list_remove(const Writing& writing, const Request& request) {
  const BytesView key = request.args[0];
  const Slot slot = slot_to_change(writing, key);
  if (is_other_type(slot, RecordType::kList)) return wrong_type();
  ChangingSequence list(writing.keyspace, collection_in(slot));
  if (!may_look_at(writing.budget, list.size())) return too_many_items();
  const std::int64_t asked = request.numbers[0];
  const bool backward = asked < 0;
  const std::uint64_t most = asked == 0 ? list.size()
                             : backward ? 0 - static_cast<std::uint64_t>(asked)
                                        : static_cast<std::uint64_t>(asked);
  std::vector<std::uint64_t> ranks;
  std::uint64_t at = 0;
  if (list.size() > 0) {
    const auto direction = backward ? Direction::kBackward : Direction::kForward;
    list.visit(direction, 0, [&](const Item& item) {
      if (item.value == request.args[1]) ranks.push_back(backward ? list.size() - 1 - at : at);
      ++at;
      return ranks.size() < most;
    });
  }
  if (ranks.empty()) return Reply::integer(0);
  if (!may_change(writing.budget, ranks.size())) return too_many_items();
  if (!backward) std::ranges::reverse(ranks);  // the last first: the others keep their places
  for (const std::uint64_t rank : ranks) list.erase(rank, 1);
  store(writing, key, RecordType::kList, list);
  return Reply::integer(std::ssize(ranks));
}

Status parse_list_remove(Call& call, Request& request) {
  request.args = {call.args[1], call.args[3]};
  return parse_numbers(call.args.subspan(2, 1), request);
}

Reply list_trim(const Writing& writing, const Request& request) {
  const BytesView key = request.args[0];
  const Slot slot = slot_to_change(writing, key);
  if (is_other_type(slot, RecordType::kList)) return wrong_type();
  if (!slot.live) return Reply::ok();
  ChangingSequence list(writing.keyspace, collection_in(slot));
  const Part kept = part_of(request.numbers[0], request.numbers[1], list.size());
  if (kept.count == list.size()) return Reply::ok();
  const std::uint64_t behind = list.size() - kept.first - kept.count;
  if (kept.count == 0) {
    list.erase(0, list.size());
  } else {
    list.erase(kept.first + kept.count, behind);
    list.erase(0, kept.first);
  }
  store(writing, key, RecordType::kList, list);
  return Reply::ok();
}

constexpr OperationSpec kListOperations[] = {
    {.number = Operation::kListIndex,
     .read = list_index,
     .numbers = 1,
     .values = one_value,
     .level = kCollectionsLevel},
    {.number = Operation::kListRange,
     .read = list_range,
     .numbers = 2,
     .values = whole_reply,
     .level = kCollectionsLevel},
    {.number = Operation::kListFind,
     .read = list_find,
     .args = kKeyAndValue,
     .numbers = 3,
     .flags = flag::kCounted,
     .fits = list_find_fits,
     .values = whole_reply,
     .level = kCollectionsLevel},
    {.number = Operation::kListPush,
     .write = list_push,
     .args = kKeyAndValues,
     .flags = flag::kAtEnd | flag::kIfPresent,
     .level = kCollectionsLevel},
    {.number = Operation::kListPop,
     .write = list_pop,
     .numbers = 1,
     .flags = flag::kAtEnd | flag::kCounted,
     .fits = pop_fits,
     .values = popped_values,
     .level = kCollectionsLevel},
    {.number = Operation::kListPopAny,
     .write = list_pop_any,
     .args = kManyKeys,
     .numbers = 1,
     .flags = flag::kAtEnd,
     .fits = list_pop_any_fits,
     .values = popped_values,
     .level = kCollectionsLevel},
    {.number = Operation::kListMove,
     .write = list_move,
     .args = kTwoKeys,
     .flags = flag::kAtEnd | flag::kToEnd,
     .values = one_value,
     .level = kCollectionsLevel},
    {.number = Operation::kListSet,
     .write = list_set,
     .args = kKeyAndValue,
     .numbers = 1,
     .level = kCollectionsLevel},
    {.number = Operation::kListInsert,
     .write = list_insert,
     .args = {3, 3, KeyPositions::kFirst},
     .flags = flag::kBehind,
     .level = kCollectionsLevel},
    {.number = Operation::kListRemove,
     .write = list_remove,
     .args = kKeyAndValue,
     .numbers = 1,
     .level = kCollectionsLevel},
    {.number = Operation::kListTrim, .write = list_trim, .numbers = 2, .level = kCollectionsLevel},
};

constexpr DataCommand kListRows[] = {
    {"lindex", "key index", kReadonly, "list", "The element at a place in a list.",
     Operation::kListIndex, parse_list_index},
    {"linsert", "key BEFORE|AFTER pivot element", kWrite | kDenyOom, "list",
     "Adds an element before or after another one.", Operation::kListInsert, parse_list_insert},
    {"lmove", "key newkey LEFT|RIGHT LEFT|RIGHT", kWrite | kDenyOom | kReadsToo, "list",
     "Moves an element from an end of a list to one of another list.", Operation::kListMove,
     parse_list_move},
    {"lmpop", "numkeys key [key ...] LEFT|RIGHT [COUNT count]", kWrite | kMovableKeys | kReadsToo,
     "list", "Removes elements at an end of the first list that has any, and returns them.",
     Operation::kListPopAny, parse_list_pop_any},
    {"lpop", "key [count]", kWrite | kFast | kReadsToo, "list",
     "Removes the first elements of a list, and returns them.", Operation::kListPop,
     parse_list_pop},
    {"lpos", "key element [RANK rank] [COUNT count] [MAXLEN length]", kReadonly, "list",
     "Where in a list an element is.", Operation::kListFind, parse_list_find},
    {"lpush", "key element [element ...]", kWrite | kDenyOom | kFast, "list",
     "Adds elements before the first one of a list; how many it has.", Operation::kListPush},
    {"lpushx", "key element [element ...]", kWrite | kDenyOom | kFast, "list",
     "Adds elements before the first one of a list if there is one.", Operation::kListPush,
     parse_as_given, flag::kIfPresent},
    {"lrange", "key first last", kReadonly, "list", "The elements of a part of a list.",
     Operation::kListRange, parse_list_index},
    {"lrem", "key count element", kWrite, "list",
     "Removes elements that are equal to one; how many there were.", Operation::kListRemove,
     parse_list_remove},
    {"lset", "key index element", kWrite | kDenyOom, "list", "Replaces the element at a place.",
     Operation::kListSet, parse_list_set},
    {"ltrim", "key first last", kWrite, "list", "Removes all elements but a part.",
     Operation::kListTrim, parse_list_index},
    {"rpop", "key [count]", kWrite | kFast | kReadsToo, "list",
     "Removes the last elements of a list, and returns them.", Operation::kListPop, parse_list_pop,
     flag::kAtEnd},
    {"rpoplpush", "key newkey", kWrite | kDenyOom | kReadsToo, "list",
     "Moves the last element of a list to the front of another one.", Operation::kListMove,
     parse_list_move},
    {"rpush", "key element [element ...]", kWrite | kDenyOom | kFast, "list",
     "Adds elements behind the last one of a list; how many it has.", Operation::kListPush,
     parse_as_given, flag::kAtEnd},
    {"rpushx", "key element [element ...]", kWrite | kDenyOom | kFast, "list",
     "Adds elements behind the last one of a list if there is one.", Operation::kListPush,
     parse_as_given, flag::kAtEnd | flag::kIfPresent},
};

}  // namespace

constinit const CommandFamily kListCommands = {kListRows, kListOperations};

}  // namespace kvcluster::kv
