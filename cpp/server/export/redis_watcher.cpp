#include "server/export/redis_watcher.hpp"

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <map>
#include <system_error>
#include <utility>
#include <vector>

namespace kvcluster::server {
namespace {

constexpr const char* kLoadTimeFile = "loaded-at";

// Redis keeps appending to a file that the load has moved away, because it has the file open.
std::map<std::string, std::uintmax_t> loaded_sizes(const DumpFile& dump) {
  std::map<std::string, std::uintmax_t> loaded;
  std::ifstream list(dump.data_directory / "loaded");
  std::uintmax_t size = 0;
  for (std::string path; list >> size >> std::ws && std::getline(list, path);) loaded[path] = size;
  return loaded;
}

}  // namespace

std::optional<std::uint64_t> read_load_time(const std::filesystem::path& data_directory) {
  std::uint64_t seconds = 0;
  if (std::ifstream(data_directory / kLoadTimeFile) >> seconds) return seconds;
  return std::nullopt;
}

void forget_load_time(const std::filesystem::path& data_directory) {
  std::error_code ignored;
  std::filesystem::resize_file(data_directory / kLoadTimeFile, 0, ignored);
}

std::string find_later_writes(const DumpFile& dump) {
  // After a load by version 0.7.0, the operator may have accepted the difference long ago.
  std::error_code ignored;
  if (!std::filesystem::exists(dump.data_directory / kLoadTimeFile, ignored)) return "";
  for (const auto& [path, loaded_size] : loaded_sizes(dump)) {
    // Redis replaces these files, and never appends to them.
    if (path.ends_with(".manifest") || path.ends_with('/' + dump.path.filename().string()))
      continue;
    std::error_code missing;
    if (std::filesystem::file_size(path, missing) > loaded_size && !missing) return path;
  }
  return dump.is_newer_than_load() ? dump.path.string() : "";
}

std::unique_ptr<net::FileWatcher> watch_redis_files(
    asio::io_context& io, const DumpFile& dump,
    std::function<void(const std::string& path, bool is_stale)> on_change) {
  const std::map<std::string, std::uintmax_t> loaded = loaded_sizes(dump);
  std::vector<std::string> paths;
  paths.reserve(loaded.size() + 2);
  for (const auto& [path, size] : loaded) paths.push_back(path);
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
  auto watcher = std::make_unique<net::FileWatcher>(
      io, std::move(paths),
      [dump, find_change, on_change = std::move(on_change)] {
        const std::string proof = find_later_writes(dump);
        return
            [path = proof.empty() ? find_change() : proof, is_stale = !proof.empty(), on_change] {
              if (!path.empty()) on_change(path, is_stale);
            };
      },
      net::FileWatcher::Moment::kAtOnce);
  watcher->reload();
  return watcher;
}

}  // namespace kvcluster::server
