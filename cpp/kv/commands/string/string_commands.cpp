// String commands: GET, SET, INCR, APPEND and their variants.
#include <algorithm>
#include <array>
#include <charconv>

#include "base/integer.hpp"
#include "kv/collection/string_value.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/generic/expiry_options.hpp"
#include "kv/long_double.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

Reply string_too_long() {
  return Reply::error("ERR string exceeds maximum allowed size (proto-max-bulk-len)",
                      LimitKind::kStringSize);
}

// Returns the text for INCR and INCRBYFLOAT to parse. A chunked string is too long to be a number.
BytesView numeric_text(const WriteContext& context, const KeyLookup& lookup) {
  if (!lookup.live) return "0";
  return StringValue(context.keyspace, lookup.record).inline_bytes().value_or(BytesView());
}

// Replaces the value and keeps the expiry.
void update_value(const WriteContext& context, const KeyLookup& lookup, BytesView value) {
  put_string(context, lookup, value, lookup.live ? lookup.record.expire_at_ms : 0);
}

// --- reads ---

Reply get(const ReadContext& context, const Request& request) {
  return string_reply(context.keyspace, context.find(request.args[0]));
}

Reply mget(const ReadContext& context, const Request& request) {
  context.meter().charge(request.args.size() * sizeof(Reply));
  std::vector<Reply> values;
  values.reserve(request.args.size());
  for (const BytesView key : request.args) {
    const KeyLookup lookup = context.find(key);
    values.push_back(is_wrong_type(lookup) ? Reply::nil() : string_reply(context.keyspace, lookup));
  }
  return Reply::array(std::move(values));
}

Reply strlen_command(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  return Reply::integer(std::ssize(StringValue(context.keyspace, lookup)));
}

Reply getrange(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const StringValue value(context.keyspace, lookup);
  const auto size = static_cast<std::int64_t>(value.size());
  std::int64_t start = request.numbers[0];
  std::int64_t end = request.numbers[1];
  if (start < 0 && end < 0 && start > end) return Reply::bulk({});
  if (start < 0) start = std::max<std::int64_t>(size + start, 0);
  if (end < 0) end = std::max<std::int64_t>(size + end, 0);
  end = std::min(end, size - 1);
  if (start > end) return Reply::bulk({});
  const auto count = static_cast<std::size_t>(end - start + 1);
  return {BulkString{value.read(static_cast<std::size_t>(start), count)}};
}

// --- SET and its variants ---

WallMillis expiry_for_set(const WriteContext& context, const Request& request,
                          const KeyLookup& lookup) {
  if (request.has(flag::kKeepTtl)) return lookup.live ? lookup.record.expire_at_ms : 0;
  if (!request.has(kExpiryFlags)) return 0;
  constexpr std::int64_t kMinExpiryMs = 1;  // 0 would mean no expiry
  return static_cast<WallMillis>(std::max(requested_expiry_ms(request, context), kMinExpiryMs));
}

bool violates_nx_or_xx(const Request& request, const KeyLookup& lookup) {
  return request.has(lookup.live ? flag::kIfMissing : flag::kIfPresent);
}

bool has_ifeq(const Request& request) {
  return request.operation == Operation::kSet && request.args.size() == 3;
}

// Requires: !is_wrong_type(lookup).
bool holds_string(const WriteContext& context, const KeyLookup& lookup, BytesView expected) {
  return lookup.live && StringValue(context.keyspace, lookup).equals(expected);
}

Reply set(const WriteContext& context, const Request& request) {
  // A lookup through the read context counts as a keyspace hit or miss.
  const KeyLookup lookup = request.has(flag::kReturnOld)
                               ? context.read_context().find(request.args[0])
                               : context.find(request.args[0]);
  Reply old = Reply::nil();
  if (request.has(flag::kReturnOld)) {
    old = string_reply(context.keyspace, lookup);
    if (old.is_error()) return old;
  }
  if (has_ifeq(request) && is_wrong_type(lookup)) return wrong_type();
  const bool skipped = has_ifeq(request) ? !holds_string(context, lookup, request.args[2])
                                         : violates_nx_or_xx(request, lookup);
  if (!skipped)
    put_string(context, lookup, request.args[1], expiry_for_set(context, request, lookup));
  if (request.has(flag::kReturnOld)) return old;
  if (request.has(flag::kIntegerReply)) return Reply::integer(skipped ? 0 : 1);
  return skipped ? Reply::nil() : Reply::ok();
}

bool is_valid_set(const Request& request) {
  if (!is_valid_expiry(request, kExpiryFlags | flag::kKeepTtl)) return false;
  if (request.has(kExpiryFlags) && request.numbers[0] <= 0) return false;
  if (request.has(flag::kIfMissing) && request.has(flag::kIfPresent)) return false;
  if (has_ifeq(request) && request.has(flag::kIfMissing | flag::kIfPresent)) return false;
  return !request.has(flag::kIntegerReply) ||
         request.flags == (flag::kIntegerReply | flag::kIfMissing);
}

// Parses the options of SET and MSETEX.
Status parse_set_options(BytesView command, Arguments options, Request& request) {
  const bool is_set = request.operation == Operation::kSet;
  ExpiryOptionParser expiry;
  for (std::size_t pos = 0; pos < options.size(); ++pos) {
    const BytesView option = options[pos];
    if (is_option(option, "NX") && !request.has(flag::kIfPresent)) {
      request.flags |= flag::kIfMissing;
    } else if (is_option(option, "XX") && !request.has(flag::kIfMissing)) {
      request.flags |= flag::kIfPresent;
    } else if (is_option(option, "GET") && is_set) {
      request.flags |= flag::kReturnOld;
    } else if (is_option(option, "IFEQ") && is_set && !has_ifeq(request) &&
               pos + 1 < options.size()) {
      request.args.push_back(options[++pos]);
    } else if (is_option(option, "KEEPTTL") && !expiry.has_expiry()) {
      request.flags |= flag::kKeepTtl;
    } else if (expiry.accept(options, pos, request.has(flag::kKeepTtl))) {
      ++pos;
    } else {
      return syntax_error();
    }
  }
  if (has_ifeq(request) && request.has(flag::kIfMissing | flag::kIfPresent)) return syntax_error();
  return expiry.store(command, request);
}

Status parse_set(Call& call, Request& request) {
  request.args = {call.args[1], call.args[2]};
  return parse_set_options(call.name, call.args.subspan(3), request);
}

// Parses SETEX and PSETEX, where the expiry precedes the value.
template <std::int64_t unit_ms>
Status parse_setex(Call& call, Request& request) {
  request.args = {call.args[1], call.args[3]};
  return parse_positive_expiry(call.name, call.args[2], {.ms = unit_ms, .relative = true}, request);
}

void set_all(const WriteContext& context, const Request& request) {
  for (std::size_t i = 0; i < request.args.size(); i += 2) {
    const KeyLookup lookup = context.find(request.args[i]);
    put_string(context, lookup, request.args[i + 1], expiry_for_set(context, request, lookup));
  }
}

Reply mset(const WriteContext& context, const Request& request) {
  set_all(context, request);
  return Reply::ok();
}

Reply msetex(const WriteContext& context, const Request& request) {
  for (std::size_t i = 0; i < request.args.size(); i += 2) {
    if (violates_nx_or_xx(request, context.find(request.args[i]))) return Reply::integer(0);
  }
  set_all(context, request);
  return Reply::integer(1);
}

Status parse_mset(Call& call, Request& request) {
  if (call.args.size() % 2 == 0) return odd_arguments(call.name);
  return parse_verbatim(call, request);
}

Status parse_msetex(Call& call, Request& request) {
  const std::int64_t count = parse_integer(call.args[1]).value_or(0);
  if (count < 1 || count > INT32_MAX) return invalid_argument("ERR invalid numkeys value");
  const Arguments rest = call.args.subspan(2);
  if (2 * count > std::ssize(rest)) return invalid_argument("ERR wrong number of key-value pairs");
  request.args.assign(rest.begin(), rest.begin() + 2 * count);
  return parse_set_options(call.name, rest.subspan(request.args.size()), request);
}

// --- DELEX and DELIFEQ ---

Reply delete_if_equal(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (!lookup.live) return Reply::integer(0);
  if (is_wrong_type(lookup)) {
    if (!request.has(flag::kDelexError)) return wrong_type();
    return Reply::error("ERR Key should be of string type if conditions are specified");
  }
  const bool deletes =
      holds_string(context, lookup, request.args[1]) != request.has(flag::kNegated);
  if (deletes) context.keyspace.erase(lookup);
  return Reply::integer(deletes ? 1 : 0);
}

Status parse_delex(Call& call, Request& request) {
  if (call.args.size() == 2) return parse_verbatim(call, request);
  if (call.args.size() != 4) return odd_arguments(call.name);
  request.operation = Operation::kDeleteIfEqual;
  request.flags = flag::kDelexError;
  request.args = {call.args[1], call.args[3]};
  if (is_option(call.args[2], "IFNE")) {
    request.flags |= flag::kNegated;
  } else if (!is_option(call.args[2], "IFEQ")) {
    return invalid_argument("ERR Invalid condition. Use IFEQ or IFNE");
  }
  return {};
}

// --- read-modify-write commands ---

Reply getdel(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.read_context().find(request.args[0]);
  Reply value = string_reply(context.keyspace, lookup);
  if (lookup.live && !value.is_error()) context.keyspace.erase(lookup);
  return value;
}

Reply incrby(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const auto number = parse_integer(numeric_text(context, lookup));
  if (!number) return Reply::error("ERR value is not an integer or out of range");
  const auto sum = checked_add(*number, request.numbers[0]);
  if (!sum) return Reply::error("ERR increment or decrement would overflow");
  std::array<char, 24> text{};
  const auto written = std::to_chars(text.data(), text.data() + text.size(), *sum);
  update_value(context, lookup, {text.data(), written.ptr});
  return Reply::integer(*sum);
}

template <bool negate>
Status parse_increment(Call& call, Request& request) {
  request.numbers[0] = 1;
  KV_TRY(parse_key_and_numbers(call, request));
  if (!negate) return {};
  if (request.numbers[0] == INT64_MIN) return invalid_argument("ERR decrement would overflow");
  request.numbers[0] = -request.numbers[0];
  return {};
}

// Every node computes the sum independently, so the arithmetic must be deterministic.
Reply incrbyfloat(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  const auto old = numeric_text(context, lookup);
  context.meter().tick(old.size() + request.args[1].size());  // each digit is expensive
  const auto number = parse_long_double(old);
  const auto increment = parse_long_double(request.args[1]);
  if (!number || !increment) return Reply::error("ERR value is not a valid float");
  const LongDouble sum = add_long_doubles(*number, *increment);
  if (sum.infinite) return Reply::error("ERR increment would produce NaN or Infinity");
  const Bytes text = format_long_double(sum);
  update_value(context, lookup, text);
  return Reply::bulk(text);
}

// Returns the new length of the string.
Reply write_at_offset(StringEditor& editor, std::size_t offset, BytesView bytes) {
  if (offset + bytes.size() > kMaxStringBytes) return string_too_long();
  editor.write(offset, bytes);
  editor.store();
  return Reply::integer(std::ssize(editor.value()));
}

Reply append_command(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  StringEditor editor(context, lookup);
  return write_at_offset(editor, editor.value().size(), request.args[1]);
}

Reply setrange(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_wrong_type(lookup)) return wrong_type();
  StringEditor editor(context, lookup);
  if (request.args[1].empty()) return Reply::integer(std::ssize(editor.value()));
  return write_at_offset(editor, static_cast<std::size_t>(request.numbers[0]), request.args[1]);
}

Status parse_setrange(Call& call, Request& request) {
  KV_TRY(parse_key_number_value(call, request));
  if (request.numbers[0] < 0) return invalid_argument("ERR offset is out of range");
  return {};
}

WritePath write_path_for_set(const Request& request) {
  return request.has(flag::kReturnOld) ? WritePath::kEvaluated : WritePath::kDirect;
}

constexpr OperationSpec kStringOperations[] = {
    {.operation = Operation::kGet, .read = get},
    {.operation = Operation::kMget, .read = mget, .args = kManyKeys},
    {.operation = Operation::kStrlen, .read = strlen_command},
    {.operation = Operation::kGetRange, .read = getrange, .number_count = 2},
    {.operation = Operation::kSet,
     .write = set,
     .write_path = write_path_for_set,
     .args = {2, 3, KeyPositions::kFirst},
     .number_count = 1,
     .allowed_flags = 0xFF & ~flag::kPersist,
     .validate = is_valid_set},
    {.operation = Operation::kMset, .write = mset, .write_path = direct, .args = kPairs},
    {.operation = Operation::kMsetEx,
     .write = msetex,
     .write_path = direct,
     .args = kPairs,
     .number_count = 1,
     .allowed_flags = kExpiryFlags | flag::kKeepTtl | flag::kIfMissing | flag::kIfPresent,
     .validate = is_valid_set},
    {.operation = Operation::kDeleteIfEqual,
     .write = delete_if_equal,
     .write_path = direct,
     .args = kKeyAndValue,
     .allowed_flags = flag::kNegated | flag::kDelexError},
    {.operation = Operation::kGetDelete, .write = getdel},
    {.operation = Operation::kIncrement, .write = incrby, .write_path = direct, .number_count = 1},
    {.operation = Operation::kIncrementFloat,
     .write = incrbyfloat,
     .write_path = direct_outside_multi,
     .args = kKeyAndValue},
    {.operation = Operation::kAppend,
     .write = append_command,
     .write_path = direct,
     .args = kKeyAndValue},
    {.operation = Operation::kSetRange,
     .write = setrange,
     .write_path = direct_outside_multi,
     .args = kKeyAndValue,
     .number_count = 1,
     .validate = non_negative_number},
};

constexpr DataCommand kStringCommandTable[] = {
    {"append", "key value", kWrite | kDenyOom | kFast, "string",
     "Appends to a string, creating the key if it does not exist.", Operation::kAppend},
    {"decr", "key", kWrite | kDenyOom | kFast | kReadWrite, "string",
     "Decrements the value of a key by one.", Operation::kIncrement, parse_increment<true>},
    {"decrby", "key decrement", kWrite | kDenyOom | kFast | kReadWrite, "string",
     "Decrements the value of a key by an integer.", Operation::kIncrement, parse_increment<true>},
    {"delex", "key [IFEQ value|IFNE value]", kWrite | kFast, "string",
     "Deletes a key, optionally depending on its value.", Operation::kDelete, parse_delex},
    {"delifeq", "key value", kWrite | kFast | kReadWrite, "string",
     "Deletes a key if it has the given value.", Operation::kDeleteIfEqual},
    {"get", "key", kReadonly | kFast, "string", "Returns the value of a key.", Operation::kGet},
    {"getdel", "key", kWrite | kFast | kReadWrite, "string", "Deletes a key and returns its value.",
     Operation::kGetDelete},
    {"getrange", "key start end", kReadonly, "string", "Returns a substring of a key's value.",
     Operation::kGetRange, parse_key_and_numbers},
    {"getset", "key value", kWrite | kDenyOom | kFast | kReadWrite, "string",
     "Sets a key and returns its previous value.", Operation::kSet, parse_verbatim,
     flag::kReturnOld},
    {"incr", "key", kWrite | kDenyOom | kFast | kReadWrite, "string",
     "Increments the value of a key by one.", Operation::kIncrement, parse_increment<false>},
    {"incrby", "key increment", kWrite | kDenyOom | kFast | kReadWrite, "string",
     "Increments the value of a key by an integer.", Operation::kIncrement, parse_increment<false>},
    {"incrbyfloat", "key number", kWrite | kDenyOom | kFast | kReadWrite, "string",
     "Increments the value of a key by a floating-point number.", Operation::kIncrementFloat},
    {"mget", "key [key ...]", kReadonly | kFast, "string", "Returns the values of multiple keys.",
     Operation::kMget},
    {"mset", "key value [key value ...]", kWrite | kDenyOom, "string",
     "Sets multiple keys atomically.", Operation::kMset, parse_mset},
    {"msetex",
     "numkeys key value [key value ...] [NX|XX] [EX seconds|PX milliseconds|EXAT "
     "unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]",
     kWrite | kDenyOom | kMovableKeys, "string",
     "Sets multiple keys atomically, with a common expiry.", Operation::kMsetEx, parse_msetex},
    {"msetnx", "key value [key value ...]", kWrite | kDenyOom, "string",
     "Sets multiple keys atomically, only if none of them exists.", Operation::kMsetEx, parse_mset,
     flag::kIfMissing},
    {"psetex", "key milliseconds value", kWrite | kDenyOom, "string",
     "Sets a key with a time to live in milliseconds.", Operation::kSet, parse_setex<1>},
    {"set",
     "key value [NX|XX|IFEQ expected] [GET] [EX seconds|PX milliseconds|EXAT "
     "unix-time-seconds|PXAT "
     "unix-time-milliseconds|KEEPTTL]",
     kWrite | kDenyOom, "string", "Sets the value of a key.", Operation::kSet, parse_set},
    {"setex", "key seconds value", kWrite | kDenyOom, "string",
     "Sets a key with a time to live in seconds.", Operation::kSet, parse_setex<1000>},
    {"setnx", "key value", kWrite | kDenyOom | kFast, "string",
     "Sets a key only if it does not exist.", Operation::kSet, parse_verbatim,
     flag::kIfMissing | flag::kIntegerReply},
    {"setrange", "key offset value", kWrite | kDenyOom, "string",
     "Overwrites part of a string, starting at an offset.", Operation::kSetRange, parse_setrange},
    {"strlen", "key", kReadonly | kFast | kMetadataOnly, "string",
     "Returns the length of a string.", Operation::kStrlen},
    {"substr", "key start end", kReadonly, "string",
     "Returns a substring. Legacy alias for GETRANGE.", Operation::kGetRange,
     parse_key_and_numbers},
};

}  // namespace

constinit const CommandFamily kStringCommands = {kStringCommandTable, kStringOperations};

}  // namespace kvcluster::kv
