// What an outage or an absence does to connections and to their unconfirmed pops.
#include <fmt/format.h>

#include <algorithm>

#include "frontend/clients_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class Outage : public ClientsTest {
 protected:
  // These two pass three seconds, in which the node does not run.
  void pause() {
    view.time += seconds(3);
    view.service_state.check(view.time);
  }
  void be_away() {
    pause();
    view.service_state.on_long_absence(view.time, seconds(3));
    view.service_state.check(view.time);
  }
  // Leaves the command in the socket.
  static void send(TestClient& client, BytesView command) {
    client.input.append(command).push_back('\n');
    client.is_input_due = true;
  }
  [[nodiscard]] bool has_reported_a_drop() const {
    return std::ranges::any_of(log, [](BytesView line) { return line.starts_with("dropped"); });
  }
};

TEST_F(Outage, UnreadInputRunsUnlessItsClientHasHungUp) {
  TestClient& gone = connect();
  TestClient& waiting = connect();
  send(gone, "APPEND k a");
  send(waiting, "APPEND k b");
  gone.has_hung_up = true;
  pause();
  EXPECT_EQ(call("GET k"), "b");
  EXPECT_TRUE(waiting.is_open);
  EXPECT_TRUE(has_reported_a_drop());
}

TEST_F(Outage, RetransmittedInputWaitsForItsHangUp) {
  TestClient& gone = connect();
  TestClient& waiting = connect();
  gone.round_trip = waiting.round_trip = milliseconds(20);
  pause();
  run();
  send(gone, "APPEND k a");
  send(waiting, "APPEND k b");
  run();
  advance(milliseconds(20));
  EXPECT_EQ(call("GET k"), "nil");
  gone.has_hung_up = true;
  advance(milliseconds(30));
  EXPECT_EQ(call("GET k"), "b");
  EXPECT_TRUE(has_reported_a_drop());
  EXPECT_EQ(call(waiting, "APPEND k c"), "1 2") << "only the first input waits";
}

TEST_F(Outage, WaitForTheHangUpBeginsOnceTheWriteIsComplete) {
  TestClient& gone = connect();
  gone.round_trip = milliseconds(1);
  pause();
  gone.input = "APPEND k ";
  gone.is_input_due = true;
  run();
  advance(milliseconds(100));
  send(gone, "a");
  run();
  gone.has_hung_up = true;
  advance(milliseconds(20));
  EXPECT_EQ(call("GET k"), "nil");
}

TEST_F(Outage, WriteAfterAnAnsweredReadDoesNotWait) {
  TestClient& client = connect();
  client.round_trip = milliseconds(20);
  pause();
  EXPECT_EQ(call(client, "GET k"), "nil");
  EXPECT_EQ(call(client, "SET k v"), "OK");
}

TEST_F(Outage, WriteDoesNotWaitAfterTheFailureOfAnotherNode) {
  TestClient& client = connect();
  client.round_trip = milliseconds(20);
  view.service_state = replica::ServiceState({}, view.time);
  view.service_state.on_majority_heard(view.time);
  advance(milliseconds(100));
  call(client, "PING");
  view.has_contact = false;
  for (int i = 0; i < 10; ++i) {
    advance(milliseconds(100));
    view.service_state.on_majority_heard(view.time);
    view.service_state.check(view.time);
  }
  view.has_contact = true;
  ASSERT_TRUE(view.service().is_overdue(view.time - seconds(1)));
  EXPECT_EQ(call(client, "SET k v"), "OK");
}

TEST_F(Outage, InputWaitsAtMost200MsAndOnlyWhileItMayBeARetransmission) {
  view.service_state = replica::ServiceState({}, view.time);
  TestClient& distant = connect();
  TestClient& idle = connect();
  distant.round_trip = idle.round_trip = seconds(1);
  pause();
  run();
  send(distant, "SET k a");
  run();
  advance(milliseconds(200));
  EXPECT_EQ(call("GET k"), "a");
  for (int i = 0; i < 90; ++i) {
    advance(milliseconds(100));
    static_cast<void>(view.service());  // records the contact
    view.service_state.check(view.time);
  }
  EXPECT_EQ(call(idle, "SET k b"), "OK");
}

TEST_F(Outage, HangUpInTheAcceptQueueCountsOnlyIfItIsOld) {
  pause();
  advance(milliseconds(100));
  send(accept_queued(seconds(2), /*has_hung_up=*/true), "APPEND k a");
  send(accept_queued(seconds(2), /*has_hung_up=*/false), "APPEND k b");
  send(accept_queued(milliseconds(50), /*has_hung_up=*/true), "APPEND k c");
  EXPECT_EQ(call("GET k"), "bc");
  EXPECT_TRUE(has_reported_a_drop());
}

// The input behind the blocked command has been read, but is not parsed yet.
TEST_F(Outage, ThrottledInputIsDroppedOnlyInAnOutage) {
  view.service_state = replica::ServiceState({}, view.time);
  for (const bool has_outage : {false, true}) {
    TestClient& client = connect_with("DEL k; WAIT 9 1000; SET k v");
    view.has_contact = !has_outage;
    for (int i = 0; i < 9; ++i) {
      advance(milliseconds(100));
      view.service_state.check(view.time);
    }
    client.has_hung_up = true;
    advance(milliseconds(200));
    EXPECT_EQ(call("GET k"), has_outage ? "nil" : "v");
  }
}

TEST_F(Outage, WriteCountsAtMostTwoSecondsOfThrottling) {
  for (const int wait_ms : {1000, 5000}) {
    connect_with(fmt::format("DEL k; WAIT 9 {}; SET k v", wait_ms));
    holds_requests = true;
    advance(milliseconds(wait_ms));
    release_one();  // the last poll of WAIT
    run();
    ASSERT_TRUE(held.size() == 1 && held.front().is_write);
    EXPECT_EQ(view.time - held.front().throttled_since, milliseconds(std::min(wait_ms, 2000)));
    release();
  }
}

// As with `producer | nc -N`, whose output may pause in the middle of a command.
TEST_F(Outage, ClientThatHasOutlastedAnOutageMayHangUp) {
  view.service_state = replica::ServiceState({}, view.time);
  TestClient& client = connect();
  client.input = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1";
  client.is_input_due = true;
  for (int i = 0; i < 40; ++i) {
    view.has_contact = i >= 9;
    advance(milliseconds(100));
    view.service_state.check(view.time);
  }
  send(client, "\r\nv\r");
  client.has_hung_up = true;
  advance(milliseconds(200));
  EXPECT_EQ(call("GET k"), "v");
}

TEST_F(Outage, IdleConnectionInTheAcceptQueueIsClosedAfterALongAbsence) {
  be_away();
  run();
  const TestClient& client = accept_queued(seconds(2), /*has_hung_up=*/false);
  run();
  EXPECT_FALSE(client.is_open);
}

TEST_F(Outage, SubscriberIsClosedAfterFiveSecondsWithoutALeader) {
  const TestClient& subscriber = connect_with("SUBSCRIBE c");
  view.set_leader(0);
  advance(milliseconds(4900));
  EXPECT_TRUE(subscriber.is_open);
  advance(milliseconds(100));
  EXPECT_FALSE(subscriber.is_open);
}

TEST_F(Outage, ClosingIdleConnectionsReportsNoDrop) {
  connect_with("SET k v").has_hung_up = true;
  connect_with("SET k v");
  be_away();
  accept_queued(seconds(2), /*has_hung_up=*/true);
  run();
  EXPECT_EQ(std::ranges::count_if(all_clients, &TestClient::is_open), 0);
  EXPECT_FALSE(has_reported_a_drop());
}

TEST_F(Outage, LongAbsenceClosesOldConnectionsWithoutRunningTheirInput) {
  TestClient& idle = connect();
  send(connect_with("KV.UNWATCH"), "APPEND k a");
  send(connect(), "APPEND k b");
  be_away();
  advance(milliseconds(100));
  send(accept_queued(seconds(2), /*has_hung_up=*/false), "APPEND k c");
  send(accept_queued(milliseconds(50), /*has_hung_up=*/false), "APPEND k d");
  EXPECT_EQ(call("GET k"), "d");
  EXPECT_FALSE(idle.is_open);
  EXPECT_EQ(std::ranges::count_if(all_clients, &TestClient::is_open), 1);
  EXPECT_TRUE(has_reported_a_drop());
}

// A client that does not read, or that has vanished, keeps its socket open.
TEST_F(Outage, LongAbsenceAbandonsPendingWritesAtOnce) {
  holds_requests = true;
  TestClient& client = connect_with("SET k v");
  client.reads = false;
  be_away();
  run();
  EXPECT_EQ(clients.client_wait(client.id), replica::ClientWait::kHungUp);
  client.reads = true;
  complete(Outcome::kNoLeader);
  EXPECT_EQ(replies(client), "");
  EXPECT_FALSE(client.is_open);
  EXPECT_TRUE(has_reported_a_drop());
}

TEST_F(Outage, LongAbsenceAnswersCommittedWritesUpToTheFirstFailure) {
  holds_requests = true;
  TestClient& client = connect_with("INCR k; GET k; INCR k; INCR k; GET k");
  be_away();
  EXPECT_EQ(call(client, "ECHO unread"), "");
  advance(milliseconds(1));
  EXPECT_EQ(call("ECHO new"), "new");
  view.service_state.on_long_absence(view.time, seconds(3));  // as a new leader reports it again
  run();
  for (int i = 0; i < 3; ++i) release_one();
  EXPECT_EQ(replies(client), "1 1 2");
  EXPECT_TRUE(client.is_open);
  complete(Outcome::kNoLeader);
  EXPECT_EQ(replies(client), "");
  EXPECT_FALSE(client.is_open);
}

TEST_F(Outage, WaitForRepliesAfterALongAbsenceIsBounded) {
  holds_requests = true;
  TestClient& client = connect_with("INCR k");
  be_away();
  run();
  advance(milliseconds(1900));
  EXPECT_TRUE(client.is_open);
  advance(milliseconds(100));
  EXPECT_EQ(replies(client), "");
  EXPECT_FALSE(client.is_open);
}

TEST_F(Outage, LongAbsenceReturnsABlockingPopButAnswersAMove) {
  call("RPUSH jobs x y z");
  holds_requests = true;
  TestClient& popper = connect_with("INCR k; BLPOP jobs 0");
  TestClient& mover = connect_with("BLMOVE jobs mine RIGHT LEFT 0");
  be_away();
  release();
  EXPECT_EQ(replies(popper), "1");
  EXPECT_EQ(replies(mover), "z");
  EXPECT_FALSE(popper.is_open || mover.is_open);
  advance(PopLedger::kConfirmDelay);
  EXPECT_EQ(call("LRANGE jobs 0 -1"), "[x y]");
}

TEST_F(Outage, ListenerOutlastsALongAbsenceUntilItsFirstWrite) {
  for (const char* listen : {"SUBSCRIBE c", "KV.WATCH p", "CLIENT TRACKING ON"}) {
    TestClient& listener = connect_with(std::string("HELLO 3; ") + listen);
    TestClient& writer = connect_with(std::string("HELLO 3; SET k v; ") + listen);
    be_away();
    advance(milliseconds(1));
    EXPECT_FALSE(writer.is_open) << listen;
    EXPECT_THAT(call(listener, "GET k"), ::testing::EndsWith("v")) << listen;
    call(listener, "MULTI; SET k old; EXEC");
    EXPECT_FALSE(listener.is_open) << listen;
    EXPECT_EQ(call("GET k"), "v") << listen;
  }
  EXPECT_TRUE(has_reported_a_drop());
}

TEST_F(Outage, CacheIsEmptiedBeforeTheLastRepliesOfItsConnection) {
  TestClient& client = connect_with("HELLO 3; CLIENT TRACKING ON; SET k v; GET k");
  holds_requests = true;
  call(client, "EXISTS other");
  be_away();
  release();
  EXPECT_EQ(replies(client), "[invalidate nil] 0");
}

TEST_F(Outage, PopThatOutlastsTheGraceOfAStoppingNodeIsReturned) {
  call("RPUSH jobs x");
  holds_requests = true;
  TestClient& worker = connect_with("BLPOP jobs 0");
  EXPECT_TRUE(clients.stop_reading());
  advance(seconds(2));
  EXPECT_FALSE(clients.stop_reading());
  release();
  advance(PopLedger::kConfirmDelay);
  EXPECT_EQ(replies(worker), "");
  EXPECT_EQ(call("LRANGE jobs 0 -1"), "[x]");
}

TEST_F(Outage, StoppingNodeThatWasPausedReturnsTheJobThatItHasDelivered) {
  call("RPUSH jobs x");
  TestClient& worker = connect();
  EXPECT_EQ(call(worker, "BLPOP jobs 0"), "[jobs x]");
  EXPECT_TRUE(clients.stop_reading());
  view.time += seconds(3);
  EXPECT_FALSE(clients.stop_reading());
  advance(PopLedger::kConfirmDelay);
  EXPECT_EQ(call("LRANGE jobs 0 -1"), "[x]");
}

// The worker has just received a job, and the requests of the node are held.
class UnconfirmedPop : public Outage {
 protected:
  UnconfirmedPop() {
    EXPECT_EQ(call(worker, "RPUSH jobs x; BLPOP jobs 0"), "1 [jobs x]");
    holds_requests = true;
  }

  // Runs for a second in which every request fails. The leader is not suspected.
  void lose_majority() {
    view.has_contact = false;
    for (int i = 0; i < 10; ++i) {
      advance(milliseconds(100));
      view.service_state.check(view.time);
      while (!held.empty()) complete(Outcome::kNoLeader);
    }
  }
  std::string jobs_after_recovery() {
    view.node_status.phase = node::Phase::kServing;
    view.set_leader(1);
    view.has_contact = true;
    release();
    for (int i = 0; i < 3; ++i) advance(PopLedger::kConfirmDelay);
    EXPECT_EQ(clients.parts().pops.size(), 0U);
    return call("LRANGE jobs 0 -1");
  }
  [[nodiscard]] bool holds_write() const { return std::ranges::any_of(held, &Request::is_write); }

  TestClient& worker = connect();
};

TEST_F(UnconfirmedPop, IsConfirmedAfterAnOutageThatFailedNoClient) {
  lose_majority();
  EXPECT_EQ(jobs_after_recovery(), "[]");
  EXPECT_EQ(call(worker, "SET done 1"), "OK");
}

TEST_F(UnconfirmedPop, IsReturnedIfTheNodeCannotServe) {
  view.set_leader(0);
  lose_majority();
  advance(options.leader_wait);
  EXPECT_FALSE(worker.is_open);
  EXPECT_EQ(jobs_after_recovery(), "[x]");
}

TEST_F(UnconfirmedPop, IsReturnedIfTheWorkerLeftBeforeTheNodeGaveUp) {
  lose_majority();
  disconnect(worker);
  view.node_status.phase = node::Phase::kFenced;
  run();
  EXPECT_EQ(jobs_after_recovery(), "[x]");
}

TEST_F(UnconfirmedPop, IsReturnedAfterALongAbsence) {
  be_away();
  run();
  EXPECT_FALSE(worker.is_open);
  EXPECT_EQ(jobs_after_recovery(), "[x]");
}

// A short request timeout can end before the node notices its outage.
TEST_F(UnconfirmedPop, IsReturnedIfARequestOfAnotherConnectionFails) {
  for (const Outcome outcome :
       {Outcome::kNoLeader, Outcome::kUncertain, Outcome::kNotLeader, Outcome::kRefused}) {
    TestClient& popper = outcome == Outcome::kNoLeader ? worker : connect_with("BLPOP jobs 0");
    holds_requests = true;
    connect_with("SET done 1");
    complete(outcome,
             outcome == Outcome::kRefused ? kv::Reply::error("TRYAGAIN timed out") : kv::Reply());
    EXPECT_EQ(jobs_after_recovery(), "[x]");
    EXPECT_FALSE(popper.is_open);
  }
}

TEST_F(UnconfirmedPop, IsNotReturnedIfTheQuotaRefusesAWrite) {
  lose_majority();
  connect_with("RPUSH jobs y");
  while (!held.empty()) complete(Outcome::kRefused, kv::Reply::error("OOM the quota is used up"));
  EXPECT_EQ(jobs_after_recovery(), "[]");
  EXPECT_TRUE(worker.is_open);
}

TEST_F(UnconfirmedPop, IsNotReturnedIfTheWriteOfAnotherClientIsDropped) {
  lose_majority();
  connect_with("SET k v").has_hung_up = true;
  while (!held.empty()) complete(Outcome::kNoLeader);
  EXPECT_EQ(jobs_after_recovery(), "[]");
  EXPECT_TRUE(worker.is_open);
}

TEST_F(UnconfirmedPop, IsNotReturnedIfAStoppingNodeDropsTheWriteOfAnotherClient) {
  lose_majority();
  connect_with("SET k v").has_hung_up = true;
  view.node_status.phase = node::Phase::kTransferring;
  while (!held.empty()) complete(Outcome::kNoLeader);
  EXPECT_EQ(jobs_after_recovery(), "[]");
}

TEST_F(UnconfirmedPop, IsNotReturnedIfAClientThatChoosesItsNodeFails) {
  lose_majority();
  connect_with("KV.UNWATCH; SET k v");
  while (!held.empty()) complete(Outcome::kNoLeader);
  EXPECT_EQ(jobs_after_recovery(), "[]");
}

TEST_F(UnconfirmedPop, IsNotReturnedBecauseTheNodeStops) {
  view.set_leader(0);
  view.node_status.phase = node::Phase::kTransferring;
  advance(options.leader_wait);
  EXPECT_EQ(jobs_after_recovery(), "[]");
}

TEST_F(UnconfirmedPop, NoWriteSucceedsAfterItsReturn) {
  EXPECT_EQ(call(worker, "KV.UNWATCH; SET done 1"), "0");
  view.node_status.phase = node::Phase::kFenced;
  run();
  complete(Outcome::kNoLeader);  // the confirmation that precedes the write
  std::ranges::reverse(held);    // the write follows the return
  EXPECT_EQ(jobs_after_recovery(), "[x]");
  EXPECT_THAT(call(worker, "SET later 1"), ::testing::MatchesRegex("-UNCERTAIN[^\n]*"));
  EXPECT_FALSE(worker.is_open);
  EXPECT_EQ(call("EXISTS later"), "0");
}

TEST_F(UnconfirmedPop, NextWriteRepeatsAFailedConfirmation) {
  call(worker, "SET done 1");
  while (!held.empty()) complete(Outcome::kRefused, kv::Reply::error("OOM"));
  release();
  EXPECT_EQ(call(worker, "SET done 1"), "-OOM OK");
  be_away();
  EXPECT_EQ(jobs_after_recovery(), "[]");
}

TEST_F(UnconfirmedPop, NextWriteConfirmsItAlsoAfterRedeliveryIsTurnedOff) {
  release();
  EXPECT_EQ(call("CONFIG SET redeliver-pops no"), "OK");
  EXPECT_EQ(call(worker, "SET done 1"), "OK");
  EXPECT_TRUE(state.keyspace().pending_pops().counts().empty());
}

TEST_F(UnconfirmedPop, TimedConfirmationWaitsForARead) {
  advance(PopLedger::kConfirmDelay);
  advance(seconds(1));
  EXPECT_FALSE(holds_write());
  complete(Outcome::kReplied, kv::Reply::integer(0));
  run();
  EXPECT_TRUE(holds_write());

  complete(Outcome::kNoLeader);
  advance(PopLedger::kConfirmDelay);
  EXPECT_EQ(held.size(), 1U);
  EXPECT_FALSE(holds_write());
}

TEST_F(UnconfirmedPop, ReadUnderALeaseConfirmsNothing) {
  view.has_contact = false;
  release();
  const Index applied = state.applied();
  for (int i = 0; i < 3; ++i) advance(PopLedger::kConfirmDelay);
  EXPECT_EQ(state.applied(), applied);
  EXPECT_EQ(jobs_after_recovery(), "[]");
}

}  // namespace
}  // namespace kvcluster::frontend
