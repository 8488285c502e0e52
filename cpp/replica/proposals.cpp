// How the leader turns requests into log entries and reads. Direct writes are proposed at once.
// Other writes wait at the barrier and are evaluated in a dry run first (kv/dry_run.hpp).
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <iterator>
#include <memory>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "kv/dry_run.hpp"
#include "replica/replica_impl.hpp"

namespace kvcluster::replica {
namespace {

// A batch closes after this much evaluation, so that its clients get their replies.
constexpr Duration kMaxBatchTime = std::chrono::milliseconds(10);

}  // namespace

void Replica::Impl::serve_as_leader(std::vector<Incoming> requests) {
  if (!requests.empty()) purge_pace.client_asks(now);
  if (!room_is_spent()) flushed_in = Term{};
  if (const auto error = refusal()) {
    std::erase_if(requests, [&](const Incoming& each) { return refuse_for_space(each, *error); });
  }
  for (Incoming& each : requests) {
    each.needs_dry_run =
        each.is_write && !each.is_fence() && kv::needs_dry_run(each.request.view());
  }
  requests = barrier.admit(std::move(requests));
  if (!requests.empty()) {
    // Rejected writes are retried in every turn, so they are not copied until they can be appended.
    const raft::Proposed proposed =
        core.may_propose() ? propose(stamp(requests)) : raft::Proposed{};
    await_results(std::move(requests), proposed);
  }
  if (barrier_is_open()) {
    evaluate_batch();
    propose_clock_if_due();  // it may not pass the barrier, but it can follow a batch
  }
}

bool Replica::Impl::barrier_is_open() const {
  if (barrier.empty() || !core.may_propose()) return false;
  if (mutated(Mutant::kBarrierSkipped)) return true;
  return !barrier.needs_dry_run() || state.applied() == core.last_index();
}

// No Core::step separates the dry run from the proposal. By log matching (dissertation, 3.5), every
// node therefore applies these entries to the state on which they were evaluated.
void Replica::Impl::evaluate_batch() {
  const Index first = core.last_index().next();
  const auto space_error = refusal();
  const Instant begin = state.report_progress().value_or(now);
  begin_purge_batch();

  kv::DryRun dry_run = state.dry_run();
  std::vector<Incoming> batch;
  std::vector<raft::Propose::Item> items;
  std::size_t bytes = 0;
  Instant at = begin;
  for (bool closed = false; !closed && !barrier.empty();) {
    Incoming request = barrier.pop();
    if (request.needs_dry_run && space_error && refuse_for_space(request, *space_error)) continue;
    if (request.is_write) {
      kv::CommandEntry entry = entry_for(request, clock.time(at));
      kv::Evaluation evaluation;
      if (request.needs_dry_run) {
        evaluation = dry_run.evaluate(entry, options.limits);
        entry.request = evaluation.request;
        if (options.observer != nullptr) {
          const Index index(first.value() + items.size());
          options.observer->on_evaluated({core.term(), index}, dry_run, evaluation.reply);
        }
      } else if (barrier.needs_dry_run()) {
        dry_run.apply(entry);
      }
      Bytes payload;
      encode(entry, payload);
      bytes += payload.size();
      items.push_back({raft::EntryKind::kCommand, Slice::of(std::move(payload))});
      at = state.report_progress().value_or(now);
      closed = evaluation.aborted || bytes >= options.max_turn_bytes || at - begin >= kMaxBatchTime;
    }
    batch.push_back(std::move(request));
  }

  if (!barrier.empty()) {  // the queue is moving, so nothing in it should time out
    restart_timeouts();
    tell_all(Busy{});
  }
  const bool has_writes = !items.empty();
  const raft::Proposed proposed = propose(std::move(items));
  KV_CHECK(!has_writes || proposed.first == first, "a batch is appended where it was evaluated");
  await_results(std::move(batch), proposed);
}

void Replica::Impl::begin_purge_batch() {
  const WallMillis time = cluster_now();
  purge_pace.look(time, state.expiry_deadline(time), state.keyspace().changed_bytes());
  purge_pace.begin_batch(!room_is_spent(), state.keyspace().is_freeing());
}

kv::CommandEntry Replica::Impl::entry_for(const Incoming& write, WallMillis time) {
  return {.time = time,
          .sender = write.origin.node,
          .forward_id = write.origin.id,
          .request = write.request.view(),
          .purges = now >= purges_from && purge_pace.next_purges()};
}

// Local writes are stamped in place. The others are copied into one shared buffer.
std::vector<raft::Propose::Item> Replica::Impl::stamp(std::vector<Incoming>& requests) {
  const WallMillis time = cluster_now();
  std::size_t copied_bytes = 0;
  for (const Incoming& request : requests) {
    if (request.is_write && request.stamp_room == nullptr) {
      copied_bytes += request.request.size() + kv::CommandEntry::kMostHeadBytes;
    }
  }
  const auto copies = std::make_shared<Bytes>();
  copies->reserve(copied_bytes);  // its bytes must not move: slices point into them
  std::vector<raft::Propose::Item> items;
  items.reserve(requests.size());
  begin_purge_batch();
  for (Incoming& request : requests) {
    if (!request.is_write) continue;
    const kv::CommandEntry entry = entry_for(request, time);
    if (request.stamp_room != nullptr) {
      const std::uint64_t stamp = entry.stamp();
      std::memcpy(request.stamp_room, &stamp, sizeof(stamp));
      items.push_back({raft::EntryKind::kCommand, std::move(request.payload)});
      continue;
    }
    const std::size_t begin = copies->size();
    encode(entry, *copies);
    items.push_back({raft::EntryKind::kCommand, Slice(copies, BytesView(*copies).substr(begin))});
  }
  return items;
}

raft::Proposed Replica::Impl::propose(std::vector<raft::Propose::Item> items) {
  return items.empty() ? raft::Proposed{} : step(raft::Propose{std::move(items)}).value();
}

void Replica::Impl::await_results(std::vector<Incoming> requests, const raft::Proposed& proposed) {
  Index next = proposed.first;
  std::vector<PendingReads::Read> turn_reads;
  // Connections with a rejected write, which their later requests must not overtake.
  absl::flat_hash_set<Origin::ConnectionKey> held_up;
  for (Incoming& request : requests) {
    const Origin::ConnectionKey connection = request.origin.connection_key();
    if (request.is_write && !proposed.accepted) held_up.insert(connection);
    const bool overtakes = !request.is_write && mutated(Mutant::kWaitingWriteOvertaken);
    if (!held_up.empty() && !overtakes && held_up.contains(connection)) {
      not_appended(std::move(request));
      continue;
    }
    if (request.is_write) {
      writes.add({next, proposed.term, request.origin, now + options.request_timeout});
      last_writes.add(request.origin, proposed.term, next);
      next = next.next();
      continue;
    }
    Index needed = core.commit_index();
    if (!mutated(Mutant::kReadSkipsOwnWrite) &&
        (request.origin.local() || !mutated(Mutant::kForwardedReadOvertakes))) {
      needed = std::max(needed, last_writes.index(request.origin, core.term()));
    }
    if (!mutated(Mutant::kReadBeforeNoop)) needed = std::max(needed, leader_first_index);
    turn_reads.push_back({request.origin, std::move(request.request), needed});
  }
  if (turn_reads.empty()) return;
  const std::uint64_t round = ++read_rounds;
  reads.add(round, std::move(turn_reads), state.applied(), now + options.request_timeout);
  step(raft::ReadRequest{round});
}

}  // namespace kvcluster::replica
