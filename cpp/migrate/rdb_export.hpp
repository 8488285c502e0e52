// Writes the state machine as an RDB file of the oldest version that can hold the data. Redis 7.0
// and later and Valkey load version 10. The TTLs of hash fields need version 12 and Redis 7.4.
// Memory use depends only on the largest element of a collection.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "kv/machine/state_machine.hpp"

namespace kvcluster::migrate {

struct ExportOptions {
  // Keys and fields that have expired by this Unix time are omitted.
  WallMillis wall_ms = 0;
  bool new_listpacks = false;    // see kv::rdb::ListpackWriter
  bool drop_field_ttls = false;  // makes the fields permanent, so that version 10 suffices
  // If set, receives keys of kv::Space::kPage before they are read.
  std::function<void(std::span<const BytesView>)> read_ahead_pages = nullptr;
};

struct ExportSummary {
  static constexpr std::size_t kMaxListedHashes = 10;

  std::uint64_t keys = 0;
  std::uint64_t libraries = 0;
  std::vector<Bytes> valkey_libraries;  // names of those that use Valkey's `server` object
  // The key of a stream whose encoding depends on `new_listpacks`.
  std::optional<Slice> unportable_stream;
  std::uint64_t field_ttls = 0;  // whether they were kept or dropped
  std::uint64_t hashes = 0;      // the hashes that have such fields
  std::vector<std::pair<kv::Database, Slice>> first_hashes;

  // The remaining members describe what the file omits.
  std::uint64_t expired_keys = 0;  // expired after the last applied entry
  std::uint64_t users = 0;         // other than an unmodified default user
};

// Receives the next chunk of at most 1 MiB. It may throw.
using ExportSink = absl::FunctionRef<void(BytesView chunk)>;

// Throws kv::CorruptRecord. The output then has no end marker, so no server loads it.
[[nodiscard]] ExportSummary export_rdb(const kv::StateMachine& state, const ExportOptions& options,
                                       ExportSink sink);

}  // namespace kvcluster::migrate
