// What all blocking commands have in common. The client waits on this node, even if it is a
// follower, and the wait is not replicated.
//
// A command either has one request in flight, or is parked until a key changes or its timer fires.
// It ends only while it is parked, because a request in flight may still return data.
// BlockedWrite, BlockedRead and BlockedWait decide what to submit and when to reply.
#pragma once

#include <optional>
#include <vector>

#include "frontend/connection/request_submitter.hpp"

namespace kvcluster::frontend {

class BlockedCommand {
 public:
  struct Context {
    NodeView& view;
    KeyWaits& key_waits;
    Statistics& stats;
    ClientState& client;
    ReplyQueue& queue;
    PopDelivery& pops;
    RequestSubmitter& submitter;
  };
  virtual ~BlockedCommand() = default;

  // Handles the result of the request in flight. `index` is that of a write's log entry.
  void complete(const kv::Reply& reply, Index index);
  // Called when an awaited key has changed. `may_take` allows the command to consume an element.
  // Returns true if it has claimed one. See KeyWaits::serve().
  bool wake(bool may_take);
  // Called at the deadline that is registered in KeyWaits.
  virtual void on_timer() { unblock(kv::Reply::nil()); }
  // Ends the wait as soon as it is parked. `reply` is an error, or nil for a timeout.
  void unblock(const kv::Reply& reply);
  // Ends the wait if the user may no longer run the command. Requires: a restricted user.
  void enforce_permissions();

  [[nodiscard]] bool is_parked() const { return !in_flight_ && !is_finished_; }
  [[nodiscard]] bool is_finished() const { return is_finished_; }
  [[nodiscard]] bool is_writing() const { return in_flight_ == Mode::kWrite; }
  [[nodiscard]] virtual bool is_popping() const { return false; }
  // The mode of the client's command, whichever request is in flight.
  [[nodiscard]] Mode mode() const { return mode_; }
  [[nodiscard]] std::size_t memory_bytes() const;

 protected:
  // A `timeout_ms` of 0 means no timeout. A command without keys omits `args` and `request`.
  BlockedCommand(const Context& context, Mode mode, std::int64_t timeout_ms, Args args = {},
                 Bytes request = {});

  // Joins the wait queues of `keys`, and submits the first request.
  void start(std::vector<kv::AwaitedKey> keys, Mode mode, BytesView request,
             std::uint16_t hash_slot);
  // Requires: is_parked().
  void submit(Mode mode, BytesView request);
  // Calls on_timer() after `delay_ms`, or at the deadline if that is earlier.
  void set_timer(std::int64_t delay_ms);
  void finish(const kv::Reply& reply);
  // Ends the command without a result. Requires: the connection is closing.
  void abandon();

  [[nodiscard]] static bool is_nil(const kv::Reply& reply) {
    return std::holds_alternative<kv::Nil>(reply.value);
  }

  const Context& context_;
  const Bytes request_;     // the encoded command
  const Instant deadline_;  // Instant::max() if there is no timeout
  std::uint64_t id_ = 0;    // of all requests of this command

 private:
  // Calls finish() if the reply to a request of the given mode ends the command.
  virtual void on_reply(Mode mode, const kv::Reply& reply, Index index) = 0;
  // Follows on_reply() if the command continues to wait.
  virtual void on_parked() = 0;
  // These handle wake() for a parked command, and for one with a request in flight.
  virtual void on_key_changed(bool /*may_take*/) {}
  virtual bool claim(bool /*may_take*/) { return false; }
  // Ends a parked command whose time is up, or whose connection is closing.
  virtual void on_timeout() = 0;

  const Mode mode_;
  const std::vector<Bytes> args_;  // kept for rechecking after an ACL change
  std::optional<Mode> in_flight_;
  bool is_finished_ = false;
  std::optional<kv::Reply> unblock_reply_;  // sent unless the request in flight returns data
  Instant submitted_at_ = context_.client.last_used;
  Duration elapsed_{};  // request latency, excluding the time parked
};

}  // namespace kvcluster::frontend
