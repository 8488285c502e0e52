// SLOWLOG and LATENCY.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>
#include <vector>

#include "base/integer.hpp"
#include "frontend/admin/admin_commands.hpp"
#include "frontend/admin/peer_queries.hpp"
#include "frontend/local_limits.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

// --- SLOWLOG ---

HandlerResult slowlog_get(const CommandCall& call, Statistics& stats, Presence& presence) {
  if (call.args.size() > 3) return wrong_arity("slowlog|get");
  const auto count = parse_integer(call.args.size() > 2 ? call.args[2] : "10");
  if (!count || *count < -1) return Reply::error("ERR count should be greater than or equal to -1");
  const std::size_t limit =
      std::min(static_cast<std::size_t>(*count), call.options.slow_log_entries);
  const auto merge = [&own = stats.slow_log, limit](const Reply& answers) {
    SlowLog all;
    all.merge(own.encode(limit), limit);
    for (const Reply& answer : std::get<kv::Array>(answers.value).items) {
      if (const auto* log = std::get_if<kv::BulkString>(&answer.value))
        all.merge(log->bytes, limit);
    }
    return all.reply();
  };
  return query_peers(presence,
                     std::array<BytesView, 3>{kSlowlogQuery, "get", std::to_string(limit)}, merge);
}

HandlerResult slowlog_len(const CommandCall& call, Statistics& stats, Presence& presence) {
  const auto limit = static_cast<std::int64_t>(call.options.slow_log_entries);
  const auto add_up = [&own = stats.slow_log, limit](const Reply& answers) {
    std::int64_t total = std::ssize(own);
    for (const Reply& answer : std::get<kv::Array>(answers.value).items) {
      if (const auto* size = std::get_if<std::int64_t>(&answer.value))
        total += std::clamp<std::int64_t>(*size, 0, limit);
    }
    return Reply::integer(std::min(total, limit));
  };
  return query_peers(presence, std::array<BytesView, 2>{kSlowlogQuery, "len"}, add_up);
}

HandlerResult slowlog_reset(const CommandCall& /*call*/, Statistics& stats, Presence& presence) {
  stats.slow_log.clear();
  return query_peers(presence, std::array<BytesView, 2>{kSlowlogQuery, "reset"},
                     [](const Reply&) { return Reply::ok(); });
}

// --- LATENCY ---

Reply latency_doctor(const CommandCall& call, Statistics& stats) {
  const Bytes report = stats.latency_events.report();
  if (!report.empty()) return Reply::bulk(report);
  const auto ms = call.options.latency_threshold / std::chrono::milliseconds(1);
  if (ms > 0)
    return Reply::bulk(fmt::format("No latency spikes of {} ms or longer were recorded.\n", ms));
  return Reply::bulk(
      "Latency monitoring is disabled. Enable it with CONFIG SET latency-monitor-threshold "
      "<milliseconds>.\n");
}

// Returns a cumulative histogram. Empty buckets are omitted.
Reply histogram_reply(const CallCounts& counts) {
  std::vector<std::pair<Reply, Reply>> buckets;
  std::int64_t calls = 0;
  for (Duration bound(1); bound <= LatencyHistogram::kMaxDuration; bound *= 2) {
    const auto total = static_cast<std::int64_t>(counts.latencies.count_at_most(bound));
    if (total > std::exchange(calls, total))
      buckets.emplace_back(Reply::integer(bound.count()), Reply::integer(calls));
  }
  return Reply::map({{Reply::bulk("calls"), Reply::integer(calls)},
                     {Reply::bulk("histogram_usec"), Reply::map(std::move(buckets))}});
}

Reply command_histograms(const CommandCall& call, kv::Meter& meter, Statistics& stats) {
  const Args requested = call.args.subspan(2);
  std::vector<std::pair<Reply, Reply>> items;
  for (const auto& [name, entry] : stats.command_stats.all()) {
    meter.tick_bytes(requested.size_bytes());
    const auto matches = [qualified = BytesView(name)](BytesView arg) {
      return equals_ignoring_case(arg, qualified) ||
             equals_ignoring_case(arg, qualified.substr(0, qualified.find('|')));
    };
    if (entry.counts.calls > 0 && (requested.empty() || std::ranges::any_of(requested, matches))) {
      items.emplace_back(Reply::bulk(name), histogram_reply(entry.counts));
    }
  }
  return Reply::map(std::move(items));
}

Reply latency_histogram(const CommandCall& call, Statistics& stats) {
  return limited_reply(call.view,
                       [&](kv::Meter& meter) { return command_histograms(call, meter, stats); });
}

Reply latency_history(const CommandCall& call, Statistics& stats) {
  return stats.latency_events.history(call.args[2]);
}

Reply latency_latest(const CommandCall& /*call*/, Statistics& stats) {
  return stats.latency_events.latest();
}

Reply latency_reset(const CommandCall& call, Statistics& stats) {
  LatencyEvents& events = stats.latency_events;
  std::int64_t count = call.args.size() == 2 ? events.reset_all() : 0;
  for (const BytesView name : call.args.subspan(2)) count += events.reset(name);
  return Reply::integer(count);
}

constexpr LocalSubcommand kSlowlogSubcommands[] = {
    {"get", "[<count>]",
     "Return the newest <count> entries (default: 10, -1 for all). Each has an id, a timestamp, "
     "the execution time in microseconds, the command, and the client's address and name.",
     0, -2, handler<slowlog_get>},
    {"len", "", "Return the number of entries.", 0, 2, handler<slowlog_len>},
    {"reset", "", "Clear the slow log.", kNoMulti, 2, handler<slowlog_reset>},
};

constexpr LocalSubcommand kLatencySubcommands[] = {
    {"doctor", "", "Return a latency report with advice.", 0, 2, handler<latency_doctor>},
    {"histogram", "[<command> ...]",
     "Return cumulative latency histograms, with buckets of 1, 2, 4, ... microseconds.", 0, -2,
     handler<latency_histogram>},
    {"history", "<event>",
     "Return the timestamps and latencies (ms) of an event: command, eventloop or wal-sync.", 0, 3,
     handler<latency_history>},
    {"latest", "",
     "Return the latest timestamp, latest latency and maximum latency (ms) of each event.", 0, 2,
     handler<latency_latest>},
    {"reset", "[<event> ...]", "Clear the samples of the given events (default: all).", kNoMulti,
     -2, handler<latency_reset>},
};

}  // namespace

Reply answer_slowlog_query(SlowLog& log, Args args) {
  if (args.size() == 1 && args[0] == "len") return Reply::integer(std::ssize(log));
  if (args.size() == 1 && args[0] == "reset") {
    log.clear();
    return Reply::ok();
  }
  const auto count = args.size() == 2 && args[0] == "get" ? parse_integer(args[1]) : std::nullopt;
  if (!count || *count < 0) return Reply::error("ERR syntax error");
  return {kv::BulkString{log.encode(static_cast<std::size_t>(*count))}};
}

constexpr LocalFamily kStatsCommands = {
    kv::with_subcommands<kLatencySubcommands, LocalCommand>(
        {"latency", "DOCTOR|HISTOGRAM|HISTORY|LATEST|RESET [name [name ...]]", kAdmin, "server",
         "Reports this node's latency spikes and command latency histograms.",
         dispatch<kLatencySubcommands>, kQueue}),
    kv::with_subcommands<kSlowlogSubcommands, LocalCommand>(
        {"slowlog", "GET|LEN|RESET [count]", kAdmin, "server",
         "Reads or resets the log of slow commands of all reachable nodes.",
         dispatch<kSlowlogSubcommands>, kQueue}),
};

}  // namespace kvcluster::frontend
