#include "storage/snapshot/snapshot_reader.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "kv/machine/meta.hpp"

namespace kvcluster::storage {
namespace {

// Bytes encoded per step when skipping ahead or writing to a sink.
constexpr std::size_t kEncodeStepBytes = 1U << 20U;

}  // namespace

Result<std::unique_ptr<SnapshotReader>> SnapshotReader::open(
    const std::shared_ptr<Environment>& environment, const ClusterId& cluster) {
  auto view = ReadTransaction::begin(environment);
  if (!view) return std::unexpected(std::move(view).error());
  auto meta = read_checkpoint_meta(*view);
  if (!meta) return std::unexpected(std::move(meta).error());
  if (!*meta) return fail(ErrorCode::kNotFound, "there is no checkpoint yet");
  std::unique_ptr<SnapshotReader> reader(new SnapshotReader(std::move(*view), std::move(**meta)));
  Bytes header;
  encode_snapshot_header(cluster, reader->meta_, header);
  reader->emit(header);
  return reader;
}

SnapshotReader::SnapshotReader(ReadTransaction view, CheckpointMeta meta)
    : view_(std::move(view)), meta_(std::move(meta)) {
  if (const auto state = kv::decode_meta(meta_.state_machine))
    data_size_ = state->counts.sizes.total();
}

SnapshotReader::~SnapshotReader() = default;

Result<SnapshotReader::Chunk> SnapshotReader::read(std::uint64_t offset, std::size_t max_bytes) {
  // Skipped bytes must still be encoded, because the digest in the trailer covers them.
  while (offset > buffer_offset_ + buffer_.size() && !eof_) {
    buffer_offset_ += buffer_.size();
    buffer_.clear();
    KV_TRY(fill(kEncodeStepBytes));
  }
  if (offset < std::max(last_offset_, buffer_offset_) || offset > buffer_offset_ + buffer_.size()) {
    return fail(
        ErrorCode::kInvalidArgument,
        fmt::format("snapshot offset {} is out of range: reads must be sequential", offset));
  }
  last_offset_ = offset;
  // Compact the buffer only when half of it is consumed. Otherwise every chunk of a large record
  // would move the rest of that record.
  if (offset - buffer_offset_ >= buffer_.size() / 2) {
    buffer_.erase(0, static_cast<std::size_t>(offset - std::exchange(buffer_offset_, offset)));
  }
  const auto skipped = static_cast<std::size_t>(offset - buffer_offset_);
  KV_TRY(fill(skipped + std::min(max_bytes, SIZE_MAX - skipped)));
  const BytesView remaining = BytesView(buffer_).substr(skipped);
  return Chunk{Slice::copy_of(remaining.substr(0, max_bytes)),
               eof_ && remaining.size() <= max_bytes};
}

// An error is permanent, because a stream that continued would lack the corrupt record.
Status SnapshotReader::fill(std::size_t min_bytes) {
  KV_TRY(status_);
  return status_ = kv::catch_corruption([&] {
           encode_records(min_bytes);
           return Status();
         });
}

// Encodes records until the buffer holds `min_bytes` or the stream ends.
void SnapshotReader::encode_records(std::size_t min_bytes) {
  Bytes encoded;
  while (buffer_.size() < min_bytes && !eof_) {
    encoded.clear();
    if (space_ == kv::kSpaceCount) {
      encode_snapshot_counts(counts_, encoded);
      emit(encoded);
      buffer_.append(hash_.digest().view());
      eof_ = true;
      return;
    }
    const auto space = static_cast<kv::Space>(space_);
    if (!cursor_) {
      cursor_ = std::make_unique<ReadCursor>(view_, space);
      cursor_->seek({});
    }
    bool space_done = !cursor_->valid();
    if (mutated(Mutant::kSessionsNotInSnapshot)) space_done |= space == kv::Space::kSession;
    if (space_done) {
      cursor_.reset();
      ++space_;
      continue;
    }
    encode_snapshot_record({space, cursor_->key(), cursor_->value()}, encoded);
    emit(encoded);
    ++counts_[space_];
    cursor_->next();
  }
}

void SnapshotReader::emit(const Bytes& encoded) {
  hash_.update(encoded);
  buffer_.append(encoded);
}

Status write_snapshot(const kv::Table& table, const ClusterId& cluster, const CheckpointMeta& meta,
                      const SnapshotSink& sink) {
  Blake2b256 hash;
  Bytes encoded;
  Status status;
  const auto flush = [&](std::size_t min_bytes) {
    if (encoded.size() < min_bytes) return;
    hash.update(encoded);
    status = sink(encoded);
    encoded.clear();
  };
  encode_snapshot_header(cluster, meta, encoded);
  SpaceCounts counts{};
  for (std::size_t i = 0; i < kv::kSpaceCount && status; ++i) {
    const auto space = static_cast<kv::Space>(i);
    table.scan(space, {}, [&](BytesView key, BytesView value) {
      encode_snapshot_record({space, key, value}, encoded);
      ++counts[i];
      flush(kEncodeStepBytes);
      return status.has_value();
    });
  }
  KV_TRY(status);
  encode_snapshot_counts(counts, encoded);
  flush(0);
  KV_TRY(status);
  return sink(hash.digest().view());
}

}  // namespace kvcluster::storage
