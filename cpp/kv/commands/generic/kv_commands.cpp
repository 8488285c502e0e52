// The KV.* extension commands: revisions, key ranges, the state hash and sessions. A record's
// revision is the index of the log entry that wrote it.
#include <set>

#include "kv/collection/hash.hpp"
#include "kv/collection/string_value.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/machine/state_machine.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

Reply unsigned_reply(std::uint64_t value) {
  return Reply::integer(static_cast<std::int64_t>(value));
}

// Appends a value and its revision to `row`. An initializer list would copy the value.
Reply with_revision(std::vector<Reply> row, Reply value, const Record& record) {
  row.reserve(row.size() + 2);
  row.push_back(std::move(value));
  row.push_back(unsigned_reply(record.revision));
  return Reply::array(std::move(row));
}

// --- KV.GET, KV.CAS ---

Reply get_revision(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  Reply value = string_reply(context.keyspace, lookup);
  if (!lookup.live || value.is_error()) return value;
  return with_revision({}, std::move(value), lookup.record);
}

Reply compare_and_set(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const std::uint64_t revision = lookup.live ? lookup.record.revision : 0;
  if (revision != static_cast<std::uint64_t>(request.numbers[0])) return Reply::nil();
  put_string(context, lookup, request.args[1], 0);
  return unsigned_reply(context.index.value());
}

Status parse_revision(const Call& call, Request& request) {
  KV_TRY(parse_numbers(call.args.subspan(2, 1), request));
  if (request.numbers[0] < 0) return invalid_argument("ERR revision must not be negative");
  return {};
}

Status parse_compare_and_set(Call& call, Request& request) {
  request.args = {call.args[1], call.args[3]};
  return parse_revision(call, request);
}

Reply compare_and_delete(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  const auto revision = static_cast<std::uint64_t>(request.numbers[0]);
  const bool deleted =
      lookup.live && lookup.record.revision == revision && context.keyspace.erase(lookup);
  return Reply::integer(deleted ? 1 : 0);
}

Status parse_compare_and_delete(Call& call, Request& request) {
  request.args = {call.args[1]};
  return parse_revision(call, request);
}

// The read of WATCH. See encode_revisions().
Reply revisions(const ReadContext& context, const Request& request) {
  std::vector<Reply> replies;
  replies.reserve(2 * request.args.size());
  for (const BytesView key : request.args) {
    const KeyLookup lookup = context.keyspace.find(context.database, key, context.now);
    replies.push_back(unsigned_reply(lookup.live ? context.keyspace.last_revision(lookup)
                                                 : kMissingSince | context.index.value()));
    const bool fields_expire = lookup.live && lookup.record.has_expiring_fields();
    replies.push_back(unsigned_reply(
        fields_expire ? Hash(context.keyspace, lookup.record.value, context.now).next_expiry()
                      : 0));
  }
  return Reply::array(std::move(replies));
}

// --- internal writes proposed by the leader ---

Reply set_wall_offset(const WriteContext& context, const Request& request) {
  context.wall_offset = request.numbers[0];
  return Reply::ok();
}

bool is_valid_set_wall_offset(const Request& request) {
  return is_valid_wall_offset(request.numbers[0]);
}

// --- KV.RANGE ---

Reply range_row(const ReadContext& context, BytesView key, const Record& record) {
  Meter& meter = context.meter();
  meter.charge(2 * sizeof(Reply));
  return with_revision({meter.bulk(key)}, StringValue(context.keyspace, record).reply(), record);
}

Reply range(const ReadContext& context, const Request& request) {
  const BytesView start = request.args[0];
  const BytesView end = request.args[1];
  const auto limit = static_cast<std::uint64_t>(request.numbers[0]);
  std::vector<Reply> replies;
  // Long keys that share a sort prefix are unordered in the table, so they are sorted here. Only
  // the smallest keys that fit within the limit are kept.
  std::set<Bytes> long_keys;
  const auto emit_long_keys = [&] {
    for (const Bytes& key : long_keys) {
      replies.push_back(range_row(
          context, key, context.keyspace.find(context.database, key, context.now).record));
      context.meter().release(key.size());
    }
    long_keys.clear();
  };
  const TableKey first(context.partition(), sort_prefix(start));
  context.keyspace.scan(context.partition(), first.view(), [&](const ScannedKey& entry) {
    if (!long_keys.empty() && sort_prefix(*long_keys.begin()) != sort_prefix(entry.key))
      emit_long_keys();
    if (replies.size() == limit) return false;
    if (!end.empty() && entry.key >= end) return sort_prefix(entry.key) < end;
    const Record& record = entry.record;
    if (entry.key < start || !is_string(record.type) ||
        context.keyspace.has_expired(record, context.now))
      return true;
    if (!is_long_key(entry.key)) {
      replies.push_back(range_row(context, entry.key, record));
      return true;
    }
    context.meter().charge(entry.key.size());
    long_keys.emplace(entry.key);
    if (replies.size() + long_keys.size() > limit) {
      context.meter().release(long_keys.extract(std::prev(long_keys.end())).value().size());
    }
    return true;
  });
  emit_long_keys();
  return Reply::array(std::move(replies));
}

Status parse_range(Call& call, Request& request) {
  request.args = {call.args[1], call.args[2]};
  request.numbers[0] = INT64_MAX;
  if (call.args.size() == 3) return {};
  if (call.args.size() != 5 || !is_option(call.args[3], "LIMIT")) return syntax_error();
  KV_TRY(parse_numbers(call.args.subspan(4, 1), request));
  return positive_number(request) ? Status() : invalid_argument("ERR LIMIT must be positive");
}

// --- KV.HASH ---

Reply hash_not_allowed() { return Reply::error("ERR KV.HASH is not allowed in a transaction"); }

Reply hash(const ReadContext& context, const Request& /*request*/) {
  if (context.state == nullptr) return hash_not_allowed();
  const Digests digests = context.state->digests();
  return Reply::map({{Reply::bulk("index"), unsigned_reply(digests.index.value())},
                     {Reply::bulk("history"), Reply::bulk(digests.history.hex())},
                     {Reply::bulk("state"), Reply::bulk(digests.state.hex())},
                     {Reply::bulk("keys"), unsigned_reply(digests.keys)}});
}

Reply full_hash(const ReadContext& context, const Request& /*request*/) {
  if (context.state == nullptr) return hash_not_allowed();
  return Reply::array({unsigned_reply(context.index.value()),
                       Reply::bulk(context.state->full_digest().hex()),
                       unsigned_reply(context.keyspace.key_count())});
}

Status parse_hash(Call& call, Request& request) {
  if (call.args.size() == 1) return {};
  request.operation = Operation::kFullHash;
  return call.args.size() == 2 && is_option(call.args[1], "FULL") ? Status() : syntax_error();
}

}  // namespace

constexpr CommandFamily kKvCommands = {
    {{.code = Operation{10}, .read = get_revision},
     {{"kv.get", "key", kReadonly | kFast | kString, "kvcluster",
       "Returns the value and revision of a key."}}},
    {{.code = Operation{43},
      .write = compare_and_set,
      .write_path = direct,
      .args = kKeyAndValue,
      .number_count = 1,
      .validate = non_negative_number,
      .events = {'$', "set"}},
     {{"kv.cas", "key revision value", kWrite | kDenyOom | kFast | kString, "kvcluster",
       "Sets a key if its revision matches (0 for a missing key). Returns the new revision, or "
       "nil.",
       parse_compare_and_set}}},
    {{.code = Operation{53},
      .write = compare_and_delete,
      .write_path = direct,
      .number_count = 1,
      .validate = non_negative_number},
     {{"kv.cad", "key revision", kWrite | kFast | kDeletes, "kvcluster",
       "Deletes a key if its revision matches. Returns 1 if it was deleted, otherwise 0.",
       parse_compare_and_delete}}},
    {{.code = Operation::kRevisions,
      .read = revisions,
      .args = {0, kAnyCount, KeyPositions::kNone}}},
    {{.code = Operation{11},
      .read = range,
      .args = {2, 2, KeyPositions::kNone},
      .number_count = 1,
      .validate = positive_number},
     {{"kv.range", "start end [LIMIT count]", kReadonly | kString, "kvcluster",
       "Returns keys, values and revisions from start (inclusive) to end (exclusive).",
       parse_range}}},
    {{.code = Operation::kHash, .read = hash, .args = kNoArgs},
     {{"kv.hash", "[FULL]", kReadonly | kNodeLocal | kMetadataOnly, "kvcluster",
       "Returns this node's applied index, history and state checksums and key count. FULL "
       "computes the BLAKE2b state hash.",
       parse_hash}}},
    {{.code = Operation::kFullHash, .read = full_hash, .args = kNoArgs}},
    // number: Meta::wall_offset; internal to the leader
    {{.code = Operation::kSetWallOffset,
      .write = set_wall_offset,
      .write_path = direct,
      .args = kNoArgs,
      .number_count = 1,
      .validate = is_valid_set_wall_offset}},
    {{.code = Operation::kOnce},
     {{"kv.once", "client sequence command [argument [argument ...]]",
       kWrite | kDenyOom | kMovableKeys, "kvcluster",
       "Applies a command exactly once per client ID and sequence number."}}},
};

}  // namespace kvcluster::kv
