// End-to-end tests of bootstrap, elections, replication, shutdown and restart.
#include "server/node_cluster.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <string>
#include <thread>
#include <vector>

#include "server/driver.hpp"

namespace kvcluster::server {
namespace {

using ::testing::HasSubstr;
using testing::RespClient;

class NodeCluster : public testing::NodeClusterTest {};

TEST_F(NodeCluster, SingleNodeBootstrapsImmediately) {
  start(1, 1);
  ASSERT_EQ(leader(), 1U);
  RespClient client(port(1));
  EXPECT_EQ(client.text({"SET", "key", "value"}), "OK");
  EXPECT_EQ(client.text({"GET", "key"}), "value");
}

TEST_F(NodeCluster, NewSingleNodeServesCommandThatPrecedesItsEventLoop) {
  configure = [](settings::NodeOptions& options) { options.leader_wait = kTimeout; };
  const auto driver = Driver::open(options(1, 1)).value();
  RespClient client(port(1));
  ASSERT_TRUE(client.send({"SET", "key", "value"}));
  const std::jthread loop([&driver] { driver->run({}); });
  EXPECT_EQ(client.receive(), kv::Reply::ok());
  driver->post([&driver] { driver->node().stop_now(); });
}

TEST_F(NodeCluster, FirstStartWaitsForAllInitialMembers) {
  start(1);
  start(2);
  EXPECT_TRUE(eventually([&] {
    return nodes.at(1)->why().value().find("cannot be reached") != std::string::npos &&
           nodes.at(1)->why().value().find("node(s) 3") != std::string::npos;
  })) << nodes.at(1)->why().value();
  EXPECT_EQ(status(1).phase, node::Phase::kBootstrapping);
  start(3);
  EXPECT_NE(leader(), 0U);
}

TEST_F(NodeCluster, LateMemberJoinsAfterForcedBootstrap) {
  configure = [](settings::NodeOptions& options) { options.bootstrap = options.id == NodeId(2); };
  start(1);
  start(2);
  ASSERT_NE(leader(), 0U);
  write(leader(), "key", 10);
  start(3);
  EXPECT_TRUE(eventually([&] { return converged(10); }));
  stop(3);
  start(3);
  EXPECT_TRUE(eventually([&] { return converged(10); }))
      << "the node's data directory should be registered";
}

// Two nodes could form the cluster: node 1 has the lowest ID, and node 2 has --bootstrap.
TEST_F(NodeCluster, BootstrapFlagFormsOnlyOneCluster) {
  configure = [](settings::NodeOptions& options) { options.bootstrap = options.id == NodeId(2); };
  start(1);
  start(3);
  ASSERT_TRUE(eventually([&] { return status(1).phase == node::Phase::kBootstrapping; }));
  start(2);
  ASSERT_NE(leader(), 0U);
  write(leader(), "key", 10);
  EXPECT_TRUE(eventually([&] { return converged(10); }));
}

TEST_F(NodeCluster, BootstrapFlagFormsOnlyOneClusterAfterLongWait) {
  configure = [](settings::NodeOptions& options) { options.bootstrap = options.id == NodeId(2); };
  start(2);
  ASSERT_EQ(status(2).phase, node::Phase::kBootstrapping);
  // Let node 2's grace period for the other members expire.
  const Instant end = monotonic_now() + std::chrono::milliseconds(3'500);
  ASSERT_TRUE(eventually([&] { return monotonic_now() > end; }));
  start(1);
  start(3);
  ASSERT_NE(leader(), 0U);
  write(leader(), "key", 10);
  EXPECT_TRUE(eventually([&] { return converged(10); }));
}

// The returning member's log does not contain the new leader's registration yet, and only that
// leader can replicate it.
TEST_F(NodeCluster, FollowsLeaderThatJoinedDuringDowntime) {
  configure = [](settings::NodeOptions& options) { options.bootstrap = options.id == NodeId(2); };
  for (std::uint64_t id = 1; id <= 4; ++id) start(id, 5);
  ASSERT_NE(leader(), 0U);
  ASSERT_TRUE(eventually([&] { return status(4).phase == node::Phase::kServing; }));
  stop(4);
  ASSERT_NE(leader(), 0U);
  start(5, 5);
  ASSERT_TRUE(eventually([&] { return status(5).phase == node::Phase::kServing; }));
  ASSERT_TRUE(eventually([&] {
    nodes.at(leader())->transfer_leadership(NodeId(5));
    return leader() == 5;
  }));
  start(4, 5);
  EXPECT_TRUE(eventually([&] { return status(4).core.leader == NodeId(5); }));
  write(5, "key", 10);
  EXPECT_TRUE(eventually([&] { return converged(10); }));
}

TEST_F(NodeCluster, ThreeNodesElectAndReplicate) {
  start_all();
  ASSERT_NE(leader(), 0U);
  write(leader(), "key", 50);
  EXPECT_TRUE(eventually([&] { return converged(50); }));
  const frontend::NodeStatus node_status = status(1);
  EXPECT_EQ(node_status.phase, node::Phase::kServing);
  ASSERT_EQ(node_status.members.size(), 3U);
  for (const frontend::MemberStatus& member : node_status.members) {
    EXPECT_TRUE(member.connected);
    EXPECT_EQ(member.client_address, "127.0.0.1:" + std::to_string(port(member.id.value())));
  }
}

TEST_F(NodeCluster, FollowerForwardsCommands) {
  start_all();
  const std::uint64_t other = follower();
  RespClient client(port(other));
  EXPECT_EQ(client.text({"SET", "key", "value"}), "OK");
  EXPECT_EQ(client.text({"GET", "key"}), "value");
}

// The replies exceed the send buffer of a peer link.
TEST_F(NodeCluster, FollowerRelaysManyLargeReplies) {
  start_all();
  RespClient client(port(follower()));
  const std::string large(1U << 20U, 'x');
  ASSERT_EQ(client.text({"SET", "large", large}), "OK");
  constexpr int kReads = 48;
  for (int i = 0; i < kReads; ++i) ASSERT_TRUE(client.send({"GET", "large"}));
  for (int i = 0; i < kReads; ++i) ASSERT_TRUE(client.receive() == kv::Reply::bulk(large)) << i;
}

TEST_F(NodeCluster, LogsElection) {
  start_all();
  const std::uint64_t leader_id = leader();
  // The status can show the new leader before the log line is written.
  EXPECT_TRUE(eventually_logs(leader_id, "became LEADER"));
  const std::string log = read_log(leader_id);
  const std::string term = std::to_string(status(leader_id).core.term.value());
  EXPECT_THAT(log, HasSubstr("election timeout after"));
  EXPECT_THAT(log, HasSubstr("pre-candidate for term " + term));
  EXPECT_THAT(log, HasSubstr("candidate in term " + term));
  EXPECT_THAT(log, HasSubstr("2 of 2 needed"));
  EXPECT_THAT(log, HasSubstr("became LEADER for term " + term));
}

TEST_F(NodeCluster, LeaderCrashLosesNoWrites) {
  start_all();
  const std::uint64_t first = leader();
  write(first, "before", 20);
  kill(first);
  const std::uint64_t second = leader();
  ASSERT_NE(second, first);
  write(second, "after", 20);
  start(first);
  EXPECT_TRUE(eventually([&] { return converged(40); }));
}

TEST_F(NodeCluster, GracefulStopTransfersLeadership) {
  start_all();
  const std::uint64_t first = leader();
  const Term term = status(first).core.term;
  stop(first);
  const std::uint64_t second = leader();
  ASSERT_NE(second, 0U);
  EXPECT_EQ(status(second).core.term, term.next());
  EXPECT_THAT(read_log(first), HasSubstr("transferring leadership to node"));
  for (const auto& [id, node] : nodes) {
    EXPECT_EQ(read_log(id).find("election timeout", read_log(id).find("became LEADER")),
              std::string::npos);
  }
}

// Followers keep forwarding writes until they learn of the new leader. The old leader must reject
// these writes instead of dropping them.
TEST_F(NodeCluster, GracefulStopLeavesNoForwardedWriteUncertain) {
  configure = [](settings::NodeOptions& options) {
    options.heartbeat_interval = std::chrono::milliseconds(200);
    options.election_timeout.min = std::chrono::milliseconds(1000);
    options.election_timeout.max = std::chrono::milliseconds(2000);
  };
  start_all();
  const std::uint64_t leader_id = leader();
  std::atomic<bool> done = false;
  std::atomic<int> uncertain = 0;
  std::vector<std::thread> clients;
  for (int i = 0; i < 24; ++i) {
    const std::uint16_t follower_port =
        port(1 + (leader_id + static_cast<std::uint64_t>(i % 2)) % 3);
    clients.emplace_back([&, follower_port] {
      RespClient client(follower_port);
      client.text({"KV.WHY"});  // opts in to UNCERTAIN errors
      while (!done) {
        if (client.text({"INCR", "n"}).starts_with("-UNCERTAIN")) ++uncertain;
      }
    });
  }
  stop(leader_id);
  EXPECT_NE(leader(), 0U);
  done = true;
  for (std::thread& client : clients) client.join();
  EXPECT_EQ(uncertain, 0);
}

TEST_F(NodeCluster, DataSurvivesFullRestart) {
  start_all();
  write(leader(), "key", 30);
  for (const std::uint64_t id : {1U, 2U, 3U}) kill(id);
  start_all();
  ASSERT_NE(leader(), 0U);
  EXPECT_TRUE(eventually([&] { return converged(30); }));
  RespClient client(port(leader()));
  EXPECT_EQ(client.text({"GET", "key7"}), "value");
}

TEST_F(NodeCluster, CatchesUpFromLog) {
  start_all();
  const std::uint64_t offline = follower();
  stop(offline);
  write(leader(), "key", 100);
  start(offline);
  EXPECT_TRUE(eventually([&] { return converged(100); }));
  EXPECT_EQ(status(offline).storage.snapshots_installed, 0U);
}

TEST_F(NodeCluster, CatchesUpFromSnapshotAfterCompaction) {
  configure = [](settings::NodeOptions& options) {
    options.memtable_bytes = 64U << 10U;
    options.wal_checkpoint_bytes = 64U << 10U;
    options.retained_log_bytes = 16U << 10U;
    options.snapshot_chunk_bytes = 8U << 10U;
  };
  start_all();
  const std::uint64_t offline = follower();
  stop(offline);
  write(leader(), "key", 400, std::string(1000, 'v'));
  ASSERT_TRUE(eventually([&] { return status(leader()).core.first_index > Index(100); }));
  start(offline);
  EXPECT_TRUE(eventually([&] { return converged(400); }));
  EXPECT_GE(status(offline).storage.snapshots_installed, 1U);
  kill(offline);
  start(offline);
  EXPECT_TRUE(eventually([&] { return converged(400); }))
      << "the installed snapshot should be durable";
}

// All members log the same entries, so without staggering they would checkpoint at the same time.
TEST_F(NodeCluster, CheckpointsAreStaggered) {
  configure = [](settings::NodeOptions& options) { options.wal_checkpoint_bytes = 300'000; };
  start_all();
  // Write in small batches, so that a large append does not delay a follower's checkpoint.
  for (int batch = 1; batch <= 55; ++batch) {
    write(leader(), "key" + std::to_string(batch) + "-", 20, std::string(1000, 'v'));
    ASSERT_TRUE(eventually([&] { return converged(20 * static_cast<std::uint64_t>(batch)); }));
  }
  std::vector<std::uint64_t> last;
  for (std::uint64_t id = 1; id <= 3; ++id) {
    ASSERT_TRUE(eventually([&] { return status(id).storage.checkpoints == 3; })) << id;
    last.push_back(status(id).storage.checkpoint_index.value());
  }
  // The offset is a third of the 300-entry checkpoint interval.
  EXPECT_NEAR(static_cast<double>(last[1] - last[0]), 100, 40);
  EXPECT_NEAR(static_cast<double>(last[2] - last[1]), 100, 40);
}

TEST_F(NodeCluster, RestartsFromCheckpoint) {
  configure = [](settings::NodeOptions& options) { options.memtable_bytes = 32U << 10U; };
  start(1, 1);
  ASSERT_EQ(leader(), 1U);
  write(1, "key", 300, std::string(500, 'v'));
  ASSERT_TRUE(eventually([&] { return status(1).storage.checkpoints >= 2; }));
  const kv::Digests before = status(1).hashes;
  kill(1);
  start(1, 1);
  ASSERT_EQ(leader(), 1U);
  // A new leader may still be applying its log.
  EXPECT_TRUE(eventually([&] { return converged(before.keys); }));
  EXPECT_GT(status(1).storage.checkpoint_index, Index(100));
}

TEST_F(NodeCluster, DataDirectoryIsLocked) {
  start(1, 1);
  settings::NodeOptions second = options(1, 1);
  second.port = 0;
  const auto result = Server::start(second);
  ASSERT_FALSE(result.has_value());
  EXPECT_EQ(result.error().code, ErrorCode::kBusy);
}

TEST_F(NodeCluster, RejectsDirectoryOfAnotherNode) {
  start(1, 1);
  stop(1);
  settings::NodeOptions other = options(1, 1);
  other.id = NodeId(2);
  const auto result = Server::start(other);
  ASSERT_FALSE(result.has_value());
  EXPECT_EQ(result.error().code, ErrorCode::kWrongIdentity);
}

TEST_F(NodeCluster, SingleNodeGrowsAfterRestartWithPeers) {
  start(1, 1);
  ASSERT_EQ(leader(), 1U);
  EXPECT_EQ(RespClient(port(1)).text({"INCR", "n"}), "1");
  stop(1);
  start_all();
  for (const std::uint64_t id : {2U, 3U}) {
    EXPECT_TRUE(eventually([&] { return RespClient(port(id)).text({"GET", "n"}) == "1"; })) << id;
  }
}

TEST_F(NodeCluster, MemberCannotRestartWithDifferentPeers) {
  start_all();
  ASSERT_NE(leader(), 0U);
  for (std::uint64_t id = 1; id <= 3; ++id) stop(id);
  const std::string peers = "2@127.0.0.1:" + std::to_string(port(2)) + ",3@127.0.0.1:";
  for (const std::uint64_t count : {1U, 2U, 4U}) {
    const auto result = Server::start(options(1, count));
    ASSERT_FALSE(result.has_value()) << count;
    EXPECT_THAT(result.error().context, HasSubstr(peers)) << count;
  }
}

TEST_F(NodeCluster, BootstrapLogsMissingMembers) {
  start(1);
  const std::string peer = "node 2 at 127.0.0.1:" + std::to_string(port(2));
  EXPECT_TRUE(eventually_logs(1, "waiting for " + peer));
}

TEST_F(NodeCluster, WhyReportsUnreachableMembers) {
  start_all();
  const std::uint64_t leader_id = leader();
  const auto why = [&](std::uint64_t id) { return nodes.at(id)->why().value(); };
  EXPECT_TRUE(eventually([&] { return why(leader_id).starts_with("all is well: "); }));
  const std::uint64_t offline = follower();
  const std::uint64_t remaining = 6 - leader_id - offline;
  kill(offline);
  const std::string missing = "cannot reach node " + std::to_string(offline) + " at 127.0.0.1:";
  for (const std::uint64_t id : {leader_id, remaining}) {
    EXPECT_TRUE(eventually([&] { return why(id).contains(missing); })) << why(id);
    EXPECT_THAT(why(id), Not(HasSubstr("all is well")));
  }
}

TEST_F(NodeCluster, LogsHeartbeatsMessagesAndCatchUp) {
  start_all();
  const std::uint64_t leader_id = leader();
  const std::uint64_t offline = follower();
  RespClient client(port(leader_id));
  EXPECT_EQ(client.text({"XADD", "chat:main", "0-*", "from", "9999", "text", "Hello"}), "0-1");
  for (std::uint64_t id = 1; id <= 3; ++id) {
    EXPECT_TRUE(eventually_logs(id, "[seq=1] node_9999: Hello\n"));
  }
  EXPECT_TRUE(eventually_logs(leader_id, "heartbeat sent to node " + std::to_string(offline)));
  EXPECT_TRUE(eventually_logs(offline, "heartbeat from node " + std::to_string(leader_id)));
  kill(offline);
  write(leader_id, "key", 20);
  EXPECT_TRUE(eventually_logs(leader_id,
                              "cannot reach node " + std::to_string(offline) + " at 127.0.0.1:"));
  start(offline);
  EXPECT_TRUE(eventually_logs(offline, ": caught up: the commit index is"));
  EXPECT_THAT(read_log(offline), HasSubstr("catching up: the local log ends at index "));
}

TEST_F(NodeCluster, PortInUse) {
  start(1, 1);
  settings::NodeOptions second = options(2, 1);
  second.peers.clear();
  second.port = port(1);
  const auto result = Server::start(second);
  ASSERT_FALSE(result.has_value());
  EXPECT_EQ(result.error().code, ErrorCode::kBusy);
  EXPECT_THAT(result.error().context, HasSubstr(std::to_string(port(1))));
}

TEST_F(NodeCluster, RejectsWipedDiskIfReplacementIsDisabled) {
  configure = [](settings::NodeOptions& options) {
    options.replace_lost_disk_after = Duration::zero();
  };
  start_all();
  const std::uint64_t offline = follower();
  write(leader(), "key", 5);
  stop(offline);
  std::filesystem::remove_all(directory(offline));
  start(offline);
  EXPECT_TRUE(eventually([&] {
    return nodes.at(offline)->why().value().find("with a different data directory") !=
           std::string::npos;
  })) << nodes.at(offline)->why().value();
  EXPECT_EQ(status(offline).phase, node::Phase::kBootstrapping);
  write(leader(), "more", 5);
}

TEST_F(NodeCluster, WildcardHostUsesAdvertisedAddress) {
  configure = [](settings::NodeOptions& options) {
    options.host = "0.0.0.0";
    options.peer_secret = "an oak, a harbour, eleven spoons";
    options.password = "secret";
    options.advertise = "localhost";
  };
  start_all();
  ASSERT_NE(leader(), 0U);
  for (const frontend::MemberStatus& member : status(1).members) {
    EXPECT_EQ(member.client_address, "localhost:" + std::to_string(port(member.id.value())));
  }
  settings::NodeOptions invalid = options(4, 1);
  invalid.advertise.clear();
  const auto result = Server::start(invalid);
  ASSERT_FALSE(result.has_value());
  EXPECT_THAT(result.error().context, HasSubstr("is a wildcard address"));
  invalid.advertise = std::string(256, 'h');
  EXPECT_THAT(Server::start(invalid).error().context, HasSubstr("at most 255 bytes"));
}

TEST_F(NodeCluster, SilentConnectionTimesOut) {
  configure = [](settings::NodeOptions& options) {
    options.password = "secret";
    options.client_limits.handshake_timeout = std::chrono::milliseconds(10);
  };
  start(1, 1);
  EXPECT_FALSE(RespClient(port(1)).receive());
}

TEST_F(NodeCluster, StoppedNodeReturnsClosed) {
  start(1, 1);
  Server& node = *nodes.at(1);
  node.stop();
  EXPECT_FALSE(node.running());
  EXPECT_FALSE(node.failed().has_value());
  EXPECT_EQ(node.status().error().code, ErrorCode::kClosed);
  node.stop();
}

}  // namespace
}  // namespace kvcluster::server
