// Each test runs with its client on the leader and on a follower.
#include "replica/ordering/sequencer.hpp"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

class SequencerTest : public testing::TestWithParam<bool> {
 protected:
  static constexpr std::size_t kReplyBytes = 1U << 20U;

  // Submits `count` pairs of a GET and an INCR, and returns the IDs of the reads.
  std::vector<std::uint64_t> submit_pairs(int count) {
    std::vector<std::uint64_t> reads;
    for (int i = 0; i < count; ++i) {
      reads.push_back(cluster.submit(node, {"GET", "n"}));
      cluster.submit(node, {"INCR", "n"});
    }
    cluster.iterate(node);
    return reads;
  }
  void expect_counts(const std::vector<std::uint64_t>& reads) {
    for (std::size_t i = 0; i < reads.size(); ++i) {
      EXPECT_EQ(cluster.finish(node, reads[i]).reply,
                i == 0 ? kv::Reply::nil() : bulk(std::to_string(i)));
    }
  }
  kv::Reply from_other_client(const std::vector<std::string>& command) {
    return cluster.finish(leader, cluster.submit(leader, command, 2)).reply;
  }

  ReplicaCluster cluster{3, true, 0, kReplyBytes};
  const std::uint64_t leader = cluster.wait_for_leader();
  const std::uint64_t node = GetParam() ? leader : cluster.other_than(leader);
};

TEST_P(SequencerTest, MixedPipelineTakesFewRoundTrips) {
  cluster.run_ms(100);
  std::size_t messages = 0;
  cluster.should_drop = [&](const PeerMessage& message) {
    const auto* const sent = std::get_if<raft::Message>(&message);
    const auto* const append =
        sent == nullptr ? nullptr : std::get_if<raft::AppendEntries>(&sent->body);
    if (append != nullptr && !append->entries.empty()) ++messages;
    return false;
  };
  expect_counts(submit_pairs(200));
  EXPECT_LE(messages, 2 * 10U);
}

TEST_P(SequencerTest, ReadsWaitWithoutTimeoutWhileClientDoesNotRead) {
  cluster.slow_clients = {1};
  const auto read = cluster.submit(node, {"GET", "n"});
  const auto stale = cluster.submit(node, {"GET", "n"}, 1, RequestBatch::Mode::kLocalRead);
  cluster.iterate(node);
  cluster.run_ms(20'000);
  EXPECT_EQ(from_other_client({"INCR", "n"}), kv::Reply::integer(1));
  EXPECT_FALSE(cluster.completions.contains(read) || cluster.completions.contains(stale));
  cluster.slow_clients.clear();
  EXPECT_EQ(cluster.finish(node, read).reply, bulk("1"));
  EXPECT_EQ(cluster.finish(node, stale).reply, bulk("1"));
}

TEST_P(SequencerTest, OnlyOneWindowOfReadsIsForcedOnSlowClient) {
  cluster.slow_clients = {1};
  const auto reads = submit_pairs(100);
  cluster.run_ms(20'000);
  EXPECT_EQ(from_other_client({"GET", "n"}), bulk(std::to_string(PipelineWindow::kInitialSize)));
  cluster.slow_clients.clear();
  expect_counts(reads);
}

TEST_P(SequencerTest, LargeRepliesOfWritesShrinkWindow) {
  std::vector<std::string> push(42, std::string(kReplyBytes / 3, 'x'));
  push[0] = "RPUSH";
  push[1] = "list";
  from_other_client(push);
  for (int i = 0; i < 2; ++i) cluster.call(node, {"LPOP", "list"});
  cluster.slow_clients = {1};
  for (int i = 0; i < 30; ++i) cluster.submit(node, {"LPOP", "list"});
  cluster.iterate(node);
  cluster.run_ms(100);
  EXPECT_EQ(from_other_client({"LLEN", "list"}), kv::Reply::integer(36));
}

TEST_P(SequencerTest, ClosingConnectionDropsReadsAndHeldWrites) {
  cluster.slow_clients = {1};
  submit_pairs(100);
  cluster.at(node).connection_closed(1);
  cluster.iterate(node);
  cluster.run_ms(100);
  EXPECT_EQ(cluster.at(node).pending_requests(), 0U);
  EXPECT_EQ(from_other_client({"GET", "n"}), bulk(std::to_string(PipelineWindow::kInitialSize)));
}

TEST_P(SequencerTest, ReadFailsIfAdjacentWriteHasUnknownOutcome) {
  for (const std::uint64_t id : {1U, 2U, 3U}) cluster.hold_disk(id);
  const auto write = cluster.submit(node, {"INCR", "n"});
  const auto read = cluster.submit(node, {"GET", "n"});
  EXPECT_EQ(cluster.finish(node, write).outcome, Outcome::kUncertain);
  EXPECT_NE(cluster.finish(node, read).outcome, Outcome::kReplied);
}

TEST_P(SequencerTest, LongPipelineDoesNotStarveOtherReader) {
  from_other_client({"SET", "long", std::string(kReplyBytes, 'x')});
  std::uint64_t last = 0;
  for (int i = 0; i < 50; ++i)
    last = cluster.submit(node, {"GET", "long"}, 1, RequestBatch::Mode::kLocalRead);
  const auto other = cluster.submit(node, {"EXISTS", "long"}, 3, RequestBatch::Mode::kLocalRead);
  for (int i = 0; i < 2; ++i) cluster.iterate(node);
  EXPECT_TRUE(cluster.completions.contains(other));
  EXPECT_FALSE(cluster.completions.contains(last));
}

INSTANTIATE_TEST_SUITE_P(OnLeader, SequencerTest, testing::Bool());

}  // namespace
}  // namespace kvcluster::replica
