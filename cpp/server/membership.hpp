// Connects node::Peers, which makes the membership decisions, to real sockets, and logs peer
// events.
//
// Thread-safety: use only on the event loop.
#pragma once

#include <asio/io_context.hpp>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "frontend/presence/presence.hpp"
#include "net/flush_queue.hpp"
#include "node/peers/peers.hpp"
#include "node/ports.hpp"
#include "replica/replica.hpp"
#include "server/logging/heartbeat_log.hpp"
#include "server/logging/node_log.hpp"
#include "server/logging/unreachable_log.hpp"
#include "server/peer_network.hpp"
#include "settings/node_options.hpp"

namespace kvcluster::server {

class Membership final : public node::Network {
 public:
  // Random values for forming a new cluster and for the dial backoff.
  struct Random {
    replica::ClusterId new_cluster_id{};
    HashKey new_hash_key{};
    std::uint64_t run_id = 0;  // distinguishes restarts of the same node
    std::uint64_t seed = 0;
  };

  // The reference arguments must outlive this object.
  Membership(asio::io_context& io, net::FlushQueue& flush_queue,
             const settings::NodeOptions& options, const Random& random,
             std::shared_ptr<const net::PeerTls> tls, NodeLog& log, frontend::Presence& presence,
             std::function<bool()> needs_peer_secret);

  // Starts dialing peers. An empty node also starts to form or join a cluster. The arguments are
  // this node's advertised addresses.
  void open(const std::string& peer_address, const std::string& client_address);
  void close() { network_.close(); }

  // node::Network
  [[nodiscard]] bool send(NodeId to, replica::PeerMessage&& message) override;
  void send_immediately(NodeId to, const replica::PeerMessage& message) override {
    network_.send_now(to, message);
  }
  void flush() override;
  void joined(const replica::Replica& replica, const std::vector<NodeId>& refused) override;
  void left() override;
  void maintain(Instant now) override;

  // Sends join requests to `addresses`. `replaces` is the member to replace, or kNoNode.
  void request_join(const std::vector<Endpoint>& addresses, NodeId replaces);

  [[nodiscard]] PeerNetwork& network() { return network_; }
  // Returns the connection state of each peer. A leader also reports unresponsive peers as
  // disconnected, because a hung process keeps its connections open.
  [[nodiscard]] std::vector<PeerNetwork::PeerConnectionState> peer_states() const;
  [[nodiscard]] node::Peers& peers() { return peers_; }
  [[nodiscard]] const node::Peers& peers() const { return peers_; }

 private:
  // node::PeersHandler
  void send_genesis(NodeId to, const replica::GenesisOffer& offer) override;
  void send_join_request(NodeId leader, const replica::JoinRequest& request) override;
  void on_member_found(NodeId peer, const std::string& address) override;
  void on_member_removed(NodeId peer) override;
  void on_introduced(NodeId peer) override;
  void on_lost(NodeId peer, const std::string& reason) override;
  void on_refused(NodeId peer, std::string_view refused_by, const std::string& reason) override;
  void on_membership_notice(NodeId member, const std::string& message) override;
  void on_hello_changed() override { network_.redial_all({}); }
  void on_stale_link(NodeId peer) override { network_.redial(peer); }
  void on_message(NodeId from, const replica::PeerMessage& message) override;

  // Dials all cluster members at their current addresses.
  void add_members();
  void warn_of_delayed_join(Instant now);

  net::FlushQueue& flush_queue_;
  const settings::NodeOptions& options_;
  NodeLog& log_;
  frontend::Presence& presence_;
  UnreachableLog unreachable_log_;
  HeartbeatLog heartbeat_log_;
  Instant next_join_warning_ = Instant::max();
  bool is_open_ = false;
  bool exposed_ = false;  // as last logged
  const replica::Replica* replica_ = nullptr;

  node::Peers peers_;
  PeerNetwork network_;  // declared last, because it calls back into the other members
};

}  // namespace kvcluster::server
