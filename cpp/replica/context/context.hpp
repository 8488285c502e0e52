// State shared by the components of a replica. They can read the Raft core, but only Replica steps
// it.
#pragma once

#include <algorithm>
#include <chrono>

#include "replica/context/outbox.hpp"
#include "replica/context/rehearser.hpp"
#include "replica/context/stopwatch.hpp"
#include "replica/options.hpp"
#include "replica/service_state.hpp"

namespace kvcluster::replica {

// Extends the deadlines of requests while the cluster is busy with long requests.
class Timeouts {
 public:
  explicit Timeouts(const Options& options) : options_(options) {}

  // Gives every pending request a full timeout from now, up to max_extension() beyond its deadline.
  void restart(Instant now) { earliest_ = now + options_.request_timeout; }
  [[nodiscard]] Instant extended(Instant deadline) const {
    return deadline >= earliest_ ? deadline : std::min(earliest_, deadline + max_extension());
  }
  // Returns the time to compare unextended deadlines with. A request has timed out if its original
  // deadline is at or before this time.
  [[nodiscard]] Instant cutoff(Instant now) const {
    return now >= earliest_ ? now : now - max_extension();
  }

 private:
  // A request may have to wait for several long requests, each of which runs twice: once as a dry
  // run and once when it is applied.
  [[nodiscard]] Duration max_extension() const {
    return std::max<Duration>(std::chrono::minutes(1), 6 * options_.limits.max_execution_time);
  }

  const Options& options_;
  Instant earliest_ = Instant::min();
};

// Identifies a leader. A node that is reelected counts as a different leader, because its
// rejections from between the two terms may still be in flight.
struct Leadership {
  NodeId node;
  Term term{};
  friend bool operator==(const Leadership&, const Leadership&) = default;
};

struct Context {
  const Options& options;
  const Instant& now;  // time of the current event
  const raft::Core& core;
  kv::StateMachine& state;
  Outbox& outbox;
  Timeouts& timeouts;
  ServiceState& service;
  Stopwatch& stopwatch;
  Rehearser& rehearser;

  [[nodiscard]] bool is_leader() const { return core.role() == raft::Role::kLeader; }
  [[nodiscard]] Leadership leader() const {
    return {is_leader() ? options.raft.self : core.leader(), core.term()};
  }
  // Returns how long a message counts as contact. A busy peer gets as much time as Raft gives it.
  [[nodiscard]] Instant contact_until(bool is_busy) const {
    return now + (is_busy ? options.raft.disk_stall_timeout : Duration{});
  }
  [[nodiscard]] Duration long_absence() const {
    return replica::long_absence(options.raft.election_timeout_max);
  }
  [[nodiscard]] Instant request_deadline() const { return now + options.request_timeout; }
  [[nodiscard]] Instant leader_deadline() const { return now + options.election_wait; }
  [[nodiscard]] bool has_hung_up(std::uint64_t connection) const {
    return options.client_wait(connection) == ClientWait::kHungUp;
  }
  // Reports progress, and returns a time that includes the work done since `now`.
  [[nodiscard]] Instant read_clock() const { return state.report_progress().value_or(now); }

  // Extends the timeouts of all nodes while writes are queued. The event loop keeps running, so a
  // second message, which has no other effect, ends the silence that Busy would excuse.
  void announce_backlog() const {
    timeouts.restart(now);
    broadcast(Busy{});
    broadcast(ContactAck{});
  }
  void broadcast(const PeerMessage& message) const {
    for (const raft::Member& member : core.configuration().members) {
      if (member.id != options.raft.self) outbox.send(member.id, message);
    }
  }
};

}  // namespace kvcluster::replica
