#include "storage/snapshot/snapshot_check.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace kvcluster::storage {

SnapshotCheck::SnapshotCheck(StreamDigest digest)
    : parser_(ClusterId{}, [this](const SnapshotRecord& record) { return add(record); }, digest) {}

Status SnapshotCheck::feed(BytesView data) {
  bytes_ += data.size();
  KV_TRY(parser_.feed(data));
  return parser_.header() ? init_hash() : Status();
}

// The hash key comes from the header, which precedes the first record.
Status SnapshotCheck::init_hash() {
  if (expected_) return {};
  auto decoded = kv::decode_meta(parser_.header()->meta.state_machine);
  if (!decoded) return std::unexpected(std::move(decoded).error());
  expected_ = std::move(*decoded);
  actual_hash_.emplace(expected_->hash.key(), expected_->hash.level());
  return {};
}

Status SnapshotCheck::add(const SnapshotRecord& record) {
  KV_TRY(init_hash());
  if (kv::spec_of(record.space).is_hashed) {
    actual_hash_->add(record.space, record.key, record.value);
  }
  return {};
}

Result<SnapshotSummary> SnapshotCheck::finish() const {
  KV_TRY(parser_.finish());
  const CheckpointMeta& meta = parser_.header()->meta;
  const kv::Meta& state = expected_->meta;
  SnapshotSummary summary;
  summary.cluster = parser_.header()->cluster;
  summary.applied = meta.applied;
  summary.configuration = meta.configuration;
  summary.time = state.time;
  summary.wall = static_cast<WallMillis>(
      std::max<std::int64_t>(static_cast<std::int64_t>(state.time) + state.wall_offset, 0));
  summary.keys = kv::total(expected_->counts.keys);
  summary.sessions = expected_->counts.sessions;
  summary.bytes = bytes_;
  summary.history = state.history.digest();
  summary.state = expected_->hash.digest(state.index.value());
  kv::StateChecksum hash = *actual_hash_;
  summary.records = hash.digest(0);
  hash.add(kv::parts_of(state));
  if (state.index != meta.applied.index || hash.digest(state.index.value()) != summary.state) {
    return fail(ErrorCode::kCorruption,
                fmt::format("the records do not match the state checksum at entry {}",
                            state.index.value()));
  }
  return summary;
}

}  // namespace kvcluster::storage
