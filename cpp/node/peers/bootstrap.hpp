// Cluster formation and peer admission. Terms:
//
//   - The *genesis* is the first entry of a cluster's log (replica/genesis.hpp).
//   - An *offer* is the message that delivers the genesis to an empty member.
//   - An *incarnation* is the random ID of a data directory.
//   - The leader *binds* a member by recording its incarnation in the configuration.
//
// To form a cluster, all initial members must be reachable and empty. The member with the lowest ID
// creates the genesis, persists it and offers it to the others. Each member persists
// the genesis before it votes, and offers it to any listed member that lacks it.
//
// An empty node forms no cluster while it knows that a peer has one. It asks to join that cluster
// instead (join_requests.hpp).
//
// An empty member whose incarnation differs from the configured one has lost its disk. The leader
// binds the member to its new data directory. The member must then recover all entries that the old
// directory may have acknowledged.
//
// A member restored from a backup creates the genesis regardless of its ID. The other members start
// empty, and cannot become leader until they have the backup's data. A restored node never joins
// another cluster.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/ids.hpp"
#include "base/result.hpp"
#include "raft/configuration.hpp"
#include "replica/genesis.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::node {

// The state of an empty node that is waiting to form or join a cluster. Performs no I/O.
class Bootstrap {
 public:
  struct Options {
    NodeId self;
    raft::Incarnation incarnation{};
    std::vector<raft::Member> members;  // initial members including this node, sorted by ID
    // If true, the node joins an existing cluster. It never creates a genesis, and accepts any
    // offer that lists it.
    bool join_existing = false;
    // If true, the genesis is created as soon as a majority is reachable (--bootstrap).
    bool force = false;
    replica::ClusterId new_cluster_id{};  // random; used only if this node creates the genesis
    HashKey new_hash_key{};               // same as above
    std::optional<replica::Predecessor>
        predecessor{};                        // set if this node was restored from a backup
    FeatureLevel min_level = kFirstLevel;     // the backup's feature level
    FeatureLevels levels = kSupportedLevels;  // levels that this release supports
  };

  explicit Bootstrap(Options options);

  // Records a peer's Hello, replacing any earlier one.
  // Errors: kWrongIdentity, with a message for the rejected peer.
  [[nodiscard]] Status on_hello(const replica::Hello& hello);
  // Tries once to create the genesis as if Options::force were set. This lets the caller first wait
  // for running peers to connect, since one of them may already have a cluster or be forming one.
  void force();
  // Marks the peer as unreachable.
  void on_peer_lost(NodeId peer);
  // Records that the peer has a cluster of which this node is not a member. Such a peer sends no
  // Hello.
  void on_cluster_found(NodeId peer) { outside_cluster_of_.insert(peer); }
  // Whether the peer is reachable, and its latest Hello names a cluster.
  [[nodiscard]] bool may_offer(NodeId peer) const;
  // Errors: kWrongIdentity if the offer does not list this node's incarnation.
  [[nodiscard]] Status on_offer(const replica::GenesisOffer& offer);

  // Set once the genesis is known. The caller must persist it before starting the Replica.
  [[nodiscard]] const std::optional<replica::Genesis>& genesis() const { return genesis_; }
  // Set along with genesis() if this node replaces a lost data directory. The node's votes are then
  // restricted until its log reaches GenesisOffer::floor.
  [[nodiscard]] const std::optional<replica::GenesisOffer>& replacement_offer() const {
    return replacement_offer_;
  }
  // Returns a peer that is known to have a cluster, or kNoNode.
  [[nodiscard]] NodeId peer_with_cluster() const;
  // Errors: kWrongIdentity once this restored node has met another one. The node must stop.
  [[nodiscard]] const Status& status() const { return status_; }
  // Describes what the node is waiting for (KV.WHY).
  [[nodiscard]] std::string wait_reason() const;

 private:
  void maybe_create_genesis();
  // Returns the nodes that were restored from a backup, possibly including this node.
  [[nodiscard]] std::vector<NodeId> restored_nodes() const;

  Options options_;
  std::map<NodeId, replica::Hello> peers_;
  std::set<NodeId> outside_cluster_of_;  // until the peer's next Hello
  Status status_;
  std::optional<replica::Genesis> genesis_;
  std::optional<replica::GenesisOffer> replacement_offer_;
};

// How a member of an existing cluster responds to a peer's Hello.
struct Admission {
  enum class Verdict : std::uint8_t {
    kAccept,
    kOfferGenesis,  // the member is empty and has the expected incarnation
    kBind,          // the member has no incarnation yet, so the leader must bind it first
    kReplace,       // the member was wiped, and is rebound once its old instance is gone
    kRefuse,
  };
  Verdict verdict = Verdict::kRefuse;
  std::string message;  // the reason for a refusal, and how to fix it
};

[[nodiscard]] Admission admit(const replica::Hello& hello, NodeId self,
                              const replica::ClusterId& cluster_id,
                              const raft::Configuration& configuration);

// Returns true if `hello` predates `known`. Hellos arrive on two connections and may be reordered,
// but a data directory never loses its cluster ID.
[[nodiscard]] inline bool is_outdated(const replica::Hello& hello, const replica::Hello& known) {
  return hello.incarnation == known.incarnation && hello.cluster_id == replica::kNoCluster &&
         known.cluster_id != replica::kNoCluster;
}

// Returns true if `messages` include one that only a leader sends. A peer that is unbound in this
// node's log may have been bound and elected while this node was down. Its messages must be
// accepted, because only they can deliver the entry that binds it. This is safe, because the
// majority that elected the peer has verified its incarnation.
[[nodiscard]] bool has_leader_message(std::span<const replica::PeerMessage> messages);

}  // namespace kvcluster::node
