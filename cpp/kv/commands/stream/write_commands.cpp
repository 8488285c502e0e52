// XADD, XTRIM, XDEL and XSETID.
#include <algorithm>
#include <utility>

#include "base/codec.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/stream/parsing.hpp"
#include "kv/commands/stream/replies.hpp"
#include "kv/commands/stream/write_options.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// --- XTRIM ---

// An approximate trim removes only whole blocks of entries, as Redis does by default. Most appends
// to a capped stream therefore do not touch its oldest pages.
std::uint64_t approximate_trim_count(const Stream& stream, std::uint64_t excess,
                                     const StreamTrim& options) {
  constexpr std::uint64_t kBlockEntries = 100;
  const std::uint64_t limit = options.limit.value_or(100 * kBlockEntries);
  if (limit > 0) excess = std::min(excess, limit);
  if (excess == stream.size()) return excess;
  const std::uint64_t already_removed = stream.record().added - stream.size();
  return excess - std::min(excess, (already_removed + excess) % kBlockEntries);
}

// Returns the number of entries to remove from the start of the stream.
std::uint64_t trim_count(const Stream& stream, const StreamTrim& options) {
  std::uint64_t kept = stream.size();
  if (options.max_length) kept = std::min(kept, *options.max_length);
  if (options.min_id) kept = stream.ranks({.first = *options.min_id}).count;
  const std::uint64_t excess = stream.size() - kept;
  return options.approximate ? approximate_trim_count(stream, excess, options) : excess;
}

Reply xtrim(const WriteContext& context, const Request& request) {
  const Slot slot = context.find(request.args[0]);
  if (is_non_stream(slot)) return wrong_type();
  MutableStream stream(context, slot);
  const std::uint64_t excess = trim_count(stream, *parse_xtrim_options(request.args));
  stream.erase_oldest(excess);
  stream.save();
  return counter_reply(excess);
}

// --- XADD ---

std::unexpected<Error> ids_exhausted() {
  return invalid_argument(
      "ERR The stream has exhausted the last possible ID, unable to add more items");
}

Result<StreamId> next_entry_id(const WriteContext& context, const StreamRecord& stream,
                               const StreamAdd& options) {
  const StreamId last = stream.last_id;
  const auto min_id = last.next();
  if (!min_id) return ids_exhausted();
  if (!options.ms) {
    const auto wall_ms =
        std::max<std::int64_t>(static_cast<std::int64_t>(context.time()) + context.wall_offset, 0);
    return std::max(*min_id, StreamId{.ms = static_cast<std::uint64_t>(wall_ms)});
  }
  const std::uint64_t first_free = *options.ms == min_id->ms ? min_id->sequence : 0;
  const StreamId id{.ms = *options.ms, .sequence = options.sequence.value_or(first_free)};
  if (id > last) return id;
  return invalid_argument(
      "ERR The ID specified in XADD is equal or smaller than the target stream top item");
}

Reply xadd(const WriteContext& context, const Request& request) {
  const BytesView key = request.args[0];
  const StreamAdd options = *parse_xadd_options(request.args);
  const Slot slot = context.find(key);
  if (is_non_stream(slot)) return wrong_type();
  if (!slot.live && !options.creates_stream) return Reply::nil();
  MutableStream stream(context, slot);
  const auto id = next_entry_id(context, stream.record(), options);
  if (!id) return Reply::error(id.error().context);
  Bytes fields;
  Encoder encoder(fields);
  for (const BytesView arg : options.fields) encoder.bytes(arg);
  stream.append(*id, fields);
  stream.erase_oldest(trim_count(stream, options.trim));
  stream.save();
  context.keyspace.events().stream_entry_added(key, *id, fields);
  return id_reply(*id);
}

// --- XDEL, XSETID ---

Status check_xdel(Arguments args) { return check_stream_ids(args.subspan(1)); }

Reply xdel(const WriteContext& context, const Request& request) {
  const Slot slot = context.find(request.args[0]);
  if (is_non_stream(slot)) return wrong_type();
  const Arguments ids = Arguments(request.args).subspan(1);
  MutableStream stream(context, slot);
  std::uint64_t erased = 0;
  for (const BytesView id : ids) {
    if (stream.erase(*parse_stream_id(id))) ++erased;
  }
  stream.save();
  return counter_reply(erased);
}

Reply xsetid(const WriteContext& context, const Request& request) {
  const Slot slot = context.find(request.args[0]);
  if (!slot.live) return Reply::error(Bytes(kNoSuchKey));
  if (is_non_stream(slot)) return wrong_type();
  const StreamCounters requested = *parse_xsetid_options(request.args);
  MutableStream stream(context, slot);
  if (stream.ranks(IdRange::after(requested.last_id)).count > 0) {
    return Reply::error(
        "ERR The ID specified in XSETID is smaller than the target stream top item");
  }
  const std::uint64_t added = requested.added.value_or(stream.record().added);
  if (added < stream.size()) {
    return Reply::error(
        "ERR The entries_added specified in XSETID is smaller than the target stream length");
  }
  const bool keep_max_deleted_id = requested.max_deleted_id == StreamId();
  stream.set_counters(
      requested.last_id, added,
      keep_max_deleted_id ? stream.record().max_deleted_id : requested.max_deleted_id);
  stream.save();
  return Reply::ok();
}

constexpr OperationSpec kStreamWriteOperations[] = {
    {.operation = Operation::kStreamAdd,
     .write = xadd,
     .write_path = direct,
     .args = kKeyAndValues,
     .validate = has_valid_raw_args<parse_xadd_options>},
    {.operation = Operation::kStreamTrim,
     .write = xtrim,
     .write_path = direct,
     .args = kKeyAndValues,
     .validate = has_valid_raw_args<parse_xtrim_options>},
    {.operation = Operation::kStreamDelete,
     .write = xdel,
     .write_path = direct,
     .args = kKeyAndValues,
     .validate = has_valid_raw_args<check_xdel>},
    {.operation = Operation::kStreamSetId,
     .write = xsetid,
     .write_path = direct,
     .args = kKeyAndValues,
     .validate = has_valid_raw_args<parse_xsetid_options>},
};

constexpr DataCommand kStreamWriteCommandTable[] = {
    {"xadd",
     "key [NOMKSTREAM] [MAXLEN [=|~] count|MINID [=|~] id] *|id field value [field value ...]",
     kWrite | kDenyOom | kFast, "stream", "Appends an entry to a stream and returns its ID.",
     Operation::kStreamAdd, parse_raw_args<parse_xadd_options>},
    {"xdel", "key id [id ...]", kWrite | kFast, "stream",
     "Deletes entries from a stream. Returns the number deleted.", Operation::kStreamDelete,
     parse_raw_args<check_xdel>},
    {"xsetid", "key id [ENTRIESADDED count] [MAXDELETEDID id]", kWrite | kDenyOom | kFast, "stream",
     "Sets the last generated ID of a stream.", Operation::kStreamSetId,
     parse_raw_args<parse_xsetid_options>},
    {"xtrim", "key MAXLEN|MINID [=|~] threshold", kWrite, "stream",
     "Deletes the oldest entries from a stream. Returns the number deleted.",
     Operation::kStreamTrim, parse_raw_args<parse_xtrim_options>},
};

}  // namespace

constinit const CommandFamily kStreamWriteCommands = {kStreamWriteCommandTable,
                                                      kStreamWriteOperations};

}  // namespace kvcluster::kv
