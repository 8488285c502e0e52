// Tests with real sockets of when a node confirms a pop, and when it redelivers the element.
#include "kv/machine_fixture.hpp"
#include "server/clients_fixture.hpp"

namespace kvcluster::server {
namespace {

constexpr BytesView kJobReply = "*2\r\n$4\r\njobs\r\n$3\r\njob\r\n";

class PopLedgerTest : public ClientsTest {
 protected:
  PopLedgerTest() {
    auto_reply.reset();
    view.machine = &machine.state;
    view.ring = &ring;
    machine.run({"RPUSH", "jobs", "job"});
    open();
  }

  replica::RequestBatch::Item take_next() {
    const auto next = pending.front();
    pending.erase(pending.begin());
    return next;
  }
  // Applies the next request, and completes it with `outcome`.
  void apply_next(Outcome outcome = Outcome::kReplied) {
    ASSERT_TRUE(run_until([&] { return !pending.empty(); }));
    const auto next = take_next();
    const bool is_write = next.mode == replica::RequestBatch::Mode::kWrite;
    kv::Reply reply = machine.run_encoded(requests.at(next.id), is_write);
    server->complete({.id = next.id,
                      .outcome = outcome,
                      .index = Index(is_write ? machine.index() : 0),
                      .reply = outcome == Outcome::kReplied ? std::move(reply) : kv::Reply::nil()});
  }
  void fail_next(Outcome outcome, const std::string& error = "ERR failed") {
    ASSERT_TRUE(run_until([&] { return !pending.empty(); }));
    server->complete(
        {.id = take_next().id, .outcome = outcome, .index = {}, .reply = kv::Reply::error(error)});
  }
  void run_for(std::chrono::milliseconds time) {
    EXPECT_TRUE(run_until([this, end = view.time + time] { return view.time >= end; }));
  }
  tcp::socket pop() {
    tcp::socket client = connect();
    send(client, "BLPOP jobs 0\r\n");
    apply_next();
    EXPECT_EQ(receive(client, kJobReply.size()), kJobReply);
    return client;
  }
  static void reset(tcp::socket client) {
    client.set_option(asio::socket_base::linger(true, 0));
    client.close();
  }
  // Applies the next settlement, and returns the length of the list.
  std::string jobs_after_settlement() {
    EXPECT_FALSE(machine.state.keyspace().pending_pops().counts().empty());
    apply_next();
    EXPECT_TRUE(machine.state.keyspace().pending_pops().counts().empty());
    return machine.run({"LLEN", "jobs"});
  }
  // A confirmation without a write of the client must follow a read, which reaches a majority.
  void apply_reads() {
    const auto is_read_next = [&] {
      return run_until([&] { return !pending.empty(); }) &&
             pending.front().mode == replica::RequestBatch::Mode::kRead;
    };
    EXPECT_TRUE(is_read_next());
    while (is_read_next()) apply_next();
  }

  kv::Machine machine;
  node::ChangeRing ring{4096};
};

TEST_F(PopLedgerTest, ConfirmationPrecedesNextWriteInOneBatch) {
  tcp::socket client = connect();
  send(client, "BLPOP jobs 0\r\nSET a 1\r\nSET b 1\r\n");
  apply_next();
  ASSERT_TRUE(run_until([&] { return !pending.empty(); }));
  ASSERT_EQ(pending.size(), 3U);
  EXPECT_EQ(pending[0].connection, pending[1].connection);
  EXPECT_EQ(jobs_after_settlement(), "0");
  apply_next();
  EXPECT_EQ(receive(client, kJobReply.size() + 5), Bytes(kJobReply) + "+OK\r\n");
}

TEST_F(PopLedgerTest, WriteDoesNotSucceedAfterFailedConfirmation) {
  auto client = pop();
  send(client, "SET k v\r\n");
  fail_next(Outcome::kRefused);
  apply_next();
  EXPECT_EQ(receive_all(client), "");
  apply_reads();
  EXPECT_EQ(jobs_after_settlement(), "0");
}

TEST_F(PopLedgerTest, RepeatedWriteRepeatsConfirmation) {
  auto client = pop();
  send(client, "SET k v\r\n");
  fail_next(Outcome::kRefused);
  fail_next(Outcome::kRefused);
  EXPECT_EQ(receive(client, 1), "-ERR failed\r\n");
  send(client, "SET k v\r\n");
  EXPECT_EQ(jobs_after_settlement(), "0");
  apply_next();
  EXPECT_EQ(receive(client, 1), "+OK\r\n");
}

TEST_F(PopLedgerTest, SilenceConfirmsAfterDelayAndSettlementIsRepeated) {
  const auto client = pop();
  run_for(std::chrono::milliseconds(80));
  EXPECT_EQ(request_count, 1U);
  for (const Outcome outcome : {Outcome::kUncertain, Outcome::kNoLeader}) {
    apply_reads();
    fail_next(outcome);
  }
  EXPECT_GT(server->pending_replies(), 0U) << "a shutdown must wait for the settlement";
  apply_reads();
  EXPECT_EQ(jobs_after_settlement(), "0");
  EXPECT_EQ(server->pending_replies(), 0U);
}

TEST_F(PopLedgerTest, CloseAfterReplyConfirms) {
  pop().close();
  apply_reads();
  EXPECT_EQ(jobs_after_settlement(), "0");
}

TEST_F(PopLedgerTest, ResetAfterReplyConfirms) {
  reset(pop());
  apply_reads();
  EXPECT_EQ(jobs_after_settlement(), "0");
}

TEST_F(PopLedgerTest, HalfClosedClientReceivesNothing) {
  tcp::socket client = connect();
  send(client, "BLPOP jobs 0\r\n");
  client.shutdown(tcp::socket::shutdown_send);
  run_for(std::chrono::milliseconds(10));
  apply_next();
  EXPECT_EQ(receive_all(client), "");
  EXPECT_EQ(jobs_after_settlement(), "1");
}

TEST_F(PopLedgerTest, UnreadCloseBeforeReplyRedelivers) {
  tcp::socket client = connect();
  send(client, "BLPOP jobs 0\r\n");
  ASSERT_TRUE(run_until([&] { return !pending.empty(); }));
  client.close();
  apply_next();
  EXPECT_EQ(jobs_after_settlement(), "1");
}

TEST_F(PopLedgerTest, UnwrittenReplyStaysPendingAndDelaysNextWrite) {
  machine.run({"LSET", "jobs", "0", Bytes(20U << 20U, 'j')});
  tcp::socket client = connect();
  send(client, "BLPOP jobs 0\r\n");
  apply_next();
  send(client, "SET k v\r\n");
  view.time += std::chrono::hours(1);
  run_for(std::chrono::milliseconds(100));
  EXPECT_EQ(request_count, 1U);
  reset(std::move(client));
  EXPECT_EQ(jobs_after_settlement(), "1");
}

TEST_F(PopLedgerTest, UnknownOutcomeRedelivers) {
  tcp::socket client = connect();
  send(client, "BLPOP jobs 0\r\n");
  apply_next(Outcome::kUncertain);
  apply_next();  // the read with which the node catches up
  EXPECT_EQ(jobs_after_settlement(), "1");
}

TEST_F(PopLedgerTest, LateCompletionOfReturnedPopIsNotSent) {
  tcp::socket client = connect();
  send(client, "BLPOP jobs 0\r\n");
  ASSERT_TRUE(run_until([&] { return !pending.empty(); }));
  const std::uint64_t id = take_next().id;
  kv::Reply reply = machine.run_encoded(requests.at(id), true);  // as if by a snapshot
  const Index index(machine.index());
  apply_next();  // the read with which the node catches up
  EXPECT_EQ(jobs_after_settlement(), "1");
  server->complete({.id = id, .index = index, .reply = std::move(reply)});
  EXPECT_EQ(receive_all(client), "");
}

TEST_F(PopLedgerTest, RefusalOfAnotherClientDoesNotRedeliver) {
  const auto client = pop();
  tcp::socket other = connect();
  send(other, "SET k v\r\n");
  fail_next(Outcome::kRefused, "OOM the quota is used up");
  apply_reads();
  EXPECT_EQ(jobs_after_settlement(), "0");
}

TEST_F(PopLedgerTest, StoppingNodeServesWorkerUntilItsPopIsSettled) {
  auto client = pop();
  auto other = connect_and_ping();
  EXPECT_TRUE(server->stop_reading());
  machine.run({"RPUSH", "more", "job"});
  send(other, "BLPOP more 0\r\n");
  apply_next();  // the probe
  EXPECT_EQ(receive_all(other), "") << "a stopping node starts no pop";
  send(client, "PING\r\n");
  EXPECT_EQ(receive(client, 7), "+PONG\r\n");
  apply_reads();
  EXPECT_EQ(jobs_after_settlement(), "0");
  EXPECT_FALSE(server->stop_reading());
}

}  // namespace
}  // namespace kvcluster::server
