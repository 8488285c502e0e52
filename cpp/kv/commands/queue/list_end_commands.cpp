// Lists as queues: pushes, pops and moves.
#include <algorithm>

#include "kv/collection/collection.hpp"
#include "kv/collection/metered.hpp"
#include "kv/collection/sequence.hpp"
#include "kv/commands/collection/collection_options.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/queue/redelivery.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// Bits of Request::flags.
constexpr std::uint8_t kToEnd = 0x01;  // LMOVE: push to the destination's tail

void push_at(MutableSequence& list, bool at_end, BytesView value) {
  list.insert(list.locate_rank(at_end ? list.size() : 0), {.key = {}, .value = value});
}

Reply list_push(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kList)) return wrong_type();
  if (request.has(flag::kIfPresent) && !lookup.live) return Reply::integer(0);
  MutableSequence list(context.keyspace, collection_value(lookup));
  for (const BytesView value : std::span(request.args).subspan(1)) {
    push_at(list, request.has(flag::kAtEnd), value);
  }
  store(context, key, RecordType::kList, list);
  return Reply::integer(static_cast<std::int64_t>(list.size()));
}

// Requires: the list is not empty.
Reply pop_one(MutableSequence& list, bool at_end) {
  const std::uint64_t rank = at_end ? list.size() - 1 : 0;
  const Sequence::Position position = list.at(rank);
  Reply popped = list.keyspace().meter().bulk(position.item.value);
  list.erase(position);
  return popped;
}

// Pops `count` elements from one end and returns them in pop order. Requires: count >= 1.
std::vector<Reply> pop_elements(MutableSequence& list, bool at_end, std::uint64_t count) {
  Meter& meter = list.keyspace().meter();
  std::vector<Reply> popped = metered_reserve(meter, count);
  list.for_each(at_end ? Direction::kBackward : Direction::kForward, 0, count,
                [&](const Item& item) { popped.push_back(meter.bulk(item.value)); });
  list.erase(at_end ? list.size() - count : 0, count);
  return popped;
}

// Pops elements and stores the list. If `single` is true, returns one element instead of an array.
Reply pop(const WriteContext& context, const Request& request, const KeyLookup& lookup,
          MutableSequence& list, std::uint64_t count, bool single) {
  const bool at_end = request.has(flag::kAtEnd);
  Reply reply = single ? pop_one(list, at_end) : Reply::array(pop_elements(list, at_end, count));
  store(context, lookup.key, RecordType::kList, list);
  keep_pending(context, request, lookup.key, lookup.record.expire_at_ms,
               single ? std::span(&reply, 1) : std::get<Array>(reply.value).items);
  return reply;
}

Reply list_pop(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kList)) return wrong_type();
  const bool has_count = request.has(flag::kHasCount);
  if (!lookup.live) return has_count ? Reply::nil_array() : Reply::nil();
  MutableSequence list(context.keyspace, collection_value(lookup));
  const std::uint64_t count = std::min(static_cast<std::uint64_t>(request.numbers[0]), list.size());
  return count == 0 ? Reply::array({}) : pop(context, request, lookup, list, count, !has_count);
}

Status parse_list_pop(Call& call, Request& request) {
  return call.args.size() > 3 ? wrong_arity(call.name) : parse_pop(call, request);
}

Reply lmpop(const WriteContext& context, const Request& request) {
  for (const BytesView key : request.args) {
    const KeyLookup lookup = find_for_write(context, key);
    if (is_other_type(lookup, RecordType::kList)) return wrong_type();
    if (!lookup.live) continue;
    MutableSequence list(context.keyspace, collection_value(lookup));
    const std::uint64_t count =
        std::min(static_cast<std::uint64_t>(request.numbers[0]), list.size());
    Reply popped = pop(context, request, lookup, list, count, request.has(flag::kSingleItem));
    return array_of(Reply::bulk(key), std::move(popped));
  }
  return Reply::nil_array();
}

Status parse_lmpop(Call& call, Request& request) {
  return parse_pop_any(call, "LEFT", "RIGHT", request);
}

Reply lmove(const WriteContext& context, const Request& request) {
  const BytesView from = request.args[0];
  const BytesView to = request.args[1];
  const KeyLookup source = find_for_write(context, from);
  if (!source.live) return Reply::nil();
  if (is_other_type(source, RecordType::kList) ||
      is_other_type(context.find(to), RecordType::kList))
    return wrong_type();
  MutableSequence list(context.keyspace, collection_value(source));
  const Sequence::Position position =
      list.locate_rank(request.has(flag::kAtEnd) ? list.size() - 1 : 0);
  Reply reply =
      context.needs_reply ? context.meter().bulk(list.load(position).value) : Reply::nil();
  const Bytes entry = list.detach(position);
  const auto push = [&](MutableSequence& target) {
    target.attach(request.has(kToEnd) ? target.size() : 0, entry);
    store(context, to, RecordType::kList, target);
  };
  if (from == to) {
    push(list);
    return reply;
  }
  store(context, from, RecordType::kList, list);
  MutableSequence destination(context.keyspace, collection_value(find_for_write(context, to)));
  push(destination);
  return reply;
}

Status parse_lmove(Call& call, Request& request) {
  request.args = {call.args[1], call.args[2]};
  if (call.args.size() == 3) {  // RPOPLPUSH
    request.flags = flag::kAtEnd;
    return {};
  }
  constexpr std::uint8_t kFlags[] = {flag::kAtEnd, kToEnd};
  for (std::size_t i = 0; i < 2; ++i) {
    if (is_option(call.args[3 + i], "RIGHT")) {
      request.flags |= kFlags[i];
    } else if (!is_option(call.args[3 + i], "LEFT")) {
      return syntax_error();
    }
  }
  return {};
}

Status parse_blocking_move(Call& call, Request& request) {
  const BytesView timeout = call.args.back();
  call.args = call.args.first(call.args.size() - 1);
  KV_TRY(parse_lmove(call, request));
  return parse_timeout(timeout, call);
}

void notify_push(const KeyEvents& key) {
  key.emit('l', key.request.has(flag::kAtEnd) ? "rpush" : "lpush");
}

void notify_pop(const KeyEvents& key) {
  key.emit('l', key.request.has(flag::kAtEnd) ? "rpop" : "lpop");
}

void notify_lmove(const KeyEvents& key) {
  if (key.name == key.request.args[1]) key.emit('l', key.request.has(kToEnd) ? "rpush" : "lpush");
  if (key.is_source()) notify_pop(key);
}

}  // namespace

constexpr CommandFamily kListEndCommands = {
    {{.code = Operation::kListPush,
      .write = list_push,
      .write_path = direct,
      .args = kKeyAndValues,
      .allowed_flags = flag::kAtEnd | flag::kIfPresent,
      .events = {notify_push}},
     {{"lpush", "key element [element ...]", kWrite | kDenyOom | kFast | kInserts, "list",
       "Prepends elements to a list. Returns the new length."},
      {"lpushx", "key element [element ...]", kWrite | kDenyOom | kFast | kInserts, "list",
       "Prepends elements to a list only if the list exists.", parse_verbatim, flag::kIfPresent},
      {"rpush", "key element [element ...]", kWrite | kDenyOom | kFast | kInserts, "list",
       "Appends elements to a list. Returns the new length.", parse_verbatim, flag::kAtEnd},
      {"rpushx", "key element [element ...]", kWrite | kDenyOom | kFast | kInserts, "list",
       "Appends elements to a list only if the list exists.", parse_verbatim,
       flag::kAtEnd | flag::kIfPresent}}},
    {{.code = Operation{75},
      .write = list_pop,
      .write_path = pop_write_path,
      .number_count = 1,
      .allowed_flags = flag::kAtEnd | flag::kHasCount | flag::kHasOwner,
      .validate = is_valid_pop,
      .pop_type = RecordType::kList,
      .events = {notify_pop, Events::kBeforeDel}},
     {{"lpop", "key [count]", kWrite | kFast | kReadWrite | kDeletes, "list",
       "Removes and returns the first elements of a list.", parse_list_pop},
      {"rpop", "key [count]", kWrite | kFast | kReadWrite | kDeletes, "list",
       "Removes and returns the last elements of a list.", parse_list_pop, flag::kAtEnd}}},
    {{.code = Operation{81},
      .write = lmpop,
      .write_path = pop_write_path,
      .args = kManyKeys,
      .number_count = 1,
      .allowed_flags = flag::kAtEnd | flag::kSingleItem | flag::kHasOwner,
      .validate = is_valid_pop_any,
      .pop_type = RecordType::kList,
      .events = {notify_pop, Events::kBeforeDel}},
     {{"blmpop", "timeout numkeys key [key ...] LEFT|RIGHT [COUNT count]",
       kWrite | kMovableKeys | kReadWrite | kBlocking | kDeletes, "list",
       "Like LMPOP, but blocks until an element is available.", parse_after_timeout<parse_lmpop>},
      {"blpop", "key [key ...] timeout", kWrite | kReadWrite | kBlocking | kDeletes, "list",
       "Pops the first element of the first non-empty list. Blocks if all are empty.",
       parse_blocking_pop},
      {"brpop", "key [key ...] timeout", kWrite | kReadWrite | kBlocking | kDeletes, "list",
       "Pops the last element of the first non-empty list. Blocks if all are empty.",
       parse_blocking_pop, flag::kAtEnd},
      {"lmpop", "numkeys key [key ...] LEFT|RIGHT [COUNT count]",
       kWrite | kMovableKeys | kReadWrite | kDeletes, "list",
       "Pops elements from the first non-empty list.", parse_lmpop}}},
    // Unlike in Redis, LMOVE is allowed above the quota, because workers use it to drain queues.
    {{.code = Operation::kListMove,
      .write = lmove,
      .write_path = direct_outside_multi,
      .args = kTwoKeys,
      .allowed_flags = flag::kAtEnd | kToEnd,
      .pop_type = RecordType::kList,
      .denies_oom = false,
      .events = {notify_lmove, Events::kBeforeDel | Events::kReversed}},
     {{"blmove", "source destination LEFT|RIGHT LEFT|RIGHT timeout",
       kWrite | kDenyOom | kReadWrite | kBlocking | kInserts, "list",
       "Like LMOVE, but blocks until an element is available.", parse_blocking_move},
      {"brpoplpush", "source destination timeout",
       kWrite | kDenyOom | kReadWrite | kBlocking | kInserts, "list",
       "Like RPOPLPUSH, but blocks until an element is available.", parse_blocking_move},
      {"lmove", "source destination LEFT|RIGHT LEFT|RIGHT",
       kWrite | kDenyOom | kReadWrite | kInserts, "list",
       "Pops an element from one list and pushes it onto another.", parse_lmove},
      {"rpoplpush", "source destination", kWrite | kDenyOom | kReadWrite | kInserts, "list",
       "Moves the last element of one list to the front of another.", parse_lmove}}},
};

}  // namespace kvcluster::kv
