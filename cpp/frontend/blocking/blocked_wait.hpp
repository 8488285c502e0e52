// WAIT and WAITAOF. They poll with linearizable reads, which complete after the connection's
// earlier writes and refresh NodeView::durable_indices().
#pragma once

#include "frontend/blocking/blocked_command.hpp"
#include "frontend/blocking/replica_wait.hpp"
#include "kv/commands/acl/user_commands.hpp"

namespace kvcluster::frontend {

class BlockedWait final : public BlockedCommand {
 public:
  BlockedWait(const Context& context, const ReplicaWait& wait)
      : BlockedCommand(context, Mode::kRead, wait.timeout_ms), wait_(wait) {
    kv::encode_applied_index(poll_);
    start(/*keys=*/{}, Mode::kRead, poll_, /*hash_slot=*/0);
  }

 private:
  static constexpr std::int64_t kMaxPollIntervalMs = 100;

  Action on_reply(State /*from*/, kv::Reply reply, Index /*index*/) override {
    const auto* const applied = std::get_if<std::int64_t>(&reply.value);
    if (applied == nullptr) return Finish{std::move(reply)};
    if (write_ == Index{}) write_ = context_.client.last_write;
    // A client that has not written here may have reconnected, so it waits for all earlier writes.
    if (write_ == Index{}) write_ = Index(static_cast<std::uint64_t>(*applied));
    return Park{};
  }
  Action on_event(Event event) override {
    if (event == Event::kWoken) return Submit{poll_};
    if (wait_.is_satisfied_by(copies())) return Finish{wait_.reply(copies())};
    if (event == Event::kParked) {
      const std::int64_t delay_ms = poll_interval_ms_;
      poll_interval_ms_ = std::min(2 * delay_ms, kMaxPollIntervalMs);
      return Park{delay_ms};
    }
    if (context_.client.is_closing()) return Cancel{};
    return Finish{wait_.reply(copies())};
  }
  [[nodiscard]] Copies copies() const {
    return Copies::of(write_, context_.view.durable_indices());
  }

  const ReplicaWait wait_;
  Bytes poll_;
  Index write_;  // set by the first poll
  std::int64_t poll_interval_ms_ = 1;
};

}  // namespace kvcluster::frontend
