// Sends writes that a node decides on itself, one at a time. A linearizable read precedes each
// write, so that the decision is based on the current state. After a failure the sequence starts
// again with the read.
//
// Thread-safety: none.
#pragma once

#include <chrono>
#include <cstdint>

#include "frontend/node_view.hpp"
#include "kv/commands/acl/user_commands.hpp"

namespace kvcluster::frontend {

class OwnWrites {
 public:
  // `view` and `batch` must outlive this object. `request_id` must belong to connection 0.
  OwnWrites(const NodeView& view, replica::RequestBatch& batch, std::uint64_t request_id)
      : view_(view), batch_(batch), request_id_(request_id) {}

  [[nodiscard]] bool is_idle() const { return step_ == Step::kIdle; }
  [[nodiscard]] Instant next_poll(bool has_work) const {
    const bool is_ready = step_ == Step::kCaughtUp || (is_idle() && has_work);
    const bool can_submit =
        is_ready && accepts_commands(view_.phase()) && view_.leader() != kNoNode;
    return can_submit ? retry_at_ : Instant::max();
  }
  // Starts the read if it is due. Returns true if it has completed. The caller may then write().
  [[nodiscard]] bool catch_up(Instant now, bool has_work) {
    if (now < next_poll(has_work)) return false;
    if (!is_idle()) {
      step_ = Step::kIdle;
      return true;
    }
    kv::encode_applied_index(batch_.begin());
    commit(replica::RequestBatch::Mode::kRead, Step::kReading);
    return false;
  }
  void write(BytesView request) {
    batch_.begin().append(request);
    commit(replica::RequestBatch::Mode::kWrite, Step::kWriting);
  }
  // Delays the next read, so that a request that is refused at once does not occupy the event loop.
  void back_off() { retry_at_ = view_.now() + std::chrono::milliseconds(100); }

  void complete(const replica::Completion& completion) {
    const bool failed =
        completion.outcome != replica::Completion::Outcome::kReplied || completion.reply.is_error();
    if (failed) back_off();
    step_ = step_ == Step::kReading && !failed ? Step::kCaughtUp : Step::kIdle;
  }
  // Called when the node has discarded its pending requests.
  void forget_request() { step_ = Step::kIdle; }

 private:
  enum class Step : std::uint8_t { kIdle, kReading, kCaughtUp, kWriting };

  void commit(replica::RequestBatch::Mode mode, Step step) {
    batch_.commit(request_id_, 0, mode, Index{}, /*has_short_reply=*/true);
    step_ = step;
  }

  const NodeView& view_;
  replica::RequestBatch& batch_;
  std::uint64_t request_id_;
  Step step_ = Step::kIdle;
  Instant retry_at_{};
};

}  // namespace kvcluster::frontend
