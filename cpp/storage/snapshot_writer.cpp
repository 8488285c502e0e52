#include "storage/snapshot_writer.hpp"

#include <fmt/format.h>

#include <utility>

#include "base/mutant.hpp"

namespace kvcluster::storage {
namespace {

// Records go into the environment in transactions of about this size, whose commit cannot rest.
// None of them counts before CURRENT names the environment.
constexpr std::size_t kBatchBytes = 512U << 10U;
constexpr std::size_t kSyncedBytes = 16U << 20U;

}  // namespace

Result<std::unique_ptr<SnapshotWriter>> SnapshotWriter::begin(CheckpointStore& store,
                                                              const ClusterId& cluster, Rest rest) {
  KV_TRY(store.release_room());
  auto environment = store.make_successor();
  if (!environment) return std::unexpected(std::move(environment).error());
  return std::unique_ptr<SnapshotWriter>(
      new SnapshotWriter(store, cluster, std::move(*environment), std::move(rest)));
}

SnapshotWriter::SnapshotWriter(CheckpointStore& store, const ClusterId& cluster,
                               std::shared_ptr<Environment> environment, Rest rest)
    : store_(store),
      parser_(cluster, [this](const SnapshotRecord& record) { return add(record); }),
      environment_(std::move(environment)),
      rest_(std::move(rest)) {}

SnapshotWriter::~SnapshotWriter() {
  if (!environment_) return;
  const std::uint64_t number = environment_->number();
  environment_.reset();
  store_.discard_successor(number);
}

Status SnapshotWriter::write(std::uint64_t offset, BytesView data) {
  if (offset != received_) {
    return fail(
        ErrorCode::kInvalidArgument,
        fmt::format("snapshot bytes from {} on were expected, not from {}", received_, offset));
  }
  received_ += data.size();
  return parser_.take(data);
}

Status SnapshotWriter::add(const SnapshotRecord& record) {
  batch_records_.push_back({record.space, batch_.size(), record.key.size(), record.value.size()});
  batch_.append(record.key);
  batch_.append(record.value);
  if (batch_.size() < kBatchBytes) return {};
  unsynced_bytes_ += batch_.size();
  KV_TRY(store_batch(nullptr));
  return unsynced_bytes_ < kSyncedBytes ? Status{} : sync();
}

Status SnapshotWriter::sync() {
  unsynced_bytes_ = 0;
  return mutated(Mutant::kSnapshotNotDurable) ? Status{} : environment_->sync(rest_);
}

Status SnapshotWriter::store_batch(const CheckpointMeta* meta) {
  for (;;) {
    const Status stored = store_batch_once(meta);
    if (stored || stored.error().code != ErrorCode::kLimitExceeded) {
      batch_.clear();
      batch_records_.clear();
      return stored;
    }
    KV_TRY(environment_->grow());
  }
}

Status SnapshotWriter::store_batch_once(const CheckpointMeta* meta) {
  auto transaction = WriteTransaction::begin(*environment_);
  if (!transaction) return std::unexpected(std::move(transaction).error());
  Steps steps(rest_);
  for (const Pending& record : batch_records_) {
    const BytesView key = BytesView(batch_).substr(record.offset, record.key_size);
    const BytesView value =
        BytesView(batch_).substr(record.offset + record.key_size, record.value_size);
    KV_TRY(transaction->append(record.space, key, value));
    steps.took(value.size());
  }
  if (meta != nullptr) {
    Bytes encoded;
    encode(*meta, encoded);
    KV_TRY(transaction->put_meta(encoded));
  }
  return transaction->commit();
}

Result<InstalledSnapshot> SnapshotWriter::finish(const raft::EntryId& last) {
  KV_TRY(parser_.finish());
  if (parser_.header()->meta.applied != last) {
    return fail(ErrorCode::kCorruption, "the snapshot does not stand where its sender said");
  }
  return finish_anywhere();
}

Result<InstalledSnapshot> SnapshotWriter::finish_anywhere() {
  KV_TRY(parser_.finish());
  CheckpointMeta meta = parser_.header()->meta;
  meta.installed = true;
  return install(std::move(meta));
}

Result<InstalledSnapshot> SnapshotWriter::finish_copy() {
  KV_TRY(parser_.finish());
  KV_TRY(store_.copy_changes_to(*environment_, rest_));
  return install(parser_.header()->meta);
}

Result<InstalledSnapshot> SnapshotWriter::install(CheckpointMeta meta) {
  if (!environment_) return malformed_snapshot("it was finished before");
  KV_TRY(store_batch(&meta));
  KV_TRY(sync());
  const std::shared_ptr<Environment> environment = std::exchange(environment_, nullptr);
  // When the switch fails it may not be known which of the two counts: the files stay, both.
  KV_TRY(store_.switch_to(environment));
  return InstalledSnapshot{std::move(meta), environment};
}

}  // namespace kvcluster::storage
