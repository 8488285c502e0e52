// Turns connection events into the set of peers that the replica may talk to. A peer is admitted
// (admission.hpp), then connected, then introduced to the replica (peer_table.hpp).
//
// This class does no I/O. The events come from the server's sockets or from the simulator. Not
// thread-safe.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "node/peers/cluster_probe.hpp"
#include "node/peers/formation.hpp"
#include "node/peers/handler.hpp"
#include "node/peers/join_requests.hpp"
#include "node/peers/local_member.hpp"
#include "node/peers/peer_table.hpp"
#include "node/peers/removal_notice.hpp"
#include "node/peers/unknown_peers.hpp"

namespace kvcluster::node {

class Peers {
 public:
  // `handler` outlives this object.
  Peers(PeerOptions options, PeersHandler& handler);
  Peers(const Peers&) = delete;
  Peers& operator=(const Peers&) = delete;

  // Sets this node's addresses. An empty node starts to look for its cluster. The caller dials the
  // configured peers if the node is empty, or if probe() is active.
  // Requires: LocalMember::set_identity() was called.
  void open(Instant now, const std::string& peer_address, const std::string& client_address);
  void add(NodeId peer) { table_.add(peer); }
  // Replaces the addresses at which this node asks to join. The caller dials each of them once.
  void set_join_addresses(const std::vector<std::string>& addresses);

  // Called when this node has become a member. `replica` must stay valid until left(). `genesis` is
  // the cluster's first log entry, or nullopt if it was lost with a corrupt log. This node's
  // handshake message (Hello) changes, so the caller must redial every link. Returns the peers that
  // are no longer admitted. The caller must close their inbound links.
  [[nodiscard]] std::vector<NodeId> joined(Instant now, const replica::ClusterId& cluster,
                                           std::optional<replica::Genesis> genesis,
                                           replica::Replica& replica, bool log_lost);
  void left();
  // Retries pending admissions. Call it periodically and when this node's role changes.
  void maintain(Instant now);

  // Returns the Hello for a new connection with the peer, which may be a join request.
  [[nodiscard]] replica::Hello hello_for(NodeId id) const;

  // Outbound connection events.
  void link_up(Instant now, const replica::Hello& hello);
  void link_lost(Instant now, NodeId id, const std::string& reason);
  // The link continues on a new connection, and has lost the messages that were in flight.
  void link_replaced(Instant now, NodeId id);
  // The code kNotFound means that a leader considers this node removed. kSuperseded fences it.
  void link_refused(Instant now, NodeId id, const Error& reason);

  // The same for the link to a join address, which is always refused. Its Hello is either a join
  // request or the question of ClusterProbe. An empty node answers that question with kNotFound.
  [[nodiscard]] replica::Hello hello_for(const std::string& address) const;
  void link_lost(const std::string& address, const std::string& reason);
  // Returns true if the next Hello is a join request, which the caller should send at once.
  [[nodiscard]] bool link_refused(const std::string& address, const Error& reason);

  // Inbound connection events. A new connection replaces the peer's previous one.
  // Errors: the refusal to send to the peer.
  [[nodiscard]] Status inbound_up(Instant now, const replica::Hello& hello);
  void inbound_lost(Instant now, NodeId id, const std::string& reason);
  // Reports that the peer is alive because part of a large message has arrived.
  void alive(Instant now, NodeId id);
  // Delivers messages from a peer. Fails if a message is invalid or the peer is no longer admitted.
  // The caller must then close the inbound link and call inbound_lost().
  [[nodiscard]] Status received(Instant now, NodeId from,
                                std::vector<replica::PeerMessage> messages);

  // Returns the peers that the replica has lost since the last call.
  [[nodiscard]] std::set<NodeId> take_lost() { return std::exchange(lost_, {}); }
  // Returns the advertised address of a peer that dials this node but has long been unreachable at
  // its known address. Empty for any other peer.
  [[nodiscard]] std::string fallback_address(Instant now, NodeId id) const;

  [[nodiscard]] LocalMember& local() { return local_; }
  [[nodiscard]] const LocalMember& local() const { return local_; }
  [[nodiscard]] Formation& formation() { return formation_; }
  [[nodiscard]] ClusterProbe& probe() { return probe_; }
  [[nodiscard]] const PeerTable& table() const { return table_; }
  [[nodiscard]] const UnknownPeers& unknown() const { return unknown_; }
  [[nodiscard]] const RemovalNotice& removal() const { return removal_; }

 private:
  // A node in `peers`, or an address in `join`.
  using Contact = std::variant<NodeId, std::string>;
  struct JoinAddress {
    bool is_empty = false;     // according to the latest answer
    bool ask_to_join = false;  // the next dial carries a join request
  };

  // Whether this empty node sends a join request to a contact that has refused it. The contact must
  // have a cluster, or all other contacts must be reachable and empty.
  [[nodiscard]] bool should_ask_to_join(const Contact& contact, const Error& refusal) const;
  // Adds the peer to the table if it may be a member that this node has not heard of.
  [[nodiscard]] Status discover(const replica::Hello& hello);
  [[nodiscard]] Status check_not_superseded(const replica::Hello& hello);
  [[nodiscard]] Status check_not_clone(Peer& peer, const replica::Hello& hello);
  [[nodiscard]] Status check_hello(Instant now, const Peer& peer, const replica::Hello& hello);
  // Checks the Hello, and records either it or the refusal.
  [[nodiscard]] Status admit(Instant now, Peer& peer, const replica::Hello& hello);
  void report_refusal(NodeId id, Peer& peer, const std::string& reason);
  void connect_if_complete(Instant now, Peer& peer);
  // Introduces a connected peer, or takes the next step toward that.
  void try_introduce(Instant now, Peer& peer);
  void introduce(Instant now, Peer& peer);
  // Either connection has been replaced. The peer stays introduced, and does not count as failed.
  void on_switch(Instant now, NodeId id, const std::string& reason);
  void disconnect(Instant now, NodeId id, Peer& peer, const std::string& reason);
  void drop_removed_members(Instant now);

  PeersHandler& handler_;
  LocalMember local_;
  PeerTable table_;
  std::map<std::string, JoinAddress> join_addresses_;
  Formation formation_;
  ClusterProbe probe_{local_};
  JoinRequests join_requests_;
  UnknownPeers unknown_;
  RemovalNotice removal_;
  std::set<NodeId> lost_;
  std::set<NodeId> superseded_;  // the old members whose refusal has been reported
};

}  // namespace kvcluster::node
