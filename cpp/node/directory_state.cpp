#include "node/directory_state.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kv/codec/command_entry.hpp"
#include "kv/commands/describe_entry.hpp"
#include "replica/apply/apply_entry.hpp"
#include "replica/genesis.hpp"
#include "storage/checkpoint/current.hpp"
#include "storage/directory/repair_marker.hpp"
#include "storage/posix_disk.hpp"
#include "storage/wal/damaged_log.hpp"
#include "storage/wal/wal_recovery.hpp"

namespace kvcluster::node {
namespace {

Result<storage::Identity> read_identity_file(const std::string& path) {
  const auto disk = storage::open_posix_disk(path);
  if (!disk) return std::unexpected(disk.error());
  const auto raw = storage::read_file(**disk, "identity", storage::kIdentityBytes);
  if (!raw && raw.error().code == ErrorCode::kNotFound) {
    return fail(ErrorCode::kNotFound, path + " is not a kvcluster data directory");
  }
  if (!raw) return std::unexpected(raw.error());
  return storage::decode_identity(*raw);
}

// Finds the checkpoint without the file CURRENT. A newer one may be unfinished.
Result<std::shared_ptr<storage::Environment>> open_oldest_checkpoint(storage::Disk& disk) {
  const auto names = disk.list("");
  if (!names) return std::unexpected(names.error());
  std::vector<std::uint64_t> numbers;
  for (const std::string& name : *names) {
    if (const auto number = storage::Environment::number_of(name)) numbers.push_back(*number);
  }
  if (numbers.empty()) return fail(ErrorCode::kCorruption, "the checkpoint is missing");
  return storage::Environment::open(disk, std::ranges::min(numbers), storage::OpenMode::kExisting);
}

// Returns the last configuration in `entries`, or `members` if there is none.
Result<raft::Configuration> latest_configuration(raft::Configuration members,
                                                 const std::vector<raft::Entry>& entries) {
  for (const raft::Entry& entry : entries) {
    if (entry.kind == raft::EntryKind::kConfiguration) {
      auto decoded = raft::decode_configuration(entry.payload.view());
      if (!decoded) return decoded;
      members = std::move(*decoded);
    } else if (entry.kind == raft::EntryKind::kGenesis) {
      auto genesis = replica::decode_genesis(entry.payload.view());
      if (!genesis) return std::unexpected(std::move(genesis).error());
      members = std::move(genesis->configuration);
    }
  }
  return members;
}

// Rejects an unsupported feature level, because this binary would apply later entries incorrectly.
Status check_level(const raft::Entry& entry) {
  if (entry.kind != raft::EntryKind::kConfiguration) return {};
  const auto members = raft::decode_configuration(entry.payload.view());
  if (!members) return std::unexpected(members.error());
  return kSupportedLevels.check(
      members->level, fmt::format("the archive from entry {} onward", entry.index.value()));
}

}  // namespace

// Uses the configuration as of the applied index. The Raft log may already contain a newer one.
Result<storage::CheckpointMeta> checkpoint_meta(const kv::StateMachine& state) {
  storage::CheckpointMeta meta;
  meta.applied = {state.applied_term(), state.applied()};
  state.encode_meta(meta.state_machine);
  if (!state.configuration_payload().empty()) {
    auto configuration = raft::decode_configuration(state.configuration_payload());
    if (!configuration) return std::unexpected(std::move(configuration).error());
    meta.configuration = std::move(*configuration);
  } else {
    auto genesis = replica::decode_genesis(state.genesis_payload());
    if (!genesis) return std::unexpected(std::move(genesis).error());
    meta.configuration = std::move(genesis->configuration);
  }
  return meta;
}

Result<std::unique_ptr<DirectoryState>> DirectoryState::open(const std::string& path) {
  std::unique_ptr<DirectoryState> result(new DirectoryState(/*salvaging=*/false));
  KV_TRY(result->load(path));
  return result;
}

Result<std::unique_ptr<DirectoryState>> DirectoryState::salvage(const std::string& path) {
  std::unique_ptr<DirectoryState> result(new DirectoryState(/*salvaging=*/true));
  KV_TRY(result->load(path));
  return result;
}

Status DirectoryState::tolerate(const Error& error) {
  if (!salvaging_ || error.code != ErrorCode::kCorruption) return std::unexpected(error);
  summary_.corruption += (summary_.corruption.empty() ? "" : "; ") + error.context;
  return {};
}

Status DirectoryState::load(const std::string& path) {
  KV_TRY(load_identity(path));
  const auto marker = storage::read_repair_marker(directory_->disk());
  if (!marker) return std::unexpected(marker.error());
  if (*marker) {
    return fail(
        ErrorCode::kCorruption,
        fmt::format(
            "{}: the node was being repaired from its peers, so its data is incomplete ({})", path,
            (*marker)->cause));
  }
  const auto meta = load_checkpoint();
  if (!meta) return std::unexpected(meta.error());
  KV_TRY(load_log(*meta));
  state_ = std::make_unique<kv::StateMachine>(*table_);
  if (!meta->state_machine.empty()) KV_TRY(state_->restore(meta->state_machine));
  if (summary_.corruption.empty()) return {};

  if (summary_.last.index == Index{}) {
    return fail(ErrorCode::kCorruption,
                summary_.corruption + ". The first entry is lost, and there is no checkpoint");
  }
  // The identity file may be lost, and with it the cluster ID and the feature level.
  const auto genesis = replica::decode_genesis(
      meta->state_machine.empty() ? entries_.front().payload.view() : state_->genesis_payload());
  if (!genesis) return std::unexpected(genesis.error());
  summary_.identity.cluster = genesis->cluster_id;
  return kSupportedLevels.check(summary_.members.level, path);
}

Status DirectoryState::load_identity(const std::string& path) {
  const auto identity = read_identity_file(path);
  KV_TRY(identity ? kSupportedLevels.check(identity->level, path) : tolerate(identity.error()));
  auto directory = storage::DataDirectory::lock(path);
  if (!directory) return std::unexpected(directory.error());
  directory_ = std::move(*directory);
  if (identity) {
    summary_.identity = *identity;
    return {};
  }
  const auto owner = storage::read_log_owner(directory_->disk());
  if (!owner) return std::unexpected(owner.error());
  summary_.identity = {owner->node, owner->incarnation, {}};
  return {};
}

Result<storage::CheckpointMeta> DirectoryState::load_checkpoint() {
  storage::Disk& disk = directory_->disk();
  auto checkpoints = storage::CheckpointStore::open(disk);
  if (checkpoints) {
    checkpoints_ = std::move(*checkpoints);
  } else if (storage::read_current(disk)) {
    return std::unexpected(std::move(checkpoints).error());
  } else {
    KV_TRY(tolerate(checkpoints.error()));
  }
  const auto environment =
      checkpoints_ ? checkpoints_->environment() : open_oldest_checkpoint(disk);
  if (!environment) return std::unexpected(environment.error());
  const auto view = storage::ReadTransaction::begin(*environment);
  if (!view) return std::unexpected(view.error());
  const auto meta = storage::read_checkpoint_meta(*view);
  if (!meta) return std::unexpected(meta.error());
  auto table = storage::LayeredTable::open(*environment);
  if (!table) return std::unexpected(table.error());
  table_ = std::move(*table);
  return meta->value_or(storage::CheckpointMeta());
}

Status DirectoryState::load_log(const storage::CheckpointMeta& meta) {
  storage::Disk& disk = directory_->disk();
  const Index checkpointed = meta.applied.index;
  storage::DamagedLog log;
  auto scanned = storage::scan_log(disk, {summary_.identity.node, summary_.identity.incarnation},
                                   {.checkpointed = checkpointed});
  if (scanned) {
    log.base = scanned->base;
    log.entries = std::move(scanned->entries);
    log.end = log.last();
    log.hard_state = scanned->hard_state;
  } else {
    KV_TRY(tolerate(scanned.error()));
    auto damaged = storage::read_damaged_log(disk, checkpointed);
    if (!damaged) return std::unexpected(damaged.error());
    log = std::move(*damaged);
  }
  if (log.base.index > checkpointed) {
    KV_TRY(tolerate(
        {ErrorCode::kCorruption,
         fmt::format("{}: the checkpoint ends at entry {}, but the log begins after entry {}",
                     directory_->path(), checkpointed.value(), log.base.index.value())}));
  } else if (log.base == meta.applied) {
    entries_ = std::move(log.entries);
  } else if (scanned && meta.installed) {
    // The node stopped right after installing a snapshot, so the log is obsolete.
    log.end = meta.applied;
  } else if (scanned && salvaging_) {
    KV_TRY(tolerate(
        {ErrorCode::kCorruption,
         fmt::format("{}: the log ends at entry {}, but the checkpoint is at entry {}",
                     directory_->path(), log.last().index.value(), checkpointed.value())}));
  }
  summary_.term = std::max(log.hard_state.current_term, meta.applied.term);
  summary_.last = entries_.empty() ? meta.applied : entries_.back().id();
  summary_.committed = std::clamp(log.hard_state.commit_index, checkpointed, summary_.last.index);
  if (log.end && (*log.end == summary_.last || log.end->index > summary_.last.index))
    summary_.written = log.end->index;
  auto members = latest_configuration(meta.configuration, entries_);
  // Members that joined after the damage may still be running.
  if (members && log.later_configuration && log.later_configuration->index > checkpointed)
    members = raft::decode_configuration(log.later_configuration->payload.view());
  if (!members) return std::unexpected(members.error());
  summary_.members = std::move(*members);
  return {};
}

Result<std::size_t> DirectoryState::position_of(Index index) const {
  if (index > summary_.last.index) {
    return fail(ErrorCode::kInvalidArgument,
                fmt::format("{} has no entry {}: its log ends at entry {}", directory_->path(),
                            index.value(), summary_.last.index.value()));
  }
  const Index first = std::max(applied(), Index(1)).next();
  if (index < first) {
    return fail(ErrorCode::kInvalidArgument,
                fmt::format("entry {} is already part of the state in {}: only entries from {} on "
                            "can be omitted. Use another node's directory or a backup",
                            index.value(), directory_->path(), first.value()));
  }
  return index.value() - entries_.front().index.value();
}

Result<kv::EntryDescription> DirectoryState::describe(Index index) const {
  const auto position = position_of(index);
  if (!position) return std::unexpected(position.error());
  return replica::describe_entry(entries_[*position]);
}

Status DirectoryState::skip(Index index) {
  const auto position = position_of(index);
  if (!position) return std::unexpected(position.error());
  entries_[*position].kind = raft::EntryKind::kNoop;
  entries_[*position].payload = {};
  return {};
}

// An error is permanent, because the entry may have been half applied.
Status DirectoryState::apply(const raft::Entry& entry) {
  KV_TRY(status_);
  return status_ = kv::catch_corruption([&] {
           replica::apply_entry(*state_, entry);
           return Status();
         });
}

Status DirectoryState::apply_log() {
  for (const raft::Entry& entry : entries_) KV_TRY(apply(entry));
  entries_.clear();
  return status_;
}

// Returns the wall-clock time at which `entry` was proposed. Returns 0 if the entry has no
// timestamp, so that it is replayed together with its predecessor.
WallMillis DirectoryState::wall_time_of(const raft::Entry& entry) const {
  if (entry.kind != raft::EntryKind::kCommand) return 0;
  const auto time =
      static_cast<std::int64_t>(kv::decode_command_entry(entry.payload.view()).value().time);
  return static_cast<WallMillis>(std::max<std::int64_t>(time + state_->wall_offset(), 0));
}

Result<bool> DirectoryState::replay(BytesView frames, const ReplayLimit& limit) {
  if (salvaging_)
    return fail(ErrorCode::kInvalidArgument, "cannot replay into a salvaged directory");
  KV_TRY(apply_log());
  unparsed_.append(frames);
  BytesView in = unparsed_;
  for (;;) {
    const auto frame = replica::take_frame(in);
    if (!frame) return std::unexpected(frame.error());
    if (!*frame) break;
    const raft::Entry& entry = (*frame)->entry;
    if ((*frame)->proof) {
      KV_TRY(check_history(entry.index, *(*frame)->proof));
      continue;
    }
    if (entry.index <= applied()) continue;
    if (applied() >= limit.index) return false;
    if (entry.index > applied().next()) {
      return fail(ErrorCode::kCorruption,
                  fmt::format("the archive has a gap: entries {} to {} are missing",
                              applied().next().value(), entry.index.prev().value()));
    }
    if (wall_time_of(entry) > limit.wall) return false;
    if (entry.term < state_->applied_term()) {
      return fail(ErrorCode::kCorruption,
                  fmt::format("entry {} of the archive is corrupt", entry.index.value()));
    }
    KV_TRY(check_level(entry));
    KV_TRY(apply(entry));
  }
  unparsed_.erase(0, unparsed_.size() - in.size());
  KV_TRY(spill_if_needed());
  return true;
}

Status DirectoryState::check_history(Index index, const Digest& history) const {
  if (index != applied() || history == state_->digests().history) return {};
  return fail(ErrorCode::kCorruption,
              fmt::format("the archive does not match the cluster's history checksum at entry {}",
                          index.value()));
}

Status DirectoryState::spill_if_needed() {
  constexpr std::size_t kMaxMemtableBytes = std::size_t{64} << 20U;
  if (table_->memory_bytes() < kMaxMemtableBytes) return {};
  auto meta = checkpoint_meta(*state_);
  if (!meta) return std::unexpected(std::move(meta).error());
  const storage::CheckpointJob job{.frozen = table_->freeze(),
                                   .meta = std::move(*meta),
                                   .environment = table_->environment_number()};
  KV_TRY(checkpoints_->write(job));
  return table_->checkpoint_done();
}

Status DirectoryState::write_to(const storage::SnapshotSink& sink) {
  KV_TRY(apply_log());
  if (state_->applied() == Index{}) {
    return fail(ErrorCode::kNotFound,
                directory_->path() + " contains no data: its node never joined a cluster");
  }
  const auto meta = checkpoint_meta(*state_);
  if (!meta) return std::unexpected(meta.error());
  const auto genesis = replica::decode_genesis(state_->genesis_payload());
  if (!genesis) return std::unexpected(genesis.error());
  return storage::write_snapshot(*table_, genesis->cluster_id, *meta, sink);
}

}  // namespace kvcluster::node
