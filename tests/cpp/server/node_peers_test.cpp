// Tests with peers that are connected in only one direction.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <vector>

#include "server/fake_peer.hpp"
#include "server/node_cluster.hpp"
#include "wire/peer_hello.hpp"

namespace kvcluster::server {
namespace {

class NodePeers : public FakePeerTest {
 protected:
  [[nodiscard]] bool waits_for(std::uint64_t id, const std::string& others) {
    return eventually([&] {
      return nodes.at(id)->why().value().find("node(s) " + others + " cannot be reached") !=
             std::string::npos;
    });
  }
};

// The node could never forward commands to such a leader.
TEST_F(NodePeers, DoesNotFollowUnreachableLeader) {
  start_all();
  ASSERT_NE(leader(), 0U);
  replica::Hello peer_hello = hello(2, 1);
  peer_hello.cluster_id = status(2).cluster_id;
  peer_hello.incarnation = incarnation(2);
  for (const std::uint64_t id : {3U, 2U, 1U}) stop(id);
  start(1);
  FakePeer peer(port(1), peer_hello);
  ASSERT_TRUE(peer.is_accepted());
  const Term term(status(1).core.term.value() + 10);
  peer.send(raft::Message{NodeId(2), NodeId(1), term, raft::AppendEntries{}});
  peer.send("this is not a frame");
  ASSERT_TRUE(peer.wait_closed());
  EXPECT_EQ(status(1).core.leader, kNoNode);
  EXPECT_LT(status(1).core.term, term);
}

// The peer knows the correct cluster ID, incarnation and addresses.
TEST_F(NodePeers, RejectsPeerWithoutSecret) {
  configure = [](settings::NodeOptions& options) {
    options.peer_secret = "an oak, a harbour, eleven spoons";
  };
  start_all();
  write(leader(), "key", 10, "value");
  ASSERT_TRUE(eventually([&] { return converged(10); }));
  replica::Hello peer_hello = hello(2, 1);
  peer_hello.cluster_id = status(2).cluster_id;
  stop(2);
  peer_hello.incarnation = incarnation(2);
  FakePeer peer(port(1), peer_hello);
  EXPECT_FALSE(peer.is_accepted());
  start(2);
  EXPECT_TRUE(eventually([&] { return converged(10); }));
}

TEST_F(NodePeers, BootstrapIgnoresDisconnectedMember) {
  start(1);
  ASSERT_TRUE(waits_for(1, "2,3"));
  {
    FakePeer peer(port(1), hello(3, 1));
    ASSERT_TRUE(peer.is_accepted());
    EXPECT_TRUE(waits_for(1, "2"));
  }
  EXPECT_TRUE(waits_for(1, "2,3")) << nodes.at(1)->why().value();
}

TEST_F(NodePeers, ReconnectedMemberCountsOnce) {
  start(1);
  FakePeer first(port(1), hello(3, 1));
  ASSERT_TRUE(first.is_accepted());
  FakePeer second(port(1), hello(3, 1));
  ASSERT_TRUE(second.is_accepted());
  EXPECT_TRUE(first.wait_closed());
  EXPECT_TRUE(waits_for(1, "2")) << nodes.at(1)->why().value();
}

std::uintmax_t largest_file(const std::string& directory) {
  std::uintmax_t largest = 0;
  std::error_code error;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory, error)) {
    const std::uintmax_t size = entry.is_regular_file(error) ? entry.file_size(error) : 0;
    if (!error) largest = std::max(largest, size);
  }
  return largest;
}

// The follower keeps the chunks it has received and reports its offset. No further writes occur, so
// there is no newer snapshot to fall back on.
TEST_F(NodePeers, SnapshotResumesAfterReconnect) {
  configure = [](settings::NodeOptions& options) {
    options.memtable_bytes = 64U << 10U;
    options.wal_checkpoint_bytes = 64U << 10U;
    options.retained_log_bytes = 0;
    options.snapshot_chunk_bytes = 16U << 10U;
  };
  start_all();
  const std::uint64_t offline = follower();
  stop(offline);
  write(leader(), "key", 48, std::string(500U << 10U, 'v'));
  const std::uint64_t leader_id = leader();
  ASSERT_TRUE(eventually([&] { return status(leader_id).core.first_index > Index(30); }));
  start(offline);
  // The follower first writes to disk after receiving 16 MiB.
  ASSERT_TRUE(eventually([&] { return largest_file(directory(offline)) > (8U << 20U); }));
  replica::Hello reconnect = hello(offline, leader_id);
  reconnect.cluster_id = status(offline).cluster_id;
  reconnect.incarnation = incarnation(offline);
  reconnect.run_id = 1;
  ASSERT_TRUE(FakePeer(port(leader_id), reconnect).is_accepted());
  EXPECT_TRUE(eventually([&] { return converged(48); }));
}

TEST_F(NodePeers, StalledHandshakesDoNotBlockMembers) {
  start(1);
  start(2);
  ASSERT_TRUE(waits_for(1, "3"));
  std::vector<std::unique_ptr<FakePeer>> stalled;
  for (int i = 0; i < 70; ++i) {
    stalled.push_back(std::make_unique<FakePeer>(port(1)));
    stalled.back()->send(wire::kPeerMagic);
  }
  start(3);
  EXPECT_NE(leader(), 0U);
  EXPECT_THAT(read_log(3), ::testing::Not(::testing::HasSubstr("too many peers")));
}

}  // namespace
}  // namespace kvcluster::server
