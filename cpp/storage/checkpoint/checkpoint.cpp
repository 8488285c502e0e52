#include "storage/checkpoint/checkpoint.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/mutant.hpp"
#include "storage/checkpoint/current.hpp"
#include "storage/directory/quarantine.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::uint16_t kMetaVersion = 3;

std::string name_of(std::uint64_t number) { return Environment::name_of(number); }

Status write_changes(const Memtable& changes, const std::shared_ptr<Environment>& environment,
                     WriteTransaction& transaction) {
  const auto view = ReadTransaction::begin(environment);
  if (!view) return std::unexpected(view.error());
  if (changes.is_cleared()) KV_TRY(transaction.clear());
  for (std::size_t i = 0; i < kv::kSpaceCount; ++i) {
    const auto space = static_cast<kv::Space>(i);
    EntryReadAhead read_ahead(*view, changes, space);
    for (const MemtableEntry& entry : changes.ordered(space)) {
      read_ahead.advance();
      KV_TRY(entry.is_tombstone() ? transaction.erase(space, entry.key())
                                  : transaction.put(space, entry.key(), entry.value()));
    }
  }
  return {};
}

}  // namespace

void encode(const CheckpointMeta& meta, Bytes& out) {
  Encoder encoder(out);
  encoder.u16(kMetaVersion);
  encoder.u64(meta.applied.term.value());
  encoder.u64(meta.applied.index.value());
  Bytes configuration;
  raft::encode(meta.configuration, configuration);
  encoder.bytes(configuration);
  encoder.bytes(meta.state_machine);
  encoder.u8(meta.installed ? 1 : 0);
}

Result<CheckpointMeta> decode_checkpoint_meta(BytesView in) {
  Decoder decoder(in);
  if (const std::uint16_t version = decoder.u16(); decoder.ok() && version != kMetaVersion) {
    return fail(
        ErrorCode::kVersionMismatch,
        fmt::format(
            "the checkpoint has format {}, but this version of kvcluster reads only format {}",
            version, kMetaVersion));
  }
  CheckpointMeta meta;
  meta.applied.term = Term(decoder.u64());
  meta.applied.index = Index(decoder.u64());
  const BytesView configuration = decoder.bytes();
  meta.state_machine = Bytes(decoder.bytes());
  const std::uint8_t installed = decoder.u8();
  meta.installed = installed == 1;
  if (!decoder.finished() || installed > 1) {
    return fail(ErrorCode::kCorruption, "the checkpoint's meta record is malformed");
  }
  auto decoded = raft::decode_configuration(configuration);
  if (!decoded) return std::unexpected(std::move(decoded).error());
  meta.configuration = std::move(*decoded);
  return meta;
}

Result<std::optional<CheckpointMeta>> read_checkpoint_meta(const ReadTransaction& view) {
  return kv::catch_corruption([&]() -> Result<std::optional<CheckpointMeta>> {
    const auto raw = view.meta();
    if (!raw) return std::nullopt;
    auto meta = decode_checkpoint_meta(*raw);
    if (!meta) return std::unexpected(std::move(meta).error());
    return std::optional(std::move(*meta));
  });
}

EntryReadAhead::EntryReadAhead(const ReadTransaction& view, const Memtable& changes,
                               kv::Space space)
    : view_(view),
      space_(space),
      end_(changes.ordered(space).end()),
      next_(changes.hides_lower_layers(space) ? end_ : changes.ordered(space).begin()) {}

void EntryReadAhead::advance() {
  constexpr std::size_t kBatchKeys = 128;  // enough reads to keep an SSD busy
  if (position_++ % kBatchKeys != 0) return;
  std::array<BytesView, kBatchKeys> keys;
  std::size_t count = 0;
  for (; count < kBatchKeys && next_ != end_; ++next_) keys[count++] = next_->key();
  view_.read_ahead_keys(space_, std::span(keys).first(count));
}

CheckpointStore::CheckpointStore(Disk& disk) : disk_(disk) {}

Status CheckpointStore::create(Disk& disk) {
  const auto has_current = disk.exists(kCurrentFile);
  if (!has_current) return std::unexpected(has_current.error());
  if (*has_current) {
    const auto existing = open(disk);
    if (!existing) return std::unexpected(existing.error());
    if (!(*existing)->meta()) return {};
    return fail(
        ErrorCode::kCorruption,
        fmt::format("{} contains a checkpoint but no identity file. Restore the identity file",
                    disk.path()));
  }
  CheckpointStore store(disk);
  KV_TRY(store.remove_environments_except(0));
  const auto first = store.create_next_environment();
  if (!first) return std::unexpected(first.error());
  return write_current(disk, {.environment = (*first)->number()});
}

Result<std::unique_ptr<CheckpointStore>> CheckpointStore::open(Disk& disk, OpenMode mode) {
  std::unique_ptr<CheckpointStore> store(new CheckpointStore(disk));
  const auto has_current = disk.exists(kCurrentFile);
  if (!has_current) return std::unexpected(has_current.error());
  if (!*has_current) {
    return fail(ErrorCode::kCorruption,
                fmt::format("{}/{} is missing, so the active checkpoint is unknown. Restore the "
                            "file, or see docs/runbooks/members.md#a-dead-node",
                            disk.path(), kCurrentFile));
  }
  const auto current = read_current(disk);
  if (!current) return std::unexpected(current.error());
  // After a crash, CURRENT may not be durable yet. Sync it before removing the old environment.
  KV_TRY(disk.sync_directory(""));
  KV_TRY(store->remove_environments_except(current->environment));
  const std::string name = name_of(current->environment);
  const std::string data_file = fmt::format("{}/{}", name, kDataFile);
  const auto present = disk.exists(data_file);
  if (!present) return std::unexpected(present.error());
  if (!*present) {
    return fail(ErrorCode::kCorruption,
                fmt::format("{} refers to {}, which is missing. Restore it, or see "
                            "docs/runbooks/members.md#a-dead-node",
                            kCurrentFile, name));
  }
  auto environment = Environment::open(disk, current->environment, mode);
  if (!environment) return std::unexpected(std::move(environment).error());
  store->environment_ = std::move(*environment);
  auto view = ReadTransaction::begin(store->environment_);
  if (!view) return std::unexpected(std::move(view).error());
  auto meta = read_checkpoint_meta(*view);
  if (!meta) return std::unexpected(std::move(meta).error());
  store->meta_ = std::move(*meta);
  const std::uint64_t index = store->meta_ ? store->meta_->applied.index.value() : 0;
  if (index < current->min_index) {
    return fail(ErrorCode::kCorruption,
                fmt::format("{} has lost a commit: it is at index {}, but {} records index {}",
                            data_file, index, kCurrentFile, current->min_index));
  }
  return store;
}

Result<std::unique_ptr<CheckpointStore>> CheckpointStore::recreate(Disk& disk) {
  std::unique_ptr<CheckpointStore> store(new CheckpointStore(disk));
  const auto existing = store->list_environments();
  if (!existing) return std::unexpected(existing.error());
  const std::uint64_t number = existing->empty() ? 1 : std::ranges::max(*existing) + 1;
  auto environment = store->make_environment(number);
  if (!environment) return std::unexpected(std::move(environment).error());
  store->environment_ = std::move(*environment);
  KV_TRY(write_current(disk, {.environment = number}));
  for (const std::uint64_t old : *existing) {
    const auto quarantined = quarantine_checkpoint(disk, name_of(old));
    if (!quarantined) return std::unexpected(quarantined.error());
  }
  KV_TRY(store->remove_environments_except(number));
  return store;
}

Status CheckpointStore::write(const CheckpointJob& job) {
  bool superseded = job.environment != environment_->number();  // a snapshot was installed
  if (mutated(Mutant::kCheckpointOverSnapshot)) superseded = false;
  if (superseded) return {};
  KV_CHECK(!meta_ || job.meta.applied.index >= meta_->applied.index,
           "the checkpoint index must not decrease");
  if (is_marked_) KV_TRY(mark(TreeState::kWriting));
  // Write the watch history first, so that it covers either checkpoint if the commit is cut short.
  KV_TRY(watch_history_.write(name_of(job.environment), job.changes));
  auto transaction = WriteTransaction::begin(*environment_);
  if (!transaction) return std::unexpected(std::move(transaction).error());
  transaction->limit_memory(job.max_dirty_bytes);
  KV_TRY(write_changes(*job.frozen, environment_, *transaction));
  if (mutated(Mutant::kAppliedOutsideCheckpoint)) {
    KV_TRY(transaction->commit());
    transaction = WriteTransaction::begin(*environment_);
    if (!transaction) return std::unexpected(std::move(transaction).error());
  }
  Bytes meta;
  encode(job.meta, meta);
  KV_TRY(transaction->put_meta(meta));
  KV_TRY(transaction->commit());
  meta_ = job.meta;
  // LMDB reuses the pages that a commit has freed only after another commit. Without this empty
  // commit, the file would hold the replaced pages of two checkpoints instead of one.
  transaction = WriteTransaction::begin(*environment_);
  if (!transaction) return std::unexpected(std::move(transaction).error());
  KV_TRY(transaction->commit());
  if (is_marked_) KV_TRY(mark(TreeState::kIdle));
  return write_current(disk_, {environment_->number(), job.meta.applied.index.value()});
}

Status CheckpointStore::mark(TreeState state) {
  Status marked = environment_->tree().mark(state);
  is_marked_ = marked.has_value();
  return marked;
}

std::optional<kv::WatchHistory> CheckpointStore::changes() const {
  return read_watch_history(disk_, name_of(environment_->number()));
}

Status CheckpointStore::copy_watch_history_to(const Environment& next) {
  return WatchHistoryWriter(disk_).write(name_of(next.number()), changes());
}

Result<std::shared_ptr<Environment>> CheckpointStore::create_next_environment() {
  return make_environment(environment_ ? environment_->number() + 1 : 1);
}

Result<std::shared_ptr<Environment>> CheckpointStore::make_environment(std::uint64_t number) {
  KV_TRY(remove_environment(number));
  auto environment = Environment::open(disk_, number, OpenMode::kCreateNew);
  if (!environment) return environment;
  // The file contents are already durable, but the directory entries are not.
  KV_TRY(disk_.sync_directory(name_of(number)));
  KV_TRY(disk_.sync_directory(""));
  return environment;
}

Status CheckpointStore::switch_to(std::shared_ptr<Environment> next, CheckpointMeta meta) {
  if (is_marked_) KV_TRY(next->tree().mark(TreeState::kIdle));
  Current current{next->number(), meta.applied.index.value()};
  if (mutated(Mutant::kSnapshotNotDurable)) current = {.environment = environment_->number()};
  KV_TRY(write_current(disk_, current));
  const std::uint64_t old = environment_->number();
  environment_ = std::move(next);
  meta_ = std::move(meta);
  // Readers keep the old files open. If the removal fails, the next startup retries it.
  static_cast<void>(remove_environment(old));
  return {};
}

void CheckpointStore::discard_next_environment(std::uint64_t number) {
  KV_CHECK(number != environment_->number(), "cannot discard the active checkpoint");
  // If the removal fails, the next attempt or startup retries it.
  static_cast<void>(remove_environment(number));
}

Status CheckpointStore::remove_environment(std::uint64_t number) {
  const std::string name = name_of(number);
  const auto present = disk_.exists(name);
  if (!present) return std::unexpected(present.error());
  if (!*present) return {};
  const auto files = disk_.list(name);
  if (!files) return std::unexpected(files.error());
  for (const std::string& file : *files) KV_TRY(disk_.remove(fmt::format("{}/{}", name, file)));
  KV_TRY(disk_.remove(name));
  return disk_.sync_directory("");
}

Result<std::vector<std::uint64_t>> CheckpointStore::list_environments() const {
  const auto names = disk_.list("");
  if (!names) return std::unexpected(names.error());
  std::vector<std::uint64_t> numbers;
  for (const std::string& name : *names) {
    if (const auto number = Environment::number_of(name)) numbers.push_back(*number);
  }
  return numbers;
}

Status CheckpointStore::remove_environments_except(std::uint64_t keep) {
  const auto existing = list_environments();
  if (!existing) return std::unexpected(existing.error());
  for (const std::uint64_t number : *existing) {
    if (number != keep) KV_TRY(remove_environment(number));
  }
  return {};
}

}  // namespace kvcluster::storage
