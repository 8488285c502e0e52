#include "frontend/request/command_recorder.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "frontend/request/routing.hpp"
#include "frontend/stats/redacted_command.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/codec/script_trace.hpp"
#include "kv/commands/scripting/sha1.hpp"

namespace kvcluster::frontend {
namespace {

// SLOWLOG shows about as much of a transaction as of one long command.
constexpr std::size_t kMaxQueuedArgsBytes = 4096;
// An idle connection keeps a buffer of this size, which holds a typical pipeline.
constexpr std::size_t kMaxIdleArgsBytes = 4096;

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
  if (command != nullptr && command->has(kv::Command::kNodeLocal))
    current_.started_at = view_.now();
  if (!current_.was_in_transaction) {
    queued_scripts_.clear();
    queued_args_.clear();
  }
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
  const Duration elapsed = current_.started_at ? view_.now() - *current_.started_at : Duration{};
  if (ReplyQueue::PendingReply* const waiting = queue_.pending_at(current_.reply_number)) {
    waiting->stats = &stats;
    waiting->started_at = client_.last_used;
    if (waiting->is_script || without_session(args).size() < args.size())
      command_texts_[current_.reply_number] = command_text(args) + queued_scripts_;
    waiting->execution_time = elapsed;
    if (options_.slow_command_us < 0) return;
    waiting->saved_args = save_args(args, is_error);
    ++saved_commands_;
  } else if (current_.was_in_transaction && client_.transaction.active() && !is_error) {
    ++stats.counts.calls;  // queued; the time is attributed to EXEC
    if (queued_args_.size() < kMaxQueuedArgsBytes) append_logged_args(args, is_error, queued_args_);
    if (queued_scripts_.size() >= kMaxCommandTextBytes) return;
    const Bytes script = called_script(args);
    if (!script.empty() && !queued_scripts_.contains(script)) queued_scripts_ += " " + script;
  } else {
    const Duration latency =
        current_.started_at.value_or(client_.last_used) + elapsed - client_.last_used;
    stats.counts.add(elapsed, latency, is_error);
    stats_.record_latency(view_, LatencyEvent::kCommand, latency);
    if (!is_slow(options_, elapsed)) return;
    const std::size_t saved_bytes = saved_args_.size();
    log_slow(save_args(args, is_error), elapsed);
    saved_args_.resize(saved_bytes);
  }
}

void CommandRecorder::record_reply(std::uint64_t id, const ReplyQueue::PendingReply& waiting,
                                   bool is_error) {
  const Duration elapsed = std::max(stats_.replies_at - waiting.started_at, Duration::zero());
  waiting.stats->counts.add(waiting.execution_time, elapsed, is_error);
  if (waiting.request_bytes > 0) {
    (waiting.is_write ? stats_.latencies.writes : stats_.latencies.reads).add(elapsed);
    // A blocking command waits on purpose, and a query such as CLIENT LIST for the farthest peer.
    if (waiting.kind != ReplyKind::kBlocking &&
        (waiting.is_linearizable || !waiting.pauses_input)) {
      stats_.monitor.on_reply(waiting.is_write ? LatencyMonitor::kWrite : LatencyMonitor::kRead,
                              elapsed, waiting.execution_time, queue_.size());
    }
  }
  stats_.record_latency(view_, LatencyEvent::kCommand, elapsed);
  const std::uint64_t number = queue_.full_number(id, kReplyNumberMask);
  if (!command_texts_.empty()) command_texts_.erase(number);
  if (waiting.saved_args == 0) return;
  if (is_slow(options_, waiting.execution_time))
    log_slow(waiting.saved_args, waiting.execution_time);
  if (--saved_commands_ == 0) {
    release_args_before(saved_args_start_ + saved_args_.size());
  } else if (number == queue_.first_unsent()) {
    release_args_before(waiting.saved_args);
  }
}

std::uint64_t CommandRecorder::save_args(Args args, bool is_error) {
  const std::uint64_t position = saved_args_start_ + saved_args_.size();
  append_logged_args(args, is_error, saved_args_);
  if (current_.was_in_transaction && kv::equals_ignoring_case(without_session(args)[0], "exec"))
    saved_args_ += queued_args_;
  saved_args_.push_back('\0');
  return position;
}

void CommandRecorder::release_args_before(std::uint64_t position) {
  const std::size_t bytes = position - saved_args_start_;
  // Waiting for half of the buffer amortizes the cost of moving the rest.
  if (2 * bytes < saved_args_.size()) return;
  saved_args_.erase(0, bytes);
  saved_args_start_ = position;
  if (saved_args_.empty() && saved_args_.capacity() > kMaxIdleArgsBytes)
    saved_args_.shrink_to_fit();
}

void CommandRecorder::record_script(const kv::ScriptTrace& trace) {
  if (listeners_.monitors.connections.empty() || (trace.flags & kv::flag::kTraceForMonitor) == 0)
    return;
  for (const auto& [database, args] : trace.commands) append_monitor_line(database, "lua", args);
  if (trace.omitted == 0) return;
  const Bytes summary = fmt::format("... ({} more commands)", trace.omitted);
  append_monitor_line(client_.database, "lua", std::array{BytesView(summary)});
}

void CommandRecorder::log_slow(std::uint64_t position, Duration elapsed) {
  std::vector<Bytes> words;
  for (BytesView saved = BytesView(saved_args_).substr(position - saved_args_start_);
       saved.front() != '\0';) {
    if (!words.empty()) words.emplace_back("|");
    for (const BytesView word : take_logged_args(saved)) words.emplace_back(word);
  }
  stats_.slow_log.add({.completed_at = view_.wall(),
                       .elapsed = elapsed,
                       .args = std::move(words),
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
