#include "node/replica_runner.hpp"

#include <fmt/format.h>

#include <chrono>
#include <set>
#include <utility>
#include <variant>

#include "base/delay_comparison.hpp"

namespace kvcluster::node {
namespace {

// Counts bytes in the same way as PersistOrder.
std::uint64_t bytes_after(Index checkpoint, const std::vector<raft::Entry>& entries) {
  std::uint64_t bytes = 0;
  for (const raft::Entry& entry : entries) {
    if (entry.index <= checkpoint) continue;
    bytes += entry.payload.size() + storage::PersistOrder::kEntryOverhead;
  }
  return bytes;
}

// `checkpoints` is not dereferenced here, so the object need not be constructed yet.
replica::Options connect_options(replica::Options options, storage::Store& store,
                                 const Ports& ports, CheckpointScheduler* checkpoints) {
  const Clients& clients = ports.clients;
  options.clock = [&machine = ports.machine] { return machine.now(); };
  options.log_cache.reader = &store.wal().reader();
  options.writes_must_wait = [checkpoints] { return checkpoints->writes_must_wait(); };
  options.apply_must_wait = [checkpoints] { return checkpoints->apply_must_wait(); };
  // The program's own pages cause faults too, and are the only cause until there is a checkpoint.
  options.take_page_faults = [&machine = ports.machine, checkpoints] {
    const std::uint64_t faults = machine.take_page_faults();
    return checkpoints->counters().checkpoint_index == Index{} ? 0 : faults;
  };
  options.load = [&machine = ports.machine] {
    return replica::Load{static_cast<std::uint64_t>(machine.processor_time().count()),
                         machine.peer_bytes()};
  };
  options.has_unread_replies = [&clients](std::uint64_t id) {
    return clients.has_unread_replies(id);
  };
  options.client_wait = [&clients](std::uint64_t id) { return clients.client_wait(id); };
  options.has_tracking_clients = [&clients] { return clients.has_tracking_clients(); };
  options.quota_of = [&clients](NodeId member) { return clients.quota_of(member); };
  options.is_bound = [&clients](BytesView name) { return clients.is_bound(name); };
  options.wants_reply = [&clients](std::uint64_t id, bool is_optional) {
    return clients.wants_reply(id, is_optional);
  };
  return options;
}

}  // namespace

ReplicaRunner::ReplicaRunner(const Options& options, const Dependencies& deps,
                             std::unique_ptr<kv::StateMachine> state, raft::Restored restored)
    : ports_(deps.ports),
      store_(deps.store),
      log_(deps.log),
      feed_(deps.changes, ports_.log),
      state_(std::move(state)),
      replay_bytes_(bytes_after(state_->applied(), restored.entries)),
      replica_(connect_options(options.replica, store_, ports_, &checkpoints_), std::move(restored),
               *state_, options.seed, now()),
      checkpoints_(options.checkpoints,
                   {ports_, store_, log_, *state_, replica_, deps.changes, deps.quota},
                   replay_bytes_) {
  feed_.restored(state_->applied());
  state_->set_observer(&feed_);
  state_->set_progress(&deps.progress);
}

replica::Output ReplicaRunner::propose() {
  // The wall clock is read first. A pause between the two readings would otherwise look like a
  // forward jump, which expires keys.
  const WallMillis wall = ports_.machine.wall();
  // Both calls get the same time. submit() may evaluate long reads, and no timer may expire before
  // the peers' messages have been read.
  const Instant begin = now();
  if (!ports_.clients.batch().empty()) submit(begin, ports_.clients.batch());
  replica::Output out = replica_.end_iteration(begin, wall);
  if (out.clock_jump > Duration{}) {
    ports_.log.warn(fmt::format("the wall clock jumped forward, so all TTLs have advanced by {} s. "
                                "If this machine was not suspended, check its time source",
                                out.clock_jump / std::chrono::seconds(1)),
                    {{"event", "clock_jumped"}});
  }
  ports_.observer.on_iteration(replica_);
  return out;
}

void ReplicaRunner::submit(Instant begin, replica::RequestBatch& batch) {
  bool has_concurrent_read = false;
  for (const replica::RequestBatch::Item& item : batch.items()) {
    if (item.mode == replica::RequestBatch::Mode::kWrite) last_writer_ = item.connection;
    has_concurrent_read |= item.connection != last_writer_ &&
                           item.connection != replica::RequestBatch::kProbeConnection;
  }
  if (has_concurrent_read) log_.on_concurrent_read();
  replica_.submit(begin, batch);
}

Result<bool> ReplicaRunner::dispatch(replica::Output& out) {
  const raft::Core& core = replica_.core();
  KV_TRY(store_.set_level(core.configuration().level));
  KV_TRY(log_.start(std::move(out.persist), checkpoints_.delays_syncs()));
  const bool returned = send(out.messages);
  for (replica::Completion& completion : out.completions) {
    ports_.clients.complete(std::move(completion));
  }
  feed_.deliver(ports_.clients);

  KV_TRY(checkpoints_.transfers().start(now(), out));
  if (out.log_compacted) KV_TRY(log_.compact(*out.log_compacted));
  const bool was_stalled = checkpoints_.writes_must_wait();
  KV_TRY(checkpoints_.begin_if_due());

  if (!out.trace.empty()) ports_.observer.on_trace(out.trace, core);
  KV_TRY(checkpoints_.transfers().release_finished(out));
  if (out.role_changed) ports_.peers.maintain(now());
  return returned || (was_stalled && !checkpoints_.writes_must_wait());
}

bool ReplicaRunner::send(std::vector<replica::Outgoing>& messages) {
  bool returned = false;
  for (replica::Outgoing& outgoing : messages) {
    // A follower also reads once per round for the probes of proxies, which must not slow down the
    // writes. Clients that read as rarely would gain nothing from the backoff.
    if (std::holds_alternative<replica::ReadIndexReply>(outgoing.message) &&
        std::exchange(last_reads_[outgoing.to], now()) > now() - kProbeInterval / 2)
      log_.on_concurrent_read();
    const auto* const forward = replica::as_forward(outgoing.message);
    const std::uint64_t forward_id = forward != nullptr ? forward->id : 0;
    // A small command must not overtake a large one that did not fit into the link's buffer.
    const bool blocked = forward != nullptr && returned;
    const bool sent = !blocked && ports_.peers.table()[outgoing.to].introduced &&
                      ports_.network.send(outgoing.to, std::move(outgoing.message));
    // Other messages may be dropped, because their senders retransmit.
    if (sent || forward_id == 0) continue;
    replica_.forward_not_sent(now(), outgoing.to, forward_id);
    returned = true;
  }
  return returned;
}

Result<bool> ReplicaRunner::flush_and_sync() {
  ports_.network.flush();
  // The flush may have found broken links.
  const std::set<NodeId> lost = ports_.peers.take_lost();
  for (const NodeId peer : lost) KV_TRY(checkpoints_.transfers().release(peer));
  const auto durable = log_.finish();
  if (!durable) return std::unexpected(durable.error());
  if (*durable != 0) replica_.persisted(now(), *durable);
  // A reply may have unblocked further commands of its connection.
  return !lost.empty() || *durable != 0 || !ports_.clients.batch().empty();
}

}  // namespace kvcluster::node
