// Applies changes of --requirepass-file to a running node. An invalid file is logged and the
// current passwords stay in use, so a reload never disables authentication.
#pragma once

#include <memory>

#include "frontend/node_view.hpp"
#include "net/file_watcher.hpp"
#include "node/event_log.hpp"

namespace kvcluster::server {

// Returns nullptr if the node has no password file. All arguments must outlive the result.
[[nodiscard]] std::unique_ptr<net::FileWatcher> watch_password_file(asio::io_context& io,
                                                                    frontend::NodeView& view,
                                                                    node::EventLog& log);

}  // namespace kvcluster::server
