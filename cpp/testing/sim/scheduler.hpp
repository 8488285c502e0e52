// A discrete-event scheduler with a virtual clock. Events are small values. The component that
// schedules an event keeps any larger payload in a Pool.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/time.hpp"

namespace kvcluster::sim {

// Virtual time at the start of a simulation.
inline constexpr Instant kOrigin{std::chrono::seconds(1)};

enum class EventKind : std::uint8_t {
  // Node events. Ignored if `generation` no longer matches the node's.
  kWake,            // the node's timer fires
  kDiskDone,        // the log writer finishes a batch (`value`: store generation)
  kCheckpointDone,  // the checkpointer finishes a job (`value`: store generation)
  kStart,           // the process starts
  kPowerOff,        // a crash that was waiting for a write times out
  // Events on the connection from `node` to `peer`. Ignored if `generation` no longer matches the
  // connection's.
  kDial,
  kHello,        // arrives at the peer
  kHelloReply,   // arrives at the dialer
  kRefused,      // arrives at the dialer
  kFrame,        // arrives at the peer (`value`: pool position)
  kLinkLost,     // the dialer detects that the connection is closed
  kInboundLost,  // the peer detects that the connection is closed
  kKeepAlive,    // TCP keepalive probe in both directions
  // Client events. `value` identifies the client or request, and `generation` the attempt.
  kClientWake,
  kRequest,  // arrives at the node
  kReply,    // arrives at the client (`value`: pool position)
  kClientTimeout,
  kClientLost,  // the client's connection closes
  kCall,        // see Scheduler::call_at() (`value`: pool position)
  // Fault events.
  kFault,        // `value`: fault number
  kFaultEnd,     // `value`: fault number
  kCrashLeader,  // the leader `node` loses power
};

struct Event {
  Instant at;
  std::uint64_t sequence = 0;  // breaks ties in scheduling order
  EventKind kind{};
  std::uint8_t node = 0;
  std::uint8_t peer = 0;
  std::uint32_t generation = 0;
  std::uint64_t value = 0;
};

// Stores the payloads of scheduled events. Freed positions are reused.
template <typename T>
class Pool {
 public:
  std::uint64_t put(T value) {
    if (free_.empty()) {
      values_.push_back(std::move(value));
      return values_.size() - 1;
    }
    const std::uint64_t position = free_.back();
    free_.pop_back();
    values_[position] = std::move(value);
    return position;
  }
  T take(std::uint64_t position) {
    free_.push_back(position);
    return std::move(values_[position]);
  }

 private:
  std::vector<T> values_;
  std::vector<std::uint64_t> free_;
};

class Scheduler {
 public:
  [[nodiscard]] Instant now() const { return now_; }

  // Schedules `event`. A time in the past is treated as now.
  void at(Instant when, Event event) {
    event.at = std::max(when, now_);
    event.sequence = ++scheduled_count_;
    heap_.push_back(event);
    std::push_heap(heap_.begin(), heap_.end(), Later{});
  }
  void after(Duration delay, const Event& event) { at(now_ + delay, event); }
  // Schedules `function`. If `node` is not 0, the call waits while that node is paused.
  void call_at(Instant when, std::uint8_t node, std::function<void()> function) {
    at(when, {.at = {},
              .kind = EventKind::kCall,
              .node = node,
              .value = calls_.put(std::move(function))});
  }
  void call(const Event& event) { calls_.take(event.value)(); }

  [[nodiscard]] bool empty() const { return heap_.empty(); }
  [[nodiscard]] Instant next_at() const { return heap_.front().at; }
  // Removes the next event and advances the clock to its time. Requires: !empty().
  Event pop() {
    KV_CHECK(!heap_.empty(), "event queue is empty");
    std::pop_heap(heap_.begin(), heap_.end(), Later{});
    const Event event = heap_.back();
    heap_.pop_back();
    advance_to(event.at);
    lateness_ = now_ - event.at;
    return event;
  }
  // Returns how late the current event is. Long requests on any node delay all events.
  [[nodiscard]] Duration lateness() const { return lateness_; }
  void advance_to(Instant when) { now_ = std::max(now_, when); }
  [[nodiscard]] std::uint64_t scheduled_count() const { return scheduled_count_; }

 private:
  struct Later {
    bool operator()(const Event& a, const Event& b) const {
      return a.at != b.at ? a.at > b.at : a.sequence > b.sequence;
    }
  };
  Instant now_{std::chrono::seconds(1)};
  Duration lateness_{};
  std::uint64_t scheduled_count_ = 0;
  std::vector<Event> heap_;
  Pool<std::function<void()>> calls_;
};

}  // namespace kvcluster::sim
