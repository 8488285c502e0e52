// SLOWLOG and LATENCY.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "base/integer.hpp"
#include "frontend/commands/handlers.hpp"
#include "frontend/local_limits.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

constexpr std::size_t kUnlimitedArgs = SIZE_MAX;

struct StatsSubcommand {
  BytesView name;
  std::size_t min_args;  // excluding the command and subcommand
  std::size_t max_args;
  Reply (*run)(const CommandCall&, Statistics&);
};

Reply run_stats_subcommand(std::span<const StatsSubcommand> subcommands, BytesView command,
                           const CommandCall& call, Statistics& stats) {
  const std::size_t arg_count = call.args.size() - 2;
  for (const StatsSubcommand& subcommand : subcommands) {
    if (!equals_ignoring_case(call.args[1], subcommand.name)) continue;
    const Bytes name = fmt::format("{}|{}", kv::lower_case(command), subcommand.name);
    if (arg_count < subcommand.min_args || arg_count > subcommand.max_args)
      return wrong_arity(name);
    if (subcommand.name == "reset" && call.client.transaction.active())
      return forbidden_in_transaction(name);
    return subcommand.run(call, stats);
  }
  return unknown_subcommand(command, call.args[1], names_of(subcommands));
}

// --- SLOWLOG ---

Reply slowlog_get(const CommandCall& call, Statistics& stats) {
  const auto count = parse_integer(call.args.size() > 2 ? call.args[2] : "10");
  if (!count || *count < -1) return Reply::error("ERR count should be greater than or equal to -1");
  const SlowLog& log = stats.slow_log;
  return log.newest(*count == -1 ? log.size() : static_cast<std::size_t>(*count));
}

Reply slowlog_len(const CommandCall& /*call*/, Statistics& stats) {
  return Reply::integer(std::ssize(stats.slow_log));
}

Reply slowlog_reset(const CommandCall& /*call*/, Statistics& stats) {
  stats.slow_log.clear();
  return Reply::ok();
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

}  // namespace

Reply run_slowlog(const CommandCall& call, Statistics& stats) {
  static constexpr StatsSubcommand kSubcommands[] = {
      {"get", 0, 1, slowlog_get},
      {"len", 0, 0, slowlog_len},
      {"reset", 0, 0, slowlog_reset},
  };
  return run_stats_subcommand(kSubcommands, "SLOWLOG", call, stats);
}

Reply run_latency(const CommandCall& call, Statistics& stats) {
  static constexpr StatsSubcommand kSubcommands[] = {
      {"doctor", 0, 0, latency_doctor},
      {"histogram", 0, kUnlimitedArgs, latency_histogram},
      {"history", 1, 1, latency_history},
      {"latest", 0, 0, latency_latest},
      {"reset", 0, kUnlimitedArgs, latency_reset},
  };
  return run_stats_subcommand(kSubcommands, "LATENCY", call, stats);
}

}  // namespace kvcluster::frontend
