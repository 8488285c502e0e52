#include "frontend/stats/command_recorder.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "frontend/routing.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/codec/script_trace.hpp"
#include "kv/commands/scripting/sha1.hpp"

namespace kvcluster::frontend {
namespace {

// Below this SLOWLOG threshold, the arguments of fast commands are kept too.
constexpr std::int64_t kKeepAllArgsThresholdUs = 1000;

bool is_slow(const settings::NodeOptions& options, Duration elapsed) {
  return options.slow_command_us >= 0 && elapsed.count() >= options.slow_command_us;
}

// Bounds the text that names a command in the log.
constexpr std::size_t kMaxCommandTextBytes = 256;

template <typename Visitor>
void visit_errors(const kv::Reply& reply, int depth, const Visitor& visit) {
  if (const auto* const error = std::get_if<kv::ErrorReply>(&reply.value)) {
    visit(error->text, reply.limit, depth);
  } else if (const auto* const array = std::get_if<kv::Array>(&reply.value)) {
    for (const kv::Reply& item : array->items) visit_errors(item, depth + 1, visit);
  }
}

Args without_session(Args args) {
  return args.size() > 3 && kv::equals_ignoring_case(args[0], "kv.once") ? args.subspan(3) : args;
}

// Returns the SHA-1 or the function name of the script that a command calls, or an empty string.
Bytes called_script(Args args) {
  if (args.size() < 2) return {};
  const auto is = [&](BytesView prefix) {
    return kv::equals_ignoring_case(args[0].substr(0, prefix.size()), prefix);
  };
  if (is("evalsha") || is("fcall")) return Bytes(args[1].substr(0, kMaxCommandTextBytes));
  return is("eval") ? kv::sha1_hex(args[1]) : Bytes();
}

// Examples: "set", "fcall my_function". Other arguments are omitted, because they may be secret.
Bytes command_text(Args args) {
  args = without_session(args);
  if (args.empty()) return {};
  const Bytes name = kv::lower_case(args[0].substr(0, kMaxCommandTextBytes));
  const Bytes script = called_script(args);
  return script.empty() ? name : name + " " + script;
}

}  // namespace

void CommandRecorder::begin_command(const kv::Command* command, Args args) {
  current_ = {.stats = command == nullptr ? nullptr : &stats_.command_stats.of(*command, args),
              .reply_number = queue_.next_number(),
              .was_in_transaction = client_.transaction.active()};
  if (!current_.was_in_transaction) queued_scripts_.clear();
  client_.last_command = command == nullptr ? BytesView("unknown") : current_.stats->name;
}

void CommandRecorder::record_failure(BytesView error, LimitKind limit) {
  current_.failed = true;
  count_error(error);
  if (limit != LimitKind::kNone) count_limit_hit(limit, error, std::nullopt);
}

void CommandRecorder::count_errors(const kv::Reply& reply, std::optional<std::uint64_t> id) {
  bool has_hit = false;  // a request counts once
  visit_errors(reply, 0, [&](BytesView error, LimitKind limit, int depth) {
    if (depth <= 1) count_error(error);
    if (limit != LimitKind::kNone && !std::exchange(has_hit, true))
      count_limit_hit(limit, error, id);
  });
}

void CommandRecorder::count_limit_hit(LimitKind limit, BytesView error,
                                      std::optional<std::uint64_t> id) {
  const Bytes command = id ? pending_command(*id) : command_text(args_);
  stats_.limit_hits.add(client_.hit(limit, error, command));
}

Bytes CommandRecorder::pending_command(std::uint64_t id) const {
  const auto found = command_texts_.find(queue_.full_number(id, kReplyNumberMask));
  if (found != command_texts_.end()) return found->second;
  const CommandStatsEntry* const stats = queue_.find(id, kReplyNumberMask)->stats;
  return stats == nullptr ? Bytes() : Bytes(stats->name.substr(0, stats->name.find('|')));
}

void CommandRecorder::count_error(BytesView text) {
  ++stats_.counters.errors;
  stats_.command_stats.add_error(text);
}

void CommandRecorder::end_command(Args args) {
  if (current_.stats == nullptr) return;
  CommandStatsEntry& stats = *current_.stats;
  const bool is_error = current_.failed;
  if (is_error && !current_.executed) {
    ++stats.counts.rejected;
    return;
  }
  ++stats_.counters.commands;
  if (!listeners_.monitors.connections.empty() && !stats.is_admin) {
    append_monitor_line(caller_of(view_, listeners_, client_).database, client_.address, args);
  }
  if (ReplyQueue::PendingReply* const waiting = queue_.pending_at(current_.reply_number)) {
    waiting->stats = &stats;
    waiting->started_at = client_.last_used;
    if (waiting->is_script || without_session(args).size() < args.size())
      command_texts_[current_.reply_number] = command_text(args) + queued_scripts_;
    const std::int64_t slow_us = options_.slow_command_us;
    if (slow_us < 0 || (stats.is_fast && slow_us >= kKeepAllArgsThresholdUs)) return;
    const auto kept = kept_commands_.try_emplace(current_.reply_number, args, false).first;
    kept_command_bytes_ += kept->second.memory_bytes();
  } else if (current_.was_in_transaction && client_.transaction.active() && !is_error) {
    ++stats.counts.calls;  // queued; the time is attributed to EXEC
    if (queued_scripts_.size() >= kMaxCommandTextBytes) return;
    const Bytes script = called_script(args);
    if (!script.empty() && !queued_scripts_.contains(script)) queued_scripts_ += " " + script;
  } else {
    const Duration elapsed = view_.now() - client_.last_used;
    stats.counts.add(elapsed, is_error);
    stats_.record_latency(view_, LatencyEvent::kCommand, elapsed);
    if (is_slow(options_, elapsed)) log_slow(RedactedCommand(args, is_error), elapsed);
  }
}

void CommandRecorder::record_reply(std::uint64_t id, const ReplyQueue::PendingReply& waiting,
                                   bool is_error) {
  const Duration elapsed = std::max(stats_.replies_at - waiting.started_at, Duration::zero());
  waiting.stats->counts.add(elapsed, is_error);
  if (waiting.request_bytes > 0) {
    (waiting.is_write ? stats_.latencies.writes : stats_.latencies.reads).add(elapsed);
  }
  stats_.record_latency(view_, LatencyEvent::kCommand, elapsed);
  const std::uint64_t number = queue_.full_number(id, kReplyNumberMask);
  if (!command_texts_.empty()) command_texts_.erase(number);
  const auto kept = kept_commands_.find(number);
  if (kept != kept_commands_.end()) {
    kept_command_bytes_ -= kept->second.memory_bytes();
    if (is_slow(options_, elapsed)) log_slow(std::move(kept->second), elapsed);
    kept_commands_.erase(kept);
  } else if (is_slow(options_, elapsed) &&
             std::exchange(stats_.slow_replies_at, stats_.replies_at) != stats_.replies_at) {
    // Log one fast command per batch of replies. On a busy node, thousands are delayed together.
    log_slow(RedactedCommand::without_arguments(waiting.stats->name), elapsed);
  }
}

void CommandRecorder::record_script(const kv::ScriptTrace& trace) {
  if (listeners_.monitors.connections.empty() || (trace.flags & kv::flag::kTraceForMonitor) == 0)
    return;
  for (const auto& [database, args] : trace.commands) append_monitor_line(database, "lua", args);
  if (trace.omitted == 0) return;
  const Bytes summary = fmt::format("... ({} more commands)", trace.omitted);
  append_monitor_line(client_.database, "lua", std::array{BytesView(summary)});
}

void CommandRecorder::log_slow(RedactedCommand command, Duration elapsed) {
  stats_.slow_log.add({.completed_at = view_.wall(),
                       .elapsed = elapsed,
                       .command = std::move(command),
                       .address = client_.address,
                       .client_name = client_.name.substr(0, kMaxLoggedNameBytes)},
                      options_.slow_log_entries);
}

// Example: +1700000000.123000 [0 127.0.0.1:55555] "SET" "key" "value"
void CommandRecorder::append_monitor_line(kv::Database database, BytesView source, Args args) {
  const WallMillis now = view_.wall();
  Bytes& lines = listeners_.monitors.unsent_lines;
  lines += fmt::format("+{}.{:03}000 [{} {}]", now / 1000, now % 1000, database, source);
  append_quoted_args(args, lines);
  lines += "\r\n";
}

}  // namespace kvcluster::frontend
