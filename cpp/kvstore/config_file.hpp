// Reads the file of --config, which is TOML, for CLI11.
#pragma once

#include <CLI/App.hpp>
#include <memory>
#include <string>

namespace kvcluster::kvstore {

// Returns a reader that rejects unknown settings and empty values, and resolves relative paths
// against the file's directory. Requires: `app` outlives the result.
[[nodiscard]] std::shared_ptr<CLI::Config> make_config_reader(const CLI::App& app);

// Returns true if an empty value has a meaning for this flag, as it has in Redis.
[[nodiscard]] inline bool may_be_empty(const std::string& flag) {
  return flag == "--log-file" || flag == "--notify-keyspace-events";
}

[[nodiscard]] bool is_path(const CLI::Option& option);

}  // namespace kvcluster::kvstore
