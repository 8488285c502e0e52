// The role and topology that a node reports in each follower mode.
#include "frontend/pipeline_fixture.hpp"
#include "frontend/presence/presence.hpp"

namespace kvcluster::frontend {
namespace {

class TopologyTest : public FrontendTest {
 protected:
  void expect_primary(bool expected) {
    EXPECT_EQ(call({"HELLO"}).contains("master"), expected);
    EXPECT_EQ(call({"INFO", "replication"}).contains("role:master"), expected);
  }
};

class ClusterTopologyTest : public TopologyTest {
 protected:
  ClusterTopologyTest() { view.node_options.cluster_enabled = true; }
};

TEST_F(TopologyTest, ProxyIsPrimaryAsLeaderAsFollowerAndDuringElection) {
  for (const std::uint64_t leader : {1U, 2U, 0U}) {
    view.set_leader(leader);
    expect_primary(true);
    EXPECT_TRUE(call({"INFO", "replication"}).contains("connected_slaves:2\r\n"));
  }
}

TEST_F(TopologyTest, NodeWithoutVoterMajorityIsNotPrimary) {
  view.set_leader(0);
  view.node_status.members[1].connected = false;
  view.node_status.members[2].role = raft::MemberRole::kLearner;
  expect_primary(false);
  EXPECT_TRUE(call({"KV.NODES"}).starts_with("-CLUSTERDOWN no leader: "));
}

TEST_F(TopologyTest, RemovedNodeIsNotPrimary) {
  view.set_leader(0);
  view.node_status.members.erase(view.node_status.members.begin());
  expect_primary(false);
}

TEST_F(TopologyTest, RepairingNodeIsNotPrimary) {
  view.set_leader(2);
  view.node_status.phase = node::Phase::kRepairing;
  expect_primary(false);
}

TEST_F(TopologyTest, OnlyLeaderIsPrimaryInRejectMode) {
  view.node_options.follower_mode = settings::FollowerMode::kReject;
  expect_primary(true);
  view.set_leader(2);
  expect_primary(false);
}

TEST_F(TopologyTest, ClusterCommandsAreDisabledByDefault) {
  for (const auto mode : {settings::FollowerMode::kProxy, settings::FollowerMode::kReject}) {
    view.node_options.follower_mode = mode;
    EXPECT_EQ(call({"CLUSTER", "INFO"}), "-ERR This instance has cluster support disabled\r\n");
    EXPECT_EQ(call({"ASKING"}), "-ERR This instance has cluster support disabled\r\n");
  }
}

TEST_F(TopologyTest, ReportsRedisVersion) {
  EXPECT_TRUE(call({"HELLO"}).contains("redis\r\n$7\r\nversion\r\n$5\r\n7.4.0\r\n"));
  EXPECT_TRUE(call({"INFO", "server"}).contains("redis_version:7.4.0\r\n"));
}

TEST_F(TopologyTest, LeaderReportsReplicaOffsetAndLag) {
  view.node_status.core.last_log.index = Index(9);
  view.node_status.core.peers = {{.id = NodeId(2),
                                  .match_index = Index(7),
                                  .next_index = Index(8),
                                  .silence = std::chrono::milliseconds(3500)}};
  const Bytes info = call({"INFO", "replication"});
  EXPECT_TRUE(info.contains("slave0:ip=127.0.0.1,port=9002,state=online,offset=7,lag=3\r\n"));
  EXPECT_TRUE(info.contains("master_replid:" + Bytes(40, '0') + "\r\n"));
  EXPECT_TRUE(info.contains("master_repl_offset:9\r\n"));
  EXPECT_TRUE(call({"ROLE"}).contains("9002\r\n$1\r\n7\r\n"));
}

TEST_F(TopologyTest, FollowerReportsOffsetsFromHeartbeatsUpToItsOwn) {
  view.set_leader(2);
  view.node_status.core.last_log.index = Index(9);
  Presence& presence = parts().presence;
  for (const auto& [id, durable] : {std::pair(NodeId(2), "12"), std::pair(NodeId(3), "7")}) {
    presence.peer_connected(id);
    presence.receive(id, replica::PresenceRequest{.body = Slice::of(Bytes(durable))});
  }
  view.time += std::chrono::seconds(3);
  const Bytes info = call({"INFO", "replication"});
  EXPECT_TRUE(info.contains("port=9002,state=online,offset=9,lag=3\r\n"));
  EXPECT_TRUE(info.contains("port=9003,state=online,offset=7,lag=3\r\n"));
}

TEST_F(TopologyTest, NodesListsReachableMembersLeaderFirst) {
  view.set_leader(3);
  view.node_status.members[1].connected = false;
  EXPECT_EQ(call({"KV.NODES"}),
            "*2\r\n*2\r\n$9\r\n127.0.0.1\r\n:9003\r\n*2\r\n$9\r\n127.0.0.1\r\n:9001\r\n");
}

TEST_F(TopologyTest, ServerTypeFollowsClusterEnabled) {
  for (const bool enabled : {false, true}) {
    view.node_options.cluster_enabled = enabled;
    EXPECT_EQ(call({"HELLO"}).contains("standalone"), !enabled);
    EXPECT_EQ(call({"INFO", "server"}).contains("redis_mode:cluster"), enabled);
    EXPECT_EQ(call({"INFO", "cluster"}).contains("cluster_enabled:1"), enabled);
  }
}

TEST_F(ClusterTopologyTest, FollowerStillServesStandaloneClients) {
  view.set_leader(2);
  expect_primary(true);
  send({"SET", "foo", "v"});
  fail(only_request().id, replica::Completion::Outcome::kNoLeader);
  EXPECT_TRUE(received().starts_with("-LOADING "));
}

TEST_F(ClusterTopologyTest, FollowerRedirectsWritesAfterReadonly) {
  EXPECT_EQ(call({"READONLY"}), "+OK\r\n");
  view.set_leader(2);
  EXPECT_EQ(call({"SET", "foo", "v"}), "-MOVED 12182 127.0.0.1:9002\r\n");
  view.node_options.cluster_enabled = false;
  send({"SET", "foo", "v"});
  EXPECT_EQ(only_request().mode, Mode::kWrite);
}

TEST_F(ClusterTopologyTest, RemovedNodeReportsSlotOfKey) {
  send({"SET", "foo", "v"});
  view.set_leader(0);
  view.removed_by = "10.0.0.3:9001";
  fail(only_request().id, replica::Completion::Outcome::kNoLeader);
  EXPECT_EQ(received(), "-MOVED 12182 10.0.0.3:9001\r\n");
}

TEST_F(ClusterTopologyTest, AcceptsAsking) { EXPECT_EQ(call({"ASKING"}), "+OK\r\n"); }

TEST_F(ClusterTopologyTest, ClusterSlotsListsLeaderFirst) {
  view.set_leader(2);
  const Bytes slots = call({"CLUSTER", "SLOTS"});
  EXPECT_TRUE(
      slots.starts_with("*1\r\n*5\r\n:0\r\n:16383\r\n*4\r\n$9\r\n127.0.0.1\r\n:9002\r\n"
                        "$40\r\n0000000000000000000000000000000000000002\r\n"))
      << slots;
}

TEST_F(ClusterTopologyTest, ClusterSlotsOmitsUnreachableNodes) {
  view.node_status.members[2].connected = false;
  EXPECT_FALSE(call({"CLUSTER", "SLOTS"}).contains(":9003"));
}

TEST_F(ClusterTopologyTest, ClusterSlotsListsSelfFirstWithoutLeader) {
  view.set_leader(0);
  EXPECT_TRUE(call({"CLUSTER", "SLOTS"})
                  .starts_with("*1\r\n*5\r\n:0\r\n:16383\r\n*4\r\n$9\r\n127.0.0.1\r\n:9001\r\n"));
}

// If the node listed only itself, a cluster client would never try the other nodes again.
TEST_F(ClusterTopologyTest, IsolatedNodeReportsNoTopology) {
  view.set_leader(0);
  view.node_status.members[1].connected = view.node_status.members[2].connected = false;
  for (const char* subcommand : {"SLOTS", "SHARDS", "NODES"}) {
    EXPECT_TRUE(call({"CLUSTER", subcommand}).starts_with("-CLUSTERDOWN no leader: "))
        << subcommand;
  }
}

TEST_F(ClusterTopologyTest, ClusterNodesShowsMasterAndSlots) {
  view.set_leader(2);
  const Bytes nodes = call({"CLUSTER", "NODES"});
  EXPECT_TRUE(nodes.contains("0002 127.0.0.1:9002@9002 master - 0 0 0 connected 0-16383\n"));
  EXPECT_TRUE(nodes.contains("0001 127.0.0.1:9001@9001 myself,slave "));
}

TEST_F(ClusterTopologyTest, KeySlotsMatchRedis) {
  EXPECT_EQ(call({"CLUSTER", "KEYSLOT", "foo"}), ":12182\r\n");
  EXPECT_EQ(call({"CLUSTER", "KEYSLOT", "{foo}bar"}), ":12182\r\n");
  EXPECT_EQ(call({"CLUSTER", "KEYSLOT", "123456789"}), ":12739\r\n");
  EXPECT_EQ(call({"CLUSTER", "MYID"}), "$40\r\n0000000000000000000000000000000000000001\r\n");
}

TEST_F(TopologyTest, SentinelReturnsLeader) {
  view.set_leader(3);
  EXPECT_EQ(call({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", "any"}),
            "*2\r\n$9\r\n127.0.0.1\r\n$4\r\n9003\r\n");
  EXPECT_TRUE(call({"SENTINEL", "MASTERS"}).contains("mymaster"));
  EXPECT_TRUE(call({"SENTINEL", "REPLICAS", "kvcluster"}).starts_with("*2\r\n"));
  view.set_leader(0);
  EXPECT_EQ(call({"SENTINEL", "MASTERS"}), "*0\r\n");
}

TEST_F(TopologyTest, RoleAgreesWithSentinelInEveryMode) {
  for (const auto mode : {settings::FollowerMode::kProxy, settings::FollowerMode::kReject}) {
    view.node_options.follower_mode = mode;
    for (const std::uint64_t leader : {1U, 2U, 0U}) {
      view.set_leader(leader);
      EXPECT_EQ(call({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", "any"}).contains("9001"), leader == 1);
      EXPECT_TRUE(call({"ROLE"}).contains(leader == 1 ? "master" : "slave"));
    }
  }
}

TEST_F(TopologyTest, SentinelListsOnlyReplicasThatServeReads) {
  EXPECT_TRUE(call({"SENTINEL", "MASTER", "any"}).contains("num-slaves\r\n$1\r\n2\r\n"));
  view.node_options.follower_mode = settings::FollowerMode::kReject;
  EXPECT_EQ(call({"SENTINEL", "REPLICAS", "any"}), "*0\r\n");
  EXPECT_EQ(call({"SENTINEL", "SLAVES", "any"}), "*0\r\n");
  EXPECT_TRUE(call({"SENTINEL", "MASTER", "any"}).contains("num-slaves\r\n$1\r\n0\r\n"));
}

TEST_F(ClusterTopologyTest, RoleMatchesRedis) {
  EXPECT_TRUE(call({"ROLE"}).starts_with("*3\r\n$6\r\nmaster\r\n:0\r\n*2\r\n"));
  view.set_leader(2);
  EXPECT_EQ(call({"ROLE"}),
            "*5\r\n$5\r\nslave\r\n$9\r\n127.0.0.1\r\n:9002\r\n$9\r\nconnected\r\n:0\r\n");
}

}  // namespace
}  // namespace kvcluster::frontend
