#include "storage/log_recovery.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "storage/checkpoint/current.hpp"
#include "storage/wal/damaged_log.hpp"
#include "storage/wal/wal_salvage.hpp"

namespace kvcluster::storage {
namespace {

// Either an intact log or the information salvaged from a corrupt one.
struct OpenedLog {
  std::unique_ptr<WalRecovered> recovered;  // null if the log is corrupt
  WalSalvage salvage;                       // set if the log is corrupt

  [[nodiscard]] const std::vector<raft::Entry>& entries() const {
    return recovered ? recovered->entries : salvage.intact;
  }
  [[nodiscard]] const raft::HardState& hard_state() const {
    return recovered ? recovered->hard_state : salvage.hard_state;
  }
  [[nodiscard]] raft::EntryId last() const {
    return recovered ? recovered->wal->last() : salvage.floor;
  }
};

Result<OpenedLog> open_or_salvage(Disk& disk, const WalOptions& options,
                                  const WalIdentity& identity, Index checkpointed) {
  OpenedLog log;
  auto opened = Wal::open(disk, options, identity, checkpointed);
  if (opened) {
    log.recovered = std::make_unique<WalRecovered>(std::move(*opened));
    return log;
  }
  if (opened.error().code != ErrorCode::kCorruption) return std::unexpected(opened.error());
  auto salvaged = salvage_log(disk, identity);
  if (!salvaged) return std::unexpected(std::move(salvaged).error());
  log.salvage = std::move(*salvaged);
  return log;
}

// Returns the term of the entry at `index`, or nullopt if `index` is outside the log.
std::optional<Term> term_at(const WalRecovered& log, Index index) {
  if (index == log.log_base.index) return log.log_base.term;
  if (index < log.log_base.index) return std::nullopt;
  const std::uint64_t offset = index.value() - log.log_base.index.value() - 1;
  if (offset >= log.entries.size()) return std::nullopt;
  return log.entries[static_cast<std::size_t>(offset)].term;
}

// Returns an error message if entries are missing between the checkpoint and the start of the log,
// or "" otherwise. This happens if the checkpoint has reverted to a version older than the last log
// compaction.
std::string describe_gap(const CheckpointState& state, const WalRecovered& log) {
  if (state.applied.index >= log.log_base.index) return {};
  return fmt::format("the checkpoint ends at entry {}, but the log begins after entry {}",
                     state.applied.index.value(), log.log_base.index.value());
}

// Ensures that the log contains the last applied entry. If the node crashed between installing a
// snapshot and resetting the log, completes the reset. A locally written checkpoint is never ahead
// of the log, so in that case segments were lost, and they may have contained a vote.
Status reconcile(const CheckpointState& state, WalRecovered& log) {
  const raft::EntryId applied = state.applied;
  if (term_at(log, applied.index) == applied.term) return {};
  if (!state.installed) {
    return fail(ErrorCode::kCorruption,
                fmt::format("wal: the log ends at entry {}, but the local checkpoint is at entry "
                            "{}. The newest segments are missing and may have contained a vote. "
                            "Restore them, or see docs/runbooks/members.md#a-dead-node",
                            log.wal->last().index.value(), applied.index.value()));
  }
  raft::HardState& hard_state = log.hard_state;
  if (hard_state.current_term < applied.term) {
    // The snapshot became durable before its term did.
    hard_state.current_term = applied.term;
    hard_state.voted_for = kNoNode;
  }
  hard_state.commit_index = std::max(hard_state.commit_index, applied.index);
  KV_TRY(log.wal->reset(applied, hard_state));
  log.log_base = applied;
  log.entries.clear();
  return {};
}

// Sets the genesis and configuration of `marker` to the newest found in the MEMBERS file, the
// checkpoint and the log.
void fill_in_membership(Disk& disk, const std::vector<raft::Entry>& entries,
                        const CheckpointState& state, RepairMarker& marker) {
  if (const auto saved = read_repair_marker(disk, kMembersFile); saved && *saved) {
    marker.genesis = (*saved)->genesis;
    marker.configuration = (*saved)->configuration;
  }
  if (!state.genesis.empty()) {
    marker.genesis = state.genesis;
    marker.configuration = state.configuration;
  }
  for (const raft::Entry& entry : entries) {
    if (!state.genesis.empty() && entry.index <= state.applied.index) continue;
    if (entry.kind == raft::EntryKind::kGenesis) marker.genesis = Bytes(entry.payload.view());
    if (entry.kind != raft::EntryKind::kConfiguration) continue;
    if (auto decoded = raft::decode_configuration(entry.payload.view())) {
      marker.configuration = std::move(*decoded);
    }
  }
}

// Falls back to the command-line members if the genesis is lost. This runs at every startup so that
// the operator can correct a wrong member list.
void use_configured_members(const CheckpointState& state, const WalIdentity& identity,
                            RepairMarker& marker) {
  if (!marker.genesis.empty()) return;
  marker.configuration = state.configured_members;
  for (raft::Member& member : marker.configuration.members) {
    if (member.id == identity.node) member.role = raft::MemberRole::kLearner;
  }
}

Status check_members(const CheckpointState& state, const WalIdentity& identity,
                     const RepairMarker& marker, const std::string& corruption) {
  if (!state.members_of) return {};
  const bool use_genesis = marker.configuration.members.empty();
  return check_has_peers(use_genesis ? state.members_of(marker.genesis) : marker.configuration,
                         identity.node, !marker.genesis.empty(), corruption);
}

// Returns the repair marker for this startup. `old_marker` is the marker found on disk, if any.
Result<RepairMarker> build_repair_marker(Disk& disk, const WalIdentity& identity,
                                         const std::optional<RepairMarker>& old_marker,
                                         const OpenedLog& log, const CheckpointState& state,
                                         const LogRecovery& recovery) {
  RepairMarker marker = old_marker.value_or(RepairMarker{});
  // The floor must cover everything that was acknowledged, including a checkpoint that is ahead of
  // the log and entries appended since the old marker was written.
  if (recovery.discarded) marker.floor = std::max({marker.floor, log.last(), state.applied});
  if (!old_marker) fill_in_membership(disk, log.entries(), state, marker);
  use_configured_members(state, identity, marker);
  if (!old_marker) KV_TRY(check_members(state, identity, marker, recovery.corruption));
  if (!recovery.corruption.empty()) marker.cause = recovery.corruption.substr(0, kMaxCauseBytes);
  return marker;
}

// Returns true if the node has never voted or acknowledged an entry.
bool is_blank(const OpenedLog& log, const CheckpointState& state) {
  return log.last() == raft::EntryId{} && log.hard_state() == raft::HardState{} &&
         state.applied == raft::EntryId{};
}

bool is_only_voter(Disk& disk, NodeId self, const std::vector<raft::Entry>& entries,
                   const CheckpointState& state) {
  RepairMarker found;
  fill_in_membership(disk, entries, state, found);
  if (!state.members_of || found.genesis.empty()) return false;
  const raft::Configuration members =
      found.configuration.members.empty() ? state.members_of(found.genesis) : found.configuration;
  return members.voter_count() == 1 && members.is_voter(self);
}

// Returns true if replaying `log` on an empty state restores everything that the checkpoint held.
bool can_replace_checkpoint(Disk& disk, const WalRecovered& log) {
  const auto current = read_current(disk);
  return log.log_base.index == Index{} && !log.entries.empty() &&
         (!current || current->min_index <= log.wal->last().index.value());
}

// Repairs the only voter of a cluster from its own files, if that loses nothing. Returns false if
// it has changed nothing. Other nodes are repaired from their peers.
Result<bool> repair_locally(Disk& disk, const WalOptions& options, const WalIdentity& identity,
                            const CheckpointState& state, OpenedLog& log, LogRecovery& recovery) {
  if (!state.corruption.empty()) {
    if (!log.recovered || !can_replace_checkpoint(disk, *log.recovered) ||
        !is_only_voter(disk, identity.node, log.entries(), state))
      return false;
    recovery.corruption += ". No data is lost: the checkpoint is rebuilt from the log";
    recovery.discarded = true;
    return true;
  }
  if (log.recovered) return false;
  auto damaged = read_damaged_log(disk, state.applied.index, options.retained_bytes);
  if (!damaged) return std::unexpected(damaged.error());
  if (!damaged->completes(state.applied) ||
      !is_only_voter(disk, identity.node, damaged->entries, state))
    return false;
  KV_TRY(rewrite_log(disk, identity, *damaged));
  damaged->entries.clear();  // frees the old segments before the new one is read
  log.salvage.intact.clear();
  auto opened = Wal::open(disk, options, identity, state.applied.index);
  if (!opened) return std::unexpected(opened.error());
  log.recovered = std::make_unique<WalRecovered>(std::move(*opened));
  recovery.corruption += ". No data is lost: the log was rewritten without the damaged part";
  return true;
}

}  // namespace

Status check_has_peers(const raft::Configuration& members, NodeId self, bool members_known,
                       const std::string& corruption) {
  if (members.members.size() > 1 || members.find(self) == nullptr) return {};
  return fail(ErrorCode::kCorruption,
              fmt::format("{}. {} see docs/runbooks/lost-quorum.md#a-damaged-node", corruption,
                          members_known ? "The node has no peer that could repair it, so"
                                        : "The member list is also lost. Specify the peers with "
                                          "--peers. If the node has no peers,"));
}

Result<LogRecovery> recover_log(Disk& disk, const WalOptions& options, const WalIdentity& identity,
                                const CheckpointState& state) {
  auto old_marker = read_repair_marker(disk);
  if (!old_marker) return std::unexpected(std::move(old_marker).error());
  auto log = open_or_salvage(disk, options, identity, state.applied.index);
  if (!log) return std::unexpected(std::move(log).error());

  const auto refetching = disk.exists(kRefetchMarkerFile);
  if (!refetching) return std::unexpected(refetching.error());

  LogRecovery recovery;
  recovery.corruption = state.corruption;
  if (!log->recovered)
    recovery.corruption += (recovery.corruption.empty() ? "" : "; ") + log->salvage.corruption;
  const bool discard_pending = *old_marker && !*refetching;
  if (recovery.corruption.empty() && !discard_pending)
    recovery.corruption = describe_gap(state, *log->recovered);
  const auto repaired = *old_marker
                            ? Result<bool>(false)
                            : repair_locally(disk, options, identity, state, *log, recovery);
  if (!repaired) return std::unexpected(repaired.error());
  const bool needs_peers = discard_pending || (!recovery.corruption.empty() && !*repaired);
  recovery.discarded |= needs_peers;
  if (*old_marker || (needs_peers && !is_blank(*log, state))) {
    auto marker = build_repair_marker(disk, identity, *old_marker, *log, state, recovery);
    if (!marker) return std::unexpected(std::move(marker).error());
    recovery.marker = std::move(*marker);
  }
  if (recovery.discarded || !recovery.marker) KV_TRY(end_refetch(disk));
  // An unchanged marker is rewritten too. After a failed sync, it may be visible but not durable.
  if (recovery.marker) KV_TRY(write_repair_marker(disk, *recovery.marker));

  const bool discard_log = recovery.marker && recovery.discarded;
  if (log->recovered && !discard_log) KV_TRY(reconcile(state, *log->recovered));
  raft::HardState& hard_state = recovery.restored.hard_state;
  hard_state = log->hard_state();
  if (recovery.marker && hard_state.current_term < recovery.marker->floor.term) {
    hard_state = {recovery.marker->floor.term, kNoNode, {}};
  }
  if (discard_log) hard_state.commit_index = {};
  std::uint64_t newest = log->salvage.newest_segment;
  bool recreate = !log->recovered;
  if (log->recovered) {
    recovery.torn_bytes = log->recovered->torn_bytes;
    recovery.wal = std::move(log->recovered->wal);
    newest = recovery.wal->durable_position().sequence;
    recreate = discard_log && recovery.wal->last() != raft::EntryId{};
  }
  if (recreate) {
    recovery.wal.reset();
    auto recreated = recreate_log(disk, options, identity, newest, hard_state);
    if (!recreated) return std::unexpected(std::move(recreated).error());
    recovery.wal = std::move(*recreated);
  }
  if (recovery.marker) {
    recovery.restored.configuration = recovery.marker->configuration;
    recovery.restored.repair_floor = recovery.marker->floor;
  }
  if (discard_log) return recovery;
  if (log->recovered) {
    recovery.restored.log_base = log->recovered->log_base;
    recovery.restored.entries = std::move(log->recovered->entries);
  }
  recovery.restored.applied = state.applied.index;
  if (state.applied != raft::EntryId{}) recovery.restored.configuration = state.configuration;
  // The commit index may have become durable before the entries that it covers.
  hard_state.commit_index = std::min(hard_state.commit_index, recovery.wal->last().index);
  return recovery;
}

}  // namespace kvcluster::storage
