// Which messages of its leader a follower takes as contact, and as proof that the cluster serves.
#include <gtest/gtest.h>

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

// Node 1 is the first leader, and node 2 is the follower under test. All reports are lost, so the
// follower must judge by itself.
class UnreportedFollower : public ReplicaCluster {
 public:
  explicit UnreportedFollower(std::uint64_t size = 3) : ReplicaCluster(size) {
    make_leader(1);
    run_ms(1000);
    should_drop = [](const PeerMessage& message) {
      return std::holds_alternative<ContactReport>(message);
    };
  }

  void hear(PeerMessage message) {
    EXPECT_TRUE(at(2).receive(now(), NodeId(1), std::move(message)));
    iterate(2);
  }
  bool has_outage() {
    iterate(2);
    return at(2).service().is_overdue(now() - ServiceState::kMinOutage);
  }
  // Returns how long ago the cluster last served, according to what the follower tells a candidate.
  double unserved_s() {
    raft::RequestVote request;
    request.last_log = at(3).core().committed();
    const raft::Message message{NodeId(3), NodeId(2), at(3).core().term(), request};
    const auto acks = intercept<ContactAck>([&] {
      EXPECT_TRUE(at(2).receive(now(), NodeId(3), message));
      iterate(2);
    });
    return (static_cast<double>(wall()) - static_cast<double>(acks.at(0).served_until)) / 1000;
  }
};

// The follower acknowledges only the entries that it has applied, so no reply waits for the disk.
TEST(Contact, HungDiskIsAnOutageDuringAnApplyBacklog) {
  for (const bool hangs : {false, true}) {
    UnreportedFollower cluster;
    cluster.configure = [](Options& options) { options.raft.max_unapplied_bytes = 1000; };
    cluster.crash(2);
    cluster.start(2);
    cluster.run_ms(1000);
    cluster.hold_apply(2);
    cluster.call(1, {"SET", "k", std::string(1000, 'v')});
    cluster.run_ms(100);
    if (hangs) cluster.hold_disk(2);
    cluster.call(1, {"SET", "k", "v"});
    cluster.run_ms(900);
    EXPECT_EQ(cluster.has_outage(), hangs);
  }
}

// The follower's entries are durable, but it gets no further ones until it has stored the term.
TEST(Contact, DiskThatHangsOnANewTermIsAnOutage) {
  for (const bool hangs : {false, true}) {
    UnreportedFollower cluster;
    cluster.isolate(2);
    cluster.call(1, {"SET", "k", "v"});
    cluster.make_leader(3);
    if (hangs) cluster.hold_disk(2);
    cluster.heal(2);
    cluster.run_ms(1500);
    EXPECT_EQ(cluster.has_outage(), hangs);
  }
}

// The last message arrives just after the entry has waited for the disk stall timeout.
TEST(Contact, LeaderThatCannotCommitGivesNoContact) {
  UnreportedFollower cluster(5);
  for (const std::uint64_t id : {3U, 4U, 5U}) cluster.hold_disk(id);
  cluster.submit(1, {"SET", "k", "v"});
  cluster.iterate(1);
  for (int i = 0; i < 300 && !cluster.at(2).core().cannot_commit(); ++i) cluster.run_ms(10);
  ASSERT_FALSE(cluster.has_outage());
  cluster.isolate(2);
  cluster.run_ms(50);
  cluster.hear(ContactReport{});
  cluster.run_ms(470);
  EXPECT_TRUE(cluster.has_outage());
}

// A leader that has stepped down still answers requests.
TEST(Contact, OnlyTheMessagesOfALeaderGiveContact) {
  for (const bool leads : {false, true}) {
    UnreportedFollower cluster;
    cluster.pause(2);
    for (int i = 0; i < 12; ++i) {
      cluster.advance_clock_ms(50);
      cluster.hear(leads ? PeerMessage(ContactReport{}) : ForwardReply{});
    }
    EXPECT_EQ(cluster.has_outage(), !leads);
  }
}

TEST(Contact, AnnouncementDuringASyncExtendsTheContact) {
  UnreportedFollower cluster;
  cluster.hold_disk(2);
  cluster.call(1, {"SET", "k", "v"});
  cluster.isolate(2);
  cluster.hear(Busy{});
  cluster.release_disk(2);
  for (int i = 0; i < 9; ++i) {
    cluster.run_ms(100);
    EXPECT_FALSE(cluster.has_outage());
  }
}

// A leader without a majority sends heartbeats too.
TEST(Contact, AnnouncementReplacesAReportButAHeartbeatDoesNot) {
  UnreportedFollower cluster;
  cluster.run_ms(3000);
  EXPECT_NEAR(cluster.unserved_s(), 3.0, 0.2);
  cluster.hear(Busy{});
  EXPECT_NEAR(cluster.unserved_s(), 0.0, 0.2);
}

// The second announcement may have waited in a socket since the first one.
TEST(Contact, AnnouncementAfterAGapReplacesNoReport) {
  UnreportedFollower cluster;
  cluster.isolate(2);
  cluster.hear(Busy{});
  cluster.run_ms(1000);
  cluster.hear(Busy{});
  EXPECT_NEAR(cluster.unserved_s(), 1.0, 0.2);
}

TEST(Contact, RestartedFollowerReliesOnItsLogUntilTheFirstReport) {
  UnreportedFollower cluster;
  cluster.call(1, {"SET", "k", "v"});
  cluster.crash(2);
  cluster.start(2);
  cluster.run_ms(3000);
  cluster.hear(Busy{});
  EXPECT_NEAR(cluster.unserved_s(), 3.0, 0.2);
}

}  // namespace
}  // namespace kvcluster::replica
