// Which cluster this is, and who its first members were: entry 1 of its log. A cluster that began
// with the state of another one, from a backup, goes on with that one's entries.
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/result.hpp"
#include "raft/configuration.hpp"
#include "raft/log_entry.hpp"

namespace kvcluster::replica {

// Random, made with the genesis; all zero: none yet.
using ClusterId = std::array<std::uint8_t, 16>;
inline constexpr ClusterId kNoCluster{};

// The cluster whose state a new one began with.
struct Predecessor {
  ClusterId cluster_id{};
  raft::EntryId last;  // that is in the state
  // Lower bound for the index of the new genesis. The old cluster may have issued revisions after
  // `last`, and the new one must not reuse them.
  Index min_index{};

  friend bool operator==(const Predecessor&, const Predecessor&) = default;
};

struct Genesis {
  ClusterId cluster_id{};
  HashKey hash_key{};
  // Incarnations of members that were not reachable (--bootstrap) are zero until they are claimed.
  raft::Configuration configuration;
  std::optional<Predecessor> predecessor{};

  // Its own place in the log.
  [[nodiscard]] raft::EntryId entry() const;

  friend bool operator==(const Genesis&, const Genesis&) = default;
};

void encode(const Genesis& genesis, Bytes& out);
// Errors: kCorruption.
[[nodiscard]] Result<Genesis> decode_genesis(BytesView in);

// 32 lower-case hex digits.
[[nodiscard]] std::string to_hex(const std::array<std::uint8_t, 16>& id);

}  // namespace kvcluster::replica
