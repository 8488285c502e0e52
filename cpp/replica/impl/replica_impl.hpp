// The components of a replica. Only replica.cpp and receive.cpp include this file.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <utility>

#include "base/check.hpp"
#include "base/random.hpp"
#include "replica/absence/member_absences.hpp"
#include "replica/absence/redeliveries.hpp"
#include "replica/absence/voter_probes.hpp"
#include "replica/apply/applier.hpp"
#include "replica/apply/apply_lag.hpp"
#include "replica/apply/divergence_check.hpp"
#include "replica/clock/timekeeper.hpp"
#include "replica/reads/usage_reporter.hpp"
#include "replica/replica.hpp"
#include "replica/routing/router.hpp"
#include "replica/writes/proposer.hpp"
#include "replica/writes/responder.hpp"
#include "script/lua_engine.hpp"

namespace kvcluster::replica {

inline constexpr const char* kDivergedError =
    "LOADING this node's state differs from the majority's; it is being repaired";

// Picks a random ID that is far from those of earlier processes and far from overflow.
inline std::uint64_t first_message_id(std::uint64_t seed, Instant start) {
  return Random(seed ^ static_cast<std::uint64_t>(start.time_since_epoch().count())).next() >> 1U;
}

// An outage must last for several heartbeats, because an idle cluster sends nothing between them.
inline ServiceState::Limits service_limits(const Options& options) {
  return {options.election_wait, options.leader_wait,
          std::max(ServiceState::kMinOutage, 5 * options.raft.heartbeat_interval / 2)};
}

inline std::string too_large(std::size_t bytes) {
  return fmt::format("ERR command of {} bytes exceeds the limit of {}", bytes, kMaxRequestBytes);
}

// Steps the Raft core and connects the components. Each component uses only those declared before
// it.
struct Replica::Impl {
  Impl(const Options& options_in, raft::Restored restored, kv::StateMachine& machine,
       std::uint64_t seed, Instant start)
      : options(options_in),
        now(start),
        core(options_in.raft, std::move(restored), seed, start, options_in.log_cache),
        state(machine),
        read_index(context, timekeeper, first_message_id(seed, start)),
        sent(first_message_id(seed, start)) {
    service.on_reported_outage(start);  // nothing has measured the time before the replica existed
  }

  Impl& at(Instant time) {
    now = time;
    return *this;
  }

  std::optional<raft::Proposed> step(raft::Event event) {
    raft::Effects effects = core.step(now, std::move(event));
    outbox.add(effects);
    update_has_leader();
    if (effects.role_changed) on_role_changed();
    applier.enqueue(std::move(effects.committed));
    read_index.on_outcomes(effects.reads);
    return effects.proposed;
  }

  void update_has_leader() {
    service.set_has_leader(now, core.leader() != kNoNode && !own_absence.is_ongoing());
  }

  void on_heard(NodeId peer, Heard heard) {
    absences.on_heard(peer, heard == Heard::kBusy);
    own_absence.on_heard(peer, heard);
  }

  void on_role_changed() {
    const bool is_leader = context.is_leader();
    KV_CHECK(!was_leader || !is_leader, "a leader must step down before it is elected again");
    service.on_role_changed(now);
    router.on_role_changed();
    read_index.on_role_changed();
    if (was_leader) {
      router.on_stepped_down(proposer.take_unproposed());
      responder.on_stepped_down();
      hash_check.close();
    }
    if (is_leader) {
      read_index.on_elected();
      timekeeper.on_elected();
      absences.on_elected();
    }
    was_leader = is_leader;
  }

  raft::Proposed append(std::vector<raft::Propose::Item> entries) {
    return entries.empty() ? raft::Proposed{} : step(raft::Propose{std::move(entries)}).value();
  }

  bool append_configuration(const raft::Configuration& next) {
    Bytes payload;
    raft::encode(next, payload);
    return append({{raft::EntryKind::kConfiguration, Slice::of(std::move(payload))}}).accepted;
  }

  void propose(Proposal proposal) {
    const Index first = proposal.entries.empty() ? Index{} : core.last_index().next();
    const raft::Proposed proposed = append(std::move(proposal.entries));
    KV_CHECK(proposed.first == first, "a batch must be appended at the index it was evaluated for");
    responder.track(std::move(proposal.requests), proposed);
  }

  void serve_requests() {
    usage_reporter.advance();
    if (const auto round = read_index.request_if_due()) step(*round);
    for (QueuedWrite& write : sequencer.advance()) unrouted.add(std::move(write));
    if (auto requests = router.route(responder.blocked_connections()); !requests.empty()) {
      propose(proposer.admit(std::move(requests)));
    }
    const bool can_evaluate = proposer.can_evaluate();
    if (can_evaluate) propose(proposer.evaluate_batch());
    append(timekeeper.due_time_in_stall());
    // The leader appends no other entry of its own while requests wait for the log to be fully
    // applied (writes/dry_run_queue.hpp). It can append one directly after a batch of those
    // requests.
    if (!can_evaluate && !proposer.dry_run_queue().empty()) return;
    append(proposer.due_evictions());
    append(timekeeper.due_purges());
    append(redeliveries.due_redeliveries());
  }

  std::optional<kv::Reply> read(BytesView request, const kv::ReadTime& time) {
    if (hash_check.status().diverged) return kv::Reply::error(kDivergedError);
    return state.try_read(request, time, options.limits, &scripts);
  }

  void compare_checksums() {
    // Compare only when the leader has applied all committed entries. Otherwise a follower could
    // already be past the index to compare.
    if (!core.ready() || !applier.empty()) return;
    if (!hash_check.begin_round(now, options.raft.heartbeat_interval)) return;
    for (Outgoing& query : hash_check.compare(state.digests(), core.configuration()))
      outbox.send(query.to, std::move(query.message));
  }

  void measure_stalls() {
    const Index last = core.last_index();
    service.commit_stall.observe(now, core.commit_index(),
                                 core.commit_index() < last || options.writes_must_wait());
    service.sync_stall.observe(now, core.durable_index(), core.durable_index() < last);
  }

  void report_applied() {
    if (state.applied() <= core_applied) return;
    core_applied = state.applied();
    step(raft::Applied{core_applied});
  }

  // receive.cpp
  Status on_raft_message(NodeId from, raft::Message message);
  void on_forward(NodeId from, Forward forward, std::uint64_t connection,
                  bool awaits_commit = false);
  void on_state_hash_report(NodeId from, const ChecksumReport& report);

  Origin next_origin(NodeId node, std::uint64_t id, std::uint64_t connection) {
    return {.node = node,
            .id = id,
            .connection = connection,
            .sequence = ++request_count,
            .retry_deadline = context.request_deadline(),
            .arrived_at = now};
  }

  Options options;
  Instant now;
  raft::Core core;
  kv::StateMachine& state;
  Outbox outbox{std::bind_front(&Sequencer::on_completed, &sequencer), state};
  Timeouts timeouts{options};
  ServiceState service{service_limits(options), now};
  Stopwatch stopwatch{options.clock};
  Rehearser rehearser{options, now, state};
  Context context{options, now, core, state, outbox, timeouts, service, stopwatch, rehearser};

  script::LuaEngine scripts{options.script_cache_bytes, options.subscribers,
                            std::bind_front(&Timekeeper::script_time_us, &timekeeper),
                            options.disabled_commands};
  DivergenceCheck hash_check{options.raft.self};
  ApplyLag lag;
  UsageReporter usage_reporter{context};
  Timekeeper timekeeper{context};
  ReadIndex read_index;
  Sequencer sequencer{context, timekeeper, read_index, std::bind_front(&Impl::read, this)};
  UnroutedWrites unrouted{context};
  WaitingWrites waiting;
  SentWrites sent;
  Retries retries{context, unrouted, waiting, sent};
  ForwardOutcomes forwarded{context, sent, retries};
  Router router{context, unrouted, waiting, sent, retries, forwarded};
  Proposer proposer{context, timekeeper, scripts};
  OwnAbsence own_absence{context, timekeeper, forwarded};
  MemberAbsences absences{context, timekeeper, own_absence, router, proposer};
  Redeliveries redeliveries{context, timekeeper, absences};
  VoterProbes probes{context};
  Responder responder{context, retries};
  Applier applier{context, sequencer, responder, forwarded, hash_check, timekeeper.purges()};

  Index core_applied = state.applied();  // last applied index reported to the core
  bool was_leader = false;               // at the last role change
  std::uint64_t request_count = 0;
};

}  // namespace kvcluster::replica
