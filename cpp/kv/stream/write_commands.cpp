// XADD, XTRIM, XDEL and XSETID.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/codec.hpp"
#include "kv/command_table.hpp"
#include "kv/error_line.hpp"
#include "kv/stream/legacy_options.hpp"
#include "kv/stream/parsing.hpp"
#include "kv/stream/replies.hpp"
#include "kv/stream/write_options.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// --- XTRIM ---

// An approximate trim takes whole blocks of messages, as Redis does by default. So most additions
// to a capped stream leave its oldest pages alone.
std::uint64_t approximate_excess(const Stream& stream, std::uint64_t excess,
                                 const StreamTrim& options) {
  constexpr std::uint64_t kBlockMessages = 100;
  const std::uint64_t limit = options.limit.value_or(100 * kBlockMessages);
  if (stream.is_legacy()) return std::min(excess, legacy_trim_step(limit));
  if (limit > 0) excess = std::min(excess, limit);
  if (excess == stream.size()) return excess;
  const std::uint64_t gone = stream.record().added - stream.size();
  return excess - std::min(excess, (gone + excess) % kBlockMessages);
}

// How many of the oldest messages are to go.
std::uint64_t excess_of(const Stream& stream, const StreamTrim& options) {
  std::uint64_t kept = stream.size();
  if (options.max_length) kept = std::min(kept, *options.max_length);
  if (options.min_id) kept = stream.ranks({.first = *options.min_id}).count;
  const std::uint64_t excess = stream.size() - kept;
  return options.approximate ? approximate_excess(stream, excess, options) : excess;
}

Reply xtrim(const Writing& writing, const Request& request) {
  const Slot slot = writing.find(request.args[0]);
  if (is_other_than_stream(slot)) return wrong_type();
  const bool legacy = request.operation == Operation::kStreamTrim;
  ChangingStream stream(writing, slot);
  const std::uint64_t excess =
      excess_of(stream, legacy ? legacy_trim_options(request) : *xtrim_options(request.args));
  stream.erase_oldest(excess);
  stream.save();
  return counter_reply(excess);
}

// --- XADD ---

std::unexpected<Error> ids_exhausted() {
  return invalid_argument(
      "ERR The stream has exhausted the last possible ID, unable to add more items");
}

// A client that counts messages with "0-*" or "0-n" need not know that this stream writes "n-0".
Result<StreamId> next_numbered_id(StreamId last, const StreamAdd& options) {
  if (last.ms == UINT64_MAX) return ids_exhausted();
  const StreamId next{.ms = last.ms + 1};
  const bool is_next = options.ms.value_or(0) == 0
                           ? options.sequence.value_or(next.ms) == next.ms
                           : options.ms == next.ms && options.sequence.value_or(0) == 0;
  if (is_next) return next;
  return invalid_argument(
      fmt::format("ERR the next id of this stream is {}: ids are contiguous, so XADD takes '*' "
                  "or exactly that one",
                  next.text()));
}

Result<StreamId> next_message_id(const Writing& writing, const StreamRecord& stream,
                                 const StreamAdd& options) {
  const StreamId last = stream.last_id;
  if (stream.numbered) return next_numbered_id(last, options);
  const auto lowest = last.next();
  if (!lowest) return ids_exhausted();
  if (!options.ms) {
    const auto wall_ms =
        std::max<std::int64_t>(static_cast<std::int64_t>(writing.now) + writing.wall_ahead, 0);
    return std::max(*lowest, StreamId{.ms = static_cast<std::uint64_t>(wall_ms)});
  }
  const std::uint64_t first_free = *options.ms == lowest->ms ? lowest->sequence : 0;
  const StreamId id{.ms = *options.ms, .sequence = options.sequence.value_or(first_free)};
  if (id > last) return id;
  return invalid_argument(
      "ERR The ID specified in XADD is equal or smaller than the target stream top item");
}

Reply add_message(const Writing& writing, BytesView key, const StreamAdd& options,
                  RecordType type_if_new) {
  const Slot slot = writing.find(key);
  if (is_other_than_stream(slot)) return wrong_type();
  if (!slot.live && !options.creates_stream) return Reply::nil();
  ChangingStream stream(writing, slot, type_if_new);
  const auto id = next_message_id(writing, stream.record(), options);
  if (!id) return Reply::error(id.error().context);
  Bytes fields;
  Encoder encoder(fields);
  for (const BytesView word : options.fields) encoder.bytes(word);
  stream.append(*id, fields);
  stream.erase_oldest(excess_of(stream, options.trim));
  stream.save();
  writing.keyspace.announce_message(key, *id, fields);
  return id_reply(*id);
}

Reply xadd(const Writing& writing, const Request& request) {
  return add_message(writing, request.args[0], *xadd_options(request.args),
                     RecordType::kPagedStream);
}

Reply legacy_xadd(const Writing& writing, const Request& request) {
  StreamAdd options = legacy_add_options(request);
  // A node that lags behind an upgrade may send this to a stream that counts with 0-n.
  const Slot slot = writing.find(request.args[0]);
  const bool is_paged = slot.live && slot.record.type == RecordType::kPagedStream;
  if (is_paged && decode_stream(slot.record).last_id.ms == 0) {
    options.sequence = std::exchange(options.ms, 0U);
  }
  return add_message(writing, request.args[0], options, RecordType::kStream);
}

Status parse_xadd(Call& call, Request& request) {
  StreamAdd options;
  KV_TRY(parse_into(options, xadd_options(call.args.subspan(1))));
  KV_TRY(check_message_size(options.fields, call.limits));
  return parse_as_given(call, request);
}

// --- XDEL, XSETID ---

Status check_xdel(Arguments words) { return check_stream_ids(words.subspan(1)); }

Reply xdel(const Writing& writing, const Request& request) {
  const Slot slot = writing.find(request.args[0]);
  if (is_other_than_stream(slot)) return wrong_type();
  const Arguments ids = Arguments(request.args).subspan(1);
  if (!may_change(writing.budget, ids.size())) return too_many_items();
  ChangingStream stream(writing, slot);
  if (!stream.convert()) return too_long_to_convert();
  std::uint64_t erased = 0;
  for (const BytesView id : ids) {
    if (stream.erase(*parse_stream_id(id))) ++erased;
  }
  stream.save();
  return counter_reply(erased);
}

Reply xsetid(const Writing& writing, const Request& request) {
  const Slot slot = writing.find(request.args[0]);
  if (!slot.live) return Reply::error(Bytes(kNoSuchKey));
  if (is_other_than_stream(slot)) return wrong_type();
  const StreamCounters asked = *xsetid_options(request.args);
  ChangingStream stream(writing, slot);
  if (stream.ranks(IdRange::after(asked.last_id)).count > 0) {
    return Reply::error(
        "ERR The ID specified in XSETID is smaller than the target stream top item");
  }
  const std::uint64_t added = asked.added.value_or(stream.record().added);
  if (added < stream.size()) {
    return Reply::error(
        "ERR The entries_added specified in XSETID is smaller than the target stream length");
  }
  if (!stream.convert()) return too_long_to_convert();
  const bool stays = asked.max_deleted_id == StreamId();
  stream.set_counters(asked.last_id, added,
                      stays ? stream.record().max_deleted_id : asked.max_deleted_id);
  stream.save();
  return Reply::ok();
}

constexpr std::uint8_t kLegacyTrimFlags = flag::kTrim | flag::kTrimSome | flag::kTrimOne;

constexpr OperationSpec kStreamWriteOperations[] = {
    {.number = Operation::kMessageAdd,
     .write = xadd,
     .path = direct,
     .args = kKeyAndValues,
     .fits = words_fit<xadd_options>},
    {.number = Operation::kMessageTrim,
     .write = xtrim,
     .args = kKeyAndValues,
     .fits = words_fit<xtrim_options>},
    {.number = Operation::kMessageDelete,
     .write = xdel,
     .path = direct,
     .args = kKeyAndValues,
     .fits = words_fit<check_xdel>},
    {.number = Operation::kStreamSetId,
     .write = xsetid,
     .path = direct,
     .args = kKeyAndValues,
     .fits = words_fit<xsetid_options>},
    {.number = Operation::kStreamAdd,
     .write = legacy_xadd,
     .args = {3, kAnyCount, KeyPositions::kFirst},
     .numbers = 2,
     .flags = kLegacyTrimFlags | flag::kIfPresent,
     .fits = legacy_add_fits},
    {.number = Operation::kStreamTrim,
     .write = xtrim,
     .numbers = 2,
     .flags = kLegacyTrimFlags,
     .fits = legacy_trim_fits},
};

constexpr DataCommand kStreamWriteRows[] = {
    {"xadd",
     "key [NOMKSTREAM] [MAXLEN [=|~] count|MINID [=|~] id] *|id field value [field value ...]",
     kWrite | kDenyOom | kFast, "stream", "Adds a message to a stream; its id.",
     Operation::kStreamAdd, parse_by_level<parse_legacy_add, parse_xadd, Operation::kMessageAdd>},
    {"xdel", "key id [id ...]", kWrite | kFast, "stream",
     "Deletes messages of a stream; how many there were.", Operation::kMessageDelete,
     parse_words<check_xdel>},
    {"xsetid", "key id [ENTRIESADDED count] [MAXDELETEDID id]", kWrite | kDenyOom | kFast, "stream",
     "Sets the last id of a stream.", Operation::kStreamSetId, parse_words<xsetid_options>},
    {"xtrim", "key MAXLEN|MINID [=|~] threshold", kWrite, "stream",
     "Deletes the oldest messages of a stream; how many that were.", Operation::kStreamTrim,
     parse_by_level<parse_legacy_trim, parse_words<xtrim_options>, Operation::kMessageTrim>},
};

}  // namespace

constinit const CommandFamily kStreamWriteCommands = {kStreamWriteRows, kStreamWriteOperations};

}  // namespace kvcluster::kv
