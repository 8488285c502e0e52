// Callbacks from Peers to the owner of the connections.
#pragma once

#include <string>
#include <string_view>

#include "base/ids.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::node {

class PeersHandler {
 public:
  // Sends the cluster's first log entry to an empty member. Requires: the recipient is connected.
  virtual void send_genesis(NodeId to, const replica::GenesisOffer& offer) = 0;
  virtual void send_join_request(NodeId leader, const replica::JoinRequest& request) = 0;
  // An unknown member has connected. The handler calls Peers::add() and dials `address`.
  virtual void on_member_found(NodeId peer, const std::string& address) = 0;
  // The handler closes the connections of a former member, without calling link_lost().
  virtual void on_member_removed(NodeId peer) = 0;
  // The replica exchanges messages with the peer from now until on_lost().
  virtual void on_introduced(NodeId peer) = 0;
  virtual void on_lost(NodeId peer, const std::string& reason) = 0;
  // A repeated refusal is reported only if its reason has changed.
  virtual void on_refused(NodeId peer, std::string_view refused_by, const std::string& reason) = 0;
  // Reports a normal step in the join or removal of `member`, which may be this node.
  virtual void on_membership_notice(NodeId /*member*/, const std::string& /*message*/) {}
  // This node's handshake message has changed. The handler redials every link.
  virtual void on_hello_changed() = 0;
  // The link may be dead. The handler redials it, without calling link_lost().
  virtual void on_stale_link(NodeId peer) = 0;
  // Called before the replica receives the message.
  virtual void on_message(NodeId /*from*/, const replica::PeerMessage& /*message*/) {}

 protected:
  ~PeersHandler() = default;
};

}  // namespace kvcluster::node
