// Reports to the user or the parent process that the node is listening.
#pragma once

#include <string>

#include "base/result.hpp"
#include "server/server.hpp"

namespace kvcluster::kvstore {

// "kvstore 1 ready: clients and peers on 127.0.0.1:9001, data in data/node-1"
[[nodiscard]] std::string ready_line(const server::Server& node);
// {"id":1,"pid":123,"host":"127.0.0.1","port":9001,"peer_port":9001,"http_port":0} and a newline
[[nodiscard]] std::string ready_json(const server::Server& node);

// Sends READY=1 to $NOTIFY_SOCKET if it is set (see sd_notify(3)). Ignores errors, because the
// variable may have been inherited from another service.
void notify_systemd();

// Atomically replaces the contents of `path` with `text`. Errors: kIo.
[[nodiscard]] Status write_file_atomically(const std::string& path, const std::string& text);

}  // namespace kvcluster::kvstore
