// Receives a snapshot from the leader (dissertation, 5.1, figure 5.3). The caller stores the chunks
// in order, one at a time. The core updates its log once the snapshot is installed and durable.
#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {

void Core::Impl::receive(NodeId from, const InstallSnapshot& request) {
  if (request.last.term > term || request.last.index == Index(0)) return;
  on_leader_contact(from);

  SnapshotReply reply{.last = request.last, .read_round = request.read_round};
  if (request.last.index <= commit_index) {
    // This node already has all entries in the snapshot. The reply advances the leader's match
    // index, so it must wait until they are durable.
    reply.next_offset = request.offset + request.data.size();
    reply.installed = true;
    send_reply(from, reply, request.last.index);
    return;
  }
  // Drop a chunk that is out of order or arrives while another is being stored. The leader
  // retransmits it.
  const bool may_start = !incoming_snapshot ||
                         (incoming_snapshot->last != request.last && !incoming_snapshot->storing);
  if (may_start && request.offset == 0) incoming_snapshot.emplace().last = request.last;
  if (!incoming_snapshot || incoming_snapshot->last != request.last || incoming_snapshot->storing ||
      request.offset != incoming_snapshot->next_offset) {
    reply.next_offset = incoming_snapshot && incoming_snapshot->last == request.last
                            ? incoming_snapshot->next_offset
                            : 0;
    send_reply(from, reply);
    return;
  }
  incoming_snapshot->storing = true;
  incoming_snapshot->is_last_chunk = request.done;
  out.snapshot_store = SnapshotStore{request.last, request.configuration, request.offset,
                                     request.data, request.done};
  if (request.done) incoming_snapshot->configuration = request.configuration;
  // Reply now, and again once the chunk is stored. The first reply acknowledges the read round, and
  // lets the leader distinguish a slow disk from a lost chunk.
  reply.next_offset = incoming_snapshot->next_offset;
  send_reply(from, reply);
}

void Core::Impl::on(SnapshotStored event) {
  if (!incoming_snapshot || !incoming_snapshot->storing || incoming_snapshot->last != event.last)
    return;
  const bool is_last_chunk = incoming_snapshot->is_last_chunk;
  incoming_snapshot->storing = false;
  incoming_snapshot->is_last_chunk = false;
  SnapshotReply reply{.last = event.last, .next_offset = event.next_offset};
  if (event.refused) {
    incoming_snapshot.reset();
    reply.next_offset = 0;
    reply.refused = true;
  } else if (event.installed) {
    KV_CHECK(is_last_chunk, "installed an incomplete snapshot");
    Configuration snapshot_configuration = std::move(incoming_snapshot->configuration);
    incoming_snapshot.reset();
    install(event.last, std::move(snapshot_configuration));
    reply.installed = true;
  } else {
    incoming_snapshot->next_offset = event.next_offset;
  }
  // Reply to the current leader. If it did not send this snapshot, it starts its own transfer.
  if (role() != Role::kFollower || leader == kNoNode) return;
  if (log_reset) {
    send_after_persist(leader, reply);  // wait for the WAL reset
  } else {
    send_reply(leader, reply);
  }
}

void Core::Impl::install(EntryId last, Configuration snapshot_configuration) {
  KV_CHECK(emitted < last.index, "a snapshot must be ahead of the state machine");
  bool keeps_tail = log.contains(last);
  if (mutated(Mutant::kSnapshotKeepsTail)) keeps_tail |= log.last_index() >= last.index;
  if (keeps_tail) {
    // The log contains the snapshot's last entry, so keep the entries after it (figure 5.3, step
    // 6).
    const Index snapshot_index = last.index;
    std::erase_if(configurations, [snapshot_index](const EffectiveConfiguration& effective) {
      return effective.index <= snapshot_index;
    });
    configurations.insert(configurations.begin(),
                          {snapshot_index, std::move(snapshot_configuration)});
  } else {
    KV_CHECK(commit_index < last.index, "a snapshot must not replace committed entries");
    tracker.on_truncated(last.index.next());
    log.reset(last);
    log_reset = last;
    configurations.assign(1, {last.index, std::move(snapshot_configuration)});
  }
  tracker.on_snapshot_installed(last.index);
  commit_index = std::max(commit_index, last.index);
  emitted = last.index;
  applied = last.index;
  maybe_clear_repair_floor();
  trace(Trace::Kind::kSnapshotInstalled, leader, last.index.value());
}

bool Core::is_receiving_snapshot() const {
  return impl_->incoming_snapshot && impl_->incoming_snapshot->last.index > commit_index();
}

}  // namespace kvcluster::raft
