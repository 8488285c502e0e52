#include "proxy/prober.hpp"

#include <gmock/gmock.h>

#include <chrono>

#include "proxy/fake_link.hpp"
#include "wire/link_ends.hpp"

namespace kvcluster::proxy {
namespace {

using namespace std::chrono_literals;

// Probes one node, whose first link has answered after 10 ms.
class ProberTest : public ::testing::Test, Prober::Ports {
 protected:
  ProberTest() {
    tick();
    accept(*links[0]);
    tick();
  }

  Measurement tick(int rounds = 1) {
    Measurements round;
    for (int i = 0; i < rounds; ++i) round = prober.tick(now += kProbeInterval);
    return round[0];
  }
  void accept(FakeLink& link) {
    link.on_connected(now);
    link.report({}, now + 10ms);
  }
  void reject(FakeLink& link) {
    link.on_connected(now);
    link.on_closed(Outcome::kRejected, "closed", now);
  }

  Instant now{100s};
  std::vector<std::shared_ptr<FakeLink>> links;
  CheckResult last;
  Prober prober{1, *this};

 private:
  std::shared_ptr<ProbedLink> dial(const Route& /*route*/) override {
    return links.emplace_back(std::make_shared<FakeLink>());
  }
  void on_result(const Route& route, const CheckResult& result) override {
    if (route.is_main()) last = result;
  }
};

TEST_F(ProberTest, DelayIsTheRoundTripAndTheReadLessTheDistance) {
  links[0]->report({.read_wait = 30ms}, now + 15ms);
  const Measurement measured = tick();
  EXPECT_EQ(measured.sample.delay, 35ms);
  EXPECT_EQ(last.round_trip, 15ms);
  EXPECT_EQ(tick(2).sample.delay, 170ms);
}

TEST_F(ProberTest, LinkHasOneUnansweredProbe) {
  (void)links[0]->take_batch();
  tick(5);
  EXPECT_EQ(links[0]->take_batch(), "");
}

TEST_F(ProberTest, ReportBecomesAPrintableResult) {
  const wire::StreamOffer offer{"ab", 7, Index(9)};
  links[0]->report({.problem = "a\x1b[2J\x7f\xc2\x9b\rb", .offer = offer}, now);
  EXPECT_EQ(last.outcome, Outcome::kNotReady);
  EXPECT_EQ(last.detail, "a?[2J???");
  EXPECT_EQ(last.offer, offer);
  tick();
  links[0]->report({.problem = Bytes(5000, 'x')}, now);
  EXPECT_EQ(last.detail.size(), 400);
}

TEST_F(ProberTest, LinkThatDeliversBytesIsNotSilent) {
  for (int i = 0; i < 20; ++i) {
    links[0]->signal(wire::LinkMessage::kWindow, now);
    EXPECT_TRUE(tick(5).sample.is_working);
  }
  EXPECT_FALSE(tick(3).sample.is_working);
  EXPECT_EQ(last.outcome, Outcome::kUnanswered);
}

TEST_F(ProberTest, LongWorkExcusesTwoSeconds) {
  links[0]->signal(wire::LinkMessage::kBusy, now);
  EXPECT_TRUE(tick(22).sample.is_working);
  EXPECT_FALSE(tick().sample.is_working);
}

TEST_F(ProberTest, WaitingReadIsExcusedWhileTheNodeAppliesEntries) {
  const auto answer = [&](std::uint64_t applied) {
    links[0]->report({.read_wait = 5s, .offer = wire::StreamOffer{"c", 1, Index(applied)}}, now);
    return tick().sample.is_working;
  };
  for (std::uint64_t applied = 1; applied <= 20; ++applied) EXPECT_TRUE(answer(applied));
  for (int i = 0; i < 6; ++i) EXPECT_TRUE(answer(20));
  EXPECT_FALSE(answer(20));
}

TEST_F(ProberTest, ProcessorTimeOrBytesAreLoad) {
  links[0]->report({.is_loaded = true}, now);
  EXPECT_TRUE(tick().sample.is_loaded);
  links[0]->report({}, now);
  EXPECT_FALSE(tick().sample.is_loaded);
  links[0]->on_sent(256U << 10U);
  EXPECT_TRUE(tick().sample.is_loaded);
}

TEST_F(ProberTest, SpareLinkReplacesASilentOneByAnsweringFirst) {
  const wire::RecordingChannel channel(*prober.link_for({0}, 1, now));
  tick(8);
  ASSERT_EQ(links.size(), 2);
  accept(*links[1]);
  tick();
  EXPECT_TRUE(channel.has_ended);
  EXPECT_EQ(last.outcome, Outcome::kPassed);
  EXPECT_EQ(prober.link_for({0}, 2, now), links[1]);
}

TEST_F(ProberTest, LinkOutlastsAPauseOfItsNode) {
  const wire::RecordingChannel channel(*prober.link_for({0}, 1, now));
  tick(50);
  accept(*links.back());
  links[0]->report({}, now + 20ms);
  tick();
  EXPECT_FALSE(channel.has_ended);
  for (const auto& link : links) EXPECT_EQ(link->is_closed(), link != links[0]);
}

TEST_F(ProberTest, SilentLinkDiscardsTheInputOfClientsThatHaveLeft) {
  wire::RecordingChannel(*prober.link_for({0}, 1, now)).send("write");
  tick(8);
  EXPECT_TRUE(links[0]->is_closed());
}

TEST_F(ProberTest, PauseOfTheProxyIsNoSilence) {
  now += 5s;
  tick();
  EXPECT_EQ(last.outcome, Outcome::kPassed);
  EXPECT_EQ(links.size(), 1);
}

TEST_F(ProberTest, LostLinkIsDialedAgainAtOnce) {
  links[0]->on_closed(Outcome::kRejected, "closed", now);
  ASSERT_EQ(links.size(), 2);
  reject(*links[1]);
  EXPECT_EQ(last.outcome, Outcome::kPassed);
  ASSERT_EQ(links.size(), 3);
  links[2]->on_closed(Outcome::kRefused, "refused", now);
  EXPECT_EQ(last.outcome, Outcome::kRefused);
  EXPECT_EQ(links.size(), 3);
}

TEST_F(ProberTest, SilenceOfATlsLinkCountsOnlyWhileItHasClients) {
  const auto measure = [&] {
    links[0]->report({}, now + 10ms);
    return tick().silence;
  };
  const std::shared_ptr<ProbedLink> link = prober.link_for({0, "none"}, 1, now);
  EXPECT_EQ(measure(), 0ms);
  const wire::RecordingChannel channel(*link);
  EXPECT_EQ(measure(), 180ms);
}

TEST_F(ProberTest, OldNodeGetsLinksWithoutProbesUntilItIsUpgraded) {
  links[0]->on_closed(Outcome::kRejected, "closed", now);
  reject(*links[1]);
  reject(*links[2]);
  ASSERT_TRUE(prober.rejects_probes(0));
  const std::shared_ptr<ProbedLink> unprobed = prober.link_for({0}, 1, now);
  EXPECT_EQ(unprobed->take_batch(), "");
  EXPECT_NE(prober.link_for({0}, 2, now), unprobed);
  tick();
  reject(*links.back());
  const std::size_t dialed = links.size();
  tick(11);
  EXPECT_EQ(links.size(), dialed);
  EXPECT_TRUE(unprobed->is_closed());
  tick();
  accept(*links.back());
  EXPECT_EQ(prober.link_for({0}, 2, now), links.back());
  EXPECT_EQ(links.size(), dialed + 1);
}

}  // namespace
}  // namespace kvcluster::proxy
