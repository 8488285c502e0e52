// A write that waits for data: BLPOP and its variants, and XREADGROUP.
//
// The wait starts with a linearizable probe, which checks whether the write would find an element.
// Once this node has applied the index of that read, its local state is recent enough to probe.
//
// When an element arrives, the write is proposed, and a client of another node may take the element
// first. The losing client keeps its position in the wait queue, and its node gets the next turn
// (pop_turns.hpp).
#pragma once

#include "frontend/blocking/blocked_command.hpp"

namespace kvcluster::frontend {

class BlockedWrite final : public BlockedCommand {
 public:
  BlockedWrite(const Context& context, Args args, Bytes request, const kv::RequestInfo& info);

 private:
  [[nodiscard]] bool can_skip_probe(const std::vector<kv::AwaitedKey>& keys) const;
  [[nodiscard]] bool is_ready_locally() const;
  // Such a pop takes no element, and waits until the proxy ends its connection.
  [[nodiscard]] bool is_held() const { return is_pop_ && context_.client.is_proxy_stopping; }
  Action on_reply(State from, kv::Reply reply, Index index) override;
  Action on_event(Event event) override;
  [[nodiscard]] Action propose_if_ready();
  [[nodiscard]] Action propose();

  Bytes probe_;
  std::optional<Index> empty_at_;  // a log index at which the keys had no data
};

}  // namespace kvcluster::frontend
