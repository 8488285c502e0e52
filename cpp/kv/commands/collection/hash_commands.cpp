// Hash commands. HDEL, HLEN, HRANDFIELD and HSCAN are in collection_commands.cpp, and the commands
// for TTLs are in field_expiry_commands.cpp.
#include "base/integer.hpp"
#include "kv/collection/collection.hpp"
#include "kv/collection/hash.hpp"
#include "kv/collection/metered.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/long_double.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// Bits of Request::flags.
constexpr std::uint8_t kOkReply = 0x01;      // HMSET
constexpr std::uint8_t kExistsOnly = 0x01;   // HEXISTS
constexpr std::uint8_t kLengthOnly = 0x02;   // HSTRLEN
constexpr std::uint8_t kFieldNames = 0x01;   // HGETALL, HKEYS
constexpr std::uint8_t kFieldValues = 0x02;  // HGETALL, HVALS

// --- reads ---

Reply hget(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kHash)) return wrong_type();
  const Hash fields(context.keyspace, collection_value(lookup), context.now);
  const Sequence::Position place = fields.locate(request.args[1]);
  if (request.has(kExistsOnly)) return Reply::integer(place.found ? 1 : 0);
  if (request.has(kLengthOnly)) {
    return Reply::integer(static_cast<std::int64_t>(place.entry().value_bytes()));
  }
  if (!place.found) return Reply::nil();
  return context.meter().bulk(fields.stored_fields().load(place).value);
}

bool is_valid_hget(const Request& request) { return request.flags != (kExistsOnly | kLengthOnly); }

Reply hmget(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kHash)) return wrong_type();
  const Hash fields(context.keyspace, collection_value(lookup), context.now);
  Meter& meter = context.meter();
  std::vector<Reply> values = metered_reserve(meter, request.args.size() - 1);
  for (std::size_t i = 1; i < request.args.size(); ++i) {
    const Sequence::Position place = fields.find(request.args[i]);
    values.push_back(place.found ? meter.bulk(place.item.value) : Reply::nil());
  }
  return Reply::array(std::move(values));
}

Reply hgetall(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_other_type(lookup, RecordType::kHash)) return wrong_type();
  const Hash fields(context.keyspace, collection_value(lookup), context.now);
  const bool with_names = request.has(kFieldNames);
  Meter& meter = context.meter();
  if (with_names && request.has(kFieldValues)) {
    auto pairs = metered_reserve<std::pair<Reply, Reply>>(meter, fields.size());
    fields.for_each([&](const Item& item) {
      pairs.emplace_back(meter.bulk(item.key), meter.bulk(item.value));
    });
    return Reply::map(std::move(pairs));
  }
  std::vector<Reply> replies = metered_reserve(meter, fields.size());
  fields.for_each(
      [&](const Item& item) { replies.push_back(meter.bulk(with_names ? item.key : item.value)); });
  return Reply::array(std::move(replies));
}

// --- writes ---

Reply hset(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kHash)) return wrong_type();
  MutableHash fields(context.keyspace, collection_value(lookup), context.now);
  if (request.has(flag::kIfMissing) && fields.locate(request.args[1]).found) {
    return Reply::integer(0);
  }
  std::int64_t added = 0;
  for (std::size_t i = 1; i < request.args.size(); i += 2) {
    if (fields.set(request.args[i], request.args[i + 1])) ++added;
  }
  fields.store(context, key);
  return request.has(kOkReply) ? Reply::ok() : Reply::integer(added);
}

bool is_valid_hset(const Request& request) {
  const bool is_single_field = request.args.size() == 3 && !request.has(kOkReply);
  return request.args.size() % 2 == 1 && (!request.has(flag::kIfMissing) || is_single_field);
}

Status parse_hset(Call& call, Request& request) {
  if (call.args.size() % 2 != 0) return odd_arguments(call.name);
  return parse_verbatim(call, request);
}

// Returns the field's current value. A value that is too long for a number is not read: its empty
// inline part fails to parse in the same way.
BytesView value_to_increment(const Sequence& fields, const Sequence::Position& place) {
  return place.entry().value_bytes() < kMaxLongDoubleBytes ? fields.load(place).value
                                                           : place.item.value;
}

// Replaces a field's value with the output of `update`, and keeps its TTL. A missing field is
// treated as "0".
template <typename Update>
Reply update_field(const WriteContext& context, const Request& request, const Update& update) {
  const BytesView key = request.args[0];
  const KeyLookup lookup = find_for_write(context, key);
  if (is_other_type(lookup, RecordType::kHash)) return wrong_type();
  MutableHash fields(context.keyspace, collection_value(lookup), context.now);
  const Sequence::Position place = fields.locate(request.args[1]);
  Bytes value;
  Reply reply =
      update(place.found ? value_to_increment(fields.stored_fields(), place) : "0", value);
  if (reply.is_error()) return reply;
  fields.set(request.args[1], value, place.item.expire_at_ms);
  fields.store(context, key);
  return reply;
}

Reply hincrby(const WriteContext& context, const Request& request) {
  return update_field(context, request, [&](BytesView old, Bytes& value) {
    const auto number = parse_integer(old);
    if (!number) return Reply::error("ERR hash value is not an integer");
    const auto sum = checked_add(*number, request.numbers[0]);
    if (!sum) return Reply::error("ERR increment or decrement would overflow");
    value = std::to_string(*sum);
    return Reply::integer(*sum);
  });
}

Status parse_hincrby(Call& call, Request& request) {
  request.args = {call.args[1], call.args[2]};
  return parse_numbers(call.args.subspan(3), request);
}

Reply hincrbyfloat(const WriteContext& context, const Request& request) {
  return update_field(context, request, [&](BytesView old, Bytes& value) {
    context.meter().check_time();  // large exponents are slow
    const auto increment = parse_long_double(request.args[2]);
    if (!increment) return Reply::error("ERR value is not a valid float");
    const auto number = parse_long_double(old);
    if (!number) return Reply::error("ERR hash value is not a float");
    const LongDouble sum = add_long_doubles(*number, *increment);
    if (sum.infinite) return Reply::error("ERR increment would produce NaN or Infinity");
    value = format_long_double(sum);
    return Reply::bulk(value);
  });
}

// Validates the increment before the key is looked up, as Redis does.
Status parse_hincrbyfloat(Call& call, Request& request) {
  const auto increment = parse_long_double(call.args[3]);
  if (!increment) return invalid_argument("ERR value is not a valid float");
  if (increment->infinite) return invalid_argument("ERR value is NaN or Infinity");
  return parse_verbatim(call, request);
}

}  // namespace

constexpr CommandFamily kHashCommands = {
    {{.code = Operation{131},
      .read = hget,
      .args = kKeyAndValue,
      .allowed_flags = kExistsOnly | kLengthOnly,
      .validate = is_valid_hget},
     {{"hexists", "key field", kReadonly | kFast | kMetadataOnly, "hash",
       "Checks whether a hash field exists.", parse_verbatim, kExistsOnly},
      {"hget", "key field", kReadonly | kFast, "hash", "Returns the value of a hash field."},
      {"hstrlen", "key field", kReadonly | kFast | kMetadataOnly, "hash",
       "Returns the length of a hash field's value.", parse_verbatim, kLengthOnly}}},
    {{.code = Operation::kHashGetMany, .read = hmget, .args = kKeyAndValues},
     {{"hmget", "key field [field ...]", kReadonly | kFast, "hash",
       "Returns the values of multiple hash fields."}}},
    {{.code = Operation{133}, .read = hgetall, .allowed_flags = kFieldNames | kFieldValues},
     {{"hgetall", "key", kReadonly, "hash", "Returns all fields and values of a hash.",
       parse_verbatim, kFieldNames | kFieldValues},
      {"hkeys", "key", kReadonly, "hash", "Returns all field names of a hash.", parse_verbatim,
       kFieldNames},
      {"hvals", "key", kReadonly, "hash", "Returns all values of a hash.", parse_verbatim,
       kFieldValues}}},
    {{.code = Operation{66},
      .write = hset,
      .write_path = direct,
      .args = {3, kAnyCount, KeyPositions::kFirst},
      .allowed_flags = flag::kIfMissing | kOkReply,
      .validate = is_valid_hset,
      .events = {'h', "hset"}},
     {{"hmset", "key field value [field value ...]", kWrite | kDenyOom | kFast, "hash",
       "Sets hash fields. Like HSET, but returns OK.", parse_hset, kOkReply},
      {"hset", "key field value [field value ...]", kWrite | kDenyOom | kFast, "hash",
       "Sets hash fields. Returns the number of new fields.", parse_hset},
      {"hsetnx", "key field value", kWrite | kDenyOom | kFast | kInserts, "hash",
       "Sets a hash field only if it does not exist.", parse_verbatim, flag::kIfMissing}}},
    {{.code = Operation{67},
      .write = hincrby,
      .write_path = direct,
      .args = kKeyAndValue,
      .number_count = 1,
      .events = {'h', "hincrby"}},
     {{"hincrby", "key field increment", kWrite | kDenyOom | kFast | kReadWrite, "hash",
       "Increments a hash field by an integer.", parse_hincrby}}},
    {{.code = Operation{68},
      .write = hincrbyfloat,
      .write_path = direct_outside_multi,
      .args = {3, 3, KeyPositions::kFirst},
      .events = {'h', "hincrbyfloat"}},
     {{"hincrbyfloat", "key field number", kWrite | kDenyOom | kFast | kReadWrite, "hash",
       "Increments a hash field by a floating-point number.", parse_hincrbyfloat}}},
};

}  // namespace kvcluster::kv
