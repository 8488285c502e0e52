#include "frontend/connection/flow_control.hpp"

#include <algorithm>
#include <chrono>

#include "frontend/request/routing.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"

namespace kvcluster::frontend {
namespace {

// A connection may have this many bytes of requests in flight, even if memory is short.
constexpr std::size_t kMinWindowBytes = 16U << 10U;

// An invalid command is not a write, so it is rejected without delay.
bool counts_as_write(const CommandCall& call, Listeners& listeners) {
  if (equals_ignoring_case(call.args[0], "exec") || is_exec_in_session(call.args)) {
    return std::ranges::any_of(call.client.transaction.encoded_commands(), [](BytesView queued) {
      const auto info = kv::inspect_request(queued);
      return !info || info->is_write;
    });
  }
  const kv::Command* const command = kv::find_data_command(call.args[0]);
  if (command == nullptr || !command->accepts_arity(call.args.size())) return false;
  // Redis also pauses PFCOUNT.
  if (command->has(kv::Command::kWrite) || command->name == "pfcount") return true;
  // The script cache does not count as data.
  if (command->has(kv::Command::kReadonly) || command->name == "script") return false;
  Bytes encoded;
  const auto info = kv::encode_request(call.args, call.options.limits, encoded,
                                       caller_of(call.view, listeners, call.client));
  return info && info->is_write;
}

}  // namespace

Pause FlowControl::pause() const {
  if (blocker_.active()) return Pause::kBlockingCommand;
  if (client_.is_closing()) return Pause::kClosing;
  if (client_.is_paused()) return Pause::kTimer;
  if (pops_.is_sending()) return Pause::kUnsentPop;
  if (has_reply_backlog()) return Pause::kReplyBacklog;
  if (awaits_reply()) return Pause::kAwaitedReply;
  return is_window_full() ? Pause::kRequestWindow : Pause::kNone;
}

Flow FlowControl::socket_flow() const {
  const Pause reason = pause();
  if (reason == Pause::kNone || reason == Pause::kBlockingCommand) return Flow::kReading;
  // A backlog behind a pending reply waits for the replica, and not for the client.
  const bool awaits_client =
      reason == Pause::kUnsentPop || (reason == Pause::kReplyBacklog && has_unread_replies());
  return awaits_client && client_.authenticated ? Flow::kBuffering : Flow::kPaused;
}

bool FlowControl::is_full() const { return has_reply_backlog() || is_window_full(); }

bool FlowControl::is_window_full() const {
  const settings::ClientLimits& limits = options_.client_limits;
  if (submitter_.memory_bytes() > kMinWindowBytes && *parts_.registry.memory() > client_bytes_ / 4)
    return true;
  return submitter_.request_bytes() > limits.max_output_buffer / 2 ||
         queue_.size() >= limits.max_pipeline_depth;
}

bool FlowControl::has_reply_backlog() const {
  return queue_.output_bytes() + queue_.held_bytes() > reply_limit();
}

std::size_t FlowControl::reply_limit() const {
  const settings::ClientLimits& limits = options_.client_limits;
  return client_.authenticated ? limits.max_output_buffer / 2 : limits.max_unauthenticated_bytes;
}

void FlowControl::pause_if_overloaded(std::size_t input_bytes) {
  constexpr auto kPause = std::chrono::milliseconds(10);
  const std::size_t orphaned = parts_.orphaned_request_bytes;
  if (orphaned == 0 || orphaned <= client_bytes_) return;
  const std::size_t bytes =
      input_bytes + client_.transaction.request_bytes() + submitter_.memory_bytes();
  if (bytes <= kMinWindowBytes) return;
  client_.paused_until = std::max(client_.paused_until, client_.last_used + kPause);
}

void FlowControl::yield_if_over_time_budget() {
  constexpr auto kTimeBudget = std::chrono::milliseconds(2);
  constexpr auto kPause = std::chrono::milliseconds(1);
  const Instant now = parts_.view.now();
  if (now - client_.last_used <= kTimeBudget) return;
  client_.paused_until = std::max(client_.paused_until, now + kPause);
}

bool FlowControl::admit_after_outage(const CommandCall& call) {
  if (!counts_as_write(call, parts_.listeners)) return true;
  if (closes_at_next_write_) {
    client_.close(CloseReason::kLongAbsence);
  } else {
    std::exchange(pause_at_next_write_, nullptr)();
  }
  return false;
}

bool FlowControl::apply_client_pause(const CommandCall& call) {
  constexpr auto kPollInterval = std::chrono::milliseconds(20);  // for CLIENT UNPAUSE
  const ClientPause pause = *parts_.registry.pause();
  const Instant now = call.view.now();
  if (now >= pause.until) {
    parts_.registry.end_pause();
    return false;
  }
  if (!pause.all && !counts_as_write(call, parts_.listeners)) return false;
  client_.paused_until = std::min(pause.until, now + kPollInterval);
  return true;
}

}  // namespace kvcluster::frontend
