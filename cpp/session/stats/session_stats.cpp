// Counts and times a connection's commands, from when they were read to when their replies are
// made.
//
// A command that goes to the cluster costs no look at the clock: it begins when its bytes were fed,
// and ends at SessionContext::replies_at. Its arguments are gone by then, unless they were copied;
// for a quick command that would be a large part of its work.
#include <algorithm>
#include <utility>

#include "session/session.hpp"

namespace kvcluster::session {
namespace {

// Who asks for a lower threshold wants to see all commands, and pays for their copies.
constexpr std::int64_t kAllArgumentsBelowUs = 1000;

bool is_slow(const settings::NodeOptions& options, Duration took) {
  return options.slow_command_us >= 0 && took.count() >= options.slow_command_us;
}

}  // namespace

void note_latency(SessionContext& context, LatencyEvent event, Duration took) {
  const Duration threshold = context.options.latency_threshold;
  if (threshold == Duration::zero() || took < threshold) return;
  context.latency_events.add(event, context.view.wall(), took);
}

void Session::note_command(CommandFigures& figures, Args args, const BeforeCommand& before) {
  const bool has_failed = context_.counters.errors > before.errors;
  if (has_failed && !handler_ran_) {
    ++figures.counts.rejected;
    return;
  }
  if (!context_.monitors.empty() && !figures.is_admin) show_to_monitors(args);
  if (ReplyQueue::Waiting* const waiting = replies_.waiting_at(before.next_reply)) {
    waiting->figures = &figures;
    waiting->since = client_.last_used;
    const std::int64_t slow_us = context_.options.slow_command_us;
    if (slow_us < 0 || (figures.is_quick && slow_us >= kAllArgumentsBelowUs)) return;
    const auto kept = kept_commands_.try_emplace(before.next_reply, args, false).first;
    kept_command_bytes_ += kept->second.memory_bytes();
  } else if (before.in_transaction && transaction_.active() && !has_failed) {
    ++figures.counts.calls;  // queued: the time is EXEC's
  } else {
    const Duration took = context_.view.now() - client_.last_used;
    figures.counts.add(took, has_failed);
    note_latency(context_, LatencyEvent::kCommand, took);
    if (is_slow(context_.options, took)) log_slow(ShownCommand(args, has_failed), took);
  }
}

void Session::note_answer(std::uint64_t id, const ReplyQueue::Waiting& waiting, bool has_failed) {
  const Duration took = std::max(context_.replies_at - waiting.since, Duration::zero());
  waiting.figures->counts.add(took, has_failed);
  note_latency(context_, LatencyEvent::kCommand, took);
  const auto kept = kept_commands_.find(replies_.full_number(id, kNumberMask));
  if (kept != kept_commands_.end()) {
    kept_command_bytes_ -= kept->second.memory_bytes();
    if (is_slow(context_.options, took)) log_slow(std::move(kept->second), took);
    kept_commands_.erase(kept);
  } else if (is_slow(context_.options, took) &&
             std::exchange(context_.slow_replies_at, context_.replies_at) != context_.replies_at) {
    // One stands for all that waited together: they may be thousands, on a node that is busy.
    log_slow(ShownCommand::without_arguments(waiting.figures->name), took);
  }
}

void Session::log_slow(ShownCommand command, Duration took) {
  context_.slow_log.add({.answered = context_.view.wall(),
                         .took = took,
                         .command = std::move(command),
                         .address = client_.address,
                         .client_name = client_.name.substr(0, kMaxLoggedNameBytes)},
                        context_.options.slow_log_entries);
}

}  // namespace kvcluster::session
