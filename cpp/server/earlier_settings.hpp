// Keeps the passwords and the settings of a node's earlier starts in its data directory.
#pragma once

#include <string>

#include "frontend/clients/clients.hpp"
#include "node/event_log.hpp"
#include "storage/disk.hpp"

namespace kvcluster::server {

// Opens the PasswordHistory of `clients`. `replica` is null if the node is
// new or restored. A failed write is only logged, because a node must start on a full disk. `log`
// must outlive `clients`. Errors: kIo, kCorruption.
[[nodiscard]] Status open_earlier_settings(const std::string& data_dir,
                                           const replica::Replica* replica,
                                           frontend::Clients& clients, node::EventLog& log);

// Errors: kInvalidArgument if a restored node would lack the password that its backup had; kIo.
[[nodiscard]] Status check_restored_password(const settings::NodeOptions& options,
                                             storage::Disk& disk);
// Records the settings for a backup of the stopped node. They replace those of a restored backup,
// so the node must have its cluster. A failure is only logged.
void record_settings(const settings::NodeOptions& options, storage::Disk& disk,
                     node::EventLog& log);

}  // namespace kvcluster::server
