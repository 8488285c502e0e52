#include "storage/snapshot/snapshot_writer.hpp"

#include <fmt/format.h>

#include <utility>

namespace kvcluster::storage {
namespace {

// The size of one transaction. It bounds the memory for the batch and for LMDB's dirty pages.
constexpr std::size_t kBatchBytes = 8U << 20U;

}  // namespace

Result<std::unique_ptr<SnapshotWriter>> SnapshotWriter::begin(CheckpointStore& store,
                                                              const ClusterId& cluster) {
  auto environment = store.create_next_environment();
  if (!environment) return std::unexpected(std::move(environment).error());
  return std::unique_ptr<SnapshotWriter>(
      new SnapshotWriter(store, cluster, std::move(*environment)));
}

SnapshotWriter::SnapshotWriter(CheckpointStore& store, const ClusterId& cluster,
                               std::shared_ptr<Environment> environment)
    : store_(store),
      parser_(cluster, [this](const SnapshotRecord& record) { return add(record); }),
      environment_(std::move(environment)) {}

SnapshotWriter::~SnapshotWriter() {
  if (!environment_) return;
  const std::uint64_t number = environment_->number();
  environment_.reset();
  store_.discard_next_environment(number);
}

Status SnapshotWriter::write(std::uint64_t offset, BytesView data) {
  if (offset != received_) {
    return fail(ErrorCode::kInvalidArgument,
                fmt::format("expected snapshot offset {}, got {}", received_, offset));
  }
  received_ += data.size();
  return parser_.feed(data);
}

Status SnapshotWriter::add(const SnapshotRecord& record) {
  if (is_omitted_ != nullptr && is_omitted_(record.space, record.key)) return {};
  batch_records_.push_back({record.space, batch_.size(), record.key.size(), record.value.size()});
  batch_.append(record.key);
  batch_.append(record.value);
  const std::size_t bytes = batch_.size() + batch_records_.size() * sizeof(PendingRecord);
  return bytes < kBatchBytes ? Status{} : store_batch(nullptr);
}

Status SnapshotWriter::store_batch(const CheckpointMeta* meta) {
  auto transaction = WriteTransaction::begin(*environment_);
  if (!transaction) return std::unexpected(std::move(transaction).error());
  for (const PendingRecord& record : batch_records_) {
    const BytesView key = BytesView(batch_).substr(record.offset, record.key_size);
    const BytesView value =
        BytesView(batch_).substr(record.offset + record.key_size, record.value_size);
    KV_TRY(transaction->append(record.space, key, value));
  }
  batch_.clear();
  batch_records_.clear();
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
    return fail(ErrorCode::kCorruption,
                "the snapshot's last entry differs from the one announced by the sender");
  }
  return finish_at_any_index();
}

Result<InstalledSnapshot> SnapshotWriter::finish_at_any_index() {
  KV_TRY(parser_.finish());
  CheckpointMeta meta = parser_.header()->meta;
  meta.installed = true;
  return install(std::move(meta));
}

Result<InstalledSnapshot> SnapshotWriter::finish_copy() {
  KV_TRY(parser_.finish());
  KV_TRY(store_.copy_watch_history_to(*environment_));
  return install(parser_.header()->meta);
}

Result<InstalledSnapshot> SnapshotWriter::install(CheckpointMeta meta) {
  if (!environment_) return malformed_snapshot("already finished");
  KV_TRY(store_batch(&meta));
  const std::shared_ptr<Environment> environment = std::exchange(environment_, nullptr);
  // Both environments are kept if the switch fails, because either may be the active one.
  KV_TRY(store_.switch_to(environment, meta));
  return InstalledSnapshot{std::move(meta), environment};
}

}  // namespace kvcluster::storage
