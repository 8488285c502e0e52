#include "replica/absence/redeliveries.hpp"

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "kv/commands/queue/redelivery.hpp"

namespace kvcluster::replica {

std::vector<raft::Propose::Item> Redeliveries::due_redeliveries() {
  const raft::Config& config = context_.options.raft;
  if (context_.now - checked_at_ < config.heartbeat_interval) return {};
  checked_at_ = context_.now;
  const kv::PendingPops& pending = context_.state.keyspace().pending_pops();
  if (pending.counts().empty() || !context_.core.ready()) return {};

  const Duration limit = std::max(ServiceState::kRedeliveryWait, 2 * config.election_timeout_max);
  std::vector<raft::Propose::Item> entries;
  for (const auto& [owner, count] : pending.counts()) {
    if (owner == config.self) continue;
    // The streams of a removed node need time to move, so that other nodes confirm their pops.
    const bool is_member = context_.core.configuration().find(owner) != nullptr;
    bool is_gone =
        is_member ? absences_.absence_of(owner) >= limit : !absences_.is_heard_within(owner, limit);
    if (mutated(Mutant::kLiveOwnerPopsReturned)) is_gone = true;
    // A settlement is idempotent, so one that is repeated before it is applied does no harm.
    if (!is_gone || !timekeeper_.may_propose()) continue;
    Bytes request;
    kv::encode_redelivery(pending, owner, request);
    Bytes payload;
    kv::StateMachine::encode_entry(timekeeper_.time(context_.now), request, payload);
    entries.push_back({raft::EntryKind::kCommand, Slice::of(std::move(payload))});
  }
  return entries;
}

}  // namespace kvcluster::replica
