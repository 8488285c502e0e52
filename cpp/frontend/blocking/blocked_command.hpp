// What all blocking commands have in common. The client waits on this node, even if it is a
// follower, and the wait is not replicated.
//
// This class owns the state of a command. BlockedWrite, BlockedRead and BlockedWait are consulted
// only while it is parked, and return the action that leads to the next state.
//
//   state                          event or action     next state
//   (none)                         start()             kReading or kWriting
//   kReading                       wake() of a write   kClaiming
//   kReading, kClaiming, kWriting  complete()          kParked
//   kParked                        Submit              kReading or kWriting
//   kParked                        Finish, Cancel      kFinished
//
// A command ends only while it is parked, because a request in flight may still return data.
#pragma once

#include <optional>
#include <variant>
#include <vector>

#include "frontend/blocking/key_waits.hpp"
#include "frontend/request/request_submitter.hpp"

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
  void complete(kv::Reply reply, Index index);
  // Called when an awaited key has changed. `may_take` allows the command to consume an element.
  // Returns true if it has claimed one. See KeyWaits::serve().
  bool wake(bool may_take);
  // Called at the deadline that is registered in KeyWaits.
  void on_timer();
  // Ends the wait as soon as it is parked. `reply` is an error, or nil for a timeout.
  void unblock(const kv::Reply& reply);
  // Ends the wait if the user may no longer run the command. Requires: a restricted user.
  void enforce_permissions();

  [[nodiscard]] bool is_parked() const { return state_ == State::kParked; }
  [[nodiscard]] bool is_finished() const { return state_ == State::kFinished; }
  [[nodiscard]] bool is_writing() const { return state_ == State::kWriting; }
  [[nodiscard]] bool is_popping() const { return is_pop_ && is_writing(); }
  // The mode of the client's command, whichever request is in flight.
  [[nodiscard]] Mode mode() const { return mode_; }
  // What the command has looked up at its start, and needs to continue on another node.
  [[nodiscard]] virtual BytesView resolved() const { return {}; }
  [[nodiscard]] std::size_t memory_bytes() const;
  // Requires: no event is being handled.
  void check_invariants() const;

 protected:
  enum class State : std::uint8_t {
    kReading,   // a read is in flight
    kClaiming,  // like kReading, but other waiters were skipped in favor of this one
    kWriting,   // the write is in flight, which also claims an element
    kParked,    // no request is in flight
    kFinished,  // the reply is in the queue
  };
  // The reasons to consult a parked command.
  enum class Event : std::uint8_t {
    kParked,   // a request has returned without ending the command
    kWoken,    // an awaited key has changed, or the timer of a command without keys has fired
    kTimeout,  // the time is up or the connection is closing, so the action must not be Park
  };

  struct Park {
    std::optional<std::int64_t> timer_ms{};  // the delay of on_timer(), limited by the deadline
  };
  struct Submit {
    BytesView request;  // runs in mode()
  };
  struct Finish {
    kv::Reply reply;
  };
  // Ends the command without a result. Requires: the connection is closing.
  struct Cancel {};
  using Action = std::variant<Park, Submit, Finish, Cancel>;

  // A `timeout_ms` of 0 means no timeout. A command without keys omits `args` and `request`.
  BlockedCommand(const Context& context, Mode mode, std::int64_t timeout_ms, Args args = {},
                 Bytes request = {}, bool is_pop = false);

  // Joins the wait queues of `keys`, and submits the first request.
  void start(std::vector<kv::AwaitedKey> keys, Mode mode, BytesView request,
             std::uint16_t hash_slot);

  [[nodiscard]] static bool is_nil(const kv::Reply& reply) {
    return std::holds_alternative<kv::Nil>(reply.value);
  }

  const Context& context_;
  const Bytes request_;   // the encoded command
  const bool is_pop_;     // see PopDelivery
  std::uint64_t id_ = 0;  // of all requests of this command

 private:
  // Returns Finish if the reply ends the command, or else Park. `from` is the state that has ended.
  [[nodiscard]] virtual Action on_reply(State from, kv::Reply reply, Index index) = 0;
  [[nodiscard]] virtual Action on_event(Event event) = 0;

  [[nodiscard]] bool has_keys() const { return !args_.empty(); }  // false for WAIT and WAITAOF
  [[nodiscard]] bool has_claim() const { return state_ == State::kClaiming || is_writing(); }
  // Requires: is_parked().
  void perform(const Action& action);
  // Enters the state for a request in `mode`, and encodes the request.
  void begin_request(Mode mode, BytesView request);
  void cancel();
  void finish(const kv::Reply& reply);

  const Mode mode_;
  const Instant deadline_;         // Instant::max() if there is no timeout
  const std::vector<Bytes> args_;  // kept for rechecking after an ACL change
  State state_ = State::kParked;
  std::optional<kv::Reply> unblock_reply_;  // sent unless the request in flight returns data
  Instant submitted_at_ = context_.client.last_used;
  Duration elapsed_{};  // request latency, excluding the time parked
};

}  // namespace kvcluster::frontend
