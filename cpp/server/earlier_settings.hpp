// Keeps the passwords and the arguments of a node's earlier starts in its data directory.
#pragma once

#include <string>

#include "frontend/clients/clients.hpp"
#include "node/event_log.hpp"

namespace kvcluster::server {

// Opens the PasswordHistory and the ChangedArguments of `clients`. `replica` is null if the node is
// new or restored. A failed write is only logged, because a node must start on a full disk. `log`
// must outlive `clients`. Errors: kIo, kCorruption.
[[nodiscard]] Status open_earlier_settings(const std::string& data_dir,
                                           const replica::Replica* replica,
                                           frontend::Clients& clients, node::EventLog& log);

}  // namespace kvcluster::server
