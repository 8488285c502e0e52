#include "kvstore/environment.hpp"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cctype>
#include <utility>

#include "base/bytes.hpp"

namespace kvcluster::kvstore {
namespace {

constexpr BytesView kVariablePrefix = "KVSTORE_";

// Matches KVSTORE_PORT=tcp://10.0.0.1:9001, KVSTORE_PORT_9001_TCP_ADDR and KVSTORE_SERVICE_HOST.
bool is_service_link(BytesView name, BytesView value) {
  return value.starts_with("tcp://") || name.contains("_PORT_") || name.contains("_SERVICE_");
}

std::string flag_for_variable(BytesView name) {
  std::string flag = "--";
  for (const char letter : name.substr(kVariablePrefix.size())) {
    flag +=
        letter == '_' ? '-' : static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
  }
  return flag;
}

// Excludes actions such as --version, because images often define KVSTORE_VERSION.
bool accepts_variable(const CLI::App& app, const std::string& flag) {
  const CLI::Option* const option = app.get_option_no_throw(flag);
  return option != nullptr && (option->get_configurable() || option == app.get_config_ptr());
}

BytesView name_in(BytesView assignment) { return assignment.substr(0, assignment.find('=')); }

}  // namespace

Environment read_environment(const CLI::App& app, std::span<const std::string> variables,
                             std::span<const std::string> arguments) {
  Environment environment;
  for (const std::string& variable : variables) {
    if (!variable.starts_with(kVariablePrefix) || !variable.contains('=')) continue;
    std::string name(name_in(variable));
    std::string value = variable.substr(name.size() + 1);
    if (value.empty() || is_service_link(name, value)) continue;
    std::string flag = flag_for_variable(name);
    if (!accepts_variable(app, flag)) {
      environment.unknown_variables.push_back(std::move(name));
    } else if (std::ranges::find(arguments, flag, name_in) == arguments.end()) {
      environment.flags.push_back({std::move(name), std::move(flag), std::move(value)});
    }
  }
  return environment;
}

}  // namespace kvcluster::kvstore
