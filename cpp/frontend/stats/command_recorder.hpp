// Records the commands of one connection for INFO commandstats, LATENCY, SLOWLOG and MONITOR, and
// the limits that they hit.
//
// To avoid reading the clock for every data command, latency is measured from the arrival of the
// input to Statistics::replies_at. The arguments of commands that are normally fast are not saved
// for SLOWLOG, since copying them is costly.
#pragma once

#include <absl/cleanup/cleanup.h>
#include <absl/container/flat_hash_map.h>

#include <optional>
#include <span>

#include "frontend/parts.hpp"
#include "frontend/reply/reply_queue.hpp"
#include "kv/codec/script_trace.hpp"

namespace kvcluster::frontend {

using Args = std::span<const BytesView>;

class CommandRecorder {
 public:
  CommandRecorder(NodeView& view, Statistics& stats, Listeners& listeners, ClientState& client,
                  ReplyQueue& queue)
      : view_(view), stats_(stats), listeners_(listeners), client_(client), queue_(queue) {}

  // Names `args` as the cause of immediate errors, until the result is destroyed.
  [[nodiscard]] auto attribute_errors_to(Args args) {
    args_ = args;
    return absl::Cleanup([this] { args_ = {}; });
  }
  // `command` is nullptr for an unknown command.
  void begin_command(const kv::Command* command, Args args);
  // After this call, an error counts as a failed call instead of a rejected one.
  void mark_executed() { current_.executed = true; }
  // Counts an error that is the immediate reply to the current command.
  void record_failure(BytesView error, LimitKind limit);
  // Counts `reply` if it is an error, or else the errors among its elements, as in an EXEC reply.
  // `id` is the request of a pending reply, or nullopt for an immediate one.
  void count_errors(const kv::Reply& reply, std::optional<std::uint64_t> id = {});
  void end_command(Args args);
  // Completes the record of a command whose reply was pending at end_command().
  void record_reply(std::uint64_t id, const ReplyQueue::PendingReply& waiting, bool is_error);
  // Shows the commands that a script has run in MONITOR.
  void record_script(const kv::ScriptTrace& trace);
  [[nodiscard]] std::size_t memory_bytes() const { return kept_command_bytes_; }

 private:
  struct CurrentCommand {
    CommandStatsEntry* stats = nullptr;
    std::uint64_t reply_number = 0;
    bool was_in_transaction = false;
    bool executed = false;
    bool failed = false;
  };
  void append_monitor_line(kv::Database database, BytesView source, Args args);
  void count_error(BytesView text);
  void count_limit_hit(LimitKind limit, BytesView error, std::optional<std::uint64_t> id);
  [[nodiscard]] Bytes pending_command(std::uint64_t id) const;
  void log_slow(RedactedCommand command, Duration elapsed);

  NodeView& view_;
  Statistics& stats_;
  Listeners& listeners_;
  const settings::NodeOptions& options_ = view_.options();
  ClientState& client_;
  ReplyQueue& queue_;
  CurrentCommand current_;
  Args args_;
  Bytes queued_scripts_;  // the scripts in the open transaction
  // The names of pending commands that use a session or a script, by reply number.
  absl::flat_hash_map<std::uint64_t, Bytes> command_texts_;
  absl::flat_hash_map<std::uint64_t, RedactedCommand>
      kept_commands_;  // for SLOWLOG, by reply number
  std::size_t kept_command_bytes_ = 0;
};

}  // namespace kvcluster::frontend
