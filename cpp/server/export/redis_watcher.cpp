#include "server/export/redis_watcher.hpp"

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <map>
#include <system_error>
#include <utility>
#include <vector>

namespace kvcluster::server {

std::unique_ptr<FileWatcher> watch_redis_files(asio::io_context& io, const DumpFile& dump,
                                               std::function<void(const std::string&)> on_change) {
  // Redis keeps appending to a file that the load has moved away, because it has the file open.
  std::map<std::string, std::uintmax_t> loaded;
  std::vector<std::string> paths;
  std::ifstream list(dump.data_directory / "loaded");
  std::uintmax_t size = 0;
  for (std::string path; list >> size >> std::ws && std::getline(list, path); loaded[path] = size)
    paths.push_back(path);
  if (!dump.path.empty()) paths.push_back(dump.path);
  if (!dump.link.empty()) paths.push_back(dump.link.parent_path());
  if (paths.empty()) return nullptr;

  const auto find_change = [dump, loaded, first = dump.size_and_checksum()]() -> std::string {
    for (const auto& [path, loaded_size] : loaded) {
      std::error_code missing;
      if (std::filesystem::file_size(path, missing) != loaded_size && !missing) return path;
    }
    if (dump.has_foreign_manifest().value_or(false)) return dump.link.parent_path();
    // If the node replaces its dump during the check, the dump looks foreign.
    const std::string current = dump.size_and_checksum();
    const bool is_replaced =
        current != first && dump.is_foreign() && current == dump.size_and_checksum();
    return is_replaced ? dump.path.string() : "";
  };
  auto watcher = std::make_unique<FileWatcher>(
      io, std::move(paths),
      [find_change, on_change = std::move(on_change)] {
        return [path = find_change(), on_change] {
          if (!path.empty()) on_change(path);
        };
      },
      FileWatcher::Moment::kAtOnce);
  watcher->reload();
  return watcher;
}

}  // namespace kvcluster::server
