// XINFO and XPENDING: what a stream and its groups look like.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "kv/command_table.hpp"
#include "kv/error_line.hpp"
#include "kv/stream/group.hpp"
#include "kv/stream/parsing.hpp"
#include "kv/stream/replies.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;
using InfoFields = std::vector<std::pair<Reply, Reply>>;

// The rows of a report. It is complete, or an error: a part would be taken for the whole.
class ReportRows {
 public:
  explicit ReportRows(ReplyBudget& budget) : budget_(budget) {}

  // Each returns false once the report has failed. A row that is an error fails it.
  bool skip() {
    fits_ = fits_ && budget_.look();
    return fits_;
  }
  bool add(Reply row) {
    constexpr std::size_t kWorkOfARow = 4;
    fits_ = fits_ && !row.is_error() && budget_.look(kWorkOfARow) && budget_.take(memory_of(row));
    rows_.push_back(std::move(row));
    return fits_;
  }

  [[nodiscard]] std::uint64_t size() const { return rows_.size(); }
  Reply finish() { return fits_ ? Reply::array(std::move(rows_)) : too_many_items(); }

 private:
  ReplyBudget& budget_;
  std::vector<Reply> rows_;
  bool fits_ = true;
};

Reply map_or_error(InfoFields fields) {
  for (const auto& [name, value] : fields) {
    if (value.is_error()) return value;
  }
  return Reply::map(std::move(fields));
}

Reply counter_or_nil(std::optional<std::uint64_t> counter) {
  return counter ? counter_reply(*counter) : Reply::nil();
}

std::int64_t idle_since(const Reading& reading, std::int64_t time_ms) {
  return std::max<std::int64_t>(static_cast<std::int64_t>(reading.shown_now) - time_ms, 0);
}

// --- XINFO ---

template <Reply (*kDescribe)(const Reading&, const Request&, const Stream&)>
Reply xinfo(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (!slot.live) return Reply::error(Bytes(kNoSuchKey));
  if (is_other_than_stream(slot)) return wrong_type();
  return kDescribe(reading, request, Stream(reading.keyspace, slot));
}

// There is no radix tree here, but clients require its two fields.
InfoFields stream_counters(const Stream& stream) {
  return {{Reply::bulk("length"), counter_reply(stream.size())},
          {Reply::bulk("radix-tree-keys"), counter_reply(stream.size())},
          {Reply::bulk("radix-tree-nodes"), counter_reply(stream.size())},
          {Reply::bulk("last-generated-id"), id_reply(stream.record().last_id)},
          {Reply::bulk("max-deleted-entry-id"), id_reply(stream.record().max_deleted_id)},
          {Reply::bulk("entries-added"), counter_reply(stream.record().added)},
          {Reply::bulk("recorded-first-entry-id"), id_reply(stream.first_id())}};
}

Reply describe_stream(const Reading& reading, const Request& /*request*/, const Stream& stream) {
  const auto message_at = [&](std::uint64_t rank) {
    Reply message = Reply::nil();
    if (stream.size() == 0) return message;
    stream.visit({.first = rank, .count = 1}, [&](StreamId id, BytesView fields) {
      const std::size_t bytes = message_reply_bytes(fields, reading.budget);
      if (reading.budget.take(bytes)) message = message_reply(id, fields);
      return false;
    });
    return message;
  };
  InfoFields report = stream_counters(stream);
  report.emplace_back(Reply::bulk("groups"), counter_reply(Group::count(stream)));
  report.emplace_back(Reply::bulk("first-entry"), message_at(0));
  report.emplace_back(Reply::bulk("last-entry"), message_at(stream.size() - 1));
  return Reply::map(std::move(report));
}

Reply describe_groups(const Reading& reading, const Request& /*request*/, const Stream& stream) {
  ReportRows rows(reading.budget);
  Group::visit_all(stream, [&](const Group& group) {
    return rows.add(
        Reply::map({{Reply::bulk("name"), Reply::bulk(group.name())},
                    {Reply::bulk("consumers"), counter_reply(group.consumer_count())},
                    {Reply::bulk("pending"), counter_reply(group.pending_count())},
                    {Reply::bulk("last-delivered-id"), id_reply(group.position().last_delivered)},
                    {Reply::bulk("entries-read"), counter_or_nil(group.position().read)},
                    {Reply::bulk("lag"), counter_or_nil(group.lag())}}));
  });
  return rows.finish();
}

Reply describe_consumers(const Reading& reading, const Request& request, const Stream& stream) {
  const Group group(stream, request.args[1]);
  if (!group.exists()) return no_such_group(request.args[0], group.name());
  ReportRows rows(reading.budget);
  group.visit_consumers([&](BytesView consumer, std::int64_t seen_at_ms) {
    return rows.add(
        Reply::map({{Reply::bulk("name"), Reply::bulk(consumer)},
                    {Reply::bulk("pending"), counter_reply(group.pending_count(consumer))},
                    {Reply::bulk("idle"), Reply::integer(idle_since(reading, seen_at_ms))}}));
  });
  return rows.finish();
}

Reply pending_in_full(const Reading& reading, const Group& group, Group::Owner owner,
                      std::uint64_t most) {
  ReportRows rows(reading.budget);
  group.visit_pending(owner, {}, [&](const PendingMessage& message) {
    std::vector<Reply> row = {id_reply(message.id)};
    if (!owner) row.push_back(Reply::bulk(message.consumer));
    row.push_back(Reply::integer(message.delivered_at_ms + reading.wall_ahead));
    row.push_back(counter_reply(message.deliveries));
    return rows.add(Reply::array(std::move(row))) && rows.size() < most;
  });
  return rows.finish();
}

Reply group_in_full(const Reading& reading, const Group& group, std::uint64_t most) {
  ReportRows consumers(reading.budget);
  group.visit_consumers([&](BytesView consumer, std::int64_t seen_at_ms) {
    return consumers.add(
        map_or_error({{Reply::bulk("name"), Reply::bulk(consumer)},
                      {Reply::bulk("seen-time"), Reply::integer(seen_at_ms + reading.wall_ahead)},
                      {Reply::bulk("pel-count"), counter_reply(group.pending_count(consumer))},
                      {Reply::bulk("pending"), pending_in_full(reading, group, consumer, most)}}));
  });
  return map_or_error(
      {{Reply::bulk("name"), Reply::bulk(group.name())},
       {Reply::bulk("last-delivered-id"), id_reply(group.position().last_delivered)},
       {Reply::bulk("entries-read"), counter_or_nil(group.position().read)},
       {Reply::bulk("lag"), counter_or_nil(group.lag())},
       {Reply::bulk("pel-count"), counter_reply(group.pending_count())},
       {Reply::bulk("pending"), pending_in_full(reading, group, {}, most)},
       {Reply::bulk("consumers"), consumers.finish()}});
}

Reply describe_in_full(const Reading& reading, const Request& request, const Stream& stream) {
  const std::uint64_t most =
      request.numbers[0] > 0 ? static_cast<std::uint64_t>(request.numbers[0]) : UINT64_MAX;
  InfoFields report = stream_counters(stream);
  report.emplace_back(
      Reply::bulk("entries"),
      messages_reply(stream, {.count = std::min(most, stream.size())}, reading.budget));
  ReportRows groups(reading.budget);
  Group::visit_all(
      stream, [&](const Group& group) { return groups.add(group_in_full(reading, group, most)); });
  report.emplace_back(Reply::bulk("groups"), groups.finish());
  return map_or_error(std::move(report));
}

Reply xinfo_help(const Reading& /*reading*/, const Request& /*request*/) {
  return Reply::array({
      Reply::simple("XINFO <subcommand> [<arg> ...]. Subcommands are:"),
      Reply::simple("CONSUMERS <key> <group>"),
      Reply::simple("GROUPS <key>"),
      Reply::simple("STREAM <key> [FULL [COUNT <count>]]"),
  });
}

constexpr StreamSubcommand kXinfoSubcommands[] = {
    {"consumers", 4, Operation::kConsumerInfo},
    {"groups", 3, Operation::kGroupInfo},
    {"help", 2, Operation::kStreamInfoHelp},
    {"stream", -3, Operation::kStreamInfo},
};

Status parse_xinfo(Call& call, Request& request) {
  constexpr std::int64_t kDefaultRows = 10;
  KV_TRY(parse_stream_subcommand(call, "XINFO", kXinfoSubcommands, request));
  if (request.operation == Operation::kConsumerInfo) return check_group_names(call.args.last(1));
  if (call.args.size() <= 3) return {};
  const Arguments options = call.args.subspan(3);
  const bool counted = options.size() == 3 && is_option(options[1], "COUNT");
  if (!is_option(options[0], "FULL") || (options.size() > 1 && !counted)) {
    return subcommand_syntax_error("XINFO", call.args[1]);
  }
  request.operation = Operation::kStreamFullInfo;
  request.args.resize(1);
  if (counted) KV_TRY(parse_numbers(options.last(1), request));
  if (!counted || request.numbers[0] < 0) request.numbers[0] = kDefaultRows;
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

Result<PendingQuery> xpending_options(Arguments words) {
  KV_TRY(check_group_names(words.subspan(1, 1)));
  Arguments rest = words.subspan(2);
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

Reply pending_summary(const Reading& reading, const Group& group) {
  const std::uint64_t total = group.pending_count();
  if (total == 0) {
    return Reply::array({Reply::integer(0), Reply::nil(), Reply::nil(), Reply::nil_array()});
  }
  ReportRows rows(reading.budget);
  group.visit_consumers([&](BytesView consumer, std::int64_t /*seen_at_ms*/) {
    const std::uint64_t owned = group.pending_count(consumer);
    if (owned == 0) return rows.skip();
    return rows.add(Reply::array({Reply::bulk(consumer), Reply::bulk(std::to_string(owned))}));
  });
  Reply consumers = rows.finish();
  if (consumers.is_error()) return consumers;
  const IdRange ends = group.pending_ends();
  return Reply::array(
      {counter_reply(total), id_reply(ends.first), id_reply(ends.last), std::move(consumers)});
}

Reply xpending(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (is_other_than_stream(slot)) return wrong_type();
  const Stream stream(reading.keyspace, slot);
  const Group group(stream, request.args[1]);
  if (!group.exists()) return no_such_key_or_group(request.args[0], group.name());
  const PendingQuery query = *xpending_options(request.args);
  if (query.summary) return pending_summary(reading, group);
  ReportRows rows(reading.budget);
  group.visit_pending(query.owner, query.range, [&](const PendingMessage& message) {
    if (std::cmp_greater_equal(rows.size(), query.count)) return false;
    const std::int64_t idle_ms = idle_since(reading, message.delivered_at_ms);
    if (idle_ms < query.min_idle_ms) return rows.skip();
    return rows.add(Reply::array({id_reply(message.id), Reply::bulk(message.consumer),
                                  Reply::integer(idle_ms), counter_reply(message.deliveries)}));
  });
  return rows.finish();
}

std::size_t first_and_last(const Request& /*request*/) { return 2; }

constexpr OperationSpec kStreamInfoOperations[] = {
    {.number = Operation::kStreamInfo, .read = xinfo<describe_stream>, .values = first_and_last},
    {.number = Operation::kStreamFullInfo,
     .read = xinfo<describe_in_full>,
     .numbers = 1,
     .values = whole_reply},
    {.number = Operation::kGroupInfo, .read = xinfo<describe_groups>, .values = whole_reply},
    {.number = Operation::kConsumerInfo,
     .read = xinfo<describe_consumers>,
     .args = kKeyAndValue,
     .values = whole_reply},
    {.number = Operation::kStreamInfoHelp, .read = xinfo_help, .args = kNoArgs},
    {.number = Operation::kGroupPending,
     .read = xpending,
     .args = kKeyAndValues,
     .fits = words_fit<xpending_options>,
     .values = whole_reply},
};

constexpr DataCommand kStreamInfoRows[] = {
    {"xinfo", "CONSUMERS|GROUPS|STREAM key [group|FULL] [COUNT count]", kReadonly, "stream",
     "Describes a stream, its groups, or the consumers of a group.", Operation::kStreamInfo,
     parse_xinfo},
    {"xpending", "key group [[IDLE milliseconds] start end count [consumer]]", kReadonly, "stream",
     "The messages that a group has delivered and nobody has acknowledged.",
     Operation::kGroupPending, parse_words<xpending_options>},
};

}  // namespace

constinit const CommandFamily kStreamInfoCommands = {kStreamInfoRows, kStreamInfoOperations};

}  // namespace kvcluster::kv
