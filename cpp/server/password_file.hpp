// Applies changes of --requirepass-file to a running node. An invalid file is logged and the
// current passwords stay in use, so a reload never disables authentication.
#pragma once

#include <memory>

#include "frontend/acl/password_history.hpp"
#include "frontend/node_view.hpp"
#include "node/event_log.hpp"
#include "server/file_watcher.hpp"

namespace kvcluster::server {

// Loads `history` from the data directory, and keeps it there. A failed write is only logged,
// because a node must start on a full disk. `log` must outlive `history`. Errors: kIo, kCorruption.
[[nodiscard]] Status open_password_history(const std::string& data_dir,
                                           frontend::PasswordHistory& history, node::EventLog& log);

// Returns nullptr if the node has no password file. All arguments must outlive the result.
[[nodiscard]] std::unique_ptr<FileWatcher> watch_password_file(asio::io_context& io,
                                                               frontend::NodeView& view,
                                                               node::EventLog& log);

}  // namespace kvcluster::server
