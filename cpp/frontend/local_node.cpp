#include "frontend/local_node.hpp"

#include <algorithm>
#include <utility>

namespace kvcluster::frontend {

NodeId LocalNode::leader() const {
  return node().replica() != nullptr ? node().replica()->core().leader() : kNoNode;
}

// A removed node no longer follows a leader. It directs clients to the leader that notified it of
// its removal.
std::string LocalNode::leader_client_address() const {
  const NodeId id = leader() == kNoNode ? peers().removal().sender() : leader();
  if (id == options().id) return client_address();
  const auto& hello = peers().table()[id].hello;
  return hello ? hello->client_address : std::string();
}

std::vector<MemberStatus> LocalNode::member_statuses() const {
  std::vector<MemberStatus> members;
  const auto describe = [this](NodeId id, raft::MemberRole role, std::string peer_address) {
    MemberStatus member{id, role, std::move(peer_address), {}, 0, false};
    if (id == options().id) {
      member.client_address = client_address();
      member.priority = options().priority;
      member.connected = true;
      return member;
    }
    member.connected = peers().table()[id].connected;
    if (const auto& hello = peers().table()[id].hello) {
      member.client_address = hello->client_address;
      member.priority = hello->priority;
    }
    return member;
  };
  if (const replica::Replica* replica = node().replica()) {
    for (const raft::Member& member : replica->core().configuration().members) {
      members.push_back(describe(member.id, member.role, member.address));
    }
    return members;
  }
  members.push_back(describe(options().id, raft::MemberRole::kVoter, peer_address()));
  for (const settings::PeerAddress& peer : options().peers) {
    members.push_back(
        describe(peer.id, raft::MemberRole::kVoter, Endpoint{peer.host, peer.port}.text()));
  }
  std::ranges::sort(members, {}, &MemberStatus::id);
  return members;
}

StorageStatus LocalNode::storage_status() const {
  StorageStatus storage;
  const node::LogCounters& log = node().log()->counters();
  storage.logged_bytes = log.logged_bytes;
  storage.memtable_bytes = node().store()->table().memory_bytes();
  storage.dirty_page_bytes = node().store()->table().dirty_page_bytes();
  if (node().replica() != nullptr) {
    storage.log_memory_bytes = node().replica()->core().log_memory_bytes();
    storage.data_bytes = node().replica()->state().keyspace().sizes().total();
    storage.cold_reads = node().replica()->cold_reads();
    storage.max_data_bytes = node().replica()->max_data_bytes();
    storage.quota_exceeded = node().replica()->quota_error().has_value();
  }
  storage.syncs = log.syncs;
  storage.sync_time = log.sync_time;
  storage.inline_batches = log.inline_batches;
  storage.queued_batches = log.queued_batches;
  storage.free_disk_bytes = node().quota().free_bytes();
  storage.required_disk_bytes = node().quota().required_bytes();
  storage.wal_bytes = node().log()->file_bytes();
  if (node().checkpoints() == nullptr) return storage;
  const node::CheckpointCounters& checkpoints = node().checkpoints()->counters();
  storage.checkpoint_index = checkpoints.checkpoint_index;
  storage.write_stalls = checkpoints.write_stalls;
  storage.checkpoints = checkpoints.checkpoints;
  storage.snapshots_sent = checkpoints.snapshots_sent;
  storage.snapshots_installed = checkpoints.snapshots_installed;
  storage.scrubs = checkpoints.scrubs;
  storage.scrubbed_bytes = checkpoints.scrubbed_bytes;
  return storage;
}

NodeStatus LocalNode::status() const {
  NodeStatus status;
  status.id = options().id;
  status.cluster_id = peers().local().cluster_id();
  status.phase = node().phase();
  status.uptime = uptime();
  status.members = member_statuses();
  status.cluster_began_alone = peers().local().cluster_began_alone();
  // The store is null if the node failed while reopening it, but status requests can still arrive.
  if (node().store() != nullptr) {
    status.storage = storage_status();
  }
  const replica::Replica* const replica = node().replica();
  if (replica == nullptr) return status;
  status.core = replica->core().status();
  status.hashes = replica->state().digests();
  status.hash_status = replica->state_hash_status();
  status.cluster_time = replica->state().cluster_time();
  status.sessions = replica->state().session_count();
  status.pending_requests = replica->pending_requests();
  status.slowness = replica->slowness();
  return status;
}

NodeActivity LocalNode::activity() const {
  NodeActivity activity{.run_id = peers().local().options().run_id};
  if (node().checkpoints() != nullptr) {
    activity.saves = node().checkpoints()->saves().status();
    activity.jobs = node().checkpoints()->jobs();
  }
  if (node().replica() != nullptr) activity.script_bytes = node().replica()->script_bytes();
  return activity;
}

std::optional<raft::Entry> LocalNode::committed_entry(Index index) const {
  return node().replica()->core().entry(index);
}

}  // namespace kvcluster::frontend
