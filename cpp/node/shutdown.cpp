#include "node/shutdown.hpp"

#include <algorithm>
#include <chrono>

#include "base/check.hpp"

namespace kvcluster::node {
namespace {

constexpr auto kTransferTimeout = std::chrono::seconds(1);
constexpr auto kDrainInterval = std::chrono::milliseconds(1);
constexpr auto kReplyTimeout = std::chrono::seconds(1);
// Without this delay, a client that has just sent a command would lose replies to a TCP reset.
constexpr auto kDrainGrace = std::chrono::milliseconds(10);

}  // namespace

Shutdown::Shutdown(const Ports& ports, Duration heartbeat_interval, bool serving)
    : ports_(ports),
      heartbeat_interval_(heartbeat_interval),
      deadline_(ports.machine.now() + kTransferTimeout) {
  if (serving) return;
  while (ports_.clients.stop_reading()) {
  }
  await_replies(ports_.machine.now());
}

std::optional<Instant> Shutdown::advance(const replica::Replica* replica, bool busy) {
  const Instant now = ports_.machine.now();
  if (phase_ == Phase::kTransferring) {
    KV_CHECK(replica != nullptr, "a serving node must have a replica");
    const raft::Core& core = replica->core();
    const bool alone = core.configuration().voter_count() < 2;
    if (core.role() == raft::Role::kLeader && !alone && now < deadline_) {
      // Stay up to return the commands that peers forward before they learn of the new leader.
      earliest_exit_ = now + heartbeat_interval_;
      return deadline_;
    }
    phase_ = Phase::kDraining;
    deadline_ = now;
  }
  if (phase_ == Phase::kDraining && now >= deadline_) {
    deadline_ = now + kDrainInterval;
    if (!ports_.clients.stop_reading()) await_replies(now);
    ports_.network.flush();
  }
  if (phase_ == Phase::kDraining) return deadline_;
  const bool waiting = replica != nullptr && (busy || ports_.clients.pending_replies() > 0);
  const Instant exit_at = waiting ? deadline_ : earliest_exit_;
  return now < exit_at ? std::optional(exit_at) : std::nullopt;
}

void Shutdown::await_replies(Instant now) {
  phase_ = Phase::kStopping;
  deadline_ = now + kReplyTimeout;
  earliest_exit_ = std::max(earliest_exit_, now + kDrainGrace);
}

}  // namespace kvcluster::node
