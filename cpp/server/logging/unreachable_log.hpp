// Logs which members are unreachable, for how long, and why.
#pragma once

#include <map>
#include <vector>

#include "base/time.hpp"
#include "server/logging/node_log.hpp"
#include "server/peer_network.hpp"

namespace kvcluster::server {

// "node 2 at 127.0.0.1:9002 (connecting failed: Connection refused)"
[[nodiscard]] std::string describe_unreachable(const PeerNetwork::PeerConnectionState& peer);

class UnreachableLog {
 public:
  // `log` must outlive this object.
  explicit UnreachableLog(NodeLog& log) : log_(log) {}

  // Call periodically. Logs when a peer becomes unreachable, and again after 10 s, 20 s, 40 s and
  // so on. `forming` is true while the node is waiting for all members to form a new cluster.
  void update(Instant now, const std::vector<PeerNetwork::PeerConnectionState>& peers,
              bool forming);
  // Restarts the grace period of every peer.
  void reset();

 private:
  NodeLog& log_;
  std::map<NodeId, Instant> unreachable_since_;
  Instant next_log_time_ = Instant::max();
  Duration interval_{};
};

}  // namespace kvcluster::server
