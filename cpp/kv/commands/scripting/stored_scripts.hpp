// Stores scripts in the replicated state, keyed by lower-case SHA-1. EVALSHA therefore works on
// every node, after a failover and after restoring a backup.
#pragma once

#include <cstddef>
#include <optional>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/commands/scripting/library.hpp"
#include "kv/state/keyspace.hpp"

namespace kvcluster::kv {

// Maximum number of scripts cached by EVAL. Older ones are evicted, as in Redis 7.4.
inline constexpr std::size_t kMaxUnpinnedScripts = 500;

struct StoredScript {
  bool is_pinned = false;  // loaded by SCRIPT LOAD and kept until SCRIPT FLUSH
  ScriptFlags flags{};
};

// Returns a script's metadata. The cost does not depend on the size of the source.
[[nodiscard]] std::optional<StoredScript> find_script(const Keyspace& keyspace, BytesView sha1);
// The returned view is valid until the keyspace changes. Requires: the script exists.
[[nodiscard]] BytesView script_source(const Keyspace& keyspace, BytesView sha1);

// Evicts scripts that EVAL stored, until `bytes` more fit within max-script-bytes.
// Errors: kLimitExceeded, with the error reply as its context.
[[nodiscard]] Status evict_scripts_to_fit(Keyspace& keyspace, std::uint64_t bytes);
// Errors: as above.
[[nodiscard]] Status store_script(Keyspace& keyspace, BytesView source, StoredScript script);
void erase_scripts(Keyspace& keyspace);

}  // namespace kvcluster::kv
