// Records the commands of one connection for INFO commandstats, LATENCY, SLOWLOG and MONITOR, and
// the limits that they hit.
//
// INFO commandstats and SLOWLOG report execution time, which the replica measures for a data
// command. LATENCY and the metrics include all waiting, from the arrival of the input to
// Statistics::replies_at. Any command can turn out slow, so its arguments are saved until its
// reply.
#pragma once

#include <absl/cleanup/cleanup.h>
#include <absl/container/flat_hash_map.h>

#include <optional>
#include <span>

#include "frontend/listeners/listeners.hpp"
#include "frontend/reply/reply_queue.hpp"
#include "frontend/reply/usage_errors.hpp"
#include "frontend/stats/statistics.hpp"
#include "kv/codec/script_trace.hpp"

namespace kvcluster::frontend {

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
  [[nodiscard]] bool has_failed() const { return current_.failed; }
  // Counts `reply` if it is an error, or else the errors among its elements, as in an EXEC reply.
  // `id` is the request of a pending reply, or nullopt for an immediate one.
  void count_errors(const kv::Reply& reply, std::optional<std::uint64_t> id = {});
  void end_command(Args args);
  // Completes the record of a command whose reply was pending at end_command().
  void record_reply(std::uint64_t id, const ReplyQueue::PendingReply& waiting, bool is_error);
  // Shows the commands that a script has run in MONITOR.
  void record_script(const kv::ScriptTrace& trace);
  [[nodiscard]] std::size_t memory_bytes() const {
    return saved_args_.capacity() + queued_args_.capacity();
  }

 private:
  struct CurrentCommand {
    CommandStatsEntry* stats = nullptr;
    std::uint64_t reply_number = 0;
    bool was_in_transaction = false;
    std::optional<Instant> started_at{};  // of a local command
    bool executed = false;
    bool failed = false;
  };
  void append_monitor_line(kv::Database database, BytesView source, Args args);
  void count_error(BytesView text);
  void count_limit_hit(LimitKind limit, BytesView error, std::optional<std::uint64_t> id);
  [[nodiscard]] Bytes pending_command(std::uint64_t id) const;
  // Returns the position of the arguments.
  [[nodiscard]] std::uint64_t save_args(Args args, bool is_error);
  void release_args_before(std::uint64_t position);
  void log_slow(std::uint64_t position, Duration elapsed);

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
  // The pending commands, from append_logged_args(). The commands of a transaction follow its EXEC,
  // and an empty command ends each record.
  Bytes saved_args_;
  std::uint64_t saved_args_start_ = 1;  // the position of its first byte
  std::size_t saved_commands_ = 0;      // those that are still pending
  Bytes queued_args_;                   // the first commands of the open transaction
};

}  // namespace kvcluster::frontend
