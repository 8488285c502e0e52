// XLEN, XRANGE, XREVRANGE and XREAD.

#include <algorithm>
#include <utility>

#include "kv/commands/command_table.hpp"
#include "kv/commands/stream/parsing.hpp"
#include "kv/commands/stream/read_options.hpp"
#include "kv/commands/stream/replies.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

Reply xlen(const ReadContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_non_stream(lookup)) return wrong_type();
  return counter_reply(Stream(context.keyspace, lookup).size());
}

// --- XRANGE, XREVRANGE ---

Reply xrange(const ReadContext& context, const Request& request) {
  const IdRange ids = *parse_id_range(request.args[1], request.args[2]);
  const std::int64_t max_count = request.numbers[0];
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_non_stream(lookup)) return wrong_type();
  if (max_count == 0 && lookup.live) return Reply::nil_array();
  const Stream stream(context.keyspace, lookup);
  RankRange ranks = stream.ranks(ids);
  const auto limit = static_cast<std::uint64_t>(max_count);
  if (ranks.count > limit) {
    if (request.has(flag::kReverse)) ranks.first += ranks.count - limit;
    ranks.count = limit;
  }
  std::vector<Reply> entries = stream_entry_replies(context.meter(), stream, ranks);
  if (request.has(flag::kReverse)) std::ranges::reverse(entries);
  return Reply::array(std::move(entries));
}

Status parse_xrange(Call& call, Request& request) {
  const Arguments args = call.args;
  request.args = {args[1], args[2], args[3]};
  if (request.has(flag::kReverse)) std::swap(request.args[1], request.args[2]);
  const auto ids = parse_id_range(request.args[1], request.args[2]);
  if (!ids) return std::unexpected(ids.error());
  std::int64_t max_count = INT64_MAX;
  for (std::size_t pos = 4; pos < args.size(); pos += 2) {
    if (pos + 1 == args.size() || !is_option(args[pos], "COUNT")) return syntax_error();
    KV_TRY(parse_into(max_count, parse_number(args[pos + 1])));
  }
  request.numbers[0] = std::max<std::int64_t>(max_count, 0);
  return {};
}

bool is_valid_xrange(const Request& request) {
  return request.numbers[0] >= 0 && parse_id_range(request.args[1], request.args[2]).has_value();
}

// --- XREAD ---

Reply xread(const ReadContext& context, const Request& request) {
  std::vector<std::pair<Reply, Reply>> replies;
  std::vector<Reply> positions = {counter_reply(context.index.value())};
  Meter& meter = context.meter();
  for (std::size_t i = 0; i < request.args.size(); i += 2) {
    const BytesView key = request.args[i];
    const KeyLookup lookup = context.find(key);
    if (is_non_stream(lookup)) {
      if (request.has(flag::kResumed)) continue;
      return wrong_type();
    }
    const Stream stream(context.keyspace, lookup);
    const BytesView position = request.args[i + 1];
    const StreamId after =
        is_relative_position(position) ? stream.record().last_id : *parse_stream_id(position);
    metered_push(meter, positions, counter_reply(after.ms));
    metered_push(meter, positions, counter_reply(after.sequence));
    const bool reads_last = position == "+" && stream.size() > 0;
    if (!reads_last && after >= stream.record().last_id) continue;
    RankRange ranks = reads_last ? RankRange{.first = stream.size() - 1, .count = 1}
                                 : stream.ranks(IdRange::after(after));
    ranks.count = std::min(ranks.count, static_cast<std::uint64_t>(request.numbers[0]));
    if (ranks.count == 0) continue;
    replies.emplace_back(meter.bulk(key), Reply::array(stream_entry_replies(meter, stream, ranks)));
  }
  if (!replies.empty()) return Reply::map_of_pairs(std::move(replies));
  return request.has(flag::kReadPositions) ? Reply::array(std::move(positions))
                                           : Reply::nil_array();
}

}  // namespace

constexpr CommandFamily kStreamReadCommands = {
    {{.code = Operation{16}, .read = xlen},
     {{"xlen", "key", kReadonly | kFast | kMetadataOnly, "stream",
       "Returns the number of entries in a stream."}}},
    // number: limit; args: key, start, end
    {{.code = Operation{166},
      .read = xrange,
      .args = {3, 3, KeyPositions::kFirst},
      .number_count = 1,
      .allowed_flags = flag::kReverse,
      .validate = is_valid_xrange},
     {{"xrange", "key start end [COUNT count]", kReadonly, "stream",
       "Returns the stream entries in an ID range.", parse_xrange},
      {"xrevrange", "key end start [COUNT count]", kReadonly, "stream",
       "Returns the stream entries in an ID range, newest first.", parse_xrange, flag::kReverse}}},
    {{.code = Operation{167},
      .read = xread,
      .args = kPairs,
      .number_count = 1,
      .allowed_flags = flag::kReadPositions | flag::kResumed,
      .validate = is_valid_xread},
     {{"xread", "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]",
       kReadonly | kBlocking | kMovableKeys, "stream",
       "Returns the entries after a given ID in each stream. Can block until one arrives.",
       parse_xread}}},
};

}  // namespace kvcluster::kv
