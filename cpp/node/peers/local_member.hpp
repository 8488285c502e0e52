// This node as its peers see it: its identity, its cluster and the handshake message (Hello) that
// announces both.
//
// A data directory is "bound" once the committed configuration records its incarnation, which is
// the directory's random ID.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "replica/genesis.hpp"
#include "replica/replica.hpp"

namespace kvcluster::node {

inline constexpr const char* kMembersNeedSecret =
    "a node that restricts anonymous clients admits no new or emptied member "
    "without a peer secret. Give all nodes the same --peer-secret-file, without --plain-peers. See "
    "docs/runbooks/rotating-secrets.md#add-a-peer-secret-to-a-running-cluster";

struct PeerOptions {
  NodeId self;
  std::uint32_t priority = 0;
  // The configured initial members, including this node, in ascending order of id.
  std::vector<raft::Member> initial_members;
  // Join an existing cluster instead of forming one. `initial_members` holds only this node.
  bool join_existing = false;
  // If not empty, this node adds no members, and gives this reason.
  std::string join_refusal;
  // Whether clients need credentials now, but peers do not. No new data directory is then admitted.
  std::function<bool()> needs_peer_secret = [] { return false; };
  // Form the cluster without the initial members that are unreachable (--bootstrap).
  bool force = false;
  // A member that returns with an empty data directory rejoins once its previous instance has been
  // silent for this long. Zero disables replacement.
  Duration replace_lost_disk_after{};
  FeatureLevels levels = kSupportedLevels;  // supported by this binary
  std::uint64_t run_id = 0;                 // random id of this process
  // Random values, used only if this node creates the genesis (the cluster's first log entry).
  replica::ClusterId new_cluster_id{};
  HashKey new_hash_key{};
};

class LocalMember {
 public:
  explicit LocalMember(PeerOptions options);

  // Sets the identity of the data directory. An empty directory has kNoCluster.
  void set_identity(const raft::Incarnation& incarnation, const replica::ClusterId& cluster);
  void set_addresses(const std::string& peer_address, const std::string& client_address);
  // Announces a restored backup that ends at `last`.
  void set_backup_end(Index last) { hello_.log_end = last; }
  // Names the member that this node replaces when it joins, or kNoNode.
  void set_replaces(NodeId member) { hello_.replaces = member; }
  // Called once the log again holds every entry that this node has acknowledged.
  void log_repaired() { hello_.log_lost = false; }

  // Called when this node has joined a cluster. `replica` must remain valid until left().
  void joined(Instant now, const replica::ClusterId& cluster,
              std::optional<replica::Genesis> genesis, replica::Replica& replica, bool log_lost);
  void left() { replica_ = nullptr; }
  // Returns true if the cluster has just bound this data directory, which changes the Hello.
  bool update_bound();

  [[nodiscard]] replica::Hello hello_for(NodeId peer) const;
  // Returns the message that delivers the genesis to an empty member, or nullopt if that member's
  // data directory is not bound yet.
  [[nodiscard]] std::optional<replica::GenesisOffer> offer_for(const replica::Hello& hello) const;

  [[nodiscard]] const PeerOptions& options() const { return options_; }
  [[nodiscard]] NodeId id() const { return options_.self; }
  [[nodiscard]] const std::string& peer_address() const { return hello_.peer_address; }
  [[nodiscard]] const raft::Incarnation& incarnation() const { return hello_.incarnation; }
  [[nodiscard]] const replica::ClusterId& cluster_id() const { return hello_.cluster_id; }
  // Null while this node is not a member.
  [[nodiscard]] replica::Replica* replica() const { return replica_; }
  [[nodiscard]] Instant joined_at() const { return joined_at_; }
  // The members in the genesis. Null if there is no cluster yet, or the genesis was lost.
  [[nodiscard]] const raft::Configuration* initial_members() const {
    return genesis_ ? &genesis_->configuration : nullptr;
  }
  [[nodiscard]] bool cluster_began_alone() const {
    return genesis_ && genesis_->configuration.members.size() == 1;
  }
  // Whether this node has formed its cluster alone, and is still its only member.
  [[nodiscard]] bool is_alone() const;
  // Whether this node has always been alone, and has never taken a write.
  [[nodiscard]] bool is_unused() const { return unused_; }
  void set_unused(bool unused) { unused_ = unused; }
  [[nodiscard]] bool is_restored() const { return genesis_ && genesis_->predecessor; }
  // The address of the peer that has stopped this node from serving. If is_alone(), this node is a
  // second cluster (admission.hpp). Otherwise that peer's cluster has superseded this one.
  [[nodiscard]] const std::optional<std::string>& fenced_by() const { return fenced_by_; }
  void fence(const std::string& peer) {
    if (!fenced_by_) fenced_by_ = peer;
  }

 private:
  [[nodiscard]] raft::Configuration committed_configuration() const;
  // Whether the cluster has agreed on this data directory for the member.
  [[nodiscard]] bool is_bound(NodeId member, const raft::Incarnation& incarnation) const;

  PeerOptions options_;
  replica::Hello hello_;  // without the fields that hello_for() adds
  std::optional<replica::Genesis> genesis_;
  replica::Replica* replica_ = nullptr;
  Instant joined_at_;
  bool unused_ = false;
  std::optional<std::string> fenced_by_;
};

}  // namespace kvcluster::node
