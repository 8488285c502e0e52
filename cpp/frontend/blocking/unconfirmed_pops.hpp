// Tracks the pops of one connection until their replies count as delivered. With --return-pops, the
// cluster requeues a popped element unless this node confirms its delivery.
#pragma once

#include <vector>

#include "frontend/parts.hpp"
#include "frontend/reply/reply_queue.hpp"

namespace kvcluster::frontend {

class UnconfirmedPops {
 public:
  UnconfirmedPops(NodeView& view, ClientRegistry& registry, std::uint64_t connection,
                  const ReplyQueue& queue)
      : view_(view), registry_(registry), connection_(connection), queue_(queue) {}

  void add(const replica::Completion& completion) {
    const kv::Reply& reply = completion.reply;
    if (has_hung_up_ || reply.is_error() || std::holds_alternative<kv::Nil>(reply.value)) return;
    pops_.push_back(
        {queue_.full_number(completion.id, kReplyNumberMask), completion.index, view_.now()});
    registry_.with_unconfirmed_pops().insert(connection_);
  }
  // Called when the client sends more input, which is taken as an acknowledgement of all replies
  // sent so far.
  void on_input() { acknowledged_ = queue_.first_unsent(); }
  // Later pops are never confirmed, since the client may not receive them.
  void on_hang_up() { has_hung_up_ = true; }
  // Forgets the current pops, so that the cluster requeues their elements.
  void abandon() {
    pops_.clear();
    registry_.with_unconfirmed_pops().erase(connection_);
  }

  // Removes the delivered pops and appends their log indexes to `entries`. A pop is delivered if
  // its reply was sent, and either the client acknowledged the reply or the pop was applied before
  // `cutoff`.
  // Requires: all output has been written to the socket.
  void take_delivered(Instant cutoff, std::vector<Index>& entries) {
    std::erase_if(pops_, [&](const Pop& pop) {
      const std::uint64_t end = pop.applied_at < cutoff ? queue_.first_unsent() : acknowledged_;
      if (pop.reply_number < end) entries.push_back(pop.entry);
      return pop.reply_number < end;
    });
    if (pops_.empty()) registry_.with_unconfirmed_pops().erase(connection_);
  }

 private:
  struct Pop {
    std::uint64_t reply_number = 0;
    Index entry;
    Instant applied_at;
  };

  NodeView& view_;
  ClientRegistry& registry_;
  std::uint64_t connection_;
  const ReplyQueue& queue_;
  std::vector<Pop> pops_;
  std::uint64_t acknowledged_ = 0;
  bool has_hung_up_ = false;
};

}  // namespace kvcluster::frontend
