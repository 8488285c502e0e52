// XLEN, XRANGE, XREVRANGE and XREAD.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kv/command_table.hpp"
#include "kv/stream/parsing.hpp"
#include "kv/stream/read_options.hpp"
#include "kv/stream/replies.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

Reply xlen(const Reading& reading, const Request& request) {
  const Slot slot = reading.find(request.args[0]);
  if (is_other_than_stream(slot)) return wrong_type();
  return counter_reply(Stream(reading.keyspace, slot).size());
}

// --- XRANGE, XREVRANGE ---

Reply xrange(const Reading& reading, const Request& request) {
  const IdRange ids = *parse_id_range(request.args[1], request.args[2]);
  const std::int64_t most = request.numbers[0];
  const Slot slot = reading.find(request.args[0]);
  if (is_other_than_stream(slot)) return wrong_type();
  if (most == 0 && slot.live) return Reply::nil_array();
  const Stream stream(reading.keyspace, slot);
  Part ranks = stream.ranks(ids);
  const auto limit = static_cast<std::uint64_t>(most);
  if (ranks.count > limit) {
    // A client that gave no count would take a part for the whole.
    if (!request.has(flag::kRangeLimited)) {
      return Reply::error(fmt::format("ERR more than {} messages: give a COUNT", most));
    }
    if (request.has(flag::kReverse)) ranks.first += ranks.count - limit;
    ranks.count = limit;
  }
  Reply reply = messages_reply(stream, ranks, reading.budget);
  auto* const messages = std::get_if<Array>(&reply.value);
  if (messages != nullptr && request.has(flag::kReverse)) std::ranges::reverse(messages->items);
  return reply;
}

Status parse_xrange(Call& call, Request& request) {
  const Arguments args = call.args;
  request.args = {args[1], args[2], args[3]};
  if (request.has(flag::kReverse)) std::swap(request.args[1], request.args[2]);
  const auto ids = parse_id_range(request.args[1], request.args[2]);
  if (!ids) return std::unexpected(ids.error());
  auto most = static_cast<std::int64_t>(call.limits.max_range_items);
  for (std::size_t at = 4; at < args.size(); at += 2) {
    if (at + 1 == args.size() || !is_option(args[at], "COUNT")) return syntax_error();
    KV_TRY(parse_into(most, parse_number(args[at + 1])));
    request.flags |= flag::kRangeLimited;
  }
  request.numbers[0] = std::max<std::int64_t>(most, 0);
  return {};
}

bool xrange_fits(const Request& request) {
  return request.numbers[0] >= 0 && parse_id_range(request.args[1], request.args[2]).has_value();
}

// --- XREAD ---

std::vector<Reply> messages_after(const Stream& stream, StreamId after, std::int64_t most,
                                  MessagePage& page) {
  std::vector<Reply> messages;
  if (after >= stream.record().last_id) return messages;
  stream.visit(stream.ranks(IdRange::after(after)), [&](StreamId id, BytesView fields) {
    if (!page.take(fields)) return false;
    messages.push_back(message_reply(id, fields));
    return std::ssize(messages) < most;
  });
  return messages;
}

Reply xread(const Reading& reading, const Request& request) {
  std::vector<std::pair<Reply, Reply>> found;
  std::vector<Reply> positions = {counter_reply(reading.index.value())};
  MessagePage page(reading.budget);
  for (std::size_t i = 0; i < request.args.size() && !page.full(); i += 2) {
    const BytesView key = request.args[i];
    const Slot slot = reading.find(key);
    if (is_other_than_stream(slot)) {
      if (request.has(flag::kResumed)) continue;
      return wrong_type();
    }
    const Stream stream(reading.keyspace, slot);
    const BytesView position = request.args[i + 1];
    const StreamId after = position == "$" ? stream.record().last_id : *parse_stream_id(position);
    positions.push_back(counter_reply(after.ms));
    positions.push_back(counter_reply(after.sequence));
    std::vector<Reply> messages = messages_after(stream, after, request.numbers[0], page);
    if (!messages.empty()) found.emplace_back(Reply::bulk(key), Reply::array(std::move(messages)));
  }
  if (page.failed()) return reply_too_large();
  if (!found.empty()) return Reply::map_of_pairs(std::move(found));
  return request.has(flag::kReadPositions) ? Reply::array(std::move(positions))
                                           : Reply::nil_array();
}

constexpr RequestArgs kKeysAndPositions = {2, 2 * kMaxReadStreams, KeyPositions::kEverySecond};

constexpr OperationSpec kStreamReadOperations[] = {
    {.number = Operation::kStreamLength, .read = xlen},
    {.number = Operation::kMessageRange,
     .read = xrange,
     .args = {3, 3, KeyPositions::kFirst},
     .numbers = 1,
     .flags = flag::kRangeLimited | flag::kReverse,
     .fits = xrange_fits,
     .values = whole_reply},
    {.number = Operation::kMessageRead,
     .read = xread,
     .args = kKeysAndPositions,
     .numbers = 1,
     .flags = flag::kReadPositions | flag::kResumed,
     .fits = xread_fits,
     .values = whole_reply},
};

constexpr DataCommand kStreamReadRows[] = {
    {"xlen", "key", kReadonly | kFast | kNoValue, "stream", "How many messages a stream holds.",
     Operation::kStreamLength},
    {"xrange", "key start end [COUNT count]", kReadonly, "stream",
     "The messages of a stream from one id to another.", Operation::kMessageRange, parse_xrange},
    {"xread", "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]",
     kReadonly | kBlocking | kMovableKeys, "stream",
     "The messages of streams after an id each; may wait for one.", Operation::kMessageRead,
     parse_xread},
    {"xrevrange", "key end start [COUNT count]", kReadonly, "stream",
     "The messages of a stream from one id back to another.", Operation::kMessageRange,
     parse_xrange, flag::kReverse},
};

}  // namespace

constinit const CommandFamily kStreamReadCommands = {kStreamReadRows, kStreamReadOperations};

}  // namespace kvcluster::kv
