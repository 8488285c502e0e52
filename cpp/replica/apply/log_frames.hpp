// The encoding of committed entries in a log archive. The history checksum covers these fields
// (kv/machine/history_checksum.hpp), so an archive can be verified against the cluster's history.
//
//   u64 term | u64 index | u8 kind | u32 size | payload       little-endian
//
// An entry may be followed by a proof frame, which has kind 0xFF, term 0 and the index of that
// entry. Its payload is the history checksum at that index.
#pragma once

#include <cstddef>
#include <optional>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/result.hpp"
#include "raft/log_entry.hpp"

namespace kvcluster::replica {

inline constexpr std::size_t kFrameHeaderBytes = 8 + 8 + 1 + 4;

void encode_frame(const raft::Entry& entry, Bytes& out);
void encode_proof(Index index, const Digest& history, Bytes& out);

struct Frame {
  raft::Entry entry;            // in a proof frame, only the index is set
  std::optional<Digest> proof;  // set only in a proof frame
};

// Consumes one frame from the front of `in`, or returns nullopt if more bytes are needed. The entry
// is validated and safe to apply.
// Errors: kCorruption.
[[nodiscard]] Result<std::optional<Frame>> take_frame(BytesView& in);

}  // namespace kvcluster::replica
