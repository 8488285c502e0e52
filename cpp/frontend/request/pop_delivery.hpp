// Follows the last blocking pop of one connection from its commit to its settlement.
//
// The element is returned if the client has hung up, or the reply cannot be written to the socket.
// Otherwise the pop is confirmed at the connection's next write, at its close, or after
// PopLedger::kConfirmDelay, unless an outage returns it first (clients/outage_handler.hpp). The
// connection runs no command until the reply has been written.
#pragma once

#include <functional>
#include <utility>

#include "frontend/reply/reply_queue.hpp"
#include "frontend/request/pop_ledger.hpp"
#include "frontend/state/client_state.hpp"

namespace kvcluster::frontend {

class PopDelivery {
 public:
  // `has_hung_up` is Socket::has_hung_up().
  PopDelivery(PopLedger& ledger, ClientState& client, ReplyQueue& queue,
              std::function<bool()> has_hung_up)
      : ledger_(ledger), client_(client), queue_(queue), has_hung_up_(std::move(has_hung_up)) {}

  // Request `id` has popped elements at `index`, and its reply is about to be queued.
  void on_popped(std::uint64_t id, Index index);
  // These surround each ReplyQueue::fill(), which may move the pop's reply to the output.
  void before_reply();
  void after_reply();
  // Called after output was written or discarded.
  void on_output();
  // Called after a write was added to the batch.
  void on_write();
  void on_closed();

  [[nodiscard]] bool is_sending() const { return step_ == Step::kQueued || step_ == Step::kOutput; }
  [[nodiscard]] bool is_returned() const {
    return step_ != Step::kNone && ledger_.is_returned(index_);
  }
  // Returns true if the write at `index` follows a pop whose element may still be returned.
  [[nodiscard]] bool is_unconfirmed_at(Index index) const;
  [[nodiscard]] bool has_hung_up() const { return has_hung_up_(); }
  [[nodiscard]] bool is_stopping() const { return ledger_.is_stopping(); }

 private:
  enum class Step : std::uint8_t { kNone, kQueued, kOutput, kWritten };
  void return_element();

  PopLedger& ledger_;
  ClientState& client_;
  ReplyQueue& queue_;
  std::function<bool()> has_hung_up_;
  Step step_ = Step::kNone;
  Index index_;
  std::uint64_t number_ = 0;  // of the reply in the queue
  std::uint64_t end_ = 0;     // of the reply in the output
};

}  // namespace kvcluster::frontend
