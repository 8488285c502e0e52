// Converts an RDB file into the commands that recreate its data. Large values are split over
// several batches. A conversion that discards its batches checks the file.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/limits.hpp"
#include "kv/rdb/reader.hpp"

namespace kvcluster::migrate {

struct ImportOptions {
  // The limit of the target cluster.
  std::size_t max_request_bytes = kv::Limits().max_request_bytes;
  // Deletes each key before writing it, for a cluster that may already have the key.
  bool overwrite = false;
  // Keys that expire before this Unix time are left out.
  std::optional<std::int64_t> now_ms{};
  // The target of each database to import. If the map is empty, all databases keep their numbers.
  std::map<std::uint64_t, std::uint64_t> databases{};
};

// The data that is left out for one reason.
struct Omission {
  static constexpr std::size_t kMaxExamples = 10;

  std::uint64_t count = 0;
  std::vector<Bytes> examples{};  // key names, truncated
};
using Omissions = std::map<Bytes, Omission>;  // by reason

struct ImportReport {
  std::uint64_t size = 0;  // of the snapshot, which commands follow in an append-only file
  std::uint64_t keys = 0;
  std::uint64_t expired_keys = 0;
  std::uint64_t libraries = 0;
  std::map<std::uint64_t, std::uint64_t> keys_by_database{};
  std::map<Bytes, Bytes> aux_fields{};
  Omissions unsupported{};       // keys that the cluster cannot hold
  Omissions skipped_metadata{};  // does not affect the contents of any key
};

// Receives a batch (command_batcher.hpp), and the number of keys that are complete after it. May
// throw to cancel the conversion.
using BatchSink = std::function<void(BytesView commands, std::uint64_t keys)>;

// Errors: those of kv::rdb::read_file(). `sink` may have received batches before an error.
[[nodiscard]] Result<ImportReport> convert_rdb(kv::rdb::Source source, std::uint64_t size,
                                               const ImportOptions& options, const BatchSink& sink);

}  // namespace kvcluster::migrate
