// Parses the command line, environment and configuration file of `kvstore`.
#pragma once

#include <expected>
#include <span>
#include <string>
#include <vector>

#include "settings/node_options.hpp"

namespace kvcluster::kvstore {

// Process exit codes, documented in --help.
enum class ExitCode : int {
  kStopped = 0,
  kUsage = 2,
  kStorage = 3,
  kCannotListen = 4,
  kDiskFull = 5,
  kStuck = 6,
};

struct CliOptions {
  settings::NodeOptions node;
  std::string ports_file;     // receives ready_json() once the node is listening; empty if unset
  std::string ready_message;  // printed once the node serves; empty if unset
  bool check_only = false;
  bool never_dumps = false;                    // --dump-interval-ms never was given
  std::vector<std::string> unknown_variables;  // KVSTORE_* variables that name no setting
};

// Indicates that the process should exit without starting a node. `text` is either the help or
// version for standard output (kStopped), or a one-line message for standard error (kUsage).
struct CliExit {
  ExitCode code = ExitCode::kUsage;
  std::string text;
};

// Parses `arguments`, which exclude the program name, and reads the configuration and secret files
// that they refer to. `variables` is the environment, as NAME=VALUE items.
[[nodiscard]] std::expected<CliOptions, CliExit> parse_command_line(
    std::span<const std::string> arguments, std::span<const std::string> variables = {});

}  // namespace kvcluster::kvstore
