// XREAD with BLOCK. If the first read finds no entries, it returns its log index and the position
// in each stream. Once this node has applied that index, it serves the command from its local
// state.
#pragma once

#include "frontend/blocking/blocked_command.hpp"

namespace kvcluster::frontend {

class BlockedRead final : public BlockedCommand {
 public:
  BlockedRead(const Context& context, Args args, Bytes request, const kv::RequestInfo& info,
              Mode mode);

  [[nodiscard]] BytesView resolved() const override { return positions_; }

 private:
  // Encodes resumed_read_. Returns false if positions_ does not fit the command.
  [[nodiscard]] bool resume();
  Action on_reply(State from, kv::Reply reply, Index index) override;
  Action on_event(Event event) override;
  [[nodiscard]] Action read_locally() const;

  Bytes positions_;  // two varints for each stream
  Bytes resumed_read_;
  Index empty_at_;
};

}  // namespace kvcluster::frontend
