#include "storage/checkpoint.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/mutant.hpp"
#include "storage/current.hpp"
#include "storage/kept_changes.hpp"
#include "storage/set_aside.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::uint16_t kMetaVersion = 3;

std::string name_of(std::uint64_t number) { return Environment::name_of(number); }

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
        fmt::format("the checkpoint has format {}, this program knows {}", version, kMetaVersion));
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

CheckpointStore::CheckpointStore(Disk& disk, const EnvironmentOptions& options)
    : disk_(disk), options_(options) {}

Status CheckpointStore::create(Disk& disk, const EnvironmentOptions& options) {
  const auto named = disk.exists(kCurrentFile);
  if (!named) return std::unexpected(named.error());
  if (*named) {
    const auto existing = open(disk, options);
    if (!existing) return std::unexpected(existing.error());
    if (!(*existing)->meta()) return {};
    return fail(
        ErrorCode::kCorruption,
        fmt::format("{} holds a checkpoint, but no identity file; restore it", disk.path()));
  }
  return create_in_place(disk, options);
}

Status CheckpointStore::create_in_place(Disk& disk, const EnvironmentOptions& options) {
  CheckpointStore store(disk, options);
  KV_TRY(store.remove_leftovers(0));
  const auto first = store.make_successor();
  if (!first) return std::unexpected(first.error());
  return store.name_current(**first);
}

Result<std::unique_ptr<CheckpointStore>> CheckpointStore::open(Disk& disk,
                                                               const EnvironmentOptions& options) {
  std::unique_ptr<CheckpointStore> store(new CheckpointStore(disk, options));
  const auto named = disk.exists(kCurrentFile);
  if (!named) return std::unexpected(named.error());
  if (!*named) {
    return fail(ErrorCode::kCorruption,
                fmt::format("{}/{} is missing: it names the checkpoint; restore it, or "
                            "see 'A dead node' in the operations guide",
                            disk.path(), kCurrentFile));
  }
  const auto current = read_current(disk);
  if (!current) return std::unexpected(current.error());
  // A kill may have left the new name in the cache alone, and the next commit writes over the meta
  // page of the one that the old name stands for.
  KV_TRY(disk.sync_directory(""));
  KV_TRY(store->remove_leftovers(current->environment));
  KV_TRY(store->release_room());
  const std::string name = name_of(current->environment);
  const std::string pages = fmt::format("{}/{}", name, kPagesFile);
  const auto present = disk.exists(pages);
  if (!present) return std::unexpected(present.error());
  if (!*present) {
    return fail(ErrorCode::kCorruption, fmt::format("{} names {}, which is missing; restore it, or "
                                                    "see 'A dead node' in the operations guide",
                                                    kCurrentFile, name));
  }
  auto environment = Environment::open(disk, current->environment, current->commit, options);
  if (!environment) return std::unexpected(std::move(environment).error());
  store->environment_ = std::move(*environment);
  store->settled_ = current->commit;
  auto view = ReadTransaction::begin(store->environment_);
  if (!view) return std::unexpected(std::move(view).error());
  if (const auto meta = view->meta()) {
    auto decoded = decode_checkpoint_meta(*meta);
    if (!decoded) return std::unexpected(std::move(decoded).error());
    store->meta_ = std::move(*decoded);
  }
  return store;
}

Result<std::unique_ptr<CheckpointStore>> CheckpointStore::begin_anew(
    Disk& disk, const EnvironmentOptions& options) {
  std::unique_ptr<CheckpointStore> store(new CheckpointStore(disk, options));
  const auto present = store->numbers();
  if (!present) return std::unexpected(present.error());
  const std::uint64_t number = present->empty() ? 1 : std::ranges::max(*present) + 1;
  auto environment = store->make_environment(number);
  if (!environment) return std::unexpected(std::move(environment).error());
  store->environment_ = std::move(*environment);
  KV_TRY(store->settle({}));
  for (const std::uint64_t old : *present) {
    const auto kept = set_aside_checkpoint(disk, name_of(old));
    if (!kept) return std::unexpected(kept.error());
  }
  KV_TRY(store->remove_leftovers(number));
  return store;
}

Status CheckpointStore::write(const CheckpointJob& job, const Rest& rest) {
  const bool superseded = job.environment != environment_->number();  // by a snapshot
  if (superseded && !mutated(Mutant::kCheckpointOverSnapshot)) return {};
  // Only a state that was given up and built anew from nothing may stand at an older entry.
  KV_CHECK(!meta_ || job.frozen->hides_below() || job.meta.applied.index >= meta_->applied.index,
           "checkpoints never go back");
  // First, so that they reach up to the checkpoint that a crash leaves, whichever that is.
  const std::string directory = name_of(job.environment);
  KV_TRY(job.changes ? write_kept_changes(disk_, directory, *job.changes, rest)
                     : remove_kept_changes(disk_, directory));
  Status written = write_records(job, rest);
  if (!written && written.error().code == ErrorCode::kDiskFull) {
    KV_TRY(remove_kept_changes(disk_, directory));  // the records need the room
    // What a commit gave up is written to again only after the one that follows it.
    const Status again = commit_again(rest);
    if (!again && again.error().code == ErrorCode::kIo) return again;
    KV_TRY(release_room());  // only now: that commit may not take what was spared, either
  }
  return written;
}

Status CheckpointStore::commit_again(const Rest& rest) {
  if (environment_->commits() != settled_) return {};  // there is one whose name found no room
  Bytes meta;  // of this very commit: a checkpoint that was named late may have changed it
  {
    const auto view = ReadTransaction::begin(environment_);
    if (!view) return std::unexpected(view.error());
    const auto raw = view->meta();
    if (!raw) return {};
    meta = Bytes(*raw);
  }
  auto transaction = WriteTransaction::begin(*environment_);
  if (!transaction) return std::unexpected(std::move(transaction).error());
  KV_TRY(transaction->put_meta(meta));
  KV_TRY(transaction->commit());
  return settle(rest);
}

Status CheckpointStore::write_records(const CheckpointJob& job, const Rest& rest) {
  // Of an attempt that found no room for CURRENT: one commit is kept beside the newest.
  KV_TRY(settle(rest));
  KV_TRY(reserve_current(disk_, job.spared_bytes));
  auto transaction = WriteTransaction::begin(*environment_);
  if (!transaction) return std::unexpected(std::move(transaction).error());
  Steps steps(rest);
  for (std::size_t i = 0; i < kv::kSpaceCount; ++i) {
    const auto space = static_cast<kv::Space>(i);
    if (job.frozen->hides_below()) KV_TRY(transaction->clear(space));
    for (const Cell& cell : job.frozen->ordered(space)) {
      KV_TRY(cell.erased() ? transaction->erase(space, cell.key())
                           : transaction->put(space, cell.key(), cell.value()));
      steps.took(cell.value().size());
    }
  }
  if (mutated(Mutant::kAppliedOutsideCheckpoint)) {
    KV_TRY(transaction->commit());
    KV_TRY(settle(rest));
    transaction = WriteTransaction::begin(*environment_);
    if (!transaction) return std::unexpected(std::move(transaction).error());
  }
  Bytes meta;
  encode(job.meta, meta);
  KV_TRY(transaction->put_meta(meta));
  KV_TRY(transaction->commit());
  KV_TRY(settle(rest));
  meta_ = job.meta;
  return {};
}

Status CheckpointStore::settle(const Rest& rest) {
  if (environment_->commits() == settled_) return {};
  const Status synced = environment_->sync(rest);
  // No refusal that leaves things as they were: pages may be lost, whatever the reason.
  if (!synced) return fail(ErrorCode::kIo, synced.error().context);
  KV_TRY(name_current(*environment_));
  settled_ = environment_->commits();
  // For the next one: by then the log may have taken all.
  const Status reserved = reserve_current(disk_);
  return reserved || reserved.error().code == ErrorCode::kDiskFull ? Status() : reserved;
}

Result<std::uint64_t> CheckpointStore::hold_room(std::uint64_t bytes) {
  const Status reserved = reserve_current(disk_, bytes);
  if (!reserved && reserved.error().code != ErrorCode::kDiskFull) {
    return std::unexpected(reserved.error());
  }
  return reserved_beyond_current(disk_);
}

Status CheckpointStore::release_room() {
  const auto left = hold_room(0);
  return left ? Status() : std::unexpected(left.error());
}

std::optional<kv::KeptChanges> CheckpointStore::changes() const {
  return read_kept_changes(disk_, name_of(environment_->number()));
}

Status CheckpointStore::copy_changes_to(const Environment& successor, const Rest& rest) {
  const auto kept = changes();
  return kept ? write_kept_changes(disk_, name_of(successor.number()), *kept, rest) : Status();
}

Result<std::shared_ptr<Environment>> CheckpointStore::make_successor() {
  return make_environment(environment_ ? environment_->number() + 1 : 1);
}

Result<std::shared_ptr<Environment>> CheckpointStore::make_environment(std::uint64_t number) {
  KV_TRY(remove_environment(number));
  auto environment = Environment::make(disk_, number, options_);
  if (!environment) return environment;
  // Its pages are durable, but not yet the directories that name them.
  KV_TRY(disk_.sync_directory(name_of(number)));
  KV_TRY(disk_.sync_directory(""));
  return environment;
}

Status CheckpointStore::switch_to(std::shared_ptr<Environment> successor) {
  std::optional<CheckpointMeta> meta;
  {
    auto view = ReadTransaction::begin(successor);
    if (!view) return std::unexpected(std::move(view).error());
    const auto raw = view->meta();
    KV_CHECK(raw.has_value(), "only a complete environment takes the place of another");
    auto decoded = decode_checkpoint_meta(*raw);
    if (!decoded) return std::unexpected(std::move(decoded).error());
    meta = std::move(*decoded);
  }
  KV_TRY(name_current(*successor));
  const std::uint64_t old = environment_->number();
  environment_ = std::move(successor);
  settled_ = environment_->commits();
  meta_ = std::move(meta);
  // Who still reads the old files keeps them open; their names are not needed any more. What
  // cannot be removed now is removed at the next start.
  static_cast<void>(remove_environment(old));
  return {};
}

void CheckpointStore::discard_successor(std::uint64_t number) {
  KV_CHECK(number != environment_->number(), "the current checkpoint stays");
  // What cannot be removed now is removed by the next attempt, or at the next start.
  static_cast<void>(remove_environment(number));
}

Status CheckpointStore::name_current(const Environment& environment) {
  return write_current(disk_, {environment.number(), environment.commits()});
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

Result<std::vector<std::uint64_t>> CheckpointStore::numbers() const {
  const auto names = disk_.list("");
  if (!names) return std::unexpected(names.error());
  std::vector<std::uint64_t> numbers;
  for (const std::string& name : *names) {
    if (const auto number = Environment::number_of(name)) numbers.push_back(*number);
  }
  return numbers;
}

Status CheckpointStore::remove_leftovers(std::uint64_t keep) {
  const auto present = numbers();
  if (!present) return std::unexpected(present.error());
  for (const std::uint64_t number : *present) {
    if (number != keep) KV_TRY(remove_environment(number));
  }
  return {};
}

}  // namespace kvcluster::storage
