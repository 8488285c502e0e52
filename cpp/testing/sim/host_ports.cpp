// Implements the interfaces through which a node accesses its environment and reports its activity.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>
#include <variant>

#include "testing/sim/host.hpp"
#include "testing/sim/raft_trace.hpp"

namespace kvcluster::sim {
namespace {

// Maps the name of a log event to its coverage counter.
struct EventPath {
  std::string_view event;
  Path path;
};
constexpr EventPath kEventPaths[] = {
    {"checkpoint", Path::kCheckpointWritten},
    {"quota_cleared", Path::kQuotaCleared},
    {"diverged", Path::kDiverged},
    {"formed", Path::kGenesisAccepted},
    {"repair", Path::kRepairStarted},
    {"repaired", Path::kRepairCompleted},
    {"compacted", Path::kFileCompacted},
    {"checkpoint_overtaken", Path::kCheckpointSuperseded},
};

}  // namespace

WallMillis Host::wall() const {
  const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(
      world_.invariants.time_check().true_time(now() - kOrigin));
  const auto origin_ms = static_cast<std::int64_t>(kWallOrigin);
  return static_cast<WallMillis>(
      std::max<std::int64_t>(origin_ms + ms.count() + clock_skew_ms_, 0));
}

void Host::complete(replica::Completion&& completion) {
  maybe_read_corrupt_record();
  if (completion.outcome == replica::Completion::Outcome::kReplied && completion.index > Index{}) {
    world_.invariants.on_write_acked(id_, completion.index);
  }
  if (completion.id < kTypedClient) return frontend_->complete(std::move(completion));
  completion.id -= kTypedClient;
  --pending_replies_;
  world_.clients.completed(id_, std::move(completion));
}

void Host::notify(const node::AppliedEvents& events) {
  world_.clients.notify(id_, events);
  if (world_.on_notified) world_.on_notified(id_, events);
  frontend_->clients().notify(events);
}

void Host::close_all() {
  world_.outages.on_failure(id_, world_.scheduler.now());
  world_.clients.connections_lost(id_);
  frontend_->clients().close_all();
}

// --- Network ---

bool Host::send(NodeId to, replica::PeerMessage&& message) {
  const auto peer = static_cast<std::uint8_t>(to.value());
  const replica::Forward* const forward = replica::as_forward(message);
  const bool queue_full =
      forward != nullptr && random_.below(1000) < world_.profile.full_queue_permille;
  const bool sent = !queue_full && world_.network.link_up(id_, peer);
  if (forward != nullptr) world_.coverage.hit(sent ? Path::kForwarded : Path::kForwardNotSent);
  if (!sent) return false;
  if (world_.on_sent) world_.on_sent(id_, message);
  if (const auto* request = std::get_if<replica::ReadIndexRequest>(&message)) {
    world_.invariants.on_read_index_request(id_, request->id);
  }
  if (const auto* reply = std::get_if<replica::ReadIndexReply>(&message)) {
    world_.invariants.on_read_index_reply(peer, reply->id, reply->index);
    world_.coverage.hit(Path::kFollowerRead);
  }
  if (const auto* raft_message = std::get_if<raft::Message>(&message)) {
    world_.invariants.on_send(id_, *raft_message);
  }
  outbox_[peer].push_back(std::move(message));
  return true;
}

void Host::send_immediately(NodeId to, const replica::PeerMessage& message) {
  if (send(to, replica::PeerMessage(message))) flush_to_peers();
}

void Host::flush() {
  frontend_->flush();
  flush_to_peers();
}

void Host::flush_to_peers() {
  for (std::uint8_t peer = 1; peer <= world_.profile.nodes; ++peer) {
    if (outbox_[peer].empty()) continue;
    world_.network.send(id_, peer, std::exchange(outbox_[peer], {}));
  }
}

void Host::joined(const replica::Replica& /*replica*/, const std::vector<NodeId>& refused) {
  if (!listening_) return;
  for (const NodeId peer : refused) {
    world_.network.break_connections(id_, static_cast<std::uint8_t>(peer.value()));
  }
  world_.network.reconnect(id_);
}

void Host::send_genesis(NodeId to, const replica::GenesisOffer& offer) {
  outbox_[to.value()].emplace_back(offer);
}

void Host::send_join_request(NodeId leader, const replica::JoinRequest& request) {
  outbox_[leader.value()].emplace_back(request);
}

void Host::on_member_found(NodeId peer, const std::string& /*address*/) {
  if (peers_->table().contains(peer) || peer == self_) return;
  peers_->add(peer);
  if (listening_) world_.network.reconnect(id_, static_cast<std::uint8_t>(peer.value()));
}

// Runs without RESP clients omit the heartbeats between the frontends.
void Host::on_introduced(NodeId peer) {
  world_.invariants.set_peer_run_id(id_, peer, peers_->table()[peer].hello->run_id);
  if (settings_ || world_.profile.has_resp_clients())
    frontend_->clients().presence().peer_connected(peer);
}

void Host::on_lost(NodeId peer, const std::string& /*reason*/) {
  frontend_->clients().presence().peer_lost(peer);
}

void Host::on_member_removed(NodeId peer) {
  frontend_->clients().presence().peer_lost(peer);
  world_.network.break_connections(id_, static_cast<std::uint8_t>(peer.value()));
}

void Host::add_members() {
  for (const raft::Member& member : replica().core().configuration().members) {
    on_member_found(member.id, {});
  }
}

void Host::maintain(Instant /*now*/) {
  if (is_serving()) add_members();
}

void Host::on_refused(NodeId peer, std::string_view rejected_by, const std::string& message) {
  if (is_serving()) world_.coverage.hit(Path::kPeerRejected);
  if (!world_.trace.with_timeline()) return;
  trace_event("node", fmt::format("connection with node {} rejected by {}: {}", peer.value(),
                                  rejected_by, message));
}

void Host::on_hello_changed() {
  if (listening_) world_.network.reconnect(id_);
}

void Host::on_stale_link(NodeId peer) {
  world_.coverage.hit(Path::kStaleLink);
  world_.network.reconnect(id_, static_cast<std::uint8_t>(peer.value()));
}

void Host::on_message(NodeId from, const replica::PeerMessage& message) {
  if (world_.on_delivered) world_.on_delivered(id_, message);
  frontend_->clients().presence().receive(from, message);
  const auto* const raft_message = std::get_if<raft::Message>(&message);
  if (is_serving() && !replica::is_probing(message)) {
    world_.outages.on_heard(id_, replica().core().configuration(),
                            static_cast<std::uint8_t>(from.value()), world_.scheduler.now());
  }
  const bool leads = is_serving() && replica().core().role() == raft::Role::kLeader;
  if (leads && std::holds_alternative<replica::ReadIndexRequest>(message))
    world_.outages.on_read_request(static_cast<std::uint8_t>(from.value()), world_.scheduler.now());
  if (leads && raft_message != nullptr && raft_message->term == term()) {
    const bool needs_snapshot = std::ranges::any_of(
        replica().core().status().peers,
        [&](const raft::PeerStatus& peer) { return peer.id == from && peer.installing_snapshot; });
    world_.outages.on_message(id_, replica().core().configuration(),
                              static_cast<std::uint8_t>(from.value()), world_.scheduler.now(),
                              needs_snapshot);
  }
  if (std::holds_alternative<replica::ChecksumReport>(message)) {
    world_.coverage.hit(Path::kStateHashesCompared);
  }
  const auto* const clock = std::get_if<replica::ClockReport>(&message);
  if (clock != nullptr && clock->is_leader) {
    world_.invariants.time_check().on_leader_time(id_, clock->term, clock->time,
                                                  world_.scheduler.now() - kOrigin);
  }
}

// --- Logging and observers ---

void Host::trace_event(std::string_view kind, std::string text) {
  world_.trace.record(world_.scheduler.now() - kOrigin, id_, kind, std::move(text));
}

bool Host::is_enabled(node::LogLevel level) const {
  return level != node::LogLevel::kDebug && (world_.trace.with_timeline() || world_.on_logged);
}

void Host::write(node::LogLevel level, std::string_view message,
                 std::initializer_list<node::LogField> fields) {
  const std::string_view event = std::get<std::string_view>(fields.begin()->value);
  for (const EventPath& mapping : kEventPaths) {
    if (mapping.event == event) world_.coverage.hit(mapping.path);
  }
  if (event == "damaged") {
    world_.coverage.hit(Path::kCorruptionFound);
    repair_resumable_ = false;
    if (!disk_corrupt_ && !checksum_corrupt_ && !stored_hash_corrupt_) {
      world_.invariants.report(
          Check::kRecovery, id_,
          fmt::format("corruption was reported but none was injected: {}", message));
    }
  } else if (event == "opened") {
    const node::LogField& torn_bytes = *std::prev(fields.end());
    if (std::get<std::uint64_t>(torn_bytes.value) > 0) world_.coverage.hit(Path::kTornTail);
  } else if (event == "formed" && wiped_) {
    world_.invariants.report(Check::kWipedNodeRejected, id_,
                             fmt::format("node {} rejoined with a wiped disk and no repair", id_));
  } else if (event == "fenced") {
    world_.invariants.report(Check::kFalseAlarm, id_, std::string(message));
  } else if (event == "diverged") {
    world_.invariants.on_divergence(id_);
  } else if (event == "outdated") {
    repair_resumable_ = false;
  } else if (event == "checkpoint") {
    stored_hash_corrupt_ = checksum_corrupt_;
    if (checkpoint_index() > world_.invariants.synced(id_).index) {
      world_.invariants.report(Check::kRecovery, id_,
                               fmt::format("node {} has a checkpoint beyond its synced log", id_));
    }
  } else if (event == "repair") {
    repairing_ = true;
    ++repairs_;
    set_checksum_corrupt(false);
    stored_hash_corrupt_ = false;
  } else if (event == "repaired") {
    repairing_ = false;
    repair_resumable_ = false;
    disk_corrupt_ = false;
    if (std::exchange(wiped_, false)) world_.coverage.hit(Path::kDiskReplaced);
  }
  if (!is_enabled(level)) return;
  if (world_.on_logged) return world_.on_logged(id_, level, message, fields);
  trace_event("node", std::string(message));
}

void Host::on_replica_start(const raft::Restored& restored) {
  formed_ = true;
  reads_until_corruption_ = 0;
  predictions_.clear();
  const storage::Wal& wal = node_->store()->wal();
  if (world_.invariants.synced(id_) < wal.last()) world_.coverage.hit(Path::kUnsyncedSurvived);
  if (!restored.repair_floor && restored.applied > Index{} && restored.entries.empty() &&
      restored.log_base.index == restored.applied) {
    world_.coverage.hit(Path::kLogResetAtStart);
  }
  if (repair_resumable_ && !restored.entries.empty()) world_.coverage.hit(Path::kRepairResumed);
  world_.invariants.on_start(id_, restored, repair_resumable_);
  repair_resumable_ = restored.repair_floor.has_value();
}

void Host::on_iteration(const replica::Replica& replica) {
  frontend_->clients().begin_replies();
  const raft::Core& core = replica.core();
  if (core.configuration().level > world_.profile.initial_level)
    world_.coverage.hit(Path::kLevelRaised);
  if (replica.cold_reads().waits > 0) world_.coverage.hit(Path::kColdRead);
  world_.invariants.observe(id_, core, replica.state());
  if (last_lost_entry_ && world_.invariants.synced(id_) >= *last_lost_entry_)
    last_lost_entry_.reset();
  world_.trace.mix(core.term().value() << 40U ^ core.commit_index().value() << 20U ^
                   core.last_index().value() ^ std::uint64_t{id_} << 60U);
}

void Host::on_trace(const std::vector<raft::Trace>& trace, const raft::Core& core) {
  if (world_.on_logged) election_log_->write(trace, core.configuration(), now() - started_at_);
  for (const raft::Trace& step : trace) {
    count_path(step, world_.coverage);
    if (step.kind == raft::Trace::Kind::kBecameLeader) {
      world_.invariants.on_elected(id_, step.term, core);
    }
    if (step.kind == raft::Trace::Kind::kEntriesLost &&
        !world_.invariants.has_lost_data(step.peer)) {
      world_.invariants.report(Check::kFalseAlarm, id_, describe(step));
    }
    if (step.kind == raft::Trace::Kind::kTransferStarted) world_.invariants.on_transfer_started();
    if (world_.trace.with_timeline()) trace_event("raft", describe(step));
  }
}

// An event loop iteration is atomic, so the whole simulation stalls while a request runs.
void Host::on_progress() {
  world_.scheduler.advance_to(world_.scheduler.now() + world_.profile.progress_time);
  world_.invariants.set_time(world_.scheduler.now() - kOrigin);
}

void Host::on_evaluated(raft::EntryId entry, const kv::DryRun& dry_run, const kv::Reply& reply) {
  maybe_read_corrupt_record();
  predictions_.try_emplace(entry, dry_run, reply);
}

// Only the node that evaluated the entry checks it. The state checksum covers the other nodes.
void Host::on_applied(raft::EntryId entry, const kv::Reply* reply) {
  maybe_read_corrupt_record();
  const auto predicted = predictions_.extract(entry);
  while (!predictions_.empty() && predictions_.begin()->first < entry) {
    if (predictions_.begin()->first.index >= entry.index)
      world_.coverage.hit(Path::kDryRunReplaced);
    predictions_.erase(predictions_.begin());
  }
  if (predicted.empty()) return;
  world_.coverage.hit(Path::kDryRunCompared);
  const kv::Table& table = node_->store()->table();
  const auto difference = predicted.mapped().compare(reply, state().keyspace(), table);
  if (!difference) return;
  world_.invariants.report(
      Check::kDryRun, id_,
      fmt::format("entry {}: {} differs from the dry run", entry.index.value(), *difference));
}

}  // namespace kvcluster::sim
