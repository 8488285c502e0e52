#include "node/peers/peers.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <vector>

#include "node/peers/upgrade.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::node {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

std::array<std::uint8_t, 16> make_id(std::uint8_t byte) {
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
    for (std::uint64_t id = 1; id <= 3; ++id) {
      options.initial_members.push_back({NodeId(id), raft::MemberRole::kVoter, {}, "configured"});
    }
    options.force = force;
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
  void on_hello_changed() override { events.emplace_back("hello changed"); }
  void on_stale_link(NodeId peer) override { record("redial", peer); }
  void record(const std::string& event, NodeId peer, const std::string& reason = "") {
    events.push_back(event + " " + std::to_string(peer.value()) +
                     (reason.empty() ? "" : ": " + reason));
  }

  [[nodiscard]] Instant now() const { return cluster.now(); }

  bool add_peers_late = false;  // add peers after open(), as a restarting node does
  Duration replace_after{};
  replica::ReplicaCluster cluster{3};
  std::optional<Peers> peers;
  std::vector<std::string> events;
  std::string refusal;
};

TEST_F(PeersTest, ConnectedRequiresBothLinks) {
  join();
  const replica::Hello remote = hello(2, make_id(1));
  peers->link_up(now(), remote);
  EXPECT_FALSE(peers->table()[NodeId(2)].connected);
  ASSERT_TRUE(peers->inbound_up(now(), remote));
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
  peers->link_lost(now(), NodeId(2), "cut");
  EXPECT_FALSE(peers->table()[NodeId(2)].connected);
  EXPECT_FALSE(peers->table()[NodeId(2)].introduced);
  EXPECT_THAT(events, ElementsAre("introduced 2", "lost 2: cut"));
  EXPECT_THAT(peers->take_lost(), ElementsAre(NodeId(2)));
  EXPECT_THAT(peers->take_lost(), IsEmpty());
}

TEST_F(PeersTest, SingleNodeIsFencedOnlyByMemberThatDialsItAsItsPeer) {
  replica::ReplicaCluster single{1};
  join(single, replica::Genesis{});
  replica::Hello member = hello(2, make_id(7));
  member.bound = true;
  std::vector<replica::Hello> others(3, member);
  others[0].cluster_id = make_id(1);
  others[1].to = NodeId(3);
  others[2].cluster_id = replica::kNoCluster;
  for (const replica::Hello& other : others) std::ignore = peers->inbound_up(now(), other);
  EXPECT_FALSE(peers->local().fenced_by());
  EXPECT_FALSE(peers->inbound_up(now(), member));
  EXPECT_TRUE(peers->local().fenced_by());
}

TEST_F(PeersTest, RestoredGrownAndShrunkClustersAreNotFenced) {
  replica::ReplicaCluster single{1};
  replica::Hello member = hello(2, make_id(7));
  member.bound = true;
  const auto is_fenced = [&](const replica::Genesis& genesis, replica::ReplicaCluster& current) {
    std::ignore = peers->joined(now(), make_id(1), genesis, current.at(1), false);
    EXPECT_FALSE(peers->inbound_up(now(), member));
    return peers->local().fenced_by().has_value();
  };
  replica::Genesis alone{.configuration = single.at(1).core().configuration()};
  EXPECT_FALSE(is_fenced(alone, cluster));
  EXPECT_FALSE(is_fenced({.configuration = cluster.at(1).core().configuration()}, single));
  alone.predecessor = {make_id(7), {Term(4), Index(70)}};
  EXPECT_FALSE(is_fenced(alone, single));
}

TEST_F(PeersTest, NewInboundLinkReplacesOld) {
  join();
  connect(hello(2, make_id(1)));
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, make_id(1))));
  EXPECT_THAT(events,
              ElementsAre("introduced 2", "lost 2: the peer has reconnected", "introduced 2"));
}

TEST_F(PeersTest, FirstNodeBootstrapsWhenAllConnect) {
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, replica::kNoCluster)));
  EXPECT_EQ(peers->formation().genesis(), nullptr);
  EXPECT_THAT(peers->formation().explain(), HasSubstr("node(s) 3 cannot be reached"));
  ASSERT_TRUE(peers->inbound_up(now(), hello(3, replica::kNoCluster)));
  ASSERT_NE(peers->formation().genesis(), nullptr);
  EXPECT_EQ(peers->formation().genesis()->cluster_id, make_id(99));
  EXPECT_EQ(peers->formation().genesis()->configuration.members[0].address, "here:1");
}

TEST_F(PeersTest, ForcedBootstrapWaitsForGracePeriod) {
  start(replica::kNoCluster, true);
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, replica::kNoCluster)));
  peers->maintain(now() + std::chrono::seconds(2));
  EXPECT_EQ(peers->formation().genesis(), nullptr);
  peers->maintain(now() + std::chrono::seconds(3));
  EXPECT_NE(peers->formation().genesis(), nullptr);
}

// A rejected peer keeps redialing, which must not extend the wait.
TEST_F(PeersTest, RejectedPeerDoesNotDelayForcedBootstrap) {
  start(replica::kNoCluster, true);
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, replica::kNoCluster)));
  replica::Hello misconfigured = hello(3, replica::kNoCluster);
  misconfigured.members = {NodeId(3), NodeId(4)};
  EXPECT_FALSE(peers->inbound_up(now() + std::chrono::seconds(2), misconfigured));
  peers->maintain(now() + std::chrono::seconds(3));
  EXPECT_NE(peers->formation().genesis(), nullptr);
}

TEST_F(PeersTest, OffersGenesisToEmptyMember) {
  join();
  connect(hello(2, replica::kNoCluster));
  EXPECT_THAT(events, ElementsAre("offer to 2"));
  EXPECT_FALSE(peers->table()[NodeId(2)].introduced);
}

// An empty member must not become leader before it has the restored data.
TEST_F(PeersTest, RestoredClusterOffersGenesisWithFloor) {
  replica::Genesis genesis;
  genesis.predecessor = {make_id(9), {Term(4), Index(70)}};
  join(genesis);
  connect(hello(2, replica::kNoCluster));
  EXPECT_THAT(events, ElementsAre("offer with floor to 2"));
}

TEST_F(PeersTest, BootstrapsFromBackup) {
  start(replica::kNoCluster);
  peers->local().set_backup_end(Index(70));
  peers->formation().use_backup({make_id(9), {Term(4), Index(70)}}, {5}, kFirstLevel);
  peers->open(now(), "here:1", "here:2");
  EXPECT_EQ(peers->local().hello_for(NodeId(2)).log_end, Index(70));
  connect(hello(2, replica::kNoCluster));
  connect(hello(3, replica::kNoCluster));
  ASSERT_NE(peers->formation().genesis(), nullptr);
  EXPECT_EQ(peers->formation().genesis()->configuration.level, kSupportedLevels.newest);
  EXPECT_EQ(peers->formation().genesis()->hash_key, HashKey{5});
  EXPECT_EQ(peers->formation().genesis()->entry(), (raft::EntryId{Term(5), Index(71)}));
}

// The member's incarnation was committed while this node was offline. The member may have the
// longest log and need this node's vote.
TEST_F(PeersTest, AcceptsMemberBoundWhileOffline) {
  replica::ReplicaCluster late(3, true, 3);
  join(late, replica::Genesis{});
  replica::Hello remote = hello(3, make_id(1));
  connect(remote);
  EXPECT_FALSE(peers->table()[NodeId(3)].introduced)
      << "the member may have restarted with a wiped disk";
  remote.bound = true;
  connect(remote);
  EXPECT_TRUE(peers->table()[NodeId(3)].introduced);
}

TEST_F(PeersTest, RejectsUnknownIncarnationOrNodeId) {
  join();
  replica::Hello wiped = hello(2, replica::kNoCluster);
  wiped.incarnation = make_id(77);
  EXPECT_FALSE(peers->inbound_up(now(), wiped));
  EXPECT_FALSE(peers->inbound_up(now(), wiped));  // reported only once
  EXPECT_THAT(events, ElementsAre("refused by this node 2"));
  EXPECT_THAT(refusal, HasSubstr("cannot rejoin with a different data directory"));
  EXPECT_EQ(peers->table()[NodeId(2)].refusal(), refusal);
  EXPECT_FALSE(peers->inbound_up(now(), hello(4, make_id(1))));
  EXPECT_FALSE(peers->inbound_up(now(), hello(1, make_id(1))));
}

TEST_F(PeersTest, NewMemberThatDialsEarlyIsNotReported) {
  join();
  EXPECT_EQ(peers->inbound_up(now(), hello(4, make_id(1))).error().code, ErrorCode::kBusy);
  EXPECT_THAT(events, IsEmpty());
  EXPECT_THAT(peers->unknown().recent_refusals(now()), IsEmpty());
}

TEST_F(PeersTest, NonMemberRefusalIsReportedOnceAndExpires) {
  join();
  for (int i = 0; i < 3; ++i) EXPECT_FALSE(peers->inbound_up(now(), hello(4, make_id(5))));
  EXPECT_THAT(events, ElementsAre("refused by this node 4"));
  EXPECT_THAT(peers->unknown().recent_refusals(now()),
              ElementsAre(HasSubstr("node 4 is not among the members")));
  EXPECT_THAT(peers->unknown().recent_refusals(now() + std::chrono::minutes(1)), IsEmpty());
  EXPECT_FALSE(peers->inbound_up(now(), hello(1, make_id(1))));
  EXPECT_THAT(refusal, HasSubstr("two nodes run as node 1"));
}

TEST_F(PeersTest, JoinDisconnectsPeersOfOtherClusters) {
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, replica::kNoCluster)));
  ASSERT_TRUE(peers->inbound_up(now(), hello(3, make_id(5))));  // from another cluster
  EXPECT_THAT(join(), ElementsAre(NodeId(3)));
  EXPECT_TRUE(peers->table()[NodeId(2)].inbound_run_id);
  EXPECT_FALSE(peers->table()[NodeId(3)].inbound_run_id);
}

// A wiped member has lost its vote and acknowledged entries, so its repair floor must cover all
// committed entries.
TEST_F(PeersTest, WipedMemberRejoinsAfterTimeout) {
  replace_after = std::chrono::seconds(2);
  add_peers_late = true;
  start(replica::kNoCluster);
  cluster.make_leader(1);
  join();
  add_all();
  replica::Hello wiped = hello(2, replica::kNoCluster);
  wiped.incarnation = make_id(77);
  connect(wiped);
  EXPECT_THAT(refusal, HasSubstr("has been silent for 2 s"));
  const auto incarnation = [&] {
    return cluster.at(1).core().configuration().find(NodeId(2))->incarnation;
  };
  cluster.run_ms(1900);
  peers->maintain(now());
  EXPECT_NE(incarnation(), make_id(77));
  cluster.run_ms(100);
  peers->maintain(now());
  EXPECT_EQ(incarnation(), make_id(77));
  EXPECT_THAT(events, ElementsAre("refused by this node 2"))
      << "the new incarnation is not committed yet";
  cluster.run_ms(200);
  peers->maintain(now());
  EXPECT_THAT(events, ElementsAre("refused by this node 2", "offer with floor to 2"));

  replica::Hello old = hello(2, make_id(1));
  EXPECT_FALSE(peers->inbound_up(now(), old)) << "the old incarnation must be rejected";
}

// Models a cloned machine, or a second process started from a copy of the data directory.
TEST_F(PeersTest, PrefersProcessAtMemberAddressOverClone) {
  join();
  replica::Hello first = hello(2, make_id(1));
  first.run_id = 1;
  replica::Hello clone = first;
  clone.run_id = 2;
  connect(first);
  ASSERT_TRUE(peers->inbound_up(now(), clone))
      << "the new process may have replaced a failed machine";
  EXPECT_FALSE(peers->table()[NodeId(2)].connected);
  connect(first);
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
  EXPECT_FALSE(peers->inbound_up(now(), clone));
  EXPECT_THAT(refusal, HasSubstr("two processes run as node 2"));
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
  EXPECT_EQ(std::ranges::count(events, "redial 2"), 1);
}

// The inbound and outbound links each carry a hello, and the stale one may arrive last.
TEST_F(PeersTest, RedialsAfterRejectingStaleHello) {
  join();
  const replica::Hello current = hello(2, make_id(1));
  replica::Hello older = current;
  older.incarnation = make_id(77);
  ASSERT_TRUE(peers->inbound_up(now(), current));
  peers->link_up(now(), older);
  peers->maintain(now());
  EXPECT_FALSE(peers->table()[NodeId(2)].connected);
  EXPECT_EQ(std::ranges::count(events, "redial 2"), 0);
  cluster.run_ms(1000);
  peers->maintain(now());
  EXPECT_EQ(std::ranges::count(events, "redial 2"), 1);
  peers->link_up(now(), current);
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
}

TEST_F(PeersTest, CloneStaysRejectedWhileLinkIsDown) {
  join();
  replica::Hello first = hello(2, make_id(1));
  first.run_id = 1;
  replica::Hello clone = first;
  clone.run_id = 2;
  connect(first);
  ASSERT_TRUE(peers->inbound_up(now(), clone));
  connect(first);
  peers->link_lost(now(), NodeId(2), "reset");
  EXPECT_FALSE(peers->inbound_up(now(), clone));
  peers->link_up(now(), first);
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced) << "the original inbound link must stay up";
  peers->link_lost(now(), NodeId(2), "the member was moved to the copy");
  peers->link_up(now(), clone);
  EXPECT_TRUE(peers->inbound_up(now(), clone));
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
}

// Models several machines created from the same image.
TEST_F(PeersTest, EachCloneCausesOneRedial) {
  join();
  replica::Hello first = hello(2, make_id(1));
  first.run_id = 1;
  connect(first);
  for (int attempt = 0; attempt < 5; ++attempt) {
    for (const std::uint64_t run : {2U, 3U}) {
      replica::Hello clone = first;
      clone.run_id = run;
      EXPECT_EQ(peers->inbound_up(now(), clone).has_value(), attempt == 0);
      if (attempt == 0) connect(first);
      EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
    }
  }
  EXPECT_EQ(std::ranges::count(events, "redial 2"), 2);
}

// Both nodes were reinitialized at the same time, and this node learns the peer's new incarnation
// only after the link is up.
TEST_F(PeersTest, AcceptsRejectedPeerOnceBound) {
  join();
  replica::Hello remote = hello(2, make_id(1));
  remote.run_id = 5;
  remote.incarnation = make_id(77);
  peers->link_up(now(), remote);
  EXPECT_FALSE(peers->inbound_up(now(), remote));
  remote.bound = true;
  remote.committed = {Term(1), Index(1000)};
  ASSERT_TRUE(peers->inbound_up(now(), remote));
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
}

TEST_F(PeersTest, LeaderRejectsPeerWithUnknownCommittedEntries) {
  cluster.make_leader(1);
  join();
  replica::Hello remote = hello(2, make_id(1));
  remote.term = Term(1);
  remote.committed = {Term(1), Index(1000)};
  EXPECT_FALSE(peers->inbound_up(now(), remote));
  EXPECT_THAT(refusal, HasSubstr("from different points in time"));
  remote.term = Term(9);
  EXPECT_TRUE(peers->inbound_up(now(), remote)) << "this leader may have been replaced";
}

TEST_F(PeersTest, NoOfferWithoutGenesis) {
  join(std::nullopt);
  connect(hello(2, replica::kNoCluster));
  connect(hello(3, make_id(1)));
  EXPECT_THAT(events, ElementsAre("introduced 3"));
}

// --- Nodes outside the initial configuration ---

replica::Hello join_hello(std::uint64_t id) {
  replica::Hello message;
  message.from = NodeId(id);
  message.incarnation = make_id(static_cast<std::uint8_t>(id));
  message.peer_address = "new:1";
  return message;
}

TEST_F(PeersTest, JoinRequestAddsLearner) {
  cluster.make_leader(1);
  join();
  const Status status = peers->inbound_up(now(), join_hello(4));
  ASSERT_FALSE(status);
  EXPECT_EQ(status.error().code, ErrorCode::kBusy);
  EXPECT_THAT(status.error().context, HasSubstr("node 4 is being added"));
  const raft::Member* const member = cluster.at(1).core().configuration().find(NodeId(4));
  ASSERT_NE(member, nullptr);
  EXPECT_EQ(member->role, raft::MemberRole::kLearner);
  EXPECT_EQ(member->address, "new:1");
  EXPECT_EQ(member->incarnation, make_id(4));
}

TEST_F(PeersTest, RejectsJoinWithExistingId) {
  cluster.make_leader(1);
  join();
  replica::Hello impostor = join_hello(2);
  impostor.incarnation = make_id(77);
  EXPECT_THAT(peers->inbound_up(now(), impostor).error().context,
              HasSubstr("node 2 is already a member"));
}

TEST_F(PeersTest, FollowerForwardsJoinRequest) {
  cluster.make_leader(2);
  join();
  connect(hello(2, make_id(1)));
  EXPECT_THAT(peers->inbound_up(now(), join_hello(4)).error().context,
              HasSubstr("forwarded to the leader, node 2"));
  EXPECT_THAT(events, ElementsAre("introduced 2", "join request for 4 to 2"));
}

TEST_F(PeersTest, DiscoversMemberAddedWhileOffline) {
  join();
  replica::Hello remote = hello(4, make_id(1));
  remote.peer_address = "new:1";
  remote.bound = true;
  ASSERT_TRUE(peers->inbound_up(now(), remote));
  peers->link_up(now(), remote);
  EXPECT_THAT(events, ElementsAre("found 4: new:1", "introduced 4"));
  peers->inbound_lost(now(), NodeId(4), "gone");
  peers->maintain(now() + std::chrono::seconds(20));
  EXPECT_EQ(events.back(), "removed 4");
}

TEST_F(PeersTest, LeaderNotifiesRemovedMember) {
  cluster.make_leader(1);
  join();
  replica::Hello remote = hello(4, make_id(1));
  remote.bound = true;
  const Status status = peers->inbound_up(now(), remote);
  ASSERT_FALSE(status);
  EXPECT_EQ(status.error().code, ErrorCode::kNotFound);
}

// The notice may come from a deposed leader with a stale configuration. The delay gives the current
// leader time to contact this node.
TEST_F(PeersTest, ConfirmsRemovalAfterLeaderlessDelay) {
  join();
  const Error removed{ErrorCode::kNotFound, "node 1 was removed"};
  peers->link_refused(now(), NodeId(2), removed);
  EXPECT_FALSE(peers->removal().confirmed(now() + std::chrono::seconds(2)));
  EXPECT_TRUE(peers->removal().confirmed(now() + std::chrono::seconds(3)));
  cluster.make_leader(2);
  peers->maintain(now());
  EXPECT_FALSE(peers->removal().confirmed(now() + std::chrono::seconds(9)));
}

TEST_F(PeersTest, RecordsSenderOfRemovalNotice) {
  join();
  EXPECT_EQ(peers->removal().sender(), kNoNode);
  peers->link_refused(now(), NodeId(3), {ErrorCode::kNotFound, "node 1 was removed"});
  EXPECT_EQ(peers->removal().sender(), NodeId(3));
}

TEST_F(PeersTest, UpgradeRequiresAllMembers) {
  join();
  EXPECT_EQ(plan_upgrade(*peers).next, kSupportedLevels.newest);
  replica::Hello newer = hello(2, make_id(1));
  newer.levels.newest = 200;
  connect(newer);
  const Upgrade upgrade = plan_upgrade(*peers);
  EXPECT_EQ(upgrade.level, cluster.at(1).state().level());
  EXPECT_EQ(upgrade.next, 200);
  EXPECT_THAT(upgrade.missing, ElementsAre(HasSubstr("node 1 runs an older version"),
                                           HasSubstr("node 3 is not connected")));
}

TEST_F(PeersTest, RejectsIncompatibleFeatureLevel) {
  join();
  replica::Hello incompatible = hello(2, make_id(1));
  incompatible.levels = {kSupportedLevels.newest + 1, kSupportedLevels.newest + 1};
  const Status status = peers->inbound_up(now(), incompatible);
  ASSERT_FALSE(status);
  EXPECT_THAT(status.error().context, HasSubstr("the cluster is at feature level " +
                                                std::to_string(cluster.at(1).state().level())));
  EXPECT_THAT(status.error().context, HasSubstr("an older version there"));
}

}  // namespace
}  // namespace kvcluster::node
