// What consensus says: persist, send, apply.
#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <iterator>

#include "base/check.hpp"
#include "kv/command_entry.hpp"
#include "kv/error_line.hpp"
#include "replica/apply_entry.hpp"
#include "replica/replica_impl.hpp"

namespace kvcluster::replica {
namespace {

// Times Options::applied_at_a_time: a state that is older is not to lead, nor to be counted on.
constexpr std::size_t kMostBehind = 8;
// kv::StateMachine::work() between two looks at what has arrived: some milliseconds.
constexpr std::uint64_t kMostWork = std::uint64_t{4} << 20U;
// A follower at leisure applies one part in so many of Options::applied_at_a_time, for so long.
// For less than a quarter of such a part it is not worth a system call.
constexpr std::size_t kPartsAtLeisure = 8;
constexpr std::chrono::milliseconds kLongestLeisure{25};
// An entry is worth it from here on.
constexpr std::chrono::milliseconds kWallTolerance{100};

}  // namespace

std::optional<raft::Proposed> Replica::Impl::step(raft::Event event) {
  raft::Effects effects = core.step(now, std::move(event));
  if (effects.persist) {
    if (!effects.persist->messages.empty()) {
      held.emplace_back(effects.persist->sequence,
                        std::exchange(effects.persist->messages, std::vector<raft::Message>{}));
    }
    out.persist.push_back(std::move(*effects.persist));
  }
  for (raft::Message& message : effects.messages_now) {
    const NodeId to = message.to;
    send(to, std::move(message));
  }
  std::ranges::move(effects.snapshot_reads, std::back_inserter(out.snapshot_reads));
  if (effects.snapshot_store) out.snapshot_store = std::move(effects.snapshot_store);
  if (effects.log_compacted) out.log_compacted = effects.log_compacted;
  std::ranges::move(effects.trace, std::back_inserter(out.trace));
  if (effects.role_changed) {
    out.role_changed = true;
    role_may_have_changed();
  }
  if (committed.empty()) {
    committed = std::move(effects.committed);
    committed_since = now;
  } else {
    std::ranges::move(effects.committed, std::back_inserter(committed));
  }
  std::vector<PendingReads::Read> unproven;
  for (const raft::ReadOutcome& outcome : effects.reads) {
    if (outcome.confirmed) {
      reads.confirmed(outcome.id);
    } else {
      std::ranges::move(reads.rejected(outcome.id), std::back_inserter(unproven));
    }
  }
  if (!unproven.empty()) ask_elsewhere(std::move(unproven));
  return effects.proposed;
}

// Not proven to lead: the reads were not answered, so another leader may answer them.
void Replica::Impl::ask_elsewhere(std::vector<PendingReads::Read> unproven) {
  for (PendingReads::Read& read : unproven) {
    // A retry would queue behind the later requests of its connection.
    if (last_writes.overtook(read.origin) || barrier.has_connection(read.origin)) {
      refuse_overtaken(read.origin);
    } else {
      not_appended({read.origin, false, std::move(read.request), now + options.leader_wait});
    }
  }
}

bool Replica::Impl::is_at_leisure(Instant at) const {
  return committed.size() - committed_done > options.applied_at_a_time / kPartsAtLeisure / 4 &&
         core.role() == raft::Role::kFollower && reads.size() == 0 && forwarder.size() == 0 &&
         at - committed_since < kLongestLeisure;
}

bool Replica::Impl::is_far_behind() const {
  return core.commit_index() > state.applied().plus(kMostBehind * options.applied_at_a_time);
}

bool Replica::Impl::apply_committed() {
  const auto can_apply = [this] {
    return !committed.empty() && !state.full() && now >= applies_from;
  };
  if (!can_apply() || reads.backlog()) return settle_some();
  const std::size_t slice = std::max<std::size_t>(
      options.applied_at_a_time / (is_at_leisure(now) ? kPartsAtLeisure : 1), 1);
  do {
    const std::size_t left = committed.size() - committed_done;
    // The digests of a moment are compared when nothing is left that another node may have applied.
    const std::size_t count = root_check_due() ? left : std::min(left, slice);
    committed_done += apply(std::span(committed).subspan(committed_done, count));
    if (2 * committed_done >= committed.size()) {  // not for every few: what is left moves up
      committed.erase(committed.begin(),
                      committed.begin() + static_cast<std::ptrdiff_t>(committed_done));
      committed_done = 0;
    }
    settle_some();
    compare_roots();
    tell_applied();  // which may bring the next entries
  } while (can_apply() && !replies_must_leave() && is_far_behind());
  return true;
}

bool Replica::Impl::settle_some() {
  if (roots.waits_to_settle(state)) hash_pace.hurry();
  if (!hash_pace.go_on(now, state)) return false;
  if (auto answer = roots.applied(state)) send(answer->to, std::move(answer->message));
  return true;
}

// Gives how many: fewer when there is no room for more replies, much was done, changes must be
// written first, or pages read.
std::size_t Replica::Impl::apply(std::span<const raft::Entry> entries) {
  const std::size_t all = entries.size();
  const std::uint64_t work = state.work();
  constexpr std::size_t kExpected = kv::StateMachine::kExpectedEntries;
  absl::InlinedVector<BytesView, kExpected> commands;
  out.completions.reserve(out.completions.size() + std::min(entries.size(), writes.size()));
  while (!entries.empty()) {
    const auto next = entries.first(std::min(entries.size(), kExpected));
    commands.clear();
    for (const raft::Entry& entry : next) {
      if (entry.kind == raft::EntryKind::kCommand) commands.push_back(entry.payload.view());
    }
    state.expect(commands);
    for (const raft::Entry& entry : next) {
      const bool much = state.work() - work >= kMostWork;
      if (much || replies_must_leave() || state.full()) return all - entries.size();
      const bool purges =
          entry.kind == raft::EntryKind::kCommand && kv::purges(entry.payload.view());
      if (purges && purge_waits_for_disk() && !is_far_behind()) {
        applies_from = purge_pace.next_fetch();
        return all - entries.size();
      }
      apply(entry);
      if (purges) purge_pace.purge_applied();
      entries = entries.subspan(1);
    }
  }
  return all - entries.size();
}

void Replica::Impl::apply(const raft::Entry& entry) {
  if (entry.index <= state.applied()) return;  // a snapshot covered it
  const bool begins_term = entry.term > state.applied_term();
  kv::Reply result = apply_entry(state, entry);
  if (options.observer != nullptr) options.observer->on_applied(entry.id(), result);
  // Terms never go down along a log: what an earlier leader took is applied by now, or never.
  if (begins_term) {
    for (const PendingWrites::Write& write : writes.older_than(entry.term)) replaced(write.origin);
    never_applied(forwarder.sent_before(entry.term));
  }
  if (forwarder.anyone_is_sent()) look_for_forwarded(entry, result);
  writes.applied(entry.index, entry.term, [&](const PendingWrites::Write& write, bool applied) {
    if (applied) {
      reply(write.origin, std::move(result), entry.index);
    } else {
      replaced(write.origin);
    }
  });
  reads.applied(entry.index);
  if (auto answer = roots.applied(state)) send(answer->to, std::move(answer->message));
  if (clock_entry && *clock_entry <= entry.index) clock_entry.reset();
}

void Replica::Impl::replaced(const Origin& write) {
  finish(write, Completion::Outcome::kRefused, {},
         kv::error_line("TRYAGAIN", {{"reason", "replaced"}},
                        "the leader was replaced before this command was replicated; it was not "
                        "applied"));
}

void Replica::Impl::tell_applied() {
  if (state.applied() <= applied_told) return;
  applied_told = state.applied();
  step(raft::Applied{applied_told});
}

void Replica::Impl::role_may_have_changed() {
  const bool leads = core.role() == raft::Role::kLeader;
  leader_declines_until = {};
  if (core.term() != leader_term && state.cluster_time() == 0) clock.forget();
  // A former leader that runs answers what it was sent with what it knows: it has its time. One
  // that stands still, or is cut off, keeps nobody waiting.
  const bool known = leads || core.leader() != kNoNode;
  former_leader_deadline = known ? now + options.raft.election_timeout_min : Instant::max();
  if (was_leader && (!leads || core.term() != leader_term)) {
    writes.seal();
    for (const Forwarder::Command& command : forwarder.take_foreign()) {
      finish(command.origin, Completion::Outcome::kNotLeader);
    }
    while (!barrier.empty())
      turn.emplace_back(barrier.pop()).leader_deadline = now + options.leader_wait;
    std::ranges::sort(turn, {}, [](const Incoming& request) { return request.origin.number; });
    // Its sender takes a forwarded write for lost unless it is appended in the term that it names.
    std::erase_if(turn, [this](const Incoming& request) {
      if (!request.origin.local()) finish(request.origin, Completion::Outcome::kNotLeader);
      return !request.origin.local();
    });
    ask_elsewhere(reads.lead_lost());
    clock_entry.reset();
    roots.close();
  }
  if (leads && (!was_leader || core.term() != leader_term)) {
    leader_first_index = core.last_index();
    purge_pace = {};
    next_root_check = now;
    next_clock_report = now;
    wall_ahead.reset();
    clock.keep_voters(core.configuration());
    clock.lead(now, clock_report(), core.configuration().quorum(), !time_has_begun());
  }
  was_leader = leads;
  leader_term = core.term();
}

// Each command bears the time at which it was proposed.
bool Replica::Impl::time_has_begun() const {
  if (state.cluster_time() > 0) return true;
  for (Index at = state.applied().next(); at <= core.last_index(); at = at.next()) {
    const std::optional<raft::Entry> entry = core.entry(at);
    if (entry && entry->kind == raft::EntryKind::kCommand) return true;
  }
  return false;
}

void Replica::Impl::tell_all(const PeerMessage& message) {
  for (const raft::Member& member : core.configuration().members) {
    if (member.id != options.raft.self) send(member.id, message);
  }
}

// The leader asks all for their digests at the index where it stands; hash_pace.hpp says how often.
// Nobody has passed it: the others hear of what is committed later than this node applies it.
void Replica::Impl::compare_roots() {
  if (!root_check_due() || !committed.empty()) return;
  if (!state.nearly_settled()) {
    // Not sooner, even if somebody has this node settle: the others would not be ready.
    next_root_check = hash_pace.round_ends();
    return;
  }
  next_root_check = now + options.raft.heartbeat_interval;
  if (const auto report = roots.open(state.digests())) {
    hash_pace.begin_round(now);
    tell_all(*report);
  }
}

// The answers tell where the wall clocks are. They drift against the cluster's time, and are set.
void Replica::Impl::compare_clocks() {
  if (!core.ready() || now < next_clock_report) return;
  next_clock_report = now + kClockInterval - options.raft.heartbeat_interval / 2;
  clock.catch_up(now, state.cluster_time());
  const ClockReport report = clock_report();
  tell_all(report);
  clock.keep_voters(core.configuration());
  const std::int64_t ahead =
      clock.agreed_wall_ahead(now, report, state.wall_ahead(), core.configuration().quorum());
  if (std::abs(ahead - state.wall_ahead()) >= kWallTolerance.count()) wall_ahead = ahead;
}

}  // namespace kvcluster::replica
