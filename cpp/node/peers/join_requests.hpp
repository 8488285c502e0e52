// Handles requests from nodes that want to join this cluster.
//
// A joining node dials any member, and its connection is always refused. Once the cluster has added
// the node, the members dial it and send it the cluster's first log entry (the genesis), as they do
// for any empty member.
//
// A node with --join sends its requests to the given addresses. An empty node with --peers sends
// one to a listed peer each time that the peer has refused its ordinary Hello.
#pragma once

#include <string>

#include "base/result.hpp"
#include "node/peers/handler.hpp"
#include "node/peers/local_member.hpp"
#include "node/peers/peer_table.hpp"

namespace kvcluster::node {

class JoinRequests {
 public:
  // All arguments outlive this object.
  JoinRequests(const LocalMember& local, const PeerTable& peers, PeersHandler& handler)
      : local_(local), peers_(peers), handler_(handler) {}

  // Proposes the change or forwards it to the leader. Returns the refusal for the joining node,
  // which has the code kBusy if the change is in progress.
  [[nodiscard]] Error handle(Instant now, const raft::AddMember& request);
  // Handles a request from a follower. The joining node gets no reply, so a failure is logged.
  void handle_forwarded(Instant now, const raft::AddMember& request);

 private:
  const LocalMember& local_;
  const PeerTable& peers_;
  PeersHandler& handler_;
  std::string last_failure_;  // avoids logging the same failure on every retry
};

}  // namespace kvcluster::node
