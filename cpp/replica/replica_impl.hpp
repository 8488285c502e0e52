// The inside of Replica: the parts that wait, and the loop that feeds consensus and applies what it
// commits. One file a concern: requests.cpp (what clients and peers ask), proposals.cpp (how a
// leader logs it), forwarding.cpp (what becomes of commands that went to the leader), effects.cpp
// (what consensus says), replica.cpp (the turn).
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "kv/command_entry.hpp"
#include "kv/keyspace.hpp"
#include "kv/state_machine.hpp"
#include "raft/core.hpp"
#include "replica/barrier.hpp"
#include "replica/cluster_clock.hpp"
#include "replica/forwarder.hpp"
#include "replica/hash_pace.hpp"
#include "replica/last_commands.hpp"
#include "replica/origin.hpp"
#include "replica/pending_reads.hpp"
#include "replica/pending_writes.hpp"
#include "replica/purge_pace.hpp"
#include "replica/replica.hpp"
#include "replica/root_check.hpp"

namespace kvcluster::replica {

// A leader tells the time so often.
inline constexpr Duration kClockInterval = std::chrono::seconds(1);

struct Replica::Impl {
  Impl(const Options& given, raft::Restored restored, kv::StateMachine& machine, std::uint64_t seed,
       Instant start);

  // requests.cpp
  void submit(RequestBatch& batch);
  void receive_forward(NodeId from, Forward forward);
  void notice_reads(const raft::Message& message);
  void read_locally(Origin origin, Slice request, Index min_index);
  void route_requests();
  void keep_for_next_turn(std::vector<Incoming>& requests);
  // Refuses a write that the full disk cannot take. Returns whether it did.
  bool refuse_for_space(const Incoming& request, const std::string& error);
  void not_appended(Incoming request);
  [[nodiscard]] bool time_has_begun() const;
  // Leader: the cluster's time.
  [[nodiscard]] WallMillis cluster_now();
  void propose_clock_if_due();
  // Why only writes that need no room are taken, or none; nullopt: all are.
  [[nodiscard]] std::optional<std::string> refusal() const;
  [[nodiscard]] bool may_propose_clock() const;
  [[nodiscard]] Instant next_clock_deadline();
  [[nodiscard]] bool purge_waits_for_disk() {
    const kv::Keyspace& keyspace = state.keyspace();
    return keyspace.is_freeing() &&
           purge_pace.waits_for_disk(now, [&] { return keyspace.fetch_for_purge(); });
  }
  // This node leads, and takes no write until the disks have written more.
  [[nodiscard]] bool log_is_full() const {
    return core.role() == raft::Role::kLeader && !core.may_propose();
  }
  // By the last turn's wall clock, and what has passed since.
  [[nodiscard]] ClockReport clock_report(bool for_next_term = false) const {
    const auto passed = std::chrono::duration_cast<std::chrono::milliseconds>(now - then);
    const WallMillis wall = wall_then + static_cast<WallMillis>(passed.count());
    const std::int64_t ahead = logged_wall_ahead.value_or(state.wall_ahead());
    if (for_next_term && state.cluster_time() == 0) return ClusterClock::guess(wall, ahead);
    return clock.report(now, wall, ahead);
  }
  void finish_overdue();
  [[nodiscard]] Instant next_timeout() const;
  // A busy cluster is not a failed one: every open request gets a full timeout from now, but at
  // most max_extension() beyond its original deadline.
  void restart_timeouts() { timeouts_from = now + options.request_timeout; }
  [[nodiscard]] Duration max_extension() const;
  [[nodiscard]] Instant extended(Instant deadline) const;
  // A purge would return popped elements whose confirmations were delayed by the stall.
  void hold_purges_after(Duration stall);
  // Deletes are refused, too.
  [[nodiscard]] bool room_is_spent() const;

  // proposals.cpp
  void serve_as_leader(std::vector<Incoming> requests);
  [[nodiscard]] bool barrier_is_open() const;
  void evaluate_batch();
  void begin_purge_batch();
  [[nodiscard]] kv::CommandEntry entry_for(const Incoming& write, WallMillis time);
  [[nodiscard]] std::vector<raft::Propose::Item> stamp(std::vector<Incoming>& requests);
  [[nodiscard]] raft::Proposed propose(std::vector<raft::Propose::Item> items);
  // Registers the proposed writes and starts the reads, in the order of `requests`.
  void await_results(std::vector<Incoming> requests, const raft::Proposed& proposed);

  // forwarding.cpp
  [[nodiscard]] Forwarder::Connections hold_back(NodeId leader);
  [[nodiscard]] std::vector<Forwarder::Command> take_waiting(NodeId leader);
  void send_to_leader(std::vector<Forwarder::Command> commands, NodeId leader);
  void receive_forward_reply(NodeId from, const ForwardReply& reply);
  void declined(NodeId by, Forwarder::Command command);
  // The entry was just applied, with this result.
  void look_for_forwarded(const raft::Entry& entry, kv::Reply& result);
  void never_applied(std::vector<Forwarder::Command> commands);
  void send_fence_if_due();
  void give_up_former_leader();
  void without_answer(std::vector<Forwarder::Command> commands);
  void ask_again(Forwarder::Command command);
  void refuse_overtaken(const Origin& command);

  // Answers, to a client of this node or to the peer that forwarded its command.
  void reply(const Origin& origin, kv::Reply result, Index index = {});
  void finish(const Origin& origin, Completion::Outcome outcome, Index index = {},
              std::string error = {});

  // effects.cpp
  // Feeds consensus and does what it says. Set for a Propose: its outcome.
  std::optional<raft::Proposed> step(raft::Event event);
  [[nodiscard]] bool is_at_leisure(Instant at) const;
  bool apply_committed();
  // True: it has hashed a slice of what is unsettled.
  bool settle_some();
  std::size_t apply(std::span<const raft::Entry> entries);
  [[nodiscard]] bool is_far_behind() const;
  void apply(const raft::Entry& entry);
  void replaced(const Origin& write);
  void ask_elsewhere(std::vector<PendingReads::Read> unproven);
  // Before more is applied.
  [[nodiscard]] bool replies_must_leave() const {
    return reads.backlog() || reply_bytes >= options.max_reply_bytes;
  }
  void tell_applied();
  void role_may_have_changed();
  void send(NodeId to, PeerMessage message) { out.messages.push_back({to, std::move(message)}); }
  [[nodiscard]] bool root_check_due() const { return core.ready() && now >= next_root_check; }
  // Proposes it. False: not accepted.
  bool configure(const raft::Configuration& next);
  void tell_all(const PeerMessage& message);
  void compare_roots();
  void compare_clocks();

  Options options;
  raft::Core core;
  kv::StateMachine& state;
  PendingWrites writes;
  PendingReads reads;
  Forwarder forwarder;
  RootCheck roots;
  HashPace hash_pace;
  PurgePace purge_pace;
  ClusterClock clock;

  Instant now;
  Instant then;  // of the last turn, with the wall clock's time
  WallMillis wall_then = 0;
  Output out;                   // of this turn so far
  std::size_t reply_bytes = 0;  // in it, for clients of this node

  std::vector<raft::Entry> committed;     // to be applied
  std::size_t committed_done = 0;         // so many of them are
  Instant committed_since;                // when there were none
  Instant applies_from = Instant::min();  // the next of them waits for the disk

  std::vector<Incoming> turn;  // requests of this turn, in order of arrival
  std::uint64_t asked = 0;     // how often
  Barrier barrier;
  Instant timeouts_from = Instant::min();
  Instant purges_from = Instant::min();
  DiskRoom disk;
  Term flushed_in;     // a FLUSHALL was taken though the room was spent
  Index applied_told;  // the core knows of it
  std::uint64_t read_rounds = 0;
  std::uint64_t leader_read_round = 0;  // the last one that this node was sent
  Instant last_read = Instant::min();
  LastCommands last_writes;  // appended here, or sent to the leader
  LastCommands executed;     // forwarded, and answered or perhaps applied; reads, too
  // The persist batches' messages, kept until the batch is durable.
  std::vector<std::pair<std::uint64_t, std::vector<raft::Message>>> held;

  // The leader would not take what was forwarded: what waits is sent then, or to another one.
  Instant leader_declines_until{};
  // There is another leader: what the one before has not answered by then it never will.
  Instant former_leader_deadline = Instant::max();
  Instant next_fence{};
  bool was_leader = false;
  Term leader_term;                        // of the leadership that `writes` belongs to
  Index leader_first_index;                // its first entry, the no-op
  std::optional<Index> clock_entry;        // proposed and not yet applied
  std::optional<std::int64_t> wall_ahead;  // what is to become of the state's
  Instant next_clock_report;
  // The newest in the log at the start. It may be committed, and nobody knows that yet: but for how
  // long all nodes were down is read off the very clocks that it tells of.
  std::optional<std::int64_t> logged_wall_ahead;
  Instant next_root_check;
};

}  // namespace kvcluster::replica
