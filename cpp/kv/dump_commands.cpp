// DUMP and RESTORE. The node that receives a payload unpacks it, and the log gets plain elements.
// Only a stream goes into the log as it came, and is unpacked when it is applied.
#include <absl/container/flat_hash_set.h>
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>
#include <vector>

#include "kv/collection/collection.hpp"
#include "kv/collection/sorted_set.hpp"
#include "kv/command_table.hpp"
#include "kv/expiry_options.hpp"
#include "kv/rdb/stream.hpp"
#include "kv/rdb/value.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

bool can_be_restored(RecordType type) {
  return type == RecordType::kString || type == RecordType::kList || type == RecordType::kSet ||
         type == RecordType::kStream || rdb::has_pairs(type);
}

Reply dump_key(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (!slot.live) return Reply::nil();
  auto payload = is_stream(slot.record.type) ? rdb::write_stream(reading, slot)
                                             : rdb::write_value(reading, slot.record);
  if (!payload) return too_many_items();
  if (!reading.budget.take(payload->size())) return reply_too_large();
  rdb::seal(*payload);
  return {BulkString{*std::move(payload)}};
}

// --- RESTORE: applying ---

// Of rdb::Value::content. Empty: it is malformed, or has a name twice.
std::vector<Item> restored_items(RecordType type, BytesView content, ReplyBudget& budget) {
  std::vector<Item> items;
  absl::flat_hash_set<BytesView> names;
  Decoder in(content);
  while (in.remaining() > 0 && items.size() < rdb::kMaxItems) {
    Item& item = items.emplace_back();
    if (type != RecordType::kList) item.key = in.bytes();
    if (type != RecordType::kSet) item.value = in.bytes();
    if (type != RecordType::kList && !names.insert(item.key).second) in.mark_bad();
    if (type != RecordType::kSortedSet) continue;
    if (item.value.size() != sizeof(double) || std::isnan(score_in(item.value))) in.mark_bad();
  }
  budget.spend(items.size() * ReplyBudget::kRecords / rdb::kMaxItems);
  if (!in.finished()) items.clear();
  return items;
}

Bytes build_sorted_set(Keyspace& keyspace, std::span<const Item> items) {
  std::vector<Scored> members;
  members.reserve(items.size());
  for (const Item& item : items) members.push_back({item.key, score_in(item.value)});
  ChangingSortedSet set(keyspace, {});
  set.assign(members);
  Bytes value;
  set.encode(value);
  return value;
}

// Writes the pages of a new collection, and returns the value for its record.
Bytes build_collection(Keyspace& keyspace, RecordType type, std::span<const Item> items) {
  constexpr std::size_t kFewItems = 128;  // may fit into the record
  if (type == RecordType::kSortedSet) return build_sorted_set(keyspace, items);
  ChangingSequence sequence(keyspace, {});
  if (type != RecordType::kList) {
    assign_names(sequence, items);
  } else if (items.size() > kFewItems) {
    sequence.assign_pages(items);
  } else {
    for (const Item& item : items) sequence.insert(sequence.at(sequence.size()), item);
  }
  Bytes value;
  sequence.encode(value);
  return value;
}

Reply busy_key() { return Reply::error("BUSYKEY Target key name already exists."); }

Reply restore_key(const Writing& writing, const Request& request) {
  const BytesView key = request.args[0];
  if (request.has(flag::kIfMissing) && writing.find(key).live) return busy_key();
  Record record{.type = static_cast<RecordType>(request.numbers[1]),
                .revision = writing.index.value(),
                .value = request.args[1]};
  std::vector<Item> items;
  if (record.type != RecordType::kString && !is_stream(record.type)) {
    if (!writing.budget.look()) return too_many_items();
    items = restored_items(record.type, record.value, writing.budget);
    if (items.empty()) return Reply::error(Bytes(rdb::kBadFormat));
  }
  if (request.has(kExpiryFlags)) {
    const std::int64_t expiry_ms = requested_expiry_ms(request, writing);
    record.expire_at_ms = static_cast<WallMillis>(std::max<std::int64_t>(expiry_ms, 1));
  }
  if (record.due(writing.now)) {
    writing.keyspace.erase(writing.find(key));
    return Reply::ok();
  }
  Result<Bytes> built;
  if (record.type != RecordType::kString) {
    built = is_stream(record.type) ? rdb::restore_stream(writing, record.value)
                                   : build_collection(writing.keyspace, record.type, items);
    if (!built) return Reply::error(built.error().context);
    record.value = *built;
  }
  writing.keyspace.write(writing.find(key), record, true);
  return Reply::ok();
}

// Redis reports a key that exists before it reports a wrong time or payload.
Reply refuse_restore(const Reading& reading, const Request& request) {
  return reading.find(request.args[0]).live ? busy_key() : Reply::error(Bytes(request.args[1]));
}

bool restore_fits(const Request& request) {
  return expiry_fits(request, kExpiryFlags) && std::in_range<std::uint8_t>(request.numbers[1]) &&
         can_be_restored(static_cast<RecordType>(request.numbers[1]));
}

// --- RESTORE: parsing ---

// IDLETIME and FREQ have no effect, because no key is ever evicted.
Status check_eviction_hint(BytesView hint, BytesView text) {
  const auto number = parse_number(text);
  if (!number) return std::unexpected(number.error());
  if (hint == "FREQ" && !std::in_range<std::uint8_t>(*number)) {
    return invalid_argument("ERR Invalid FREQ value, must be >= 0 and <= 255");
  }
  return *number < 0 ? invalid_argument("ERR Invalid IDLETIME value, must be >= 0") : Status();
}

Status parse_restore_options(Arguments options, Request& request, ExpiryUnit& unit) {
  BytesView hint;  // the two exclude each other
  for (std::size_t at = 0; at < options.size(); ++at) {
    if (is_option(options[at], "REPLACE")) {
      request.flags = 0;
    } else if (is_option(options[at], "ABSTTL")) {
      unit.relative = false;
    } else {
      if (hint.empty()) hint = is_option(options[at], "FREQ") ? "FREQ" : "IDLETIME";
      if (!is_option(options[at], hint) || at + 1 == options.size()) return syntax_error();
      KV_TRY(check_eviction_hint(hint, options[++at]));
    }
  }
  return {};
}

Status parse_restore_ttl(const Call& call, ExpiryUnit unit, Request& request) {
  if (call.args[2] == "0") return {};
  KV_TRY(parse_expiry(call.name, call.args[2], unit, request));
  if (request.numbers[0] < 0) return invalid_argument("ERR Invalid TTL value, must be >= 0");
  return {};
}

// Into call.made.
Status parse_restored_value(Call& call, Request& request) {
  constexpr std::size_t kElementsOfARecord = 8;
  call.records = call.args[3].size() / rdb::kBytesOfARecord;
  const auto body = rdb::body_of(call.args[3]);
  if (!body) return std::unexpected(body.error());
  if (rdb::holds_stream(*body)) {
    request.numbers[1] = static_cast<std::int64_t>(RecordType::kStream);
    call.made = *body;
    return {};
  }
  const auto max_bytes = static_cast<std::size_t>(value_limit(call.limits));
  rdb::Reader in(*body, max_bytes);
  rdb::Value value = rdb::read_value(in);
  call.records += in.expanded_bytes() / rdb::kBytesOfARecord + value.elements / kElementsOfARecord;
  if (in.is_too_large()) {
    return limit_exceeded(fmt::format("ERR a payload may hold at most {} elements and {} bytes",
                                      rdb::kMaxItems, max_bytes));
  }
  if (!in.finished()) return invalid_argument(Bytes(rdb::kBadFormat));
  request.numbers[1] = static_cast<std::int64_t>(value.type);
  call.made = std::move(value.content);
  return {};
}

Status parse_restore(Call& call, Request& request) {
  ExpiryUnit unit;
  KV_TRY(parse_restore_options(call.args.subspan(4), request, unit));
  Status parsed = parse_restore_ttl(call, unit, request);
  if (parsed) parsed = parse_restored_value(call, request);
  if (!parsed) {
    if (!request.has(flag::kIfMissing)) return parsed;
    request.operation = Operation::kRefuseRestore;
    request.flags = 0;
    call.made = parsed.error().context;
  }
  request.args = {call.args[1], call.made};
  return {};
}

constexpr OperationSpec kDumpOperations[] = {
    {.number = Operation::kDump, .read = dump_key, .values = whole_reply},
    {.number = Operation::kRefuseRestore, .read = refuse_restore, .args = kKeyAndValue},
    {.number = Operation::kRestore,
     .write = restore_key,
     .args = kKeyAndValue,
     .numbers = 2,
     .flags = kExpiryFlags | flag::kIfMissing,
     .fits = restore_fits},
};

constexpr DataCommand kDumpRows[] = {
    {"dump", "key", kReadonly, "generic", "The value of a key in Redis's serialized form.",
     Operation::kDump},
    {"restore", "key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]",
     kWrite | kDenyOom | kDangerous, "generic", "Creates a key from a payload of DUMP.",
     Operation::kRestore, parse_restore, flag::kIfMissing},
};

}  // namespace

constinit const CommandFamily kDumpCommands = {kDumpRows, kDumpOperations};

}  // namespace kvcluster::kv
