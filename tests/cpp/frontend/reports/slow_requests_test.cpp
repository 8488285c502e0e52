// The warning slow_requests, from the replies that a node sends to the cause that it names.
#include <gmock/gmock.h>

#include <functional>

#include "frontend/clients_fixture.hpp"
#include "frontend/reports/latency_check.hpp"
#include "frontend/reports/member_report.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::Contains;
using ::testing::HasSubstr;
using enum LatencyMonitor::Kind;

// The node is the leader of three.
class SlowRequests : public ClientsTest {
 protected:
  using Activity = std::function<void(LatencyMonitor&)>;

  // Runs the activities once a second, on the monitors of this node and of `peer`.
  void live(int duration_s, const Activity& each_second, const Activity& on_peer_2 = {}) {
    for (int second = 0; second < duration_s; ++second) {
      if (each_second) each_second(parts.stats.monitor);
      if (on_peer_2) on_peer_2(peer.stats.monitor);
      view.time += seconds(1);
      std::ignore = peer.stats.monitor.advance(peer_view, view.time);
      clients.record_iteration(view.time, view.time);
    }
  }
  static Activity requests(LatencyMonitor::Kind kind, int latency_ms, int execution_ms = 0) {
    return [=](LatencyMonitor& monitor) {
      monitor.on_reply(kind, milliseconds(latency_ms), milliseconds(execution_ms), 1);
    };
  }
  static Activity syncs(int ms) {
    return [=](LatencyMonitor& monitor) { monitor.on_sync(milliseconds(ms)); };
  }
  static Activity both(const Activity& a, const Activity& b) {
    return [=](LatencyMonitor& monitor) { a(monitor), b(monitor); };
  }
  void connect_peer(std::uint64_t id, const Parts& from, Duration round_trip = {}) {
    Presence& presence = parts.presence;
    presence.peer_connected(NodeId(id));
    const Bytes body = "0 " + member_report(from, from.view.status());
    presence.receive(NodeId(id), replica::PresenceRequest{.body = Slice::of(Bytes(body))});
    const Presence::Output sent = presence.poll(view.time);
    view.time += round_trip;
    for (const replica::Outgoing& each : sent.messages) {
      const auto* const request = std::get_if<replica::PresenceRequest>(&each.message);
      if (request != nullptr && each.to == NodeId(id))
        presence.receive(each.to, replica::PresenceReply{request->sequence, true, {}});
    }
  }
  std::string warning() { return describe_slowness(parts, view.node_status); }

  Parts& parts = const_cast<Parts&>(clients.parts());
  FakeNodeView peer_view;
  Parts peer{peer_view, kPartsCallbacks};
  Parts fast_peer{peer_view, kPartsCallbacks};
};

TEST_F(SlowRequests, WarnsAfterAMinuteAndEndsWithFastRequests) {
  live(58, requests(kWrite, 400));
  EXPECT_EQ(warning(), "");
  live(7, both(requests(kWrite, 400), requests(kRead, 2)));
  EXPECT_THAT(warning(), HasSubstr("(median read 2.0 ms, write 426 ms, sync none)"));
  EXPECT_THAT(warning(), HasSubstr("cause is unknown"));
  EXPECT_THAT(log, Contains(HasSubstr("write 426 ms")).Times(1));
  EXPECT_THAT(call("KV.STATUS"), HasSubstr("latency [read_us 2048 write_us 425984]"));
  live(10, requests(kWrite, 1));
  EXPECT_NE(warning(), "") << "most writes of the last minute were slow";
  live(30, requests(kWrite, 1));
  EXPECT_EQ(warning(), "");
}

TEST_F(SlowRequests, QuietNodeWarnsUntilItHasNoRequestsForAMinute) {
  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(warning(), "");
    live(1, requests(kRead, 400));
    live(29, {});
  }
  EXPECT_NE(warning(), "");
  live(45, {});
  EXPECT_EQ(warning(), "");
  EXPECT_THAT(call("KV.STATUS"), HasSubstr("latency []"));
}

TEST_F(SlowRequests, SlowMinorityOrShortSpellIsHealthy) {
  live(200, both(requests(kWrite, 900), both(requests(kWrite, 90), requests(kWrite, 20))));
  EXPECT_EQ(warning(), "");
  for (int i = 0; i < 3; ++i) {
    live(45, requests(kWrite, 900));
    EXPECT_EQ(warning(), "");
    live(45, requests(kWrite, 1));
    EXPECT_EQ(warning(), "");
  }
}

TEST_F(SlowRequests, FastIntervalsDoNotHideASlowMinute) {
  for (int i = 0; i < 3; ++i) {
    live(20, requests(kWrite, 400));
    live(7, requests(kWrite, 1));
  }
  EXPECT_NE(warning(), "");
}

TEST_F(SlowRequests, OnlyPipelinesAtAHighRateAreABulkLoad) {
  struct Case {
    std::size_t queued;
    std::uint64_t logged_kib;
    bool warns;
  };
  for (const Case each :
       {Case{500, 2000, false}, {500, 200, true}, {1, 20'000, false}, {1, 2000, true}}) {
    live(70, [&](LatencyMonitor& monitor) {
      monitor.on_reply(kWrite, milliseconds(400), {}, each.queued);
      view.node_status.storage.logged_bytes += each.logged_kib << 10U;
    });
    EXPECT_EQ(!warning().empty(), each.warns) << each.queued << " " << each.logged_kib;
  }
}

TEST_F(SlowRequests, OrdinaryCommandsCountAndBlockingOnesDoNot) {
  TestClient& client = connect();
  call(client, "BLPOP empty 1");
  advance(seconds(2));
  EXPECT_EQ(replies(client), "nil");
  const LatencyMonitor& monitor = parts.stats.monitor;
  EXPECT_FALSE(monitor.median(kWrite) || monitor.median(kRead));
  holds_requests = true;
  call(client, "SET a 1");
  advance(milliseconds(300));
  release();
  EXPECT_EQ(replies(client), "OK");
  EXPECT_GE(monitor.median(kWrite), milliseconds(300));
}

TEST_F(SlowRequests, NamesTheDisksOnlyIfAMajorityIsSlow) {
  live(70, both(requests(kWrite, 400), syncs(1)), syncs(390));
  connect_peer(2, peer);
  connect_peer(3, fast_peer);
  EXPECT_THAT(warning(), HasSubstr("cause is unknown"));
  parts.presence.peer_lost(NodeId(3));
  EXPECT_THAT(warning(), HasSubstr("a slow disk: a sync takes 393 ms on node 2."));
}

TEST_F(SlowRequests, NamesTheLinksOnlyIfAMajorityIsFar) {
  live(70, requests(kRead, 200));
  connect_peer(2, fast_peer, milliseconds(1));
  connect_peer(3, fast_peer, milliseconds(190));
  EXPECT_THAT(warning(), HasSubstr("cause is unknown"));
  connect_peer(2, fast_peer, milliseconds(180));
  EXPECT_THAT(warning(), HasSubstr("a round trip takes 180 ms to node 2, 190 ms to node 3."));
}

TEST_F(SlowRequests, NamesTheSlowCommandOfAnotherNodesClient) {
  const Activity busy = [&](LatencyMonitor&) { view.running += milliseconds(900); };
  live(70, both(requests(kRead, 200), busy), requests(kWrite, 300, 300));
  EXPECT_THAT(warning(), HasSubstr("processor time: node 1 runs 900 ms a second"));
  connect_peer(2, peer);
  EXPECT_THAT(warning(), HasSubstr("a slow command, which takes 300 ms on node 2."));
}

TEST_F(SlowRequests, NamesColdData) {
  replica::ColdReads& cold = view.node_status.storage.cold_reads;
  live(70, both(requests(kRead, 200), [&](LatencyMonitor&) {
         cold.waits += 2;
         cold.wait_time += milliseconds(380);
       }));
  EXPECT_THAT(warning(), HasSubstr("cold data: reading it from the disk takes 190 ms on node 1."));
  live(70, both(requests(kRead, 200, 150), [&](LatencyMonitor&) { ++cold.page_faults; }));
  EXPECT_THAT(warning(), HasSubstr("cold data: reading it from the disk takes 150 ms on node 1."));
}

TEST_F(SlowRequests, ThrottledNodeDoesNotBlameItsCommands) {
  live(70, both(requests(kRead, 200, 90),
                [&](LatencyMonitor&) { view.runnable += milliseconds(850); }));
  EXPECT_THAT(warning(), HasSubstr("and waits 850 ms for a processor."));
}

}  // namespace
}  // namespace kvcluster::frontend
