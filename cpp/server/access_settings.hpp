// Checks --disabled-commands, and reads --users-file.
#pragma once

#include "frontend/acl/users_file.hpp"
#include "settings/node_options.hpp"

namespace kvcluster::server {

// Errors: kInvalidArgument.
[[nodiscard]] Result<frontend::UsersFile> read_access_settings(
    const settings::NodeOptions& options);

}  // namespace kvcluster::server
