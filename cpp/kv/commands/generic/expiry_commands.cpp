// Key expiry commands. Expiry times are resolved at apply time from the timestamp in the log, so
// retries and forwarding do not shift them.
#include <fmt/format.h>

#include <algorithm>

#include "base/integer.hpp"
#include "kv/collection/string_value.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/generic/expiry_options.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// Rewrites the record with a new expiry, keeping its type and value.
void change_expiry(const WriteContext& context, const KeyLookup& lookup, WallMillis expire_at_ms) {
  Record record = lookup.record;
  record.revision = context.index.value();
  record.expire_at_ms = expire_at_ms;
  context.keyspace.write(lookup, record);
}

void expire_at(const WriteContext& context, const KeyLookup& lookup, std::int64_t requested) {
  if (requested <= static_cast<std::int64_t>(context.now)) {
    context.keyspace.erase(lookup);
  } else {
    change_expiry(context, lookup, static_cast<WallMillis>(requested));
  }
}

// --- TTL, PTTL, EXPIRETIME, PEXPIRETIME ---

Reply ttl_command(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (!lookup.live) return Reply::integer(-2);
  const WallMillis expiry = lookup.record.expire_at_ms;
  if (expiry == 0) return Reply::integer(-1);
  const std::int64_t ms = reported_expiry_ms(request, context, expiry);
  return Reply::integer(request.has(flag::kTtlMillis) ? ms : saturated_add(ms, 500) / 1000);
}

// --- EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT, PERSIST ---

Reply expire(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (!lookup.live) return Reply::integer(0);
  const std::int64_t requested = requested_expiry_ms(request, context);
  if (!expiry_condition_holds(request, requested, lookup.record.expire_at_ms))
    return Reply::integer(0);
  expire_at(context, lookup, requested);
  return Reply::integer(1);
}

bool is_valid_expire(const Request& request) {
  if (!is_valid_expiry(request, kExpiryFlags) || !request.has(kExpiryFlags)) return false;
  const bool greater = request.has(flag::kIfGreater);
  const bool less = request.has(flag::kIfLess);
  if (greater && less) return false;
  return !request.has(flag::kIfMissing) || !(request.has(flag::kIfPresent) || greater || less);
}

template <std::int64_t unit_ms, bool relative>
Status parse_expire(Call& call, Request& request) {
  request.args = {call.args[1]};
  for (const BytesView option : call.args.subspan(3)) {
    const std::uint8_t condition = expiry_condition_of(option);
    if (condition == 0)
      return invalid_argument(fmt::format("ERR Unsupported option {}", option.substr(0, 128)));
    request.flags |= condition;
  }
  const bool greater = request.has(flag::kIfGreater);
  const bool less = request.has(flag::kIfLess);
  if (request.has(flag::kIfMissing) && (request.has(flag::kIfPresent) || greater || less)) {
    return invalid_argument("ERR NX and XX, GT or LT options at the same time are not compatible");
  }
  if (greater && less) {
    return invalid_argument("ERR GT and LT options at the same time are not compatible");
  }
  return parse_expiry(call.name, call.args[2], {.ms = unit_ms, .relative = relative}, request);
}

Reply persist(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (!lookup.live || lookup.record.expire_at_ms == 0) return Reply::integer(0);
  change_expiry(context, lookup, 0);
  return Reply::integer(1);
}

// --- GETEX ---

Reply getex(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.read_context().find(request.args[0]);
  Reply value = string_reply(context.keyspace, lookup);
  if (!lookup.live || value.is_error()) return value;
  if (!request.has(flag::kPersist)) {
    expire_at(context, lookup, requested_expiry_ms(request, context));
  } else if (lookup.record.expire_at_ms != 0) {
    change_expiry(context, lookup, 0);
  }
  return value;
}

bool is_valid_getex(const Request& request) {
  return is_valid_expiry(request, kExpiryFlags | flag::kPersist) && request.flags != 0 &&
         (!request.has(kExpiryFlags) || request.numbers[0] > 0);
}

Status parse_getex(Call& call, Request& request) {
  request.args = {call.args[1]};
  const Arguments options = call.args.subspan(2);
  if (options.empty()) request.operation = Operation::kGet;  // nothing to write
  ExpiryOptionParser expiry;
  for (std::size_t i = 0; i < options.size(); ++i) {
    if (is_option(options[i], "PERSIST") && !expiry.has_expiry()) {
      request.flags |= flag::kPersist;
    } else if (expiry.accept(options, i, request.has(flag::kPersist))) {
      ++i;
    } else {
      return syntax_error();
    }
  }
  return expiry.store(call.name, request);
}

void notify_getex(const KeyEvents& key) {
  key.emit('g', key.request.has(flag::kPersist) ? "persist" : "expire");
}

}  // namespace

constexpr CommandFamily kExpiryCommands = {
    {{.code = Operation{6},
      .read = ttl_command,
      .allowed_flags = flag::kTtlMillis | flag::kTtlAbsolute,
      .uses_keys = false},
     {{"expiretime", "key", kReadonly | kFast, "generic",
       "Returns a key's expiry as a Unix time in seconds.", parse_verbatim, flag::kTtlAbsolute},
      {"pexpiretime", "key", kReadonly | kFast, "generic",
       "Returns a key's expiry as a Unix time in milliseconds.", parse_verbatim,
       flag::kTtlAbsolute | flag::kTtlMillis},
      {"pttl", "key", kReadonly | kFast, "generic", "Returns a key's time to live in milliseconds.",
       parse_verbatim, flag::kTtlMillis},
      {"ttl", "key", kReadonly | kFast, "generic", "Returns a key's time to live in seconds."}}},
    {{.code = Operation{41},
      .write = expire,
      .write_path = direct,
      .number_count = 1,
      .allowed_flags = kExpiryFlags | kExpiryConditions,
      .validate = is_valid_expire,
      .events = {'g', "expire"}},
     {{"expire", "key seconds [NX|XX|GT|LT]", kWrite | kFast, "generic",
       "Sets a key's time to live in seconds.", parse_expire<1000, true>},
      {"expireat", "key unix-time-seconds [NX|XX|GT|LT]", kWrite | kFast, "generic",
       "Sets a key to expire at a Unix time in seconds.", parse_expire<1000, false>},
      {"pexpire", "key milliseconds [NX|XX|GT|LT]", kWrite | kFast, "generic",
       "Sets a key's time to live in milliseconds.", parse_expire<1, true>},
      {"pexpireat", "key unix-time-milliseconds [NX|XX|GT|LT]", kWrite | kFast, "generic",
       "Sets a key to expire at a Unix time in milliseconds.", parse_expire<1, false>}}},
    {{.code = Operation{42}, .write = persist, .write_path = direct, .events = {'g', "persist"}},
     {{"persist", "key", kWrite | kFast, "generic", "Removes a key's expiry."}}},
    {{.code = Operation{37},
      .write = getex,
      .number_count = 1,
      .allowed_flags = kExpiryFlags | flag::kPersist,
      .validate = is_valid_getex,
      .events = {notify_getex}},
     {{"getex",
       "key [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT "
       "unix-time-milliseconds|PERSIST]",
       kWrite | kFast | kReadWrite, "string",
       "Returns the value of a key and optionally changes its expiry.", parse_getex}}},
};

}  // namespace kvcluster::kv
