// Verifies a snapshot stream offline and summarizes it. The records must match the state checksum
// that the cluster agreed on at the last applied entry. Used to verify backups.
//
// Not thread-safe.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/machine/meta.hpp"
#include "storage/snapshot/snapshot_parser.hpp"

namespace kvcluster::storage {

struct SnapshotSummary {
  ClusterId cluster{};
  raft::EntryId applied;
  raft::Configuration configuration;
  WallMillis time = 0;  // cluster time at `applied`
  WallMillis wall = 0;  // wall-clock time at `applied`
  std::uint64_t keys = 0;
  std::uint64_t sessions = 0;
  std::uint64_t bytes = 0;  // stream size
  Digest history;           // history checksum of all entries through `applied`
  Digest state;             // state checksum at `applied`
  // Checksum of the records only. A restore to the same feature level preserves it.
  Digest records;
};

class SnapshotCheck {
 public:
  SnapshotCheck() : SnapshotCheck(StreamDigest::kVerify) {}
  explicit SnapshotCheck(StreamDigest digest);
  // Not copyable, because the parser's callback captures `this`.
  SnapshotCheck(const SnapshotCheck&) = delete;
  SnapshotCheck& operator=(const SnapshotCheck&) = delete;

  // Consumes the next chunk of the stream. Errors: see SnapshotParser::feed().
  [[nodiscard]] Status feed(BytesView data);
  // Errors: kCorruption if the stream is incomplete or the records do not match the state checksum.
  [[nodiscard]] Result<SnapshotSummary> finish() const;

  // Returns true once the trailer has been parsed.
  [[nodiscard]] bool complete() const { return parser_.complete(); }
  [[nodiscard]] SnapshotPosition position() const {
    return {data_size_of(bytes_, parser_.counts()),
            expected_ ? expected_->counts.sizes.total() : 0};
  }

 private:
  [[nodiscard]] Status add(const SnapshotRecord& record);
  [[nodiscard]] Status init_hash();

  SnapshotParser parser_;
  std::optional<kv::RestoredMeta> expected_;
  std::optional<kv::StateChecksum> actual_hash_;  // of the records read so far
  std::uint64_t bytes_ = 0;
};

}  // namespace kvcluster::storage
