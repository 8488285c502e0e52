// Translates KVSTORE_* environment variables into flags. CLI11's own support would rank them below
// the configuration file.
#pragma once

#include <CLI/App.hpp>
#include <span>
#include <string>
#include <vector>

namespace kvcluster::kvstore {

struct EnvironmentFlag {
  std::string variable;  // such as KVSTORE_DATA_DIR
  std::string flag;      // such as --data-dir
  std::string value;
};

struct Environment {
  std::vector<EnvironmentFlag> flags;
  std::vector<std::string> unknown_variables;
};

// `variables` holds NAME=VALUE items. Skips the variables that are empty, that `arguments`
// override, or that Kubernetes defines for a Service whose name starts with "kvstore".
[[nodiscard]] Environment read_environment(const CLI::App& app,
                                           std::span<const std::string> variables,
                                           std::span<const std::string> arguments);

}  // namespace kvcluster::kvstore
