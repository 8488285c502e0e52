// An incremental parser for snapshot streams. It verifies the format version, key order, record
// counts and digest. Used both to install snapshots and to verify backups.
//
// Not thread-safe.
#pragma once

#include <functional>
#include <optional>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/result.hpp"
#include "storage/snapshot/snapshot_format.hpp"

namespace kvcluster::storage {

// The digest is most of the cost of parsing. It may be skipped if another parser verifies it.
enum class StreamDigest : std::uint8_t { kVerify, kSkip };

class SnapshotParser {
 public:
  // Called for each record in order. The record is valid only during the call. An error stops the
  // parser.
  using Sink = std::function<Status(const SnapshotRecord&)>;

  // The snapshot must come from `cluster`. An all-zero ID accepts any cluster.
  SnapshotParser(const ClusterId& cluster, Sink sink, StreamDigest digest = StreamDigest::kVerify)
      : cluster_(cluster), sink_(std::move(sink)), digest_(digest) {}

  // Parses the next chunk, which may have any size. Input after an error or after the trailer is
  // rejected.
  // Errors: kCorruption, kVersionMismatch, kWrongIdentity.
  [[nodiscard]] Status feed(BytesView data);
  // Returns true if the entire stream was parsed without error.
  [[nodiscard]] bool complete() const { return complete_ && !failed_; }
  // Returns kCorruption unless complete() is true.
  [[nodiscard]] Status finish() const;

  // Returns nullopt until the header has been parsed.
  [[nodiscard]] const std::optional<SnapshotHeader>& header() const { return header_; }
  [[nodiscard]] const SpaceCounts& counts() const { return counts_; }

 private:
  [[nodiscard]] Status parse_buffered();
  [[nodiscard]] Status parse_header(BytesView& in);
  [[nodiscard]] Status handle_record(const SnapshotRecord& record);
  [[nodiscard]] Status parse_trailer(BytesView in);

  ClusterId cluster_;
  Sink sink_;
  StreamDigest digest_;
  Bytes unparsed_;
  Blake2b256 hash_;
  std::optional<SnapshotHeader> header_;
  std::optional<kv::Space> last_space_;
  Bytes last_key_;
  SpaceCounts counts_{};
  bool complete_ = false;
  bool failed_ = false;
};

}  // namespace kvcluster::storage
