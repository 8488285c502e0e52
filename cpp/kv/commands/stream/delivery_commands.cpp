// XREADGROUP and XACK: entry delivery and acknowledgment in consumer groups.
#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/integer.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/stream/parsing.hpp"
#include "kv/commands/stream/read_options.hpp"
#include "kv/commands/stream/replies.hpp"
#include "kv/stream/group.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// Returns the cluster time from which CLAIM takes the entry. Requires: the request has CLAIM.
std::int64_t claimable_at(const PendingEntry& entry, const GroupRead& options) {
  return saturated_add(entry.delivered_at_ms, options.min_idle_ms.value());
}

// Executes one XREADGROUP command across all of its streams.
class GroupDelivery {
 public:
  GroupDelivery(const WriteContext& context, const Request& request)
      : context_(context),
        request_(request),
        options_(*decode_group_read(request)),
        now_ms_(static_cast<std::int64_t>(context.time())),
        meter_(context.meter()) {}

  Reply run() {
    if (auto error = check_groups()) return *std::move(error);
    for (std::size_t i = 0; i < options_.after.size(); ++i) {
      read_stream(request_.args[i], options_.after[i]);
    }
    return replies_.empty() ? Reply::nil_array() : Reply::map_of_pairs(std::move(replies_));
  }

 private:
  // Checks all streams before delivering anything, so that an error reply never hides a delivery.
  [[nodiscard]] std::optional<Reply> check_groups() const {
    for (const BytesView key : Arguments(request_.args).first(options_.after.size())) {
      const KeyLookup lookup = context_.find(key);
      if (is_non_stream(lookup)) return wrong_type();
      const Stream stream(context_.keyspace, lookup);
      if (Group(stream, options_.group).exists()) continue;
      return no_such_key_or_group(key, options_.group, " in XREADGROUP with GROUP option");
    }
    return std::nullopt;
  }

  void read_stream(BytesView key, std::optional<StreamId> after) {
    MutableStream stream(context_, context_.find(key));
    MutableGroup group(stream, options_.group);
    const std::vector<PendingEntry> idle =
        !after && options_.min_idle_ms ? find_idle(stream, group) : std::vector<PendingEntry>();
    const bool delivers_new =
        !after && group.unread().count > 0 && std::ssize(idle) < request_.numbers[0];
    ConsumerTimes times{.seen_at_ms = now_ms_};
    if (!idle.empty() || (delivers_new && !request_.has(flag::kNoAck)))
      times.active_at_ms = now_ms_;
    const ConsumerId consumer = group.touch_consumer(options_.consumer, times);
    // A read of pending entries includes the stream in the reply even if none are pending.
    if (!after && !delivers_new && idle.empty()) return stream.save();
    std::vector<Reply> entries =
        after ? redeliver(stream, group, *after) : claim(stream, group, consumer, idle);
    if (delivers_new) deliver_new(stream, group, consumer, entries);
    stream.save();
    replies_.emplace_back(meter_.bulk(key), Reply::array(std::move(entries)));
  }

  // Returns the entries to claim, longest idle first. As in Redis, deleted entries stay pending.
  // They leave the time index, so that later reads need not skip them.
  std::vector<PendingEntry> find_idle(const Stream& stream, MutableGroup& group) {
    group.create_time_index();
    std::vector<PendingEntry> idle;
    std::vector<PendingEntry> deleted;
    group.visit_pending_by_time([&](const PendingEntry& entry) {
      if (claimable_at(entry, options_) > now_ms_) return false;
      metered_push(meter_, stream.fields_of(entry.id) ? idle : deleted, entry);
      return std::ssize(idle) < request_.numbers[0];
    });
    for (const PendingEntry& entry : deleted) group.remove_from_time_index(entry);
    return idle;
  }

  // With CLAIM, each entry also reports its idle time and its earlier deliveries.
  Reply entry_reply(StreamId id, BytesView fields, std::int64_t idle_ms = 0,
                    std::uint64_t deliveries = 0) {
    Reply reply = stream_entry_reply(meter_, id, fields);
    if (!options_.min_idle_ms) return reply;
    meter_.charge(2 * sizeof(Reply));
    std::vector<Reply>& items = std::get<Array>(reply.value).items;
    items.insert(items.end(), {Reply::integer(idle_ms), counter_reply(deliveries)});
    return reply;
  }

  std::vector<Reply> claim(const Stream& stream, MutableGroup& group, ConsumerId consumer,
                           std::span<const PendingEntry> idle) {
    std::vector<Reply> entries;
    for (const PendingEntry& entry : idle) {
      entries.push_back(entry_reply(entry.id, stream.fields_of(entry.id).value(),
                                    now_ms_ - entry.delivered_at_ms, entry.deliveries));
      const auto deliveries = std::min<std::uint64_t>(entry.deliveries + 1, INT64_MAX);
      group.set_pending({entry.id, consumer, now_ms_, deliveries});
    }
    return entries;
  }

  void deliver_new(const Stream& stream, MutableGroup& group, ConsumerId consumer,
                   std::vector<Reply>& entries) {
    std::vector<StreamId> ids;
    stream.visit(group.unread(), [&](StreamId id, BytesView fields) {
      entries.push_back(entry_reply(id, fields));
      metered_push(meter_, ids, id);
      return std::ssize(entries) < request_.numbers[0];
    });
    group.advance_past(ids);
    if (request_.has(flag::kNoAck)) return;
    for (const StreamId id : ids) {
      group.set_pending({.id = id, .consumer = consumer, .delivered_at_ms = now_ms_});
    }
  }

  std::vector<Reply> redeliver(const Stream& stream, MutableGroup& group, StreamId after) {
    std::vector<Reply> entries;
    std::vector<PendingEntry> delivered;
    group.visit_pending(options_.consumer, IdRange::after(after), [&](const PendingEntry& entry) {
      const BytesView fields = stream.fields_of(entry.id).value_or(BytesView());
      entries.push_back(stream_entry_reply(meter_, entry.id, fields));
      if (!fields.empty()) metered_push(meter_, delivered, entry);
      return std::ssize(entries) < request_.numbers[0];
    });
    for (PendingEntry& entry : delivered) {
      entry.delivered_at_ms = now_ms_;
      ++entry.deliveries;
      group.set_pending(entry);
    }
    return entries;
  }

  const WriteContext& context_;
  const Request& request_;
  GroupRead options_;
  std::int64_t now_ms_;
  Meter& meter_;
  std::vector<std::pair<Reply, Reply>> replies_;
};

Reply xreadgroup(const WriteContext& context, const Request& request) {
  return GroupDelivery(context, request).run();
}

std::optional<WallMillis> group_read_ready_at(const ReadContext& context, const Request& request) {
  const GroupRead options = *decode_group_read(request);
  std::optional<WallMillis> earliest;
  for (std::size_t i = 0; i < options.after.size(); ++i) {
    const KeyLookup lookup = context.find(request.args[i]);
    if (options.after[i] || is_non_stream(lookup)) return context.now;
    const Stream stream(context.keyspace, lookup);
    const Group group(stream, options.group);
    if (!group.exists() || group.unread().count > 0) return context.now;
    if (!options.min_idle_ms) continue;
    if (!group.has_time_index()) return context.now;
    group.visit_pending_by_time([&](const PendingEntry& entry) {
      const auto time =
          static_cast<WallMillis>(std::max<std::int64_t>(claimable_at(entry, options), 0));
      if (time < earliest.value_or(kMaxTimeMs)) earliest = time;
      return false;
    });
  }
  return earliest;
}

bool is_valid_xreadgroup(const Request& request) { return decode_group_read(request).has_value(); }

Status check_xack(Arguments args) { return check_stream_ids(args.subspan(2)); }

Reply xack(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_non_stream(lookup)) return wrong_type();
  MutableStream stream(context, lookup);
  MutableGroup group(stream, request.args[1]);
  if (!group.exists()) return Reply::integer(0);
  const Arguments ids = Arguments(request.args).subspan(2);
  std::uint64_t acknowledged = 0;
  for (const BytesView id : ids) {
    if (group.acknowledge(*parse_stream_id(id))) ++acknowledged;
  }
  stream.save();
  return counter_reply(acknowledged);
}

}  // namespace

constexpr CommandFamily kStreamDeliveryCommands = {
    {{.code = kGroupReadCode,
      .write = xreadgroup,
      .args = {2, kAnyCount, KeyPositions::kAllButLast},
      .number_count = 1,
      .allowed_flags = flag::kClaim | flag::kNoAck,
      .validate = is_valid_xreadgroup,
      .ready_at = group_read_ready_at,
      .level = since<kSecondLevel, flag::kClaim>},
     {{"xreadgroup",
       "GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM milliseconds] [NOACK] "
       "STREAMS key [key ...] id [id ...]",
       kWrite | kReadWrite | kBlocking | kMovableKeys, "stream",
       "Reads new or pending entries as a member of a consumer group.", parse_xreadgroup}}},
    {{.code = Operation{113},
      .write = xack,
      .write_path = direct,
      .args = {3, kAnyCount, KeyPositions::kFirst},
      .validate = has_valid_raw_args<check_xack>},
     {{"xack", "key group id [id ...]", kWrite | kFast, "stream",
       "Acknowledges pending entries in a consumer group. Returns the number acknowledged.",
       parse_raw_args<check_xack>}}},
};

}  // namespace kvcluster::kv
