// Owns the outgoing and incoming links to all peers. node::Peers decides which peers are accepted
// and which count as connected.
//
// Thread-safety: use only on the event loop.
#pragma once

#include <asio/io_context.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "kv/meter.hpp"
#include "net/flush_queue.hpp"
#include "net/inbound_link.hpp"
#include "net/listener.hpp"
#include "net/peer_link.hpp"
#include "node/peers/peers.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::server {

class PeerNetwork final : net::PeerLinkHandler, net::InboundLinkHandler {
 public:
  struct Options {
    NodeId self;
    std::uint64_t seed = 0;
    std::shared_ptr<const net::PeerTls> tls;  // null disables peer authentication
    bool allow_plaintext = false;
  };

  // The reference arguments must outlive this object.
  PeerNetwork(asio::io_context& io, net::FlushQueue& flush_queue, Options options,
              node::Peers& peers);
  ~PeerNetwork();
  PeerNetwork(const PeerNetwork&) = delete;
  PeerNetwork& operator=(const PeerNetwork&) = delete;

  // `progress` is notified before a large message is copied and checksummed.
  void set_progress(kv::ProgressReporter& progress) { progress_ = &progress; }

  // Starts dialing the peer. An existing link switches to `address` only if it is down.
  void add_peer(NodeId peer, Endpoint address);
  void remove_peer(NodeId peer);
  // Sends join requests to `addresses` repeatedly. An empty list stops the requests.
  void request_join(const std::vector<Endpoint>& addresses);
  // Takes ownership of an incoming peer connection.
  void accept(net::Incoming incoming);

  // Adds the message to the frame that is sent to the peer at the end of this event loop iteration.
  // Returns false if the message was dropped because the link is down or its queue is full.
  bool send(NodeId to, const replica::PeerMessage& message);
  // Like send(), but immediately writes as much as the socket accepts.
  void send_now(NodeId to, const replica::PeerMessage& message);

  // These reconnect in order to send an updated Hello. redial_all() also closes the inbound links
  // of the peers in `refused`.
  void redial(NodeId peer) { connections_[peer].link->redial(); }
  void redial_all(const std::vector<NodeId>& refused);
  // Closes all links without invoking any callback.
  void close();

  struct PeerConnectionState {
    NodeId id;
    Endpoint address;
    bool connected = false;
    std::string last_error;  // why the peer is not connected
    bool refused = false;    // the peer is reachable, but one side rejects the other
    net::PeerLinkCounters counters;
  };
  [[nodiscard]] std::vector<PeerConnectionState> peers() const;

 private:
  struct Peer {
    std::unique_ptr<net::PeerLink> link;
    std::shared_ptr<net::InboundLink> inbound;  // set once the peer's Hello is accepted
  };

  // net::PeerLinkHandler
  replica::Hello hello_for(net::PeerLink& link) override;
  void on_link_up(net::PeerLink& link, const replica::Hello& peer_hello) override;
  void on_link_lost(net::PeerLink& link, const std::string& reason) override;
  void on_link_replaced(net::PeerLink& link) override;
  void on_dial_failed(net::PeerLink& link) override;
  void on_link_refused(net::PeerLink& link, const Error& reason) override;
  // net::InboundLinkHandler
  Result<replica::Hello> on_hello(net::InboundLink& inbound,
                                  const replica::Hello& peer_hello) override;
  void on_messages(net::InboundLink& inbound, std::vector<replica::PeerMessage> messages) override;
  void on_progress(net::InboundLink& inbound) override;
  void on_inbound_closed(net::InboundLink& inbound, const std::string& reason) override;

  void announce_busy();
  void close_inbound(Peer& peer);

  asio::io_context& io_;
  net::FlushQueue& flush_queue_;
  Options options_;
  node::Peers& peers_;
  [[nodiscard]] std::unique_ptr<net::PeerLink> dial(NodeId peer, Endpoint address);

  kv::ProgressReporter* progress_ = nullptr;
  std::map<NodeId, Peer> connections_;
  // Links that carry this node's join requests. The IDs of the remote nodes are unknown.
  std::vector<std::unique_ptr<net::PeerLink>> join_links_;
  std::vector<std::shared_ptr<net::InboundLink>> inbound_links_;  // all open inbound links
};

}  // namespace kvcluster::server
