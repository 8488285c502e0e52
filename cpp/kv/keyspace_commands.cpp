// Keys, whatever they hold.
#include <fmt/format.h>

#include <algorithm>

#include "kv/command_table.hpp"
#include "kv/glob.hpp"
#include "kv/scan_cursor.hpp"
#include "kv/scan_options.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// One more key is looked at, and matched against a pattern. False: enough.
bool look(ReplyBudget& budget, const Record& record, std::size_t steps) {
  return budget.look(1 + steps / ReplyBudget::kStepsOfARecord +
                     record.value.size() / ReplyBudget::kBytesOfARecord);
}

Reply exists(const Reading& reading, const Request& request) {
  const auto count =
      std::ranges::count_if(request.args, [&](BytesView key) { return reading.find(key).live; });
  return Reply::integer(count);
}

Reply type(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  return Reply::simple(slot.live ? Bytes(type_name(slot.record.type)) : "none");
}

Reply database_size(const Reading& reading, const Request& /*request*/) {
  return Reply::integer(
      static_cast<std::int64_t>(reading.keyspace.databases().keys[reading.database]));
}

// --- KEYS and SCAN ---

Reply keys(const Reading& reading, const Request& request) {
  const BytesView pattern = request.args[0];
  if (pattern.size() > kMaxPatternBytes) return Reply::error(pattern_too_long(pattern));
  const auto most = static_cast<std::uint64_t>(request.numbers[0]);
  const Bytes prefix = glob_prefix(pattern);
  std::vector<Reply> found;
  Reply failure = Reply::nil();
  reading.keyspace.scan(reading.partition(), prefix, [&](BytesView key, const Record& record) {
    if (!key.starts_with(prefix)) return false;
    std::size_t steps = 0;
    const bool matches = glob_matches(pattern, key, steps);
    if (!look(reading.budget, record, steps)) {
      failure = too_many_records();
      return false;
    }
    if (record.due(reading.now) || !matches) return true;
    if (found.size() == most) {
      failure = Reply::error(fmt::format("ERR more than {} keys match: use SCAN", most));
    } else if (!reading.budget.take(key.size())) {
      failure = reply_too_large();
    } else {
      found.push_back(Reply::bulk(key));
    }
    return !failure.is_error();
  });
  return failure.is_error() ? failure : Reply::array(std::move(found));
}

Status parse_keys(Call& call, Request& request) {
  request.numbers[0] = static_cast<std::int64_t>(call.limits.max_range_items);
  const BytesView pattern = call.args[1];
  if (pattern.size() > kMaxPatternBytes) return limit_exceeded(pattern_too_long(pattern));
  return parse_as_given(call, request);
}

// Where the page begins, and the last mark before it. A cursor whose mark is gone, or that nobody
// gave, begins again: a scan may meet a key twice, and misses none.
std::pair<Bytes, Mark> start_of_page(const Reading& reading, std::uint64_t cursor) {
  const std::uint32_t number = mark_of(cursor);
  const auto key = number == 0 ? std::optional(BytesView())
                               : reading.keyspace.marks().find(reading.partition(), number);
  auto place = key ? place_of(cursor, *key) : std::nullopt;
  if (!place) return {};
  return {*std::move(place), Mark{.number = number, .key = Bytes(*key)}};
}

Reply scan(const Reading& reading, const Request& request) {
  const BytesView pattern = request.args[0];
  const BytesView wanted_type = request.args[1];
  if (pattern.size() > kMaxPatternBytes) return Reply::error(pattern_too_long(pattern));
  const auto most = static_cast<std::uint64_t>(request.numbers[1]);
  const Bytes prefix = glob_prefix(pattern);
  auto [place, mark] = start_of_page(reading, static_cast<std::uint64_t>(request.numbers[0]));
  std::uint64_t next = 0;  // stays so at the end of the keys that may match
  std::uint64_t examined = 0;
  Bytes last_examined;
  Reply failure = Reply::nil();
  std::vector<Reply> found;
  reading.keyspace.scan(
      reading.partition(), std::max(place, prefix), [&](BytesView key, const Record& record) {
        if (!key.starts_with(prefix)) return false;
        if (const std::uint32_t number = mark_number(key);
            number != 0 && reading.keyspace.marks().find(reading.partition(), number) == key) {
          mark = {.number = number, .key = Bytes(key)};
        }
        // A page ends where a cursor can lead back to.
        if (examined >= most && place_before(key, mark) > last_examined) {
          next = cursor_to(key, mark);
          return false;
        }
        std::size_t steps = 0;
        const bool matches = glob_matches(pattern, key, steps) && !record.due(reading.now) &&
                             (wanted_type.empty() || wanted_type == type_name(record.type));
        // No smaller COUNT would spare the values on the way to that place.
        const bool is_beyond = examined >= most && reading.keyspace.level() >= kLongValuesLevel;
        if (!look(reading.budget, is_beyond ? Record() : record, steps)) {
          failure = too_many_records();
        } else if (!reading.budget.take(key.size())) {
          failure = reply_too_large();
        }
        if (failure.is_error()) return false;
        ++examined;
        last_examined.assign(key);
        if (matches) found.push_back(Reply::bulk(key));
        return true;
      });
  if (failure.is_error()) return failure;
  return Reply::array({Reply::bulk(std::to_string(next)), Reply::array(std::move(found))});
}

Status parse_scan(Call& call, Request& request) {
  const auto options = parse_scan_options(call.args.subspan(1), call.limits, true);
  if (!options) return std::unexpected(options.error());
  request.numbers = {options->cursor, options->count};
  request.args = {options->pattern, options->type};
  return {};
}

bool scan_fits(const Request& request) { return request.numbers[1] > 0; }

// A client waits for a page of more keys before it is given the next one.
std::size_t values_of_scan(const Request& request) {
  constexpr std::int64_t kLargePage = 100;
  return request.numbers[1] > kLargePage ? RequestInfo::kWholeReply : 0;
}

// Some keys after a mark that is drawn: not evenly, but any key may be met.
Reply random_key(const Reading& reading, const Request& /*request*/) {
  constexpr std::uint64_t kMostAhead = 256;
  const Keyspace& keyspace = reading.keyspace;
  Random random = random_of(reading);
  const auto number = static_cast<std::uint32_t>(random.below(kMostMarks));
  std::uint64_t ahead = random.below(
      std::clamp<std::uint64_t>(keyspace.databases().keys[reading.database], 1, kMostAhead));
  std::optional<Bytes> chosen;
  bool enough = false;
  const auto choose = [&](BytesView key, const Record& record) {
    enough = !look(reading.budget, record, 0);
    if (enough) return false;
    if (record.due(reading.now)) return true;
    chosen = Bytes(key);
    if (ahead == 0) return false;
    --ahead;
    return true;
  };
  keyspace.scan(reading.partition(),
                keyspace.marks().first_from(reading.partition(), number).value_or(Bytes()), choose);
  // The first key follows the last one.
  if (!enough && (!chosen || ahead > 0)) keyspace.scan(reading.partition(), {}, choose);
  if (enough && (!chosen || keyspace.level() < kLongValuesLevel)) return too_many_records();
  if (!chosen) return Reply::nil();
  return Reply::bulk(reading.find(*chosen).key);  // which is counted, so that the next one differs
}

bool has_positive_number(const Request& request) { return request.numbers[0] > 0; }

// --- writes ---

Reply remove(const Writing& writing, const Request& request) {
  std::int64_t count = 0;
  for (const BytesView key : request.args) {
    if (writing.keyspace.erase(writing.find(key))) ++count;
  }
  return Reply::integer(count);
}

Reply flush(const Writing& writing, const Request& /*request*/) {
  if (writing.keyspace.flush(writing.database, writing.index.value())) return Reply::ok();
  return Reply::error("TRYAGAIN the keys of earlier flushes are still being erased");
}

Reply flush_all(const Writing& writing, const Request& /*request*/) {
  writing.keyspace.flush_all(writing.index.value());
  return Reply::ok();
}

Reply swap_databases(const Writing& writing, const Request& request) {
  writing.keyspace.swap_databases(static_cast<Database>(request.numbers[0]),
                                  static_cast<Database>(request.numbers[1]), writing.index.value());
  return Reply::ok();
}

bool swap_fits(const Request& request) {
  return is_database(request.numbers[0]) && is_database(request.numbers[1]);
}

Status parse_swap(Call& call, Request& request) {
  if (!parse_number(call.args[1])) return invalid_argument("ERR invalid first DB index");
  if (!parse_numbers(call.args.subspan(1), request))
    return invalid_argument("ERR invalid second DB index");
  return swap_fits(request) ? Status() : no_such_database();
}

Status parse_flush(Call& call, Request& request) {
  if (call.asker.level < kDatabasesLevel) request.operation = Operation::kFlush;  // there is one
  const Arguments options = call.args.subspan(1);
  const bool known =
      options.empty() || is_option(options[0], "ASYNC") || is_option(options[0], "SYNC");
  return known && options.size() <= 1 ? Status() : syntax_error();
}

constexpr OperationSpec kKeyspaceOperations[] = {
    {.number = Operation::kExists, .read = exists, .args = kManyKeys},
    {.number = Operation::kType, .read = type},
    {.number = Operation::kDbsize, .read = database_size, .args = kNoArgs},
    {.number = Operation::kKeys,
     .read = keys,
     .args = {1, 1, KeyPositions::kNone},
     .numbers = 1,
     .fits = has_positive_number,
     .values = whole_reply},
    {.number = Operation::kScan,
     .read = scan,
     .args = {2, 2, KeyPositions::kNone},
     .numbers = 2,
     .fits = scan_fits,
     .values = values_of_scan},
    {.number = Operation::kRandomKey, .read = random_key, .args = kNoArgs},
    {.number = Operation::kDelete, .write = remove, .path = direct, .args = kManyKeys},
    {.number = Operation::kFlush, .write = flush, .path = direct_alone, .args = kNoArgs},
    {.number = Operation::kFlushAll, .write = flush_all, .path = direct_alone, .args = kNoArgs},
    {.number = Operation::kSwapDatabases,
     .write = swap_databases,
     .path = direct,
     .args = kNoArgs,
     .numbers = 2,
     .fits = swap_fits},
};

constexpr DataCommand kKeyspaceRows[] = {
    {"dbsize", "", kReadonly | kFast | kKeyspace | kNoValue, "server", "The number of keys.",
     Operation::kDbsize},
    {"del", "key [key ...]", kWrite, "generic", "Deletes keys; how many there were.",
     Operation::kDelete},
    {"exists", "key [key ...]", kReadonly | kFast | kNoValue, "generic",
     "How many of the keys exist.", Operation::kExists},
    {"flushall", "[ASYNC|SYNC]", kWrite | kKeyspace | kDangerous, "server",
     "Deletes the keys of all databases.", Operation::kFlushAll, parse_flush},
    {"flushdb", "[ASYNC|SYNC]", kWrite | kKeyspace | kDangerous, "server",
     "Deletes all keys of the selected database.", Operation::kFlush, parse_flush},
    {"keys", "pattern", kReadonly | kDangerous, "generic",
     "The keys that match a pattern, in order.", Operation::kKeys, parse_keys},
    {"randomkey", "", kReadonly, "generic", "One of the keys.", Operation::kRandomKey},
    {"scan", "cursor [MATCH pattern] [COUNT count] [TYPE type]", kReadonly, "generic",
     "Iterates over the keys.", Operation::kScan, parse_scan},
    {"swapdb", "index1 index2", kWrite | kFast | kKeyspace | kDangerous, "server",
     "Exchanges the keys of two databases.", Operation::kSwapDatabases, parse_swap},
    {"touch", "key [key ...]", kReadonly | kFast | kNoValue, "generic",
     "How many of the keys exist.", Operation::kExists},
    {"type", "key", kReadonly | kFast | kNoValue, "generic", "The type of the value of a key.",
     Operation::kType},
    {"unlink", "key [key ...]", kWrite | kFast, "generic", "Deletes keys; how many there were.",
     Operation::kDelete},
};

}  // namespace

constinit const CommandFamily kKeyspaceCommands = {kKeyspaceRows, kKeyspaceOperations};

}  // namespace kvcluster::kv
