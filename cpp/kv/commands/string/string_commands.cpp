// String commands: GET, SET, APPEND and their variants.
#include <algorithm>

#include "base/integer.hpp"
#include "kv/acl/user.hpp"
#include "kv/collection/string_value.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/generic/expiry_options.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

constexpr Operation kSetCode{32};
constexpr Operation kDeleteIfEqualCode{45};

// Bits of Request::flags.
constexpr std::uint8_t kIfNotEqual = 0x08;    // SET IFNE
constexpr std::uint8_t kReturnOld = 0x40;     // SET GET
constexpr std::uint8_t kIntegerReply = 0x80;  // SETNX
constexpr std::uint8_t kNegated = 0x01;       // DELEX IFNE
constexpr std::uint8_t kDelexError = 0x02;    // report a wrong type like DELEX

Reply string_too_long() {
  return Reply::error("ERR string exceeds maximum allowed size (proto-max-bulk-len)",
                      LimitKind::kStringSize);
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

bool compares_value(const Request& request) {
  return request.operation == kSetCode && request.args.size() == 3;
}

// Requires: !is_wrong_type(lookup).
bool holds_string(const WriteContext& context, const KeyLookup& lookup, BytesView expected) {
  return lookup.live && StringValue(context.keyspace, lookup).equals(expected);
}

Reply set(const WriteContext& context, const Request& request) {
  // A lookup through the read context counts as a keyspace hit or miss.
  const KeyLookup lookup = request.has(kReturnOld) ? context.read_context().find(request.args[0])
                                                   : context.find(request.args[0]);
  Reply old = Reply::nil();
  if (request.has(kReturnOld)) {
    old = string_reply(context.keyspace, lookup);
    if (old.is_error()) return old;
  }
  if (compares_value(request) && is_wrong_type(lookup)) return wrong_type();
  const bool skipped = compares_value(request) ? holds_string(context, lookup, request.args[2]) ==
                                                     request.has(kIfNotEqual)
                                               : violates_nx_or_xx(request, lookup);
  if (!skipped)
    put_string(context, lookup, request.args[1], expiry_for_set(context, request, lookup));
  if (request.has(kReturnOld)) return old;
  if (request.has(kIntegerReply)) return Reply::integer(skipped ? 0 : 1);
  return skipped ? Reply::nil() : Reply::ok();
}

bool is_valid_set(const Request& request) {
  if (!is_valid_expiry(request, kExpiryFlags | flag::kKeepTtl)) return false;
  if (request.has(kExpiryFlags) && request.numbers[0] <= 0) return false;
  if (request.has(flag::kIfMissing) && request.has(flag::kIfPresent)) return false;
  if (compares_value(request) && request.has(flag::kIfMissing | flag::kIfPresent)) return false;
  if (request.has(kIfNotEqual) && !compares_value(request)) return false;
  return !request.has(kIntegerReply) || request.flags == (kIntegerReply | flag::kIfMissing);
}

bool is_comparison(BytesView option) {
  return is_option(option, "IFEQ") || is_option(option, "IFNE");
}

// Parses the options of SET and MSETEX.
Status parse_set_options(BytesView command, Arguments options, Request& request) {
  const bool is_set = request.operation == kSetCode;
  ExpiryOptionParser expiry;
  for (std::size_t pos = 0; pos < options.size(); ++pos) {
    const BytesView option = options[pos];
    if (is_option(option, "NX") && !request.has(flag::kIfPresent)) {
      request.flags |= flag::kIfMissing;
    } else if (is_option(option, "XX") && !request.has(flag::kIfMissing)) {
      request.flags |= flag::kIfPresent;
    } else if (is_option(option, "GET") && is_set) {
      request.flags |= kReturnOld;
    } else if (is_comparison(option) && is_set && pos + 1 < options.size()) {
      const bool negates = is_option(option, "IFNE");
      if (compares_value(request) && negates != request.has(kIfNotEqual)) return syntax_error();
      if (negates) request.flags |= kIfNotEqual;
      request.args.resize(2);  // the last value wins
      request.args.push_back(options[++pos]);
    } else if (is_option(option, "KEEPTTL") && !expiry.has_expiry()) {
      request.flags |= flag::kKeepTtl;
    } else if (expiry.accept(options, pos, request.has(flag::kKeepTtl))) {
      ++pos;
    } else {
      return syntax_error();
    }
  }
  if (compares_value(request) && request.has(flag::kIfMissing | flag::kIfPresent))
    return syntax_error();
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
    if (!request.has(kDelexError)) return wrong_type();
    return Reply::error("ERR Key should be of string type if conditions are specified");
  }
  const bool deletes = holds_string(context, lookup, request.args[1]) != request.has(kNegated);
  if (deletes) context.keyspace.erase(lookup);
  return Reply::integer(deletes ? 1 : 0);
}

Status parse_delex(Call& call, Request& request) {
  if (call.args.size() == 2) return parse_verbatim(call, request);
  if (call.args.size() != 4) return odd_arguments(call.name);
  request.operation = kDeleteIfEqualCode;
  request.flags = kDelexError;
  request.args = {call.args[1], call.args[3]};
  if (is_option(call.args[2], "IFNE")) {
    request.flags |= kNegated;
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

// An option that returns or compares the old value needs read access.
std::vector<KeyAccess> set_keys(Arguments args) {
  const bool reads = std::ranges::any_of(args.subspan(3), [](BytesView option) {
    return is_option(option, "GET") || is_comparison(option);
  });
  return {{args[1], reads ? access::kReadWrite : access::kWrite}};
}

std::vector<KeyAccess> delex_keys(Arguments args) {
  return {{args[1], args.size() > 2 ? access::kReadWrite : access::kWrite}};
}

WritePath write_path_for_set(const Request& request) {
  return request.has(kReturnOld) ? WritePath::kEvaluated : WritePath::kDirect;
}

void notify_set(const KeyEvents& key) {
  key.emit('$', "set");
  if (key.request.has(kExpiryFlags)) key.emit('g', "expire");
}

// As in Redis, the order differs from that of SET.
void notify_msetex(const KeyEvents& key) {
  if (key.request.has(kExpiryFlags)) key.emit('g', "expire");
  key.emit('$', "set");
}

}  // namespace

constexpr CommandFamily kStringCommands = {
    {{.code = Operation::kGet, .read = get},
     {{"get", "key", kReadonly | kFast, "string", "Returns the value of a key."}}},
    {{.code = Operation{2}, .read = mget, .args = kManyKeys},
     {{"mget", "key [key ...]", kReadonly | kFast, "string",
       "Returns the values of multiple keys."}}},
    {{.code = Operation{4}, .read = strlen_command},
     {{"strlen", "key", kReadonly | kFast | kMetadataOnly, "string",
       "Returns the length of a string."}}},
    {{.code = Operation{5}, .read = getrange, .number_count = 2},
     {{"getrange", "key start end", kReadonly, "string", "Returns a substring of a key's value.",
       parse_key_and_numbers},
      {"substr", "key start end", kReadonly, "string",
       "Returns a substring. Legacy alias for GETRANGE.", parse_key_and_numbers}}},
    // number: expiry; args: key, value, and the operand of IFEQ or IFNE
    {{.code = kSetCode,
      .write = set,
      .write_path = write_path_for_set,
      .args = {2, 3, KeyPositions::kFirst},
      .number_count = 1,
      .allowed_flags = 0xFF,
      .validate = is_valid_set,
      .events = {notify_set},
      .level = since<kSecondLevel, kIfNotEqual>},
     {{"getset", "key value", kWrite | kDenyOom | kFast | kReadWrite, "string",
       "Sets a key and returns its previous value.", parse_verbatim, kReturnOld},
      {"psetex", "key milliseconds value", kWrite | kDenyOom | kOverwrites, "string",
       "Sets a key with a time to live in milliseconds.", parse_setex<1>},
      with_key_finder(
          set_keys,
          {"set",
           "key value [NX|XX|IFEQ expected|IFNE value] [GET] [EX seconds|PX milliseconds|EXAT "
           "unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]",
           kWrite | kDenyOom | kOverwrites, "string", "Sets the value of a key.", parse_set}),
      {"setex", "key seconds value", kWrite | kDenyOom | kOverwrites, "string",
       "Sets a key with a time to live in seconds.", parse_setex<1000>},
      {"setnx", "key value", kWrite | kDenyOom | kFast | kOverwrites | kInserts, "string",
       "Sets a key only if it does not exist.", parse_verbatim, flag::kIfMissing | kIntegerReply}}},
    {{.code = Operation{34},
      .write = mset,
      .write_path = direct,
      .args = kPairs,
      .events = {'$', "set"}},
     {{"mset", "key value [key value ...]", kWrite | kDenyOom | kOverwrites, "string",
       "Sets multiple keys atomically.", parse_mset}}},
    {{.code = Operation{35},
      .write = msetex,
      .write_path = direct,
      .args = kPairs,
      .number_count = 1,
      .allowed_flags = kExpiryFlags | flag::kKeepTtl | flag::kIfMissing | flag::kIfPresent,
      .validate = is_valid_set,
      .events = {notify_msetex}},
     {{"msetex",
       "numkeys key value [key value ...] [NX|XX] [EX seconds|PX milliseconds|EXAT "
       "unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]",
       kWrite | kDenyOom | kMovableKeys | kOverwrites, "string",
       "Sets multiple keys atomically, with a common expiry.", parse_msetex},
      {"msetnx", "key value [key value ...]", kWrite | kDenyOom | kOverwrites | kInserts, "string",
       "Sets multiple keys atomically, only if none of them exists.", parse_mset,
       flag::kIfMissing}}},
    {{.code = kDeleteIfEqualCode,
      .write = delete_if_equal,
      .write_path = direct,
      .args = kKeyAndValue,
      .allowed_flags = kNegated | kDelexError},
     {{"delifeq", "key value", kWrite | kFast | kReadWrite | kDeletes, "string",
       "Deletes a key if it has the given value."}}},
    {{.code = Operation{36}, .write = getdel},
     {{"getdel", "key", kWrite | kFast | kReadWrite | kDeletes, "string",
       "Deletes a key and returns its value."}}},
    {{.code = Operation{39},
      .write = append_command,
      .write_path = direct,
      .args = kKeyAndValue,
      .events = {'$', "append"}},
     {{"append", "key value", kWrite | kDenyOom | kFast | kInserts, "string",
       "Appends to a string, creating the key if it does not exist."}}},
    {{.code = Operation{40},
      .write = setrange,
      .write_path = direct_outside_multi,
      .args = kKeyAndValue,
      .number_count = 1,
      .validate = non_negative_number,
      .events = {'$', "setrange"}},
     {{"setrange", "key offset value", kWrite | kDenyOom, "string",
       "Overwrites part of a string, starting at an offset.", parse_setrange}}},
    {{.code = Operation::kDelete},
     {with_key_finder(delex_keys,
                      {"delex", "key [IFEQ value|IFNE value]", kWrite | kFast | kDeletes, "string",
                       "Deletes a key, optionally depending on its value.", parse_delex})}},
};

}  // namespace kvcluster::kv
