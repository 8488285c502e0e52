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

 private:
  void on_reply(Mode mode, const kv::Reply& reply, Index index) override;
  void on_parked() override {
    wake(/*may_take=*/false);
  }  // entries may have arrived since the read
  void on_key_changed(bool may_take) override;
  void on_timeout() override;

  Bytes resumed_read_;
  Index empty_at_;
};

}  // namespace kvcluster::frontend
