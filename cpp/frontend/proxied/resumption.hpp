// Continues a stream that has moved to this node. The object exists only until the commands in
// doubt have been answered. It passes through these phases:
//
//   kRestoring   runs the commands of the state and the journal, without replies
//   kRestored    waits for a login, without which it must not write to the log
//   kFencing     waits until this node has applied the proxy's epoch
//   kConfirming  waits until the pops that the stream delivers are confirmed
//   kRunning     runs the input: the open transaction without replies, and then the rest
#pragma once

#include "frontend/proxied/command_kind.hpp"
#include "frontend/proxied/input_in_doubt.hpp"
#include "frontend/proxied/input_span.hpp"
#include "frontend/proxied/listener_resumption.hpp"

namespace kvcluster::frontend {

enum class Admission : std::uint8_t { kAdmitted, kWaits, kHandled };

// Returns the proxy's epoch that this node has applied.
[[nodiscard]] std::uint64_t applied_epoch(const NodeView& view, BytesView proxy);
// Adds the write that stores the hello's epoch to the batch. It has no reply.
void submit_fence(const StreamContext& context, const wire::StreamHello& hello);

// ProxiedStream describes the methods that have the same name as its own.
class Resumption {
 public:
  // The arguments must outlive this object.
  Resumption(const StreamContext& context, const wire::StreamHello& hello, const InputSpan& span,
             Framer& framer)
      : context_(context), hello_(hello), span_(span), framer_(framer) {}

  [[nodiscard]] Admission admit(Args args);
  // Requests the messages that must precede the current command, which changes the subscriptions.
  void order_subscription();
  [[nodiscard]] bool may_run(const CommandCall& call, const kv::Command* command, CommandKind kind);
  [[nodiscard]] std::optional<Index> next_write() const {
    return doubt_.next_write() == Index{} ? std::nullopt : std::optional(doubt_.next_write());
  }
  [[nodiscard]] bool may_block(bool is_write) const;
  // `read` is the current command if the request reads data for it, and nullptr otherwise.
  [[nodiscard]] bool prepare(std::uint64_t id, Mode mode, const kv::Command* read, Args args);
  // Returns true if the command's reply goes to the client. May end the stream.
  [[nodiscard]] bool end_command(CommandKind kind, bool has_failed);
  void on_completion(replica::Completion& completion);
  // Closes a stream that has moved only to get its saved replies, once it has them.
  void close_if_tied(std::uint64_t position);

  [[nodiscard]] bool is_state_complete() const { return phase_ != Phase::kRestoring; }
  // Returns true while the stream waits for its fence, or for the confirmation of its pops.
  [[nodiscard]] bool is_waiting() const { return is_waiting_; }
  [[nodiscard]] bool has_restored_state() const { return phase_ != Phase::kRestoring; }
  // The writes of earlier nodes may lie anywhere in the log until this position is answered.
  [[nodiscard]] std::uint64_t undecided_until() const { return undecided_until_; }
  [[nodiscard]] bool is_done() const {
    return phase_ == Phase::kRunning && span_.begin() >= hello_.sent &&
           framer_.header().place.answered >= hello_.sent;
  }
  [[nodiscard]] std::size_t memory_bytes() const { return sizeof(*this) + doubt_.memory_bytes(); }

 private:
  enum class Phase : std::uint8_t { kRestoring, kRestored, kFencing, kConfirming, kRunning };

  // Returns true once the phase is kRunning.
  [[nodiscard]] bool advance();
  void await_own_writes();

  const StreamContext& context_;
  NodeView& view_ = context_.parts.view;
  replica::RequestBatch& batch_ = context_.parts.batch;
  ClientState& client_ = context_.client;
  const wire::StreamHello& hello_;
  const InputSpan& span_;
  Framer& framer_;
  InputInDoubt doubt_{view_, client_, hello_};
  ListenerResumption listeners_{context_, hello_, framer_};
  Bytes event_classes_;  // of the previous node
  std::uint64_t undecided_until_ = UINT64_MAX;
  Phase phase_ = Phase::kRestoring;
  bool is_waiting_ = false;
};

}  // namespace kvcluster::frontend
