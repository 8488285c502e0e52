#include "replica/service_state.hpp"

#include <gtest/gtest.h>

namespace kvcluster::replica {
namespace {

class ServiceStateTest : public testing::Test {
 protected:
  static Duration ms(int count) { return std::chrono::milliseconds(count); }
  static Instant time(int count) { return Instant(std::chrono::hours(1)) + ms(count); }

  // Runs an iteration every 50 ms.
  void run_until(int end, bool has_contact) {
    while (now < end) {
      now += 50;
      if (has_contact) service.on_contact(time(now));
      if (has_contact) service.on_majority_heard(time(now));
      service.check(time(now));
    }
  }
  // Runs with contact, and returns for how long the input of an idle connection may still be old.
  Duration retransmission_window() {
    const int begin = now;
    run_until(now + 50, true);
    while (service.may_be_retransmitted(time(0), time(now + 50))) run_until(now + 50, true);
    return ms(now - begin - 50);
  }

  ServiceState service{{.election_wait = ms(600), .leader_wait = ms(10'000)}, time(0)};
  int now = 0;
};

TEST_F(ServiceStateTest, DeadlinesRunFromTheLossOfTheLeader) {
  EXPECT_EQ(service.unavailable_from(), time(10'000));
  service.set_has_leader(time(100), true);
  EXPECT_EQ(service.election_deadline(), Instant::max());
  EXPECT_EQ(service.unavailable_from(), Instant::max());
  EXPECT_FALSE(service.must_close_listeners(time(60'000)));

  service.set_has_leader(time(1000), false);
  service.set_has_leader(time(2000), false);
  EXPECT_EQ(service.election_deadline(time(500)), time(1600));
  EXPECT_EQ(service.election_deadline(time(3000)), time(3600));
  EXPECT_EQ(service.unavailable_from(), time(11'000));
  EXPECT_FALSE(service.must_close_listeners(time(5999)));
  EXPECT_TRUE(service.must_close_listeners(time(6000)));
}

TEST_F(ServiceStateTest, SlowElectionIsNoIsolation) {
  service.limits.election_wait = ms(8000);
  EXPECT_FALSE(service.must_close_listeners(time(7999)));
  EXPECT_TRUE(service.must_close_listeners(time(8000)));
}

TEST_F(ServiceStateTest, ShortSilenceIsNoOutage) {
  run_until(1000, true);
  run_until(1450, false);
  run_until(3000, true);
  EXPECT_FALSE(service.is_overdue(time(1000)));
  EXPECT_EQ(service.outage_ended_at(), Instant::min());
}

TEST_F(ServiceStateTest, OutageMakesRequestsOverdueAfterHalfASecond) {
  run_until(1000, true);
  run_until(2000, false);
  EXPECT_TRUE(service.is_overdue(time(1500)));
  EXPECT_FALSE(service.is_overdue(time(1501)));
  EXPECT_EQ(service.outage_ended_at(), Instant::min());
  run_until(2050, true);
  EXPECT_EQ(service.outage_ended_at(), time(2050));
  EXPECT_TRUE(service.is_overdue(time(1550)));
  EXPECT_FALSE(service.is_overdue(time(1551)));
}

TEST_F(ServiceStateTest, DelayAfterAnOutageAddsToTheDelayDuringIt) {
  run_until(1000, true);
  run_until(2000, false);
  run_until(2300, true);
  EXPECT_TRUE(service.is_overdue(time(1800)));
  EXPECT_FALSE(service.is_overdue(time(1801)));
  run_until(5000, true);
  EXPECT_TRUE(service.is_overdue(time(2050)));
  EXPECT_FALSE(service.is_overdue(time(2051)));
}

TEST_F(ServiceStateTest, PauseMakesUnreadRequestsOverdue) {
  run_until(1000, true);
  service.on_contact(time(2000));  // a heartbeat that has waited in its socket
  EXPECT_TRUE(service.may_be_overdue(time(2000), time(2000)));
  service.check(time(2000));
  EXPECT_TRUE(service.is_overdue(time(2000)));
  EXPECT_FALSE(service.may_be_overdue(time(2001), time(2001)));
  EXPECT_EQ(service.outage_ended_at(), time(2000));
}

TEST_F(ServiceStateTest, LongRequestIsNoOutage) {
  run_until(1000, true);
  service.on_resumed(time(4000), ms(3000));
  service.check(time(4000));
  EXPECT_FALSE(service.is_overdue(time(1000)));
}

TEST_F(ServiceStateTest, ReportedOutageCoversRequestsUntilTheNextCheck) {
  run_until(1000, true);
  service.on_long_absence(time(1010), ms(3000));
  run_until(2000, true);
  EXPECT_TRUE(service.is_overdue(time(1050)));
  EXPECT_FALSE(service.is_overdue(time(1051)));
  EXPECT_EQ(service.long_absence_ended_at(), time(1010));
  EXPECT_EQ(service.long_absence(), ms(3000));
}

TEST_F(ServiceStateTest, RetransmissionWindowGrowsWithTheOutageUpToTwoMinutes) {
  for (const auto& [outage, window] :
       {std::pair(1000, 4000), {10'000, 22'000}, {90'000, 120'000}, {1000, 4000}}) {
    run_until(now + 1000, true);
    run_until(now + outage - 50, false);
    EXPECT_EQ(retransmission_window(), ms(window));
  }
}

TEST_F(ServiceStateTest, ConsecutiveOutagesShareTheirRetransmissionWindow) {
  run_until(1000, true);
  run_until(4950, false);
  run_until(9000, true);
  run_until(9950, false);
  EXPECT_EQ(retransmission_window(), ms(12'000));
}

TEST_F(ServiceStateTest, OutageThatTheLeaderAlsoReportsCountsOnce) {
  for (const bool has_noticed : {true, false}) {
    run_until(now + 1000, true);
    run_until(now + 2950, !has_noticed);
    service.on_reported_outage(time(now + 50), ms(3000));
    EXPECT_EQ(retransmission_window(), ms(8000));
  }
}

TEST_F(ServiceStateTest, AnnouncedContactEndsWithTheLeader) {
  service.set_has_leader(time(0), true);
  run_until(1000, true);
  service.on_contact(time(10'000));
  service.set_has_leader(time(1000), false);
  run_until(2000, false);
  EXPECT_TRUE(service.is_overdue(time(1500)));
}

}  // namespace
}  // namespace kvcluster::replica
