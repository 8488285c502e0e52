// A node that has run alone is started with peers.
#include "node/node_fixture.hpp"

namespace kvcluster::node {
namespace {

using ::testing::HasSubstr;

class SingleNodeStartTest : public NodeTest {
 protected:
  void run_alone() {
    create(1);
    start();
  }
  Status start_with_peers() {
    first().node.reset();
    first().peer_options.initial_members = first().options.store.configured_members.members =
        TestNode(1, 3, clock).peer_options.initial_members;
    return first().start();
  }
  bool is_empty() { return first()->store()->identity().cluster == replica::kNoCluster; }
};

TEST_F(SingleNodeStartTest, UnusedNodeBecomesEmptyAfterPowerCutAtAnyStep) {
  for (std::uint64_t step = 0;; ++step) {
    SCOPED_TRACE(step);
    run_alone();
    call({"GET", "key"});
    save();
    ASSERT_TRUE(first()->store()->fence("other:1"));
    first().node.reset();
    first().disk.fail_from(first().disk.operations() + step);
    const bool completed = start_with_peers().has_value();
    first().node.reset();
    first().disk.crash(step);
    ASSERT_EQ(error_of(start_with_peers()), "");
    EXPECT_TRUE(is_empty());
    EXPECT_EQ(first()->replica(), nullptr);
    EXPECT_EQ(first()->store()->fenced_by(), std::nullopt);
    if (completed) break;
  }
}

TEST_F(SingleNodeStartTest, UnusedNodeKeepsItsClusterUntilItShouldJoinAnother) {
  run_alone();
  ASSERT_TRUE(first().start());
  EXPECT_FALSE(is_empty());
  first().peer_options.join_existing = true;
  ASSERT_TRUE(first().start());
  EXPECT_TRUE(is_empty());
}

TEST_F(SingleNodeStartTest, NodeThatTookAnyWriteKeepsItsCluster) {
  const std::vector<std::vector<BytesView>> writes = {
      {"SET", "key", "expired", "PX", "1"}, {"DEL", "key"}, {"FLUSHALL"}};
  for (const auto& write : writes) {
    SCOPED_TRACE(write.front());
    run_alone();
    call(write);
    save();
    ASSERT_TRUE(start_with_peers());
    EXPECT_FALSE(is_empty());
  }
}

TEST_F(SingleNodeStartTest, NodeWithDataServesOnlyAfterAllPeersAnsweredOrFailed) {
  run_alone();
  call({"SET", "key", "value"});
  ASSERT_TRUE(start_with_peers());
  first().peers->link_refused(clock, NodeId(2), {ErrorCode::kWrongIdentity, "no cluster"});
  run();
  EXPECT_EQ(first()->phase(), Phase::kBootstrapping);
  first().peers->probe().on_answer(NodeId(3), /*has_other_cluster=*/false);
  EXPECT_EQ(first()->phase(), Phase::kServing);
}

TEST_F(SingleNodeStartTest, NodeWithDataStopsWithoutFenceIfAnotherClusterDialsIt) {
  for (const bool peers_were_down : {false, true}) {
    SCOPED_TRACE(peers_were_down);
    run_alone();
    call({"SET", "key", "value"});
    ASSERT_TRUE(start_with_peers());
    if (peers_were_down) {
      for (const NodeId peer : {NodeId(2), NodeId(3)})
        first().peers->probe().on_answer(peer, /*has_other_cluster=*/false);
      ASSERT_EQ(first()->phase(), Phase::kServing);
    }
    replica::Hello member;
    member.from = NodeId(2);
    member.to = NodeId(1);
    member.cluster_id = {7};
    EXPECT_FALSE(first().peers->inbound_up(clock, member));
    clock += std::chrono::seconds(1);
    run();
    EXPECT_THAT(failure(), HasSubstr("node 2 has another cluster"));
    EXPECT_EQ(first()->store()->fenced_by(), std::nullopt);
  }
}

TEST_F(SingleNodeStartTest, RunningNodeClaimsAClusterOnlyAfterItsFirstWrite) {
  run_alone();
  replica::Hello empty;
  empty.from = NodeId(2);
  empty.to = NodeId(1);
  call({"GET", "key"});
  EXPECT_EQ(first().peers->inbound_up(clock, empty).error().code, ErrorCode::kWrongIdentity);
  call({"SET", "key", "value"});
  EXPECT_EQ(first().peers->inbound_up(clock, empty).error().code, ErrorCode::kBusy);
}

}  // namespace
}  // namespace kvcluster::node
