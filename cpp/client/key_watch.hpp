// A watch of the keys with a prefix (KV.WATCH), in the order of the log and without a gap. When its
// node is lost it goes on at another one, with the revision after the last that it heard of.
//
// Thread-safety: none; one owner.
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
  // `command`: KV.WATCH prefix [FROM revision]. `patience`: a node that has said nothing for so
  // long is asked whether it still can.
  // Requires: `cluster` speaks RESP3, outlives this, and is used by nobody else meanwhile.
  KeyWatch(ClusterClient& cluster, std::vector<std::string> command,
           std::chrono::milliseconds patience);

  // Waits for what comes next:
  //   an integer: the watch stands, at cluster.last_node(); all changes from this revision on come;
  //   an array: what one entry of the log changed, a row each: revision, kind, key and, where there
  //     is one, value. A put of a string longer than 32 KiB has none;
  //   an error: the watch has ended. COMPACTED: what would come next is no longer kept.
  // Errors: as of ClusterClient::call: no node serves the watch.
  [[nodiscard]] Result<kv::Reply> next();
  // Why the last node was left, as it said; empty: it said nothing.
  [[nodiscard]] const std::string& trouble() const { return trouble_; }

 private:
  [[nodiscard]] Result<kv::Reply> begin();
  // What the node says next; none: it is silent, or lost.
  [[nodiscard]] std::optional<kv::Reply> hear();
  // What next() hands out of a push; none: nothing.
  [[nodiscard]] std::optional<kv::Reply> take(const kv::Array& push);
  void go_on_from(std::int64_t revision);

  ClusterClient& cluster_;
  std::vector<std::string> command_;  // begins the watch where it is
  std::chrono::milliseconds patience_;
  bool stands_ = false;
  std::string trouble_;
};

}  // namespace kvcluster::client
