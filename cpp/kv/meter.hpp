// Tracks the time and memory that a request uses, and reports progress during long work.
//
// Limits are enforced only inside a Meter::Scope, that is, in reads and in dry runs (trial
// executions of a write, see machine/dry_run.hpp). Neither changes the replicated state, so a
// request can be cancelled at any point. Applying a log entry has no limits.
//
// Thread-safety: none; one owner.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stdexcept>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "kv/limits.hpp"
#include "kv/reply.hpp"

namespace kvcluster::kv {

// Aborts a read or a dry run. what() names the setting and its value. The owner of the Scope
// catches it.
class LimitExceeded : public std::runtime_error {
 public:
  LimitExceeded(LimitKind kind, const std::string& text) : std::runtime_error(text), kind_(kind) {}
  [[nodiscard]] LimitKind kind() const { return kind_; }

 private:
  LimitKind kind_;
};

// Processing this many bytes in one step can take as long as a heartbeat interval.
inline constexpr std::size_t kLongWorkBytes = 4U << 20U;

// Interface through which a long-running request reads the clock and lets the node send heartbeats.
class ProgressReporter {
 public:
  // Returns the current time. Called in the middle of a request: must not use the state machine.
  virtual Instant report_progress() = 0;
  // Called before a long step that cannot report progress, such as one large copy.
  virtual void announce_busy() {}

 protected:
  ~ProgressReporter() = default;
};

class Meter {
 public:
  // Enforces `limits` on one request. Requires: no other Scope is open; `limits` outlives it.
  class Scope {
   public:
    Scope(Meter& meter, const Limits& limits) : meter_(meter) { meter.request_ = {&limits}; }
    ~Scope() { meter_.request_.limits = nullptr; }
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;

   private:
    Meter& meter_;
  };

  // If `progress` is null, the time limit is not enforced.
  void set_progress(ProgressReporter* progress) { progress_ = progress; }
  [[nodiscard]] std::optional<Instant> report_progress() const {
    return progress_ != nullptr ? std::optional(progress_->report_progress()) : std::nullopt;
  }

  // Counts steps of work, each roughly one table access. Ticks only decide how often the clock is
  // read, so they need not be accurate or equal on all nodes.
  void tick(std::size_t steps = 1) {
    ticks_ += steps;
    if (ticks_ >= next_check_) [[unlikely]]
      check_time();
  }
  // Counts the work of copying, comparing or hashing `bytes`.
  void tick_bytes(std::size_t bytes) { tick(1 + bytes / kBytesPerTick); }
  // Reports progress and checks the time limit now.
  void check_time();
  // Returns the total work since construction, expressed in bytes processed.
  [[nodiscard]] std::uint64_t work() const { return ticks_ * kBytesPerTick; }

  // Accounts for memory that the current command is about to allocate. A failed call adds nothing.
  void charge(std::size_t bytes) { add(bytes, request_.charged); }
  void release(std::size_t bytes) { request_.charged -= std::min(bytes, request_.charged); }
  [[nodiscard]] std::size_t charged() const { return request_.charged; }
  // Charges for `bytes` and returns a copy as a bulk reply.
  [[nodiscard]] Reply bulk(BytesView bytes) {
    charge(sizeof(Reply) + bytes.size());
    tick_bytes(bytes.size());
    return Reply::bulk(bytes);
  }
  // Ends a command that started when charged() was `before`: only its reply stays charged.
  void end_command(std::size_t before, const Reply& reply) {
    if (request_.limits == nullptr) return;
    request_.charged = before;
    charge(memory_of(reply));
  }

  // Like charge() and release(), for memory that outlives the command: the changes that a dry run
  // buffers (OverlayTable) and the recorded writes of a script (ScriptEffects).
  void retain(std::size_t bytes) { add(bytes, request_.retained); }
  void release_retained(std::size_t bytes) {
    request_.retained -= std::min(bytes, request_.retained);
  }

  // Returns the request's remaining memory budget, in bytes.
  [[nodiscard]] std::size_t available() const {
    if (request_.limits == nullptr) return SIZE_MAX;
    const std::size_t limit = request_.limits->max_memory_bytes;
    return limit - std::min(limit, request_.charged + request_.retained);
  }

  // Throws LimitExceeded if `bytes` of log data exceed max_request_bytes. Requires: a Scope is
  // open.
  void check_logged_size(std::size_t bytes) const;
  // Throws LimitExceeded if `elapsed` is above the time limit. Requires: a Scope is open.
  void check_elapsed(Duration elapsed) const;

 private:
  static constexpr std::size_t kBytesPerTick = 128;
  static constexpr std::size_t kTicksPerCheck = 256;

  struct Usage {
    const Limits* limits = nullptr;
    std::size_t charged = 0;
    std::size_t retained = 0;
    // Set by the first check, so that a short request never reads the clock.
    std::optional<Instant> started{};
  };

  void add(std::size_t bytes, std::size_t& counter) {
    if (bytes > available()) [[unlikely]]
      throw_out_of_memory();
    counter += bytes;
  }
  [[noreturn]] void throw_out_of_memory() const;

  ProgressReporter* progress_ = nullptr;
  std::uint64_t ticks_ = 0;
  std::uint64_t next_check_ = kTicksPerCheck;
  Usage request_;
};

}  // namespace kvcluster::kv
