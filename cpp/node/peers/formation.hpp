// Forms or joins a cluster when the node starts empty. Wraps Bootstrap, adding the
// --bootstrap timeout and the status of join requests. node/peers/bootstrap.hpp defines the terms
// genesis, offer and incarnation.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "base/result.hpp"
#include "base/time.hpp"
#include "node/peers/bootstrap.hpp"
#include "node/peers/handler.hpp"
#include "node/peers/local_member.hpp"

namespace kvcluster::node {

class Formation {
 public:
  // `handler` outlives this object.
  Formation(const PeerOptions& options, PeersHandler& handler);

  // Makes the new cluster start from a restored backup. Call it before start().
  void use_backup(const replica::Predecessor& backup, const HashKey& hash_key, FeatureLevel level);
  // Gives the new cluster an ID that supersedes the backup's (base/cluster_lineage.hpp). Call it
  // between use_backup() and start().
  void supersede_predecessor();
  // The ID that the cluster gets if this node creates it.
  [[nodiscard]] const replica::ClusterId& new_cluster_id() const { return options_.new_cluster_id; }
  void start(Instant now, const raft::Incarnation& incarnation, const std::string& peer_address);
  void finish() { bootstrap_.reset(); }
  [[nodiscard]] bool active() const { return bootstrap_.has_value(); }
  // Whether this node asks a listed peer that has refused it to be added to that peer's cluster.
  [[nodiscard]] bool may_ask_peers() const;

  // These five do nothing unless active(). Errors: see Bootstrap.
  [[nodiscard]] Status on_peer_hello(Instant now, const replica::Hello& hello, bool first_contact);
  void on_peer_lost(NodeId peer);
  void on_cluster_found(NodeId peer);
  [[nodiscard]] Status on_offer(NodeId from, const replica::GenesisOffer& offer);
  void tick(Instant now);
  // Records a member's reply to this node's join request.
  void on_join_reply(const std::string& address, const std::string& reply);

  // Returns null until the cluster is known. The caller then stores the genesis and calls
  // Peers::joined().
  [[nodiscard]] const replica::Genesis* genesis() const;
  // Returns the accepted offer if it has a repair floor (GenesisOffer::floor), or null otherwise.
  // This node's votes are restricted until its log reaches that entry.
  [[nodiscard]] const replica::GenesisOffer* offer_with_floor() const;
  // Errors: see Bootstrap::status().
  [[nodiscard]] Status status() const { return bootstrap_ ? bootstrap_->status() : Status(); }
  // Whether the node is waiting for an existing cluster, and not for the members of a new one.
  [[nodiscard]] bool awaits_existing_cluster() const;
  // Explains what the node is waiting for.
  [[nodiscard]] std::string explain() const;

 private:
  PeersHandler& handler_;
  Bootstrap::Options options_;
  std::optional<Bootstrap> bootstrap_;
  bool force_;
  bool may_join_;
  Instant force_at_ = Instant::max();
  std::map<std::string, std::string> join_replies_;  // the latest one from each address
};

}  // namespace kvcluster::node
