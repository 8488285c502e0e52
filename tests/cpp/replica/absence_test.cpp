// Which silences count as an outage or as a long absence of a member.
#include <gtest/gtest.h>

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

using Ids = std::vector<std::uint64_t>;

// Node 1 is the first leader.
class Absences : public ReplicaCluster {
 public:
  explicit Absences(std::uint64_t size = 3) : ReplicaCluster(size), size_(size) {
    make_leader(1);
    run_ms(10'000);  // no absence is longer than the node's uptime
  }

  void pause_for_ms(const Ids& ids, std::int64_t ms) {
    for (const std::uint64_t id : ids) pause(id);
    run_ms(ms);
    for (const std::uint64_t id : ids) resume(id);
    run_ms(1000);
  }
  Ids restarted() {
    return select(
        [](const ServiceState& each) { return each.long_absence_ended_at() != Instant::min(); });
  }
  Ids had_outage() {
    return select([this](const ServiceState& each) { return each.outage_ended_at() > began_at_; });
  }
  double absence_s(std::uint64_t id) {
    return std::chrono::duration<double>(at(id).service().long_absence()).count();
  }

 private:
  Ids select(const std::function<bool(const ServiceState&)>& predicate) {
    Ids ids;
    for (std::uint64_t id = 1; id <= size_; ++id) {
      if (predicate(at(id).service())) ids.push_back(id);
    }
    return ids;
  }

  std::uint64_t size_;
  Instant began_at_ = now() + std::chrono::seconds(5);
};

TEST(Absence, ShortSilenceIsNoOutage) {
  Absences cluster;
  cluster.pause_for_ms({2}, 400);
  EXPECT_EQ(cluster.had_outage(), Ids{});
}

TEST(Absence, HungDiskIsAnOutageOfAFollower) {
  for (const std::int64_t sync_ms : {300, 900}) {
    Absences cluster;
    cluster.hold_disk(2);
    cluster.call(1, {"SET", "k", "v"});
    cluster.run_ms(sync_ms);
    EXPECT_EQ(cluster.at(2).service().is_overdue(cluster.now() - std::chrono::milliseconds(700)),
              sync_ms > 500);
    cluster.release_disk(2);
    cluster.run_ms(1000);
    EXPECT_EQ(cluster.had_outage(), sync_ms > 500 ? Ids{2} : Ids{});
    EXPECT_EQ(cluster.restarted(), Ids{});
  }
}

TEST(Absence, ShortAbsencesDoNotAddUp) {
  Absences cluster;
  for (int i = 0; i < 3; ++i) cluster.pause_for_ms({2}, 1800);
  EXPECT_EQ(cluster.had_outage(), Ids{2});
  EXPECT_EQ(cluster.restarted(), Ids{});
}

TEST(Absence, PausedFollowerLearnsOfItsAbsenceOnce) {
  Absences cluster;
  cluster.pause_for_ms({2}, 2200);
  EXPECT_EQ(cluster.restarted(), Ids{2});
  EXPECT_NEAR(cluster.absence_s(2), 2.2, 0.1);
  const Instant ended_at = cluster.at(2).service().long_absence_ended_at();
  EXPECT_EQ(cluster.call(2, {"INCR", "n"}).reply, kv::Reply::integer(1));
  cluster.pause_for_ms({2}, 1000);
  EXPECT_EQ(cluster.at(2).service().long_absence_ended_at(), ended_at);
}

TEST(Absence, PausedLeaderLearnsOfItsAbsenceFromItsSuccessor) {
  Absences cluster;
  cluster.pause_for_ms({1}, 3000);
  EXPECT_EQ(cluster.restarted(), Ids{1});
}

TEST(Absence, MinorityOfFiveNodesIsAway) {
  Absences cluster(5);
  cluster.pause_for_ms({1, 4}, 3000);
  EXPECT_EQ(cluster.restarted(), (Ids{1, 4}));
}

TEST(Absence, NobodyIsAwayWithoutAMajority) {
  for (const Ids& paused : {Ids{2, 3}, Ids{1, 2}, Ids{1, 2, 3}}) {
    Absences cluster;
    cluster.pause_for_ms(paused, 8000);
    EXPECT_EQ(cluster.call(3, {"INCR", "n"}).reply, kv::Reply::integer(1));
    EXPECT_EQ(cluster.had_outage(), (Ids{1, 2, 3}));
    EXPECT_EQ(cluster.restarted(), Ids{});
  }
}

TEST(Absence, SecondElectionAfterAnOutageIsNoAbsence) {
  Absences cluster;
  for (const std::uint64_t id : {1U, 2U, 3U}) cluster.isolate(id);
  cluster.run_ms(8000);
  for (const std::uint64_t id : {1U, 2U, 3U}) cluster.heal(id);
  const std::uint64_t first = cluster.wait_for_leader();
  cluster.submit(first, {"INCR", "n"});
  cluster.iterate(first);
  cluster.run_ms(2);
  cluster.crash(first);
  cluster.run_ms(1000);
  cluster.start(first);
  EXPECT_EQ(cluster.restarted(), Ids{});
}

TEST(Absence, TimeUnderEarlierLeadersCounts) {
  for (const bool loses_reports : {false, true}) {
    Absences cluster;
    loses_reports ? cluster.isolate(3) : cluster.pause(3);
    cluster.run_ms(1200);
    cluster.make_leader(2);
    cluster.run_ms(700);
    loses_reports ? cluster.heal(3) : cluster.resume(3);
    cluster.run_ms(1000);
    EXPECT_EQ(cluster.restarted(), Ids{3});
    EXPECT_LE(cluster.absence_s(3), 2.5);
  }
}

TEST(Absence, ShortTimeUnderTheLastLeaderCounts) {
  Absences cluster;
  cluster.pause(3);
  cluster.run_ms(1700);
  cluster.make_leader(2);
  cluster.run_ms(380);
  cluster.resume(3);
  cluster.run_ms(1000);
  EXPECT_EQ(cluster.restarted(), Ids{3});
}

TEST(Absence, TimeUntilTheLastWriteCountsAfterTheOthersRestart) {
  Absences cluster;
  cluster.isolate(3);
  cluster.run_ms(3000);
  cluster.call(1, {"SET", "k", "v"});
  cluster.call(1, {"SET", "k", "v"});  // makes the commit index of the first write durable
  for (const std::uint64_t id : {1U, 2U}) cluster.crash(id);
  for (const std::uint64_t id : {1U, 2U}) cluster.start(id);
  cluster.wait_for_leader();
  cluster.heal(3);
  cluster.run_ms(1000);
  EXPECT_EQ(cluster.restarted(), Ids{3});
}

// Node 3 is away. Either it or the restarted node 1 wins the election, and only node 2 knows more.
TEST(Absence, VotersTellTheNextLeaderHowLongTheClusterHasServed) {
  for (const std::uint64_t winner : {1U, 3U}) {
    Absences cluster;
    cluster.isolate(3);
    cluster.run_ms(4000);
    cluster.should_drop = [](const PeerMessage& message) {
      const auto* const raft = std::get_if<raft::Message>(&message);
      return raft != nullptr && raft->from == NodeId(2) &&
             std::holds_alternative<raft::RequestVote>(raft->body);
    };
    cluster.crash(1);
    winner == 1 ? cluster.start(1) : cluster.heal(3);
    ASSERT_EQ(cluster.wait_for_leader(), winner);
    winner == 1 ? cluster.heal(3) : cluster.start(1);
    cluster.run_ms(1000);
    EXPECT_EQ(cluster.restarted(), Ids{3}) << "winner " << winner;
  }
}

TEST(Absence, ServiceInTheFutureIsNoAbsence) {
  Absences cluster;
  const ContactAck ack{.served_until = cluster.wall() + 9000};
  ASSERT_TRUE(cluster.at(2).receive(cluster.now(), NodeId(3), ack));
  cluster.make_leader(2);
  cluster.run_ms(1000);
  EXPECT_EQ(cluster.restarted(), Ids{});
}

TEST(Absence, MemberThatIsNotHeardHasNoLeaderAndRestartsAtTheEnd) {
  Absences cluster;
  cluster.should_drop = [](const PeerMessage& message) {
    const auto* const raft = std::get_if<raft::Message>(&message);
    if (raft != nullptr) return raft->from == NodeId(3);
    const auto* const clocks = std::get_if<ClockReport>(&message);
    return clocks != nullptr && !clocks->is_leader;
  };
  cluster.run_ms(4000);
  EXPECT_FALSE(cluster.at(3).service().has_leader());
  EXPECT_TRUE(cluster.at(3).diagnose(cluster.now()).message.contains("do not arrive"));
  EXPECT_EQ(cluster.restarted(), Ids{});
  cluster.should_drop = [](const PeerMessage&) { return false; };
  cluster.run_ms(1000);
  EXPECT_TRUE(cluster.at(3).service().has_leader());
  EXPECT_EQ(cluster.restarted(), Ids{3});
}

TEST(Absence, RestartedMemberKeepsItsNewConnections) {
  Absences cluster;
  cluster.crash(2);
  cluster.run_ms(8000);
  cluster.start(2);
  EXPECT_EQ(cluster.call(2, {"INCR", "n"}).reply, kv::Reply::integer(1));
  EXPECT_EQ(cluster.restarted(), Ids{});
}

TEST(Absence, LongRequestIsNoOutage) {
  for (const std::uint64_t busy : {1U, 2U}) {
    Absences cluster;
    cluster.run_long_request(busy, 4000);
    cluster.run_ms(1000);
    EXPECT_EQ(cluster.had_outage(), Ids{}) << "node " << busy;
  }
}

// Without reports, the node must notice the pause by itself.
TEST(Absence, PauseInsideAnIterationIsNoLongRequest) {
  Absences cluster;
  cluster.should_drop = [](const PeerMessage& message) {
    return std::holds_alternative<ContactReport>(message);
  };
  cluster.pause(2);
  cluster.run_ms(3000);
  cluster.at(2).resumed(cluster.now(), std::chrono::seconds(3), /*was_interrupted=*/true);
  cluster.resume(2);
  cluster.run_ms(1000);
  EXPECT_EQ(cluster.had_outage(), Ids{2});
}

TEST(Absence, OnlyVoterIsNeverAway) {
  Absences cluster(1);
  cluster.pause_for_ms({1}, 8000);
  EXPECT_EQ(cluster.had_outage(), Ids{});
}

TEST(Absence, LeaderDeclinesWritesUntilTheMemberAcknowledges) {
  Absences cluster;
  bool drops_acks = true;
  cluster.should_drop = [&](const PeerMessage& message) {
    return drops_acks && std::holds_alternative<ContactAck>(message);
  };
  cluster.pause_for_ms({2}, 1000);
  const std::uint64_t write = cluster.submit(2, {"INCR", "n"});
  cluster.run_ms(300);
  EXPECT_EQ(cluster.call(1, {"GET", "n"}).reply, kv::Reply::nil());
  drops_acks = false;
  EXPECT_EQ(cluster.finish(2, write).reply, kv::Reply::integer(1));
}

TEST(Absence, ReelectedLeaderNeedsAnAcknowledgementOfItsNewTerm) {
  Absences cluster;
  const ContactAck old_ack{cluster.at(1).core().term(), ContactReport::kNewTerm};
  std::uint64_t write = 0;
  cluster.intercept<ContactAck>([&] {
    cluster.make_leader(2);
    cluster.make_leader(1);
    ASSERT_TRUE(cluster.at(1).receive(cluster.now(), NodeId(3), old_ack));
    write = cluster.submit(3, {"INCR", "n"});
    cluster.run_ms(300);
  });
  EXPECT_FALSE(cluster.completions.contains(write));
  EXPECT_EQ(cluster.finish(3, write).reply, kv::Reply::integer(1));
}

TEST(Absence, LeaderReportsAReturnAndItsAcknowledgementAtOnce) {
  Absences cluster;
  const auto reports_after = [&](const ContactAck& ack) {
    EXPECT_TRUE(cluster.at(1).receive(cluster.now(), NodeId(2), ack));
    return cluster.intercept<ContactReport>([&] { cluster.iterate(1); });
  };
  cluster.isolate(2);
  cluster.run_ms(1000);
  EXPECT_TRUE(cluster.intercept<ContactReport>([&] { cluster.iterate(1); }).empty());
  const ContactReport report = reports_after({}).at(0);
  EXPECT_FALSE(report.is_ongoing);
  const auto reports = reports_after({report.term, report.sequence});
  ASSERT_EQ(reports.size(), 2U);
  EXPECT_EQ(reports[0].sequence, 0U);
}

TEST(Absence, MemberActsOnceOnEachCurrentReport) {
  using std::chrono::milliseconds;
  struct Report {
    int term = 0;  // relative to the current term
    std::uint64_t sequence = 0;
    int absence_ms = 0;
    int missed_ms = 0;  // of the service before the term
  };
  struct Case {
    const char* name;
    std::vector<Report> reports;
    int outages;
    int long_absences;
  };
  for (const Case& each :
       std::vector<Case>{{"short", {{0, 2, 600}}, 1, 0},
                         {"repeated", {{0, 2, 3000}, {0, 2, 3000}}, 1, 1},
                         {"from a former leader", {{1, 1}, {0, 2, 3000}}, 0, 0},
                         {"new term after a long absence", {{0, 2, 3000}, {1, 1}}, 1, 1},
                         {"in two terms", {{1, 1, 0, 1500}, {1, 2, 1500}}, 1, 1},
                         {"with contact in between", {{1, 1, 0, 1500}, {1, 0}, {1, 2, 1500}}, 1, 0},
                         {"one gap in two reports", {{1, 1, 0, 1500}, {2, 1, 0, 1500}}, 0, 0},
                         {"from a leader that knows less", {{1, 2, 3000, -3000}}, 1, 1}}) {
    Absences cluster;
    const Term term = cluster.at(2).core().term();
    const WallMillis wall = cluster.wall();
    const ServiceState& service = cluster.at(2).service();
    int outages = 0;
    int long_absences = 0;
    for (const Report& report : each.reports) {
      cluster.advance_clock_ms(1);
      const WallMillis served = wall + static_cast<WallMillis>(report.missed_ms);
      ASSERT_TRUE(cluster.at(2).receive(
          cluster.now(), NodeId(1),
          ContactReport{Term(term.value() + static_cast<std::uint64_t>(report.term)),
                        report.sequence, milliseconds(report.absence_ms), served, served}));
      if (service.outage_ended_at() == cluster.now()) ++outages;
      if (service.long_absence_ended_at() == cluster.now()) ++long_absences;
    }
    EXPECT_EQ(outages, each.outages) << each.name;
    EXPECT_EQ(long_absences, each.long_absences) << each.name;
  }
}

TEST(Absence, MemberThatIsElectedIsNoLongerAbsent) {
  Absences cluster;
  const ContactReport ongoing{
      .term = cluster.at(1).core().term(), .sequence = 2, .is_ongoing = true};
  cluster.intercept<ContactReport>([&] {
    ASSERT_TRUE(cluster.at(2).receive(cluster.now(), NodeId(1), ongoing));
    cluster.make_leader(2);
  });
  EXPECT_TRUE(cluster.at(2).service().has_leader());
}

TEST(Absence, MemberThatStartsWithoutAMajorityIsNotAbsent) {
  Absences cluster;
  cluster.crash(2);
  for (const std::uint64_t id : {1U, 3U}) cluster.isolate(id);
  cluster.start(2);
  cluster.run_ms(4000);
  for (const std::uint64_t id : {1U, 3U}) cluster.heal(id);
  cluster.run_ms(1000);
  EXPECT_EQ(cluster.restarted(), Ids{});
}

TEST(Absence, HearingAnotherFollowerIsNoContact) {
  Absences cluster;
  cluster.isolate(2);
  for (int i = 0; i < 10; ++i) {
    ASSERT_TRUE(cluster.at(2).receive(cluster.now(), NodeId(3), ContactAck{}));
    cluster.run_ms(100);
  }
  EXPECT_TRUE(cluster.at(2).service().is_overdue(cluster.now() - std::chrono::milliseconds(700)));
}

// Node 2 misses the first report after the request, and node 3 tells the next leader about it.
TEST(Absence, LongRequestOfALeaderThatThenFailsIsNoAbsence) {
  Absences cluster;
  cluster.run_long_request(1, 4000);
  cluster.isolate(2);
  cluster.run_ms(100);
  cluster.crash(1);
  cluster.heal(2);
  cluster.wait_for_leader();
  cluster.run_ms(1000);
  cluster.start(1);
  EXPECT_EQ(cluster.restarted(), Ids{});
}

// Node 3 hears the leader, but has a hung disk and gets no reports.
TEST(Absence, AnnouncementOfALongRequestHidesNoAbsence) {
  Absences cluster;
  cluster.hold_disk(3);
  cluster.intercept<ContactReport>([&] {
    cluster.call(1, {"SET", "k", "v"});
    cluster.run_ms(3000);
  });
  const ContactReport report{.term = cluster.at(1).core().term(), .served_until = cluster.wall()};
  ASSERT_TRUE(cluster.at(2).receive(cluster.now(), NodeId(1), report));
  ASSERT_TRUE(cluster.at(3).receive(cluster.now(), NodeId(1), Busy{}));
  cluster.crash(1);
  cluster.release_disk(3);
  cluster.wait_for_leader();
  cluster.run_ms(1000);
  cluster.start(1);
  EXPECT_EQ(cluster.restarted(), Ids{3});
}

// The leader that could tell the whole absence has been replaced.
TEST(Absence, OldRepliesHideNoAbsenceOfAPausedLeader) {
  Absences cluster;
  cluster.pause(1);
  cluster.isolate(1);
  cluster.run_ms(3000);
  cluster.make_leader(cluster.wait_for_leader() == 2 ? 3 : 2);
  cluster.resume(1);
  for (int i = 0; i < 3; ++i) {
    for (const std::uint64_t peer : {2U, 3U}) cluster.at(1).peer_alive(cluster.now(), NodeId(peer));
    cluster.iterate(1);
    cluster.run_ms(50);
  }
  cluster.heal(1);
  cluster.run_ms(1000);
  EXPECT_EQ(cluster.restarted(), Ids{1});
}

// On a real clock, an iteration ends later than its messages arrive.
TEST(Absence, AbsenceBeginsAtTheLastMessage) {
  Absences cluster;
  cluster.isolate(2);
  for (int i = 0; i < 30; ++i) {
    ASSERT_TRUE(cluster.at(1).receive(cluster.now(), NodeId(2), ContactAck{}));
    cluster.advance_clock_ms(1);
    cluster.run_ms(100);
  }
  cluster.run_ms(1000);
  cluster.heal(2);
  cluster.run_ms(1000);
  EXPECT_EQ(cluster.restarted(), Ids{});
}

TEST(Absence, AnnouncedSilenceIsNoPartOfAnAbsence) {
  Absences cluster;
  ASSERT_TRUE(cluster.at(1).receive(cluster.now(), NodeId(2), Busy{}));
  cluster.pause_for_ms({2}, 5000);
  EXPECT_NEAR(cluster.absence_s(2), 3.0, 0.1);  // an announcement covers two seconds
}

TEST(Absence, ShortAbsencesBeforeAndAfterLeadingDoNotAddUp) {
  Absences cluster;
  cluster.intercept<ContactReport>([&] {
    cluster.run_ms(1500);
    cluster.make_leader(2);
  });
  cluster.run_ms(1000);
  cluster.pause_for_ms({2}, 1800);
  EXPECT_EQ(cluster.restarted(), Ids{});
}

// Without reports, node 2 gets no acknowledgements, and so never serves in its term.
TEST(Absence, LeaderThatNeverServesActsOnceOnItsAbsence) {
  Absences cluster;
  cluster.intercept<ContactReport>([&] {
    cluster.run_ms(3000);
    cluster.make_leader(2);
  });
  ASSERT_EQ(cluster.restarted(), Ids{2});
  const Instant ended_at = cluster.at(2).service().long_absence_ended_at();
  cluster.intercept<ContactReport>([&] { cluster.make_leader(1); });
  cluster.run_ms(1000);
  EXPECT_EQ(cluster.at(2).service().long_absence_ended_at(), ended_at);
}

}  // namespace
}  // namespace kvcluster::replica
