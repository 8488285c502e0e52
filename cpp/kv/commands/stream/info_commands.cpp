// XINFO and XPENDING, which inspect streams and consumer groups.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "kv/commands/command_table.hpp"
#include "kv/commands/stream/parsing.hpp"
#include "kv/commands/stream/replies.hpp"
#include "kv/error_line.hpp"
#include "kv/stream/group.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;
using InfoFields = std::vector<std::pair<Reply, Reply>>;

constexpr Operation kStreamInfoCode{19};
constexpr Operation kStreamFullInfoCode{168};
constexpr Operation kGroupInfoCode{169};
constexpr Operation kConsumerInfoCode{170};

// Charges the meter for a reply's scalar fields. Lists are appended later and charged separately.
InfoFields charged_fields(const ReadContext& context, InfoFields fields) {
  for (const auto& [name, value] : fields)
    context.meter().charge(memory_of(name) + memory_of(value));
  return fields;
}

Reply counter_or_nil(std::optional<std::uint64_t> counter) {
  return counter ? counter_reply(*counter) : Reply::nil();
}

std::int64_t idle_since(const ReadContext& context, std::int64_t time_ms) {
  return std::max<std::int64_t>(static_cast<std::int64_t>(context.ttl_now) - time_ms, 0);
}

// --- XINFO ---

template <Reply (*kDescribe)(const ReadContext&, const Request&, const Stream&)>
Reply xinfo(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (!lookup.live) return Reply::error(Bytes(kNoSuchKey));
  if (is_non_stream(lookup)) return wrong_type();
  return kDescribe(context, request, Stream(context.keyspace, lookup));
}

// Streams are not stored in a radix tree, but clients require the two radix-tree fields.
InfoFields stream_counters(const Stream& stream) {
  return {{Reply::bulk("length"), counter_reply(stream.size())},
          {Reply::bulk("radix-tree-keys"), counter_reply(stream.size())},
          {Reply::bulk("radix-tree-nodes"), counter_reply(stream.size())},
          {Reply::bulk("last-generated-id"), id_reply(stream.record().last_id)},
          {Reply::bulk("max-deleted-entry-id"), id_reply(stream.record().max_deleted_id)},
          {Reply::bulk("entries-added"), counter_reply(stream.record().added)},
          {Reply::bulk("recorded-first-entry-id"), id_reply(stream.first_id())}};
}

Reply describe_stream(const ReadContext& context, const Request& /*request*/,
                      const Stream& stream) {
  const auto entry_at = [&](std::uint64_t rank) {
    Reply entry = Reply::nil();
    if (stream.size() == 0) return entry;
    stream.visit({.first = rank, .count = 1}, [&](StreamId id, BytesView fields) {
      entry = stream_entry_reply(context.meter(), id, fields);
      return false;
    });
    return entry;
  };
  InfoFields report = stream_counters(stream);
  report.emplace_back(Reply::bulk("groups"), counter_reply(Group::count(stream)));
  report.emplace_back(Reply::bulk("first-entry"), entry_at(0));
  report.emplace_back(Reply::bulk("last-entry"), entry_at(stream.size() - 1));
  return Reply::map(std::move(report));
}

Reply describe_groups(const ReadContext& context, const Request& /*request*/,
                      const Stream& stream) {
  std::vector<Reply> rows;
  Group::visit_all(stream, [&](const Group& group) {
    rows.push_back(Reply::map(charged_fields(
        context, {{Reply::bulk("name"), Reply::bulk(group.name())},
                  {Reply::bulk("consumers"), counter_reply(group.consumer_count())},
                  {Reply::bulk("pending"), counter_reply(group.pending_count())},
                  {Reply::bulk("last-delivered-id"), id_reply(group.position().last_delivered)},
                  {Reply::bulk("entries-read"), counter_or_nil(group.position().entries_read)},
                  {Reply::bulk("lag"), counter_or_nil(group.lag())}})));
    return true;
  });
  return Reply::array(std::move(rows));
}

Reply describe_consumers(const ReadContext& context, const Request& request, const Stream& stream) {
  const Group group(stream, request.args[1]);
  if (!group.exists()) return no_such_group(request.args[0], group.name());
  std::vector<Reply> rows;
  group.visit_consumers([&](BytesView consumer, const ConsumerTimes& times) {
    const std::int64_t inactive_ms =
        times.active_at_ms ? idle_since(context, *times.active_at_ms) : -1;
    rows.push_back(Reply::map(charged_fields(
        context, {{Reply::bulk("name"), Reply::bulk(consumer)},
                  {Reply::bulk("pending"), counter_reply(group.pending_count(consumer))},
                  {Reply::bulk("idle"), Reply::integer(idle_since(context, times.seen_at_ms))},
                  {Reply::bulk("inactive"), Reply::integer(inactive_ms)}})));
    return true;
  });
  return Reply::array(std::move(rows));
}

Reply describe_pending_full(const ReadContext& context, const Group& group, Group::Owner owner,
                            std::uint64_t limit) {
  std::vector<Reply> rows;
  group.visit_pending(owner, {}, [&](const PendingEntry& entry) {
    std::vector<Reply> row = {id_reply(entry.id)};
    if (!owner) row.push_back(Reply::bulk(group.consumer_name(entry.consumer)));
    row.push_back(Reply::integer(entry.delivered_at_ms + context.wall_offset));
    row.push_back(counter_reply(entry.deliveries));
    rows.push_back(charged(context.meter(), Reply::array(std::move(row))));
    return rows.size() < limit;
  });
  return Reply::array(std::move(rows));
}

Reply describe_group_full(const ReadContext& context, const Group& group, std::uint64_t limit) {
  std::vector<Reply> consumers;
  group.visit_consumers([&](BytesView consumer, const ConsumerTimes& times) {
    const std::int64_t active_time =
        times.active_at_ms ? *times.active_at_ms + context.wall_offset : -1;
    InfoFields row = charged_fields(
        context,
        {{Reply::bulk("name"), Reply::bulk(consumer)},
         {Reply::bulk("seen-time"), Reply::integer(times.seen_at_ms + context.wall_offset)},
         {Reply::bulk("active-time"), Reply::integer(active_time)},
         {Reply::bulk("pel-count"), counter_reply(group.pending_count(consumer))}});
    row.emplace_back(Reply::bulk("pending"),
                     describe_pending_full(context, group, consumer, limit));
    consumers.push_back(Reply::map(std::move(row)));
    return true;
  });
  InfoFields report = charged_fields(
      context, {{Reply::bulk("name"), Reply::bulk(group.name())},
                {Reply::bulk("last-delivered-id"), id_reply(group.position().last_delivered)},
                {Reply::bulk("entries-read"), counter_or_nil(group.position().entries_read)},
                {Reply::bulk("lag"), counter_or_nil(group.lag())},
                {Reply::bulk("pel-count"), counter_reply(group.pending_count())}});
  report.emplace_back(Reply::bulk("pending"), describe_pending_full(context, group, {}, limit));
  report.emplace_back(Reply::bulk("consumers"), Reply::array(std::move(consumers)));
  return Reply::map(std::move(report));
}

Reply describe_stream_full(const ReadContext& context, const Request& request,
                           const Stream& stream) {
  const std::uint64_t limit =
      request.numbers[0] > 0 ? static_cast<std::uint64_t>(request.numbers[0]) : UINT64_MAX;
  InfoFields report = stream_counters(stream);
  report.emplace_back(Reply::bulk("entries"),
                      Reply::array(stream_entry_replies(
                          context.meter(), stream, {.count = std::min(limit, stream.size())})));
  std::vector<Reply> groups;
  Group::visit_all(stream, [&](const Group& group) {
    groups.push_back(describe_group_full(context, group, limit));
    return true;
  });
  report.emplace_back(Reply::bulk("groups"), Reply::array(std::move(groups)));
  return Reply::map(std::move(report));
}

constexpr DataSubcommand kXinfoSubcommands[] = {
    {"consumers", "<key> <group>", "Describe the consumers of a group.", 0, 4, kConsumerInfoCode},
    {"groups", "<key>", "Describe the consumer groups of a stream.", 0, 3, kGroupInfoCode},
    {"stream", "<key> [FULL [COUNT <count>]]", "Describe a stream.", 0, -3, kStreamInfoCode},
};

Status parse_xinfo(Call& call, Request& request) {
  constexpr std::int64_t kDefaultRows = 10;
  KV_TRY(parse_subcommand(call, "XINFO", kXinfoSubcommands, request));
  if (request.operation == kConsumerInfoCode) return {};
  if (call.args.size() <= 3) return {};
  const Arguments options = call.args.subspan(3);
  const bool has_count = options.size() == 3 && is_option(options[1], "COUNT");
  if (!is_option(options[0], "FULL") || (options.size() > 1 && !has_count)) {
    return subcommand_syntax_error("XINFO", call.args[1]);
  }
  request.operation = kStreamFullInfoCode;
  request.args.resize(1);
  if (has_count) KV_TRY(parse_numbers(options.last(1), request));
  if (!has_count || request.numbers[0] < 0) request.numbers[0] = kDefaultRows;
  return {};
}

// --- XPENDING ---

struct PendingQuery {
  bool summary = false;
  std::int64_t min_idle_ms = 0;
  IdRange range{};
  std::int64_t count = 0;
  Group::Owner owner{};
};

Result<PendingQuery> parse_xpending_options(Arguments args) {
  Arguments rest = args.subspan(2);
  PendingQuery query{.summary = rest.empty()};
  if (query.summary) return query;
  if (rest.size() > 2 && is_option(rest[0], "IDLE")) {
    KV_TRY(parse_into(query.min_idle_ms, parse_number(rest[1])));
    rest = rest.subspan(2);
  }
  if (rest.size() != 3 && rest.size() != 4) return syntax_error();
  KV_TRY(parse_into(query.count, parse_number(rest[2])));
  KV_TRY(parse_into(query.range, parse_id_range(rest[0], rest[1])));
  if (rest.size() == 4) query.owner = rest[3];
  return query;
}

Reply pending_summary(const ReadContext& context, const Group& group) {
  const auto [total, bounds, owners] = group.pending_summary();
  if (total == 0) {
    return Reply::array({Reply::integer(0), Reply::nil(), Reply::nil(), Reply::nil_array()});
  }
  std::vector<Reply> rows;
  rows.reserve(owners.size());
  for (const auto& [consumer, owned] : owners) {
    rows.push_back(charged(context.meter(),
                           array_of(Reply::bulk(consumer), Reply::bulk(std::to_string(owned)))));
  }
  return array_of(counter_reply(total), id_reply(bounds.first), id_reply(bounds.last),
                  Reply::array(std::move(rows)));
}

Reply xpending(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_non_stream(lookup)) return wrong_type();
  const Stream stream(context.keyspace, lookup);
  const Group group(stream, request.args[1]);
  if (!group.exists()) return no_such_key_or_group(request.args[0], group.name());
  const PendingQuery query = *parse_xpending_options(request.args);
  if (query.summary) return pending_summary(context, group);
  std::vector<Reply> rows;
  group.visit_pending(query.owner, query.range, [&](const PendingEntry& entry) {
    if (std::cmp_greater_equal(rows.size(), query.count)) return false;
    const std::int64_t idle_ms = idle_since(context, entry.delivered_at_ms);
    if (idle_ms < query.min_idle_ms) return true;
    rows.push_back(
        charged(context.meter(),
                array_of(id_reply(entry.id), Reply::bulk(group.consumer_name(entry.consumer)),
                         Reply::integer(idle_ms), counter_reply(entry.deliveries))));
    return true;
  });
  return Reply::array(std::move(rows));
}

}  // namespace

constexpr CommandFamily kStreamInfoCommands = {
    {{.code = kStreamInfoCode, .read = xinfo<describe_stream>},
     {with_subcommands<kXinfoSubcommands, DataCommand>(
         {"xinfo", "CONSUMERS|GROUPS|STREAM key [group|FULL] [COUNT count]", kReadonly, "stream",
          "Describes a stream, its groups, or the consumers of a group.", parse_xinfo})}},
    // number: maximum entries per list, or 0 for all
    {{.code = kStreamFullInfoCode, .read = xinfo<describe_stream_full>, .number_count = 1}},
    {{.code = kGroupInfoCode, .read = xinfo<describe_groups>}},
    {{.code = kConsumerInfoCode, .read = xinfo<describe_consumers>, .args = kKeyAndValue}},
    {{.code = Operation{171},
      .read = xpending,
      .args = kKeyAndValues,
      .validate = has_valid_raw_args<parse_xpending_options>},
     {{"xpending", "key group [[IDLE milliseconds] start end count [consumer]]", kReadonly,
       "stream", "Lists a consumer group's delivered but unacknowledged entries.",
       parse_raw_args<parse_xpending_options>}}},
};

}  // namespace kvcluster::kv
