// XCLAIM and XAUTOCLAIM, which transfer pending entries to another consumer.
#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/integer.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/stream/parsing.hpp"
#include "kv/commands/stream/replies.hpp"
#include "kv/stream/group.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// --- arguments: key group consumer min-idle-time ... ---

struct ClaimOptions {
  std::int64_t min_idle_ms = 0;
  bool only_ids = false;
  // XCLAIM
  std::vector<StreamId> ids{};
  std::int64_t idle_ms = 0;
  std::optional<std::int64_t> wall_time_ms{};  // overrides idle_ms
  std::int64_t deliveries = -1;                // RETRYCOUNT, or negative if not given
  bool force = false;
  StreamId last_delivered{};
  // XAUTOCLAIM
  IdRange range{};
  std::int64_t count = 100;
};

Result<std::int64_t> parse_claim_number(BytesView text, BytesView arg_name,
                                        BytesView command = "XCLAIM") {
  if (const auto number = parse_integer(text)) return *number;
  return invalid_argument(fmt::format("ERR Invalid {} argument for {}", arg_name, command));
}

std::unexpected<Error> unknown_claim_option(BytesView name) {
  return invalid_argument(fmt::format("ERR Unrecognized XCLAIM option '{}'", name.substr(0, 128)));
}

// Parses the option name and value at the front of `rest`.
Status parse_claim_value(Arguments rest, ClaimOptions& options) {
  const BytesView name = rest[0];
  if (rest.size() < 2) return unknown_claim_option(name);
  if (is_option(name, "IDLE")) {
    options.wall_time_ms.reset();
    return parse_into(options.idle_ms, parse_claim_number(rest[1], "IDLE option"));
  }
  if (is_option(name, "TIME")) {
    return parse_into(options.wall_time_ms, parse_claim_number(rest[1], "TIME option"));
  }
  if (is_option(name, "RETRYCOUNT")) {
    return parse_into(options.deliveries, parse_claim_number(rest[1], "RETRYCOUNT option"));
  }
  if (!is_option(name, "LASTID")) return unknown_claim_option(name);
  return parse_into(options.last_delivered, parse_stream_id(rest[1]));
}

Result<ClaimOptions> parse_xclaim_options(Arguments args) {
  ClaimOptions options;
  KV_TRY(parse_into(options.min_idle_ms, parse_claim_number(args[3], "min-idle-time")));
  for (const BytesView text : args.subspan(4)) {
    const auto id = parse_stream_id(text);
    if (!id) break;
    options.ids.push_back(*id);
  }
  for (std::size_t i = 4 + options.ids.size(); i < args.size(); ++i) {
    if (is_option(args[i], "FORCE")) {
      options.force = true;
    } else if (is_option(args[i], "JUSTID")) {
      options.only_ids = true;
    } else {
      KV_TRY(parse_claim_value(args.subspan(i), options));
      ++i;
    }
  }
  return options;
}

Result<ClaimOptions> parse_xautoclaim_options(Arguments args) {
  constexpr std::int64_t kMaxClaimCount = INT64_MAX / 16;  // as in Redis
  ClaimOptions options;
  KV_TRY(
      parse_into(options.min_idle_ms, parse_claim_number(args[3], "min-idle-time", "XAUTOCLAIM")));
  KV_TRY(parse_into(options.range, parse_id_range(args[4], "+")));
  for (std::size_t i = 5; i < args.size(); ++i) {
    if (is_option(args[i], "JUSTID")) {
      options.only_ids = true;
      continue;
    }
    if (!is_option(args[i], "COUNT") || i + 1 == args.size()) return syntax_error();
    options.count = parse_integer(args[++i]).value_or(0);
    if (options.count < 1 || options.count > kMaxClaimCount)
      return invalid_argument("ERR COUNT must be > 0");
  }
  return options;
}

// --- claiming ---

// Executes one XCLAIM or XAUTOCLAIM command.
class Claim {
 public:
  Claim(const WriteContext& context, const KeyLookup& lookup, Arguments args, ClaimOptions options)
      : context_(context),
        stream_(context, lookup),
        group_(stream_, args[1]),
        consumer_(args[2]),
        options_(std::move(options)),
        now_ms_(static_cast<std::int64_t>(context.time())) {}

  [[nodiscard]] bool has_group() const { return group_.exists(); }

  Reply claim_ids() {
    if (options_.last_delivered > group_.position().last_delivered) advance_group();
    for (const StreamId id : options_.ids) {
      const auto entry = group_.pending(id);
      if (entry ? is_claimable(*entry) : options_.force)
        claim_entry(entry.value_or(PendingEntry{.id = id}));
    }
    save();
    return Reply::array(std::move(claimed_));
  }

  Reply auto_claim() {
    constexpr std::int64_t kAttemptsPerClaim = 10;
    std::int64_t attempts = options_.count * kAttemptsPerClaim;
    std::vector<PendingEntry> claimable;
    StreamId cursor;
    group_.visit_pending({}, options_.range, [&](const PendingEntry& entry) {
      const bool keep_scanning = attempts-- > 0 && std::ssize(claimable) < options_.count;
      if (keep_scanning && is_claimable(entry)) metered_push(context_.meter(), claimable, entry);
      if (!keep_scanning) cursor = entry.id;
      return keep_scanning;
    });
    for (const PendingEntry& entry : claimable) claim_entry(entry);
    save();
    return array_of(id_reply(cursor), Reply::array(std::move(claimed_)),
                    Reply::array(std::move(deleted_)));
  }

 private:
  void advance_group() {
    // Redis 7.0 propagates XREADGROUP as one XCLAIM per entry, without the group's read counter.
    if (context_.is_import() && options_.ids.size() == 1 &&
        options_.ids[0] == options_.last_delivered)
      return group_.advance_past(options_.ids);
    group_.set_position({.last_delivered = options_.last_delivered,
                         .entries_read = group_.position().entries_read});
  }

  void save() {
    if (owner_ == ConsumerId::kNone) group_.touch_consumer(consumer_, {.seen_at_ms = now_ms_});
    stream_.save();
  }

  [[nodiscard]] bool is_claimable(const PendingEntry& entry) const {
    return now_ms_ - entry.delivered_at_ms >= options_.min_idle_ms || !stream_.fields_of(entry.id);
  }

  // A time in the future or before 1970 is replaced with the current time.
  [[nodiscard]] std::int64_t delivery_time_ms() const {
    const std::int64_t wall_ms = now_ms_ + context_.wall_offset;
    const std::int64_t requested_ms = options_.wall_time_ms.value_or(options_.idle_ms);
    if (requested_ms < 0 || requested_ms > wall_ms) return now_ms_;
    return options_.wall_time_ms ? requested_ms - context_.wall_offset : now_ms_ - requested_ms;
  }

  // Claims an entry. If it was deleted from the stream, removes it from the pending list instead.
  void claim_entry(PendingEntry entry) {
    Meter& meter = context_.meter();
    const auto fields = stream_.fields_of(entry.id);
    // An import must be able to recreate the pending entry of a deleted message.
    const bool recreates = context_.is_import() && entry.consumer == ConsumerId::kNone;
    if (!fields && !recreates) {
      if (group_.acknowledge(entry.id)) deleted_.push_back(meter.bulk(entry.id.text()));
      return;
    }
    claimed_.push_back(options_.only_ids || !fields ? meter.bulk(entry.id.text())
                                                    : stream_entry_reply(meter, entry.id, *fields));
    if (owner_ == ConsumerId::kNone) {
      owner_ = group_.touch_consumer(consumer_, {.seen_at_ms = now_ms_, .active_at_ms = now_ms_});
    }
    entry.consumer = owner_;
    entry.delivered_at_ms = delivery_time_ms();
    if (!options_.only_ids) ++entry.deliveries;
    if (options_.deliveries >= 0)
      entry.deliveries = static_cast<std::uint64_t>(options_.deliveries);
    group_.set_pending(entry);
  }

  const WriteContext& context_;
  MutableStream stream_;
  MutableGroup group_;
  BytesView consumer_;
  ConsumerId owner_ = ConsumerId::kNone;  // set by the first claimed entry
  ClaimOptions options_;
  std::int64_t now_ms_;
  std::vector<Reply> claimed_;
  std::vector<Reply> deleted_;
};

template <auto kParseArgs, Reply (Claim::*kRun)()>
Reply run_claim(const WriteContext& context, const Request& request) {
  const KeyLookup lookup = context.find(request.args[0]);
  if (is_non_stream(lookup)) return wrong_type();
  Claim claim(context, lookup, request.args, *kParseArgs(request.args));
  if (!claim.has_group()) return no_such_key_or_group(request.args[0], request.args[1]);
  return (claim.*kRun)();
}

}  // namespace

constexpr CommandFamily kStreamClaimCommands = {
    {{.code = Operation{114},
      .write = run_claim<parse_xclaim_options, &Claim::claim_ids>,
      .args = {5, kAnyCount, KeyPositions::kFirst},
      .validate = has_valid_raw_args<parse_xclaim_options>},
     {{"xclaim",
       "key group consumer min-idle-time id [id ...] [IDLE milliseconds] [TIME "
       "unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]",
       kWrite | kReadWrite | kFast, "stream", "Transfers pending entries to another consumer.",
       parse_raw_args<parse_xclaim_options>}}},
    {{.code = Operation{115},
      .write = run_claim<parse_xautoclaim_options, &Claim::auto_claim>,
      .args = {5, kAnyCount, KeyPositions::kFirst},
      .validate = has_valid_raw_args<parse_xautoclaim_options>},
     {{"xautoclaim", "key group consumer min-idle-time start [COUNT count] [JUSTID]",
       kWrite | kReadWrite | kFast | kDeletes, "stream",
       "Finds idle pending entries and transfers them to a consumer.",
       parse_raw_args<parse_xautoclaim_options>}}},
};

}  // namespace kvcluster::kv
