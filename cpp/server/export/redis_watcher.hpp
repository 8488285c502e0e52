// Notices a Redis server that still uses the node's directory, whose writes the node lacks.
#pragma once

#include <asio/io_context.hpp>
#include <functional>
#include <memory>
#include <string>

#include "server/export/dump_file.hpp"
#include "server/file_watcher.hpp"

namespace kvcluster::server {

// Calls `on_change` on the event loop with the path of a file that another program has written.
// That is a replaced dump or manifest, or a loaded file whose size differs from the list `loaded`
// in the data directory (docs/internals/format.md). Returns null if there is no file to watch.
[[nodiscard]] std::unique_ptr<FileWatcher> watch_redis_files(
    asio::io_context& io, const DumpFile& dump, std::function<void(const std::string&)> on_change);

}  // namespace kvcluster::server
