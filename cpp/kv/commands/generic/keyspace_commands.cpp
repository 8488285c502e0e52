// Commands that list, count or delete keys of any type, and commands on entire databases.
#include <algorithm>

#include "kv/collection/metered.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/generic/scan_cursor.hpp"
#include "kv/commands/generic/scan_options.hpp"
#include "kv/glob.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

Reply exists(const ReadContext& context, const Request& request) {
  const auto count =
      std::ranges::count_if(request.args, [&](BytesView key) { return context.find(key).live; });
  return Reply::integer(count);
}

Reply type(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  return Reply::simple(lookup.live ? Bytes(type_name(lookup.record.type)) : "none");
}

Reply dbsize(const ReadContext& context, const Request& /*request*/) {
  return Reply::integer(
      static_cast<std::int64_t>(context.keyspace.databases().keys[context.database]));
}

// --- KEYS and SCAN ---

// Visits the keys that may match `pattern`, starting at position `from`.
void scan_candidates(const ReadContext& context, BytesView pattern, BytesView from,
                     Keyspace::Visitor visitor) {
  context.meter().tick_bytes(pattern.size());
  const TableKey first(context.partition(), sort_prefix(glob_prefix(pattern)));
  context.keyspace.scan(context.partition(), std::max(from, first.view()),
                        [&](const ScannedKey& entry) {
                          return entry.position.starts_with(first.view()) && visitor(entry);
                        });
}

bool is_live_match(const ReadContext& context, BytesView pattern, const ScannedKey& entry) {
  return glob_matches(pattern, entry.key, context.meter()) &&
         !context.keyspace.has_expired(entry.record, context.now);
}

Reply keys(const ReadContext& context, const Request& request) {
  const BytesView pattern = request.args[0];
  std::vector<Reply> replies;
  scan_candidates(context, pattern, {}, [&](const ScannedKey& entry) {
    if (is_live_match(context, pattern, entry)) replies.push_back(context.meter().bulk(entry.key));
    return true;
  });
  return Reply::array(std::move(replies));
}

// After examining COUNT keys, a batch ends at the next anchor that predates the scan. The number of
// such anchors is finite, so the scan terminates even if new keys keep appearing ahead of the
// cursor, as they do when names contain a counter or timestamp. A cursor with an unknown anchor
// restarts the scan.
Reply scan(const ReadContext& context, const Request& request) {
  // After this many bytes of keys beyond COUNT, a newer anchor also ends the batch.
  constexpr std::size_t kMaxExtraBytes = 4U << 20U;
  const BytesView pattern = request.args[0];
  const BytesView type_filter = request.args[1];
  const ScanAnchors& anchors = context.keyspace.anchors();
  const auto given = static_cast<std::uint64_t>(request.numbers[0]);
  const std::uint64_t revision = context.index.value();
  const auto from =
      given == 0 ? std::nullopt
                 : anchors.position_of(context.partition(), ScanCursor(given, revision).anchor());
  const ScanCursor cursor(from ? given : 0, revision);
  std::int64_t examined = 0;
  std::size_t extra_bytes = 0;
  std::uint64_t next = 0;
  std::vector<Reply> replies;
  scan_candidates(context, pattern, from.value_or(Bytes()), [&](const ScannedKey& entry) {
    if (++examined > request.numbers[1]) {
      const auto anchor = anchors.at(context.partition(), entry.position);
      if (anchor && (!cursor.started_before(anchor->created) || extra_bytes > kMaxExtraBytes)) {
        next = cursor.continue_at(anchor->number);
        return false;
      }
      extra_bytes += entry.key.size();
    }
    const bool has_type = type_filter.empty() || type_filter == type_name(entry.record.type);
    if (has_type && is_live_match(context, pattern, entry)) {
      replies.push_back(context.meter().bulk(entry.key));
    }
    return true;
  });
  return array_of(Reply::bulk(std::to_string(next)), Reply::array(std::move(replies)));
}

Status parse_scan(Call& call, Request& request) {
  const auto options = parse_scan_options(call.name, call.args.subspan(1));
  if (!options) return std::unexpected(options.error());
  request.numbers = {options->cursor, options->count};
  request.args = {options->pattern, options->type};
  return {};
}

bool is_valid_scan(const Request& request) { return request.numbers[1] > 0; }

// Visits each live key once, starting at the position `from` and wrapping around.
void scan_cyclically(const ReadContext& context, BytesView from, Keyspace::Visitor visitor) {
  bool wants_more = true;
  const auto visit = [&](const ScannedKey& entry) {
    wants_more = context.keyspace.has_expired(entry.record, context.now) || visitor(entry);
    return wants_more;
  };
  context.keyspace.scan(context.partition(), from, visit);
  if (!wants_more) return;
  context.keyspace.scan(context.partition(), {}, [&](const ScannedKey& entry) {
    return entry.position < from && visit(entry);
  });
}

// Chooses uniformly from a window of keys that starts at a random anchor. The result is uniform if
// the window covers the database. Otherwise each key is in about 16 windows, so the probabilities
// have a relative standard deviation of sqrt(2 / 16) = 35%. A larger window would be more
// uniform, but the command reads half of the window on average.
Reply randomkey(const ReadContext& context, const Request& /*request*/) {
  constexpr std::uint64_t kMaxWindowKeys = 16 * ScanAnchors::kKeysPerAnchor;
  const Keyspace& keyspace = context.keyspace;
  Random random = make_random(context);
  const auto number = static_cast<std::uint32_t>(random.next());
  const Bytes from = keyspace.anchors().first_from(context.partition(), number).value_or(Bytes());
  std::uint64_t window = std::min(keyspace.databases().keys[context.database], kMaxWindowKeys);
  std::optional<Reply> chosen;
  while (!chosen && window > 0) {
    const std::uint64_t target = random.below(window);
    std::uint64_t visited = 0;
    scan_cyclically(context, from, [&](const ScannedKey& entry) {
      if (visited++ == target) chosen = context.meter().bulk(entry.key);
      return !chosen;
    });
    window = visited;  // a second attempt is needed if the key count included expired keys
  }
  return std::move(chosen).value_or(Reply::nil());
}

// --- writes ---

Reply del(const WriteContext& context, const Request& request) {
  std::int64_t count = 0;
  for (const BytesView key : request.args) {
    if (context.keyspace.erase(context.find(key))) ++count;
  }
  return Reply::integer(count);
}

Reply flushdb(const WriteContext& context, const Request& /*request*/) {
  context.keyspace.flush(context.database, context.index.value());
  return Reply::ok();
}

Reply flushall(const WriteContext& context, const Request& /*request*/) {
  context.keyspace.flush_all(context.index.value());
  return Reply::ok();
}

Reply swapdb(const WriteContext& context, const Request& request) {
  context.keyspace.swap_databases(static_cast<Database>(request.numbers[0]),
                                  static_cast<Database>(request.numbers[1]), context.index.value());
  return Reply::ok();
}

bool is_valid_swap(const Request& request) {
  return is_database(request.numbers[0]) && is_database(request.numbers[1]);
}

Status parse_swap(Call& call, Request& request) {
  if (!parse_number(call.args[1])) return invalid_argument("ERR invalid first DB index");
  if (!parse_numbers(call.args.subspan(1), request))
    return invalid_argument("ERR invalid second DB index");
  return is_valid_swap(request) ? Status() : no_such_database();
}

Status parse_flush(Call& call, Request& /*request*/) {
  const Arguments options = call.args.subspan(1);
  const bool is_valid_mode =
      options.empty() || is_option(options[0], "ASYNC") || is_option(options[0], "SYNC");
  return is_valid_mode && options.size() <= 1 ? Status() : syntax_error();
}

}  // namespace

constexpr CommandFamily kKeyspaceCommands = {
    {{.code = Operation{3}, .read = exists, .args = kManyKeys},
     {{"exists", "key [key ...]", kReadonly | kFast | kMetadataOnly, "generic",
       "Counts how many of the given keys exist."},
      {"touch", "key [key ...]", kReadonly | kFast | kMetadataOnly, "generic",
       "Counts how many of the given keys exist. Same as EXISTS."}}},
    {{.code = Operation{7}, .read = type, .uses_keys = false},
     {{"type", "key", kReadonly | kFast | kMetadataOnly, "generic",
       "Returns the data type of a key."}}},
    {{.code = Operation{9}, .read = dbsize, .args = kNoArgs},
     {{"dbsize", "", kReadonly | kFast | kKeyspace | kMetadataOnly, "server",
       "Returns the number of keys in the selected database."}}},
    {{.code = Operation{8}, .read = keys, .args = {1, 1, KeyPositions::kNone}},
     {{"keys", "pattern", kReadonly | kDangerous, "generic",
       "Returns all keys that match a pattern."}}},
    // numbers: cursor, keys to examine; args: pattern, type name
    {{.code = Operation{20},
      .read = scan,
      .args = {2, 2, KeyPositions::kNone},
      .number_count = 2,
      .validate = is_valid_scan},
     {{"scan", "cursor [MATCH pattern] [COUNT count] [TYPE type]", kReadonly, "generic",
       "Iterates over the keys in the selected database.", parse_scan}}},
    {{.code = Operation{23}, .read = randomkey, .args = kNoArgs},
     {{"randomkey", "", kReadonly, "generic", "Returns a random key."}}},
    {{.code = Operation::kDelete, .write = del, .write_path = direct, .args = kManyKeys},
     {{"del", "key [key ...]", kWrite | kRemoves, "generic",
       "Deletes keys. Returns the number deleted."},
      {"unlink", "key [key ...]", kWrite | kFast | kRemoves, "generic",
       "Deletes keys. Same as DEL."}}},
    // FLUSHDB and SWAPDB need a dry run, because they search the pending pops of all databases.
    {{.code = Operation{44},
      .write = flushdb,
      .args = kNoArgs,
      .events = {nullptr, Events::kInsteadOfDel}},
     {{"flushdb", "[ASYNC|SYNC]", kWrite | kKeyspace | kDangerous, "server",
       "Deletes all keys in the selected database.", parse_flush}}},
    {{.code = Operation::kFlushAll,
      .write = flushall,
      .write_path = exempt,
      .args = kNoArgs,
      .events = {nullptr, Events::kInsteadOfDel}},
     {{"flushall", "[ASYNC|SYNC]", kWrite | kKeyspace | kDangerous, "server",
       "Deletes all keys in all databases.", parse_flush}}},
    {{.code = Operation{59},
      .write = swapdb,
      .args = kNoArgs,
      .number_count = 2,
      .validate = is_valid_swap},
     {{"swapdb", "index1 index2", kWrite | kFast | kKeyspace | kDangerous, "server",
       "Swaps the contents of two databases.", parse_swap}}},
};

}  // namespace kvcluster::kv
