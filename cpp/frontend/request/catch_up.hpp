// Delays a command until this node has applied everything that was committed when it arrived.
//
// A linearizable read has exactly this effect. The command stays in the input and is parsed again
// when the read completes or fails.
#pragma once

#include "frontend/request/request_submitter.hpp"

namespace kvcluster::frontend {

class CatchUp {
 public:
  CatchUp(NodeView& view, replica::RequestBatch& batch, const ReplyQueue& queue,
          RequestSubmitter& submitter)
      : view_(view), batch_(batch), queue_(queue), submitter_(submitter) {}

  // Returns true if the command must wait. Returns false if it has waited already, or if this node
  // is not serving.
  [[nodiscard]] bool start();
  // Like start(), for a command that can also run on this node's own state. It waits only for an
  // election, so that a node without a leader can be diagnosed. start() may then resume the wait.
  [[nodiscard]] bool start_optional();
  // Like start_optional(), but the wait also ends if the node lags, or has been without a leader
  // for as long as an election takes.
  [[nodiscard]] bool start_brief();
  // Like start_optional(), but a leader that has applied its commit index does not wait. Such a
  // node may have been deposed without knowing it.
  [[nodiscard]] bool start_if_stale();
  void complete(std::uint64_t id, ReplyQueue::PendingReply waiting, const kv::Reply& reply);
  // The wait of an earlier command began after this command had arrived, and has succeeded.
  void reuse() { state_ = State::kSucceeded; }
  void end_command() { state_ = State::kIdle; }

  [[nodiscard]] bool pending() const { return state_ == State::kPending || is_optional(); }
  [[nodiscard]] bool is_optional() const { return state_ == State::kOptional; }
  [[nodiscard]] bool succeeded() const { return state_ == State::kSucceeded; }
  [[nodiscard]] bool failed() const { return state_ == State::kFailed || was_skipped(); }
  // Whether an optional wait has ended because there was no leader.
  [[nodiscard]] bool was_skipped() const { return state_ == State::kSkipped; }
  [[nodiscard]] const kv::Reply& error() const { return error_; }

 private:
  enum class State : std::uint8_t { kIdle, kPending, kOptional, kSucceeded, kFailed, kSkipped };

  NodeView& view_;
  replica::RequestBatch& batch_;
  const ReplyQueue& queue_;
  RequestSubmitter& submitter_;
  State state_ = State::kIdle;
  kv::Reply error_;
};

}  // namespace kvcluster::frontend
