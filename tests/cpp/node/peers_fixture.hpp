// The fixture for the tests of node/peers/.
#pragma once

#include <gtest/gtest.h>

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "node/peers/peers.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::node {

inline std::array<std::uint8_t, 16> make_id(std::uint8_t byte) {
  std::array<std::uint8_t, 16> id{};
  id.fill(byte);
  return id;
}

// Runs Peers as node 1 of a three-node cluster and records its handler callbacks in `events`.
class PeersTest : public ::testing::Test, PeersHandler {
 protected:
  PeersTest() { start(replica::kNoCluster); }

  void start(const replica::ClusterId& cluster_id, bool force = false) {
    PeerOptions options;
    options.self = NodeId(1);
    options.join_existing = join_existing;
    for (std::uint64_t id = 1; id <= (join_existing ? 1 : 3); ++id) {
      options.initial_members.push_back({NodeId(id), raft::MemberRole::kVoter, {}, "configured"});
    }
    options.force = force;
    options.join_refusal = join_refusal;
    options.new_cluster_id = make_id(99);
    options.replace_lost_disk_after = replace_after;
    PeersHandler& handler = *this;
    peers.emplace(std::move(options), handler);
    peers->local().set_identity(make_id(1), cluster_id);
    if (!add_peers_late) add_all();
    peers->open(now(), "here:1", "here:2");
  }

  void add_all() {
    for (const std::uint64_t id : {2U, 3U}) peers->add(NodeId(id));
  }

  // Joins with the cluster ID and incarnations that replica::ReplicaCluster assigns.
  std::vector<NodeId> join(std::optional<replica::Genesis> genesis = replica::Genesis{}) {
    return join(cluster, std::move(genesis));
  }
  std::vector<NodeId> join(replica::ReplicaCluster& replicas,
                           std::optional<replica::Genesis> genesis) {
    if (genesis) genesis->configuration = replicas.at(1).core().configuration();
    return peers->joined(now(), make_id(1), std::move(genesis), replicas.at(1), false);
  }

  static replica::Hello hello(std::uint64_t from, const replica::ClusterId& cluster_id) {
    replica::Hello message;
    message.from = NodeId(from);
    message.to = NodeId(1);
    message.cluster_id = cluster_id;
    message.incarnation = make_id(static_cast<std::uint8_t>(from));
    message.members = {NodeId(1), NodeId(2), NodeId(3)};
    return message;
  }

  void connect(const replica::Hello& remote) {
    peers->link_up(now(), remote);
    ASSERT_TRUE(peers->inbound_up(now(), remote));
  }

  void send_genesis(NodeId to, const replica::GenesisOffer& offer) override {
    record(offer.floor.index > Index{} ? "offer with floor to" : "offer to", to);
  }
  void send_join_request(NodeId leader, const replica::JoinRequest& request) override {
    record("join request for " + std::to_string(request.member.id.value()) + " to", leader);
  }
  void on_member_found(NodeId peer, const std::string& address) override {
    record("found", peer, address);
    peers->add(peer);
  }
  void on_member_removed(NodeId peer) override { record("removed", peer); }
  void on_introduced(NodeId peer) override { record("introduced", peer); }
  void on_lost(NodeId peer, const std::string& reason) override { record("lost", peer, reason); }
  void on_refused(NodeId peer, std::string_view refused_by, const std::string& message) override {
    record("refused by " + std::string(refused_by), peer);
    refusal = message;
  }
  void on_membership_notice(NodeId /*member*/, const std::string& message) override {
    notices.push_back(message);
  }
  void on_hello_changed() override { events.emplace_back("hello changed"); }
  void on_stale_link(NodeId peer) override { record("redial", peer); }
  void record(const std::string& event, NodeId peer, const std::string& reason = "") {
    events.push_back(event + " " + std::to_string(peer.value()) +
                     (reason.empty() ? "" : ": " + reason));
  }

  [[nodiscard]] Instant now() const { return cluster.now(); }

  bool add_peers_late = false;  // add peers after open(), as a restarting node does
  bool join_existing = false;
  Duration replace_after{};
  std::string join_refusal;
  replica::ReplicaCluster cluster{3};
  std::optional<Peers> peers;
  std::vector<std::string> events;
  std::string refusal;
  std::vector<std::string> notices;
};

}  // namespace kvcluster::node
