// The checks that a member applies to a peer's handshake message (Hello) before it trusts the peer.
//
// All functions except explain_lost_quorum() require that `local` has a replica.
#pragma once

#include <string>

#include "base/result.hpp"
#include "node/peers/bootstrap.hpp"
#include "node/peers/local_member.hpp"
#include "node/peers/peer_table.hpp"

namespace kvcluster::node {

// Extends admit() to the cases in which this node's configuration is out of date.
[[nodiscard]] Admission decide_admission(const LocalMember& local, const replica::Hello& hello);
// Errors: kWrongIdentity if the peer does not support the cluster's feature level
// (base/feature_level.hpp), or its release is too old to run beside this one.
[[nodiscard]] Status check_level(const LocalMember& local, const replica::Hello& hello);
// Errors: kNotFound if this node is the leader and the peer is not in the committed configuration.
[[nodiscard]] Status check_not_removed(const LocalMember& local, NodeId peer);
// Errors: kWrongIdentity if this node is fenced. It need not have a replica.
[[nodiscard]] Status check_not_fenced(const LocalMember& local);
// Whether the peer claims to be a member. It may be in a configuration that this node has not seen
// yet.
[[nodiscard]] bool claims_membership(const LocalMember& local, const replica::Hello& hello);
// Whether the peer is a member that has returned with an empty data directory.
[[nodiscard]] bool has_lost_disk(const LocalMember& local, const replica::Hello& hello);
// Whether this node has formed a cluster alone, although the peer's cluster counts it as a member.
// That happens if the first node of a grown cluster loses its disk and starts without --join.
[[nodiscard]] bool is_second_cluster(const LocalMember& local, const replica::Hello& hello);
// Returns an explanation if too many members have lost their disks to elect a leader, or ""
// otherwise.
[[nodiscard]] std::string explain_lost_quorum(const LocalMember& local, const PeerTable& peers);

}  // namespace kvcluster::node
