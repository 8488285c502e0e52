#include "node/directory_state.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kv/codec/command_entry.hpp"
#include "kv/commands/describe_entry.hpp"
#include "replica/apply_entry.hpp"
#include "replica/genesis.hpp"
#include "storage/directory/repair_marker.hpp"
#include "storage/posix_disk.hpp"
#include "storage/wal/wal_recovery.hpp"

namespace kvcluster::node {
namespace {

Result<storage::Identity> load_identity(const std::string& path) {
  const auto disk = storage::open_posix_disk(path);
  if (!disk) return std::unexpected(disk.error());
  const auto raw = storage::read_file(**disk, "identity", storage::kIdentityBytes);
  if (!raw && raw.error().code == ErrorCode::kNotFound) {
    return fail(ErrorCode::kNotFound, path + " is not a kvcluster data directory");
  }
  if (!raw) return std::unexpected(raw.error());
  return storage::decode_identity(*raw);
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
  const auto identity = load_identity(path);
  if (!identity) return std::unexpected(identity.error());
  KV_TRY(kSupportedLevels.check(identity->level, path));
  std::unique_ptr<DirectoryState> result(new DirectoryState());
  auto directory = storage::DataDirectory::open(path, identity->node);
  if (!directory) return std::unexpected(std::move(directory).error());
  result->directory_ = std::move(*directory);
  storage::Disk& disk = result->directory_->disk();
  const auto marker = storage::read_repair_marker(disk);
  if (!marker) return std::unexpected(marker.error());
  if (*marker) {
    return fail(
        ErrorCode::kCorruption,
        fmt::format(
            "{}: the node was being repaired from its peers, so its data is incomplete ({})", path,
            (*marker)->cause));
  }
  auto log = storage::scan_log(disk, {identity->node, identity->incarnation});
  if (!log) return std::unexpected(std::move(log).error());
  auto checkpoints = storage::CheckpointStore::open(disk);
  if (!checkpoints) return std::unexpected(std::move(checkpoints).error());
  result->checkpoints_ = std::move(*checkpoints);
  const storage::CheckpointMeta meta =
      result->checkpoints_->meta().value_or(storage::CheckpointMeta());

  Summary& info = result->summary_;
  info.identity = *identity;
  info.term = std::max(log->hard_state.current_term, meta.applied.term);
  // If the node stopped right after installing a snapshot, the log may end before the snapshot or
  // conflict with it. Such a log is obsolete.
  const auto it = std::ranges::find(log->entries, meta.applied.index, &raft::Entry::index);
  const bool log_matches = log->base == meta.applied || meta.applied.index == Index{} ||
                           (it != log->entries.end() && it->term == meta.applied.term);
  if (!log_matches) log->entries.clear();
  info.last = log->entries.empty() ? meta.applied : log->entries.back().id();
  info.committed = std::max(log->hard_state.commit_index, meta.applied.index);
  if (log->base.index > meta.applied.index) {
    return fail(
        ErrorCode::kCorruption,
        fmt::format("{}: the checkpoint ends at entry {}, but the log begins after entry {}", path,
                    meta.applied.index.value(), log->base.index.value()));
  }
  for (raft::Entry& entry : log->entries) {
    if (entry.index > meta.applied.index) result->entries_.push_back(std::move(entry));
  }
  auto members = latest_configuration(meta.configuration, result->entries_);
  if (!members) return std::unexpected(std::move(members).error());
  info.members = std::move(*members);

  auto table = storage::LayeredTable::open(result->checkpoints_->environment());
  if (!table) return std::unexpected(std::move(table).error());
  result->table_ = std::move(*table);
  result->state_ = std::make_unique<kv::StateMachine>(*result->table_);
  if (!meta.state_machine.empty()) KV_TRY(result->state_->restore(meta.state_machine));
  return result;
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
