// Implements `kvstore --check`. The check writes nothing and binds no port, so it can run next to a
// node that uses the same configuration.
#pragma once

#include <string>

#include "base/result.hpp"
#include "settings/node_options.hpp"

namespace kvcluster::kvstore {

// Checks the certificates and paths, and returns a report of the settings that differ from the
// defaults. Requires: settings::check(options) succeeded. Errors: kInvalidArgument.
[[nodiscard]] Result<std::string> check_configuration(const settings::NodeOptions& options);

}  // namespace kvcluster::kvstore
