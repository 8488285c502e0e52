// DUMP and RESTORE. RESTORE validates the entire payload before its first write, so the dry run
// keeps corrupt payloads out of the log.
#include <algorithm>
#include <utility>

#include "kv/collection/collection.hpp"
#include "kv/collection/string_value.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/generic/expiry_options.hpp"
#include "kv/rdb/restore.hpp"
#include "kv/rdb/writer.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

Reply dump_key(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (!lookup.live) return Reply::nil();
  return {BulkString{rdb::dump_value(context, lookup)}};
}

// --- RESTORE: applying ---

// Like put_string(), for a collection whose pages were just written.
void put_collection(const WriteContext& context, BytesView key, Record record) {
  record.revision = context.index.value();
  if (!record.is_expired(context.now))
    return context.keyspace.write(context.find(key), record, /*is_new_collection=*/true);
  context.keyspace.erase(context.find(key));
  for (const std::uint64_t page : root_pages_of(record)) context.keyspace.garbage().push_tree(page);
}

Result<WallMillis> restored_expiry(const WriteContext& context, const Request& request) {
  Request ttl;
  KV_TRY(
      parse_expiry("restore", request.args[1], {.relative = !request.has(flag::kAbsolute)}, ttl));
  if (ttl.numbers[0] < 0) return invalid_argument("ERR Invalid TTL value, must be >= 0");
  if (ttl.numbers[0] == 0) return WallMillis{0};
  return static_cast<WallMillis>(std::max<std::int64_t>(requested_expiry_ms(ttl, context), 1));
}

// Checks for errors in the same order as Redis: key, TTL, payload.
Reply restore_key(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  if (request.has(flag::kIfMissing) && context.find(key).live) {
    return Reply::error("BUSYKEY Target key name already exists.");
  }
  const auto expiry = restored_expiry(context, request);
  if (!expiry) return Reply::error(expiry.error());
  const auto restored = rdb::restore_value(context, request.args[2]);
  if (!restored) return Reply::error(restored.error());
  if (is_string(restored->type)) {
    put_string(context, context.find(key), restored->value, *expiry);
  } else {
    put_collection(context, key,
                   {.type = restored->type, .expire_at_ms = *expiry, .value = restored->value});
  }
  return Reply::ok();
}

// --- RESTORE: parsing ---

// IDLETIME and FREQ have no effect, because the usage of keys is not replicated.
Status check_eviction_hint(BytesView hint, BytesView text) {
  const auto number = parse_number(text);
  if (!number) return std::unexpected(number.error());
  if (hint == "FREQ" && !std::in_range<std::uint8_t>(*number)) {
    return invalid_argument("ERR Invalid FREQ value, must be >= 0 and <= 255");
  }
  return *number < 0 ? invalid_argument("ERR Invalid IDLETIME value, must be >= 0") : Status();
}

Status parse_restore(Call& call, Request& request) {
  request.args = {call.args[1], call.args[2], call.args[3]};
  const Arguments options = call.args.subspan(4);
  BytesView hint;  // IDLETIME and FREQ are mutually exclusive
  for (std::size_t i = 0; i < options.size(); ++i) {
    if (is_option(options[i], "REPLACE")) {
      request.flags &= static_cast<std::uint8_t>(~flag::kIfMissing);
    } else if (is_option(options[i], "ABSTTL")) {
      request.flags |= flag::kAbsolute;
    } else {
      if (hint.empty()) hint = is_option(options[i], "FREQ") ? "FREQ" : "IDLETIME";
      if (!is_option(options[i], hint) || i + 1 == options.size()) return syntax_error();
      KV_TRY(check_eviction_hint(hint, options[++i]));
    }
  }
  return {};
}

}  // namespace

constexpr CommandFamily kDumpCommands = {
    {{.code = Operation{163}, .read = dump_key},
     {{"dump", "key", kReadonly, "generic", "Serializes the value of a key in Redis's format."}}},
    {{.code = Operation{100},
      .write = restore_key,
      .args = {3, 3, KeyPositions::kFirst},
      .allowed_flags = flag::kAbsolute | flag::kIfMissing,
      .events = {'g', "restore"}},
     {{"restore", "key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]",
       kWrite | kDenyOom | kDangerous | kOverwrites, "generic",
       "Creates a key from a DUMP payload.", parse_restore, flag::kIfMissing}}},
};

}  // namespace kvcluster::kv
