// Watches a key prefix with KV.WATCH, delivering changes in log order without gaps. If the node
// fails, the watch resumes on another node from the next revision (log index).
//
// Thread-safety: not thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "client/cluster_client.hpp"
#include "kv/reply.hpp"

namespace kvcluster::client {

class KeyWatch {
 public:
  // `command` is KV.WATCH prefix [FROM revision]. A node that is silent for `idle_timeout` is
  // probed.
  // Requires: `cluster` uses RESP3, outlives this object and has no other user.
  KeyWatch(ClusterClient& cluster, std::vector<std::string> command,
           std::chrono::milliseconds idle_timeout);

  // Blocks until the next event, which is one of:
  //   an integer: the watch was established on cluster.last_node(), starting at this revision.
  //   an array: the changes of one log entry. Each row has a revision, kind, key and optional
  //     value. Strings longer than 32 KiB are omitted.
  //   an error: the watch has ended. COMPACTED means that the next changes were discarded.
  // Errors: any error from ClusterClient::call(), if no node can serve the watch. The next call
  // tries again, from the same revision.
  [[nodiscard]] Result<kv::Reply> next();

 private:
  [[nodiscard]] Result<kv::Reply> establish();
  // Returns the next message, or nullopt if the node is unresponsive or unavailable.
  [[nodiscard]] std::optional<kv::Reply> receive();
  // Converts a push into a result of next(). Returns nullopt if it contains no changes.
  [[nodiscard]] std::optional<kv::Reply> handle_push(const kv::Array& push);
  void resume_from(std::int64_t revision);

  ClusterClient& cluster_;
  std::vector<std::string> command_;  // resumes the watch at the current revision
  std::chrono::milliseconds idle_timeout_;
  bool established_ = false;
};

}  // namespace kvcluster::client
