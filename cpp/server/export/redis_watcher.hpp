// Notices a Redis server that still uses the node's directory, whose writes the node lacks.
#pragma once

#include <asio/io_context.hpp>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "net/file_watcher.hpp"
#include "server/export/dump_file.hpp"

namespace kvcluster::server {

// These two use the file `loaded-at` in the data directory (docs/internals/format.md).
[[nodiscard]] std::optional<std::uint64_t> read_load_time(
    const std::filesystem::path& data_directory);
void forget_load_time(const std::filesystem::path& data_directory);

// Returns the path of a file that proves that Redis has run since the load, or an empty string.
// That is an append-only file that has grown, or a dump that is newer than the load.
[[nodiscard]] std::string find_later_writes(const DumpFile& dump);

// Calls `on_change` on the event loop with the path of a file that another program has written.
// That is a replaced dump or manifest, or a loaded file whose size differs from the list `loaded`
// in the data directory. `is_stale` is true for a result of find_later_writes().
// Returns null if there is no file to watch.
[[nodiscard]] std::unique_ptr<net::FileWatcher> watch_redis_files(
    asio::io_context& io, const DumpFile& dump,
    std::function<void(const std::string& path, bool is_stale)> on_change);

}  // namespace kvcluster::server
