// Runs the commands of one client connection and keeps their replies in order. It does no I/O: the
// server feeds it input and completions, and sends what it appends to the output.
//
// A data command is encoded directly into the current request batch and reserves an entry in the
// reply queue. A local command runs immediately, and its reply is queued after the pending ones.
//
// Thread-safety: none.
#pragma once

#include <string>

#include "frontend/blocking/blocker.hpp"
#include "frontend/catch_up.hpp"
#include "frontend/commands/local_commands.hpp"
#include "frontend/watch/watcher.hpp"
#include "wire/resp_parser.hpp"

namespace kvcluster::frontend {

class CommandPipeline {
 public:
  // Requires: `parts` and `output` outlive the pipeline. `id` is never reused and is below 2^40.
  CommandPipeline(std::uint64_t id, std::string address, Parts& parts, wire::OutputBuffer& output);
  ~CommandPipeline();
  CommandPipeline(const CommandPipeline&) = delete;
  CommandPipeline& operator=(const CommandPipeline&) = delete;

  // Parses and runs commands until the pipeline is blocked or closing. Returns the number of bytes
  // consumed. The next input must start with the remaining bytes.
  [[nodiscard]] std::size_t feed(BytesView input);
  // Delivers the result of a request. Ignores unknown request ids.
  void complete(replica::Completion&& completion);
  // Called at ClientState::paused_until.
  void resume_input() { client_.paused_until = Instant{}; }
  // Applies an ACL change. Cancels the waits, watches and subscriptions that it forbids.
  void on_users_changed();
  // Stops accepting commands and ends any wait without a reply. Earlier replies are still sent.
  void stop();

  // Whether input must wait for a completion, a key or resume_input().
  [[nodiscard]] bool blocked() const {
    return blocker_.active() || client_.is_paused() || submitter_.blocks_input();
  }
  // Commands and reads pause while the unsent output exceeds this many bytes.
  [[nodiscard]] std::size_t output_limit() const;
  [[nodiscard]] bool has_unread_replies() const { return queue_.output_bytes() > output_limit(); }
  // Whether input must wait until output has been written.
  [[nodiscard]] bool awaits_output() const { return has_unread_replies() || pops_.is_sending(); }
  // Returns the line of CLIENT LIST.
  [[nodiscard]] std::string describe() const;
  // Excludes the socket's buffers.
  [[nodiscard]] std::size_t memory_bytes() const;
  // The part of memory_bytes() that outlasts the commands: subscriptions, watches and names.
  [[nodiscard]] std::size_t retained_bytes() const;

  [[nodiscard]] const ClientState& client() const { return client_; }
  [[nodiscard]] const ReplyQueue& queue() const { return queue_; }
  [[nodiscard]] RequestSubmitter& submitter() { return submitter_; }
  [[nodiscard]] PopDelivery& pops() { return pops_; }
  [[nodiscard]] Blocker& blocker() { return blocker_; }
  [[nodiscard]] Watcher& watcher() { return watcher_; }

 private:
  // Adds access checks and statistics to route(). Returns false if the command must wait and be
  // parsed again.
  [[nodiscard]] bool admit_and_record(Args args);
  // Chooses between a local handler, the open transaction and the replica.
  void route(const CommandCall& call, const LocalCommand* local);
  void run_local(const CommandCall& call, const LocalCommand& command);
  // Turns a completion into the reply of its command.
  void deliver(replica::Completion&& completion);
  // Calls on_users_changed() if this node has applied a change since the last call.
  void load_users();
  void consume_script_traces(replica::Completion& completion);
  void pause_if_overloaded(std::size_t input_bytes);
  void revoke_login();
  void enforce_permissions();
  void update_parser_limits();

  Parts& parts_;
  const settings::NodeOptions& options_ = parts_.view.options();
  ClientState client_;
  wire::RespParser parser_;
  std::size_t parser_limit_ = 0;  // the parser's max_request_bytes, or 0 before AUTH
  bool has_input_left_ = false;
  std::uint64_t users_generation_ = 0;  // AccessControl::generation() as of on_users_changed()

  // Each component depends only on those declared before it.
  ReplyQueue queue_;
  CommandRecorder recorder_{parts_.view, parts_.stats, parts_.listeners, client_, queue_};
  PopDelivery pops_{parts_.pops, client_, queue_};
  RequestSubmitter submitter_{
      parts_.view, parts_.batch, parts_.stats, pops_, parts_.registry.memory(),
      client_,     queue_,       recorder_};
  CatchUp catch_up_{parts_.view, submitter_};
  Blocker blocker_{parts_.view, parts_.key_waits, parts_.stats, client_, submitter_};
  Watcher watcher_{parts_.view, parts_.listeners.watches, parts_.registry, client_, queue_,
                   blocker_,    parts_.stats.limit_hits};
};

}  // namespace kvcluster::frontend
