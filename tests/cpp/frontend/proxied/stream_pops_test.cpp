// What an outage does to the unconfirmed pop of a stream.
#include "frontend/proxied/proxied_fixture.hpp"

namespace kvcluster::frontend {
namespace {

// The worker has just received a job.
class StreamPop : public ProxiedTest {
 protected:
  static constexpr Duration kWait = replica::ServiceState::kRedeliveryWait;

  StreamPop() { EXPECT_EQ(call(worker, "RPUSH jobs x; BLPOP jobs 0"), "1 [jobs x]"); }

  void be_away() {
    view.time += std::chrono::seconds(3);
    view.service_state.on_long_absence(view.time, std::chrono::seconds(3));
    view.service_state.check(view.time);
    run();
  }
  void fail_record(Outcome outcome, const kv::Reply& reply = {}) {
    holds_requests = true;
    lose(recorder, "SET done 1");
    while (!held.empty()) complete(outcome, reply);
    release();
  }
  // Ends the wait for a move, and lets the stream resume on the same node.
  std::string jobs_after_resuming(Duration wait) {
    advance(wait);
    EXPECT_EQ(replies(worker), "");
    expect_end(worker, FrameKind::kMoveOrEnd);
    ++epoch;
    attach(worker);
    EXPECT_EQ(replies(worker), "");
    advance(kWait);
    EXPECT_EQ(clients.parts().pops.size(), 0U);
    return call("LRANGE jobs 0 -1");
  }

  Proxied& worker = open();
  Proxied& recorder = open();
};

TEST_F(StreamPop, IsConfirmedIfItsStreamResumesAfterALongAbsence) {
  be_away();
  EXPECT_EQ(jobs_after_resuming(kWait - std::chrono::seconds(1)), "[]");
}

TEST_F(StreamPop, IsReturnedIfItsStreamDoesNotResumeInTime) {
  be_away();
  EXPECT_EQ(jobs_after_resuming(kWait), "[x]");
}

TEST_F(StreamPop, IsConfirmedIfAMoveHidesAnUnknownOutcome) {
  fail_record(Outcome::kUncertain);
  EXPECT_EQ(jobs_after_resuming(std::chrono::seconds(1)), "[]");
}

TEST_F(StreamPop, IsReturnedAtOnceIfTheProxyMayPassAnErrorOn) {
  view.node_status.phase = node::Phase::kFenced;
  run();
  view.node_status.phase = node::Phase::kServing;
  fail_record(Outcome::kNoLeader);
  EXPECT_EQ(jobs_after_resuming(std::chrono::seconds(1)), "[x]");
}

TEST_F(StreamPop, IsNotReturnedIfAFenceRefusesAWrite) {
  fail_record(Outcome::kRefused, kv::Reply::error("TRYAGAIN the proxy has left this node."));
  advance(kWait);
  EXPECT_TRUE(worker.socket->is_open);
  EXPECT_EQ(call("LLEN jobs"), "0");
}

}  // namespace
}  // namespace kvcluster::frontend
