// Owns the blocking command of one connection until it has finished. BlockedCommand describes the
// events, which have no effect while there is no command.
#pragma once

#include <memory>
#include <utility>

#include "base/check.hpp"
#include "frontend/blocking/blocked_command.hpp"

namespace kvcluster::frontend {

class Blocker {
 public:
  explicit Blocker(const BlockedCommand::Context& context) : context_(context) {}

  template <typename Command, typename... Arguments>
  void start(Arguments&&... arguments) {
    KV_CHECK(!active(), "a connection may have only one blocking command");
    command_ = std::make_unique<Command>(context_, std::forward<Arguments>(arguments)...);
    command_->check_invariants();
  }
  void complete(kv::Reply reply, Index index) {
    run([&] { command_->complete(std::move(reply), index); });
  }
  bool wake(bool may_take = true) {
    bool has_claim = false;
    run([&] { has_claim = command_->wake(may_take); });
    return has_claim;
  }
  void on_timer() {
    run([&] { command_->on_timer(); });
  }
  void unblock(const kv::Reply& reply) {
    run([&] { command_->unblock(reply); });
  }
  void enforce_permissions() {
    run([&] { command_->enforce_permissions(); });
  }

  [[nodiscard]] bool active() const { return command_ != nullptr; }
  [[nodiscard]] bool is_parked() const { return active() && command_->is_parked(); }
  [[nodiscard]] bool needs_quorum() const {
    return active() && command_->mode() != Mode::kLocalRead;
  }
  [[nodiscard]] bool may_write() const { return active() && command_->mode() == Mode::kWrite; }
  [[nodiscard]] bool is_writing() const { return active() && command_->is_writing(); }
  [[nodiscard]] bool is_popping() const { return active() && command_->is_popping(); }
  [[nodiscard]] BytesView resolved() const { return active() ? command_->resolved() : BytesView(); }
  [[nodiscard]] std::size_t memory_bytes() const { return active() ? command_->memory_bytes() : 0; }

 private:
  void run(const auto& event) {
    if (!active()) return;
    event();
    command_->check_invariants();
    if (command_->is_finished()) command_.reset();
  }

  const BlockedCommand::Context context_;
  std::unique_ptr<BlockedCommand> command_;
};

}  // namespace kvcluster::frontend
