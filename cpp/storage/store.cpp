#include "storage/store.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "kv/machine/meta.hpp"
#include "storage/directory/quarantine.hpp"
#include "storage/directory/restored_directory.hpp"
#include "storage/wal/wal_recovery.hpp"

namespace kvcluster::storage {
namespace {

std::unexpected<Error> missing_identity_error(const std::string& path, std::string_view what) {
  return fail(ErrorCode::kCorruption,
              fmt::format("{} has no identity file, but {}. Restore the file (an empty one "
                          "suffices for `kvcluster recover`), or see "
                          "docs/runbooks/members.md#a-dead-node",
                          path, what));
}

// Requires: the checkpoint has been verified.
Result<CheckpointState> state_from_meta(const CheckpointMeta& meta) {
  CheckpointState state;
  state.applied = meta.applied;
  state.configuration = meta.configuration;
  state.installed = meta.installed;
  auto decoded = kv::decode_meta(meta.state_machine);
  if (!decoded) return std::unexpected(std::move(decoded).error());
  if (decoded->meta.genesis) state.genesis = std::move(*decoded->meta.genesis);
  return state;
}

}  // namespace

Store::~Store() = default;

// The identity file is written last and commits the creation. An interrupted attempt is redone.
Status Store::create(DataDirectory& directory, const StoreOptions& options) {
  Disk& disk = directory.disk();
  const auto pristine = is_pristine_log(disk);
  if (!pristine) return std::unexpected(pristine.error());
  if (!*pristine) return missing_identity_error(directory.path(), "its log has records");
  KV_TRY(remove_log(disk));
  KV_TRY(CheckpointStore::create(disk));
  const WalIdentity owner{options.node, options.new_incarnation};
  KV_TRY(Wal::create(disk, options.wal, owner));
  return directory.write_identity({options.node, options.new_incarnation, {}});
}

Result<OpenedStore> Store::open(const StoreOptions& options) {
  std::unique_ptr<Store> store(new Store());
  auto directory = options.disk != nullptr ? DataDirectory::open(*options.disk, options.node)
                                           : DataDirectory::open(options.path, options.node);
  if (!directory) return std::unexpected(std::move(directory).error());
  store->directory_ = std::move(*directory);

  store->levels_ = options.levels;
  store->max_dirty_bytes_ = options.max_dirty_bytes;
  if (const auto& identity = store->directory_->identity()) {
    KV_TRY(options.levels.check(identity->level, store->directory_->path()));
  }

  OpenedStore opened;
  opened.created = !store->directory_->identity().has_value();
  if (opened.created) KV_TRY(create(*store->directory_, options));

  store->directory_->disk().on_check_progress = options.on_check_progress;
  auto state = store->open_checkpoint(options.checkpoint_mode);
  store->directory_->disk().on_check_progress = nullptr;
  if (!state) return std::unexpected(std::move(state).error());
  state->configured_members = options.configured_members;
  state->members_of = options.members_of;
  const Identity& identity = store->identity();
  auto log = recover_log(store->directory_->disk(), options.wal,
                         {identity.node, identity.incarnation}, *state);
  if (!log) return std::unexpected(std::move(log).error());
  if (!log->marker && options.should_discard && options.should_discard(log->restored)) {
    KV_TRY(store->discard_cluster(options.wal, std::move(log->wal)));
    store.reset();
    return open(options);
  }
  if (log->discarded) KV_TRY(store->discard_checkpoint());
  if (!log->marker) KV_TRY(remove_quarantined(store->directory_->disk()));
  if (log->marker) KV_TRY(begin_refetch(store->directory_->disk()));
  if (const auto& meta = store->checkpoints_->meta()) KV_TRY(store->save_members(*meta));

  auto table = LayeredTable::open(store->checkpoints_->environment());
  if (!table) return std::unexpected(std::move(table).error());
  store->table_ = std::move(*table);
  store->wal_ = std::move(log->wal);
  if (const auto& meta = store->checkpoints_->meta()) {
    opened.state_machine_meta = meta->state_machine;
  }
  opened.changes = store->checkpoints_->changes();
  opened.restored = std::move(log->restored);
  opened.marker = std::move(log->marker);
  opened.corruption = std::move(log->corruption);
  opened.torn_bytes = log->torn_bytes;
  opened.store = std::move(store);
  return opened;
}

// Corruption is reported in CheckpointState::corruption rather than as an error, because recovery
// also depends on the log.
Result<CheckpointState> Store::open_checkpoint(OpenMode mode) {
  CheckpointState state;
  auto opened = CheckpointStore::open(directory_->disk(), mode);
  if (!opened) {
    if (opened.error().code != ErrorCode::kCorruption) return std::unexpected(opened.error());
    state.corruption = opened.error().context;
    return state;
  }
  checkpoints_ = std::move(*opened);
  if (!checkpoints_->meta()) return state;
  auto decoded_state = state_from_meta(*checkpoints_->meta());
  if (decoded_state || decoded_state.error().code != ErrorCode::kCorruption) return decoded_state;
  state.corruption = decoded_state.error().context;
  return state;
}

Status Store::discard_checkpoint() {
  checkpoints_.reset();  // LMDB forbids opening an environment twice in one process
  auto recreated = CheckpointStore::recreate(directory_->disk());
  if (!recreated) return std::unexpected(std::move(recreated).error());
  checkpoints_ = std::move(*recreated);
  return {};
}

// The log is reset last, and atomically. Until then, a start rebuilds the rest from it.
Status Store::discard_cluster(const WalOptions& options, std::unique_ptr<Wal> wal) {
  const std::uint64_t newest = wal->durable_position().sequence;
  wal.reset();
  KV_TRY(discard_checkpoint());
  Disk& disk = directory_->disk();
  for (const char* const name : {kMembersFile, kFenceFile}) KV_TRY(disk.remove(name));
  KV_TRY(directory_->write_identity({identity().node, identity().incarnation, {}}));
  return Wal::recreate(disk, options, {identity().node, identity().incarnation}, newest, {});
}

// Does not save the members of a newly restored state, because they belong to the old cluster.
Status Store::save_members(const CheckpointMeta& meta) {
  if (identity().cluster == ClusterId{}) return {};
  auto state = state_from_meta(meta);
  if (!state || state->genesis.empty()) return {};
  RepairMarker members;
  members.configuration = std::move(state->configuration);
  members.genesis = std::move(state->genesis);
  Disk& disk = directory_->disk();
  if (const auto saved = read_repair_marker(disk, kMembersFile); saved && *saved == members)
    return {};
  return write_repair_marker(disk, members, kMembersFile);
}

Status Store::end_repair(const CheckpointMeta& meta) {
  KV_TRY(save_members(meta));
  KV_TRY(remove_repair_marker(directory_->disk()));
  return remove_quarantined(directory_->disk());
}

Status Store::begin_repair(const RepairMarker& marker) {
  KV_TRY(end_refetch(directory_->disk()));
  return write_repair_marker(directory_->disk(), marker);
}

Result<Index> Store::min_revision() const { return read_min_revision(directory_->disk()); }

Result<std::optional<WallMillis>> Store::resume_time() const {
  return read_resume_time(directory_->disk());
}

Result<bool> Store::is_recovered() const {
  const auto names = directory_->disk().list("");
  KV_TRY(names);
  return std::ranges::count(*names, "RECOVERED") > 0;
}

Status Store::fence(const std::string& peer) {
  return replace_file(directory_->disk(), kFenceFile, peer);
}

Result<std::optional<std::string>> Store::fenced_by() const {
  auto peer = read_file(directory_->disk(), kFenceFile, raft::kMaxAddressBytes);
  if (!peer && peer.error().code == ErrorCode::kNotFound) return std::nullopt;
  KV_TRY(peer);
  return *std::move(peer);
}

Status Store::set_cluster(const ClusterId& cluster) {
  Identity identity = this->identity();
  if (identity.cluster == cluster) return {};
  if (identity.cluster != ClusterId{}) {
    return fail(ErrorCode::kWrongIdentity,
                fmt::format("the data directory {} belongs to another cluster. Use an empty "
                            "directory, or specify the peers of that cluster",
                            directory_->path()));
  }
  identity.cluster = cluster;
  return directory_->write_identity(identity);
}

Status Store::set_level(FeatureLevel level) {
  Identity identity = this->identity();
  if (level <= identity.level) return {};
  KV_TRY(levels_.check(level, directory_->path()));
  identity.level = level;
  return directory_->write_identity(identity);
}

CheckpointJob Store::begin_checkpoint(CheckpointMeta meta) {
  return {.frozen = table_->freeze(),
          .meta = std::move(meta),
          .environment = table_->environment_number(),
          .max_dirty_bytes = max_dirty_bytes_};
}

Status Store::write_checkpoint(const CheckpointJob& job) {
  Status written = checkpoints_->write(job);
  if (!written) checkpoints_->environment()->tree().distrust();
  return written;
}

Status Store::end_checkpoint(const Status& written) {
  KV_TRY(written);
  return table_->checkpoint_done();
}

Result<std::unique_ptr<SnapshotReader>> Store::open_snapshot() {
  return SnapshotReader::open(checkpoints_->environment(), identity().cluster);
}

Result<std::unique_ptr<SnapshotWriter>> Store::begin_install() {
  return SnapshotWriter::begin(*checkpoints_, identity().cluster);
}

Result<OldLayers> Store::adopt(const InstalledSnapshot& installed) {
  return table_->replace_base(installed.environment);
}

}  // namespace kvcluster::storage
