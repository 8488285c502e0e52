// Tests for blocking commands that involve several connections or the event loop.
#include "frontend/clients_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::StartsWith;

using BlockedClients = ClientsTest;

TEST_F(BlockedClients, HugeTimeoutNeverExpires) {
  TestClient& client = connect();
  EXPECT_EQ(call(client, "BLPOP k 10000000000"), "");
  advance(seconds(1));
  call("RPUSH k x");
  EXPECT_EQ(replies(client), "[k x]");
}

TEST_F(BlockedClients, KeyMayBeRepeatedAndBelongsToOneDatabase) {
  TestClient& other = connect_with("SELECT 1; BLPOP k 0");
  TestClient& client = connect_with("BLPOP k k 0");
  call("RPUSH k x y");
  EXPECT_EQ(replies(client), "[k x]");
  EXPECT_EQ(replies(other), "");
}

TEST_F(BlockedClients, WrongTypeIsReportedAlthoughAnotherKeyHasElements) {
  EXPECT_THAT(call(connect_with("SET s v; RPUSH k x"), "BLPOP s k 0"), StartsWith("-WRONGTYPE"));
}

TEST_F(BlockedClients, UnblockEndsTheWaitOnce) {
  TestClient& client = connect_with("BLPOP k 0");
  EXPECT_THAT(call("CLIENT UNBLOCK 1; CLIENT UNBLOCK 1 ERROR"), StartsWith("1 "));
  EXPECT_EQ(call(client, "BLPOP k 0"), "nil");
  EXPECT_EQ(call("CLIENT UNBLOCK 1 ERROR"), "1");
  EXPECT_THAT(call(client, "BLPOP k 0"), StartsWith("-UNBLOCKED"));
  EXPECT_EQ(call("CLIENT UNBLOCK 1; CLIENT KILL ID 1"), "1 1");
  EXPECT_FALSE(client.is_open);
}

TEST_F(BlockedClients, TimeoutDoesNotReplaceTheErrorOfAnUnblockInFlight) {
  TestClient& client = connect();
  TestClient& admin = connect();
  holds_requests = true;
  EXPECT_EQ(call(client, "BLPOP k 1"), "");
  EXPECT_EQ(call(admin, "CLIENT UNBLOCK 1 ERROR"), "1");
  advance(seconds(1));
  release();
  EXPECT_THAT(replies(client), StartsWith("-UNBLOCKED"));
}

TEST_F(BlockedClients, GroupReadWakesWhenAnEntryCanBeClaimed) {
  call("XADD s 1-1 f v; XGROUP CREATE s g 0; XREADGROUP GROUP g first STREAMS s >");
  TestClient& client = connect_with("XREADGROUP GROUP g second BLOCK 9000 CLAIM 500 STREAMS s >");
  const Index applied = state.applied();
  advance(milliseconds(499));
  EXPECT_EQ(state.applied(), applied);
  advance(milliseconds(1));
  EXPECT_EQ(replies(client), "[[s [[1-1 [f v] 500 1]]]]");
}

TEST_F(BlockedClients, MalformedStreamPositionsAreAnError) {
  holds_requests = true;
  for (const kv::Reply& item : {kv::Reply::ok(), kv::Reply::integer(1)}) {
    TestClient& client = connect_with("XREAD BLOCK 0 STREAMS s $");
    complete(Outcome::kReplied, kv::Reply::array({item}));
    EXPECT_EQ(replies(client), "-ERR malformed internal reply");
  }
}

TEST_F(BlockedClients, WaitSurvivesAMomentWithoutState) {
  holds_requests = true;
  TestClient& client = connect_with("BLPOP k 0");
  view.machine = nullptr;
  release();
  clients.notify({.all_keys = true});
  view.machine = &state;
  call("RPUSH k x");
  EXPECT_EQ(replies(client), "[k x]");
}

TEST_F(BlockedClients, UnsentElementReturnsToItsList) {
  TestClient& client = connect_with("BLPOP k 0");
  client.reads = false;
  call("RPUSH k x");
  view.ring = nullptr;  // the state awaits a repair
  disconnect(client);
  EXPECT_EQ(call("LRANGE k 0 -1"), "[]");
  view.ring = &ring;
  advance(PopLedger::kConfirmDelay);
  EXPECT_EQ(call("LRANGE k 0 -1"), "[x]");
}

class PopBehindAWrite : public ClientsTest {
 protected:
  // Applies the pop, while the write before it has no outcome.
  PopBehindAWrite() {
    holds_requests = true;
    call(client, "SET a 1; BLPOP k 0");
    const Request set = held.at(0);
    held.pop_front();
    release();
    holds_requests = true;
    EXPECT_EQ(replies(client), "");
    held.push_back(set);
  }
  std::string remaining_elements() {
    release();
    advance(seconds(1));
    return call("LRANGE k 0 -1");
  }

  TestClient& client = connect_with("RPUSH k x");
};

TEST_F(PopBehindAWrite, IsSentAfterTheWrite) {
  EXPECT_EQ(remaining_elements(), "[]");
  EXPECT_EQ(replies(client), "OK [k x]");
}

TEST_F(PopBehindAWrite, IsReturnedIfTheWriteIsUncertain) {
  complete(Outcome::kUncertain);
  EXPECT_EQ(remaining_elements(), "[x]");
  EXPECT_EQ(replies(client), "");
}

TEST_F(PopBehindAWrite, IsReturnedIfTheConnectionCloses) {
  disconnect(client);
  EXPECT_EQ(remaining_elements(), "[x]");
}

TEST_F(BlockedClients, StoppingNodeTellsOnlyItsOwnClientsToRetry) {
  TestClient& leaving = connect_with("KV.UNWATCH; BLPOP k 0");
  std::ignore = clients.on_end_of_input(leaving.id);
  EXPECT_EQ(replies(leaving), "");
  TestClient& own = connect_with("KV.UNWATCH; BLPOP k 0");
  TestClient& stock = connect_with("BLPOP k 0");
  EXPECT_FALSE(clients.stop_reading());
  EXPECT_THAT(replies(own), StartsWith("-LOADING this node is stopping"));
  EXPECT_EQ(replies(stock), "");
  EXPECT_FALSE(stock.is_open);
}

TEST_F(BlockedClients, PopDelaysAShutdownOnlyBriefly) {
  call("RPUSH k x");
  holds_requests = true;
  connect_with("BLPOP k 0");
  EXPECT_TRUE(clients.stop_reading());
  advance(seconds(2));
  EXPECT_FALSE(clients.stop_reading());
}

TEST_F(BlockedClients, SatisfiedWaitRepliesAfterAHalfClose) {
  holds_requests = true;
  TestClient& client = connect_with("WAIT 0 0");
  EXPECT_TRUE(clients.on_end_of_input(client.id));
  release();
  EXPECT_EQ(replies(client), "0");
}

TEST_F(BlockedClients, WaitOutlastsAChangeOfPermissions) {
  call("ACL SETUSER bob on nopass +@all");
  TestClient& client = connect_with("AUTH bob x; WAIT 1 500");
  call("ACL SETUSER bob -get");
  holds_requests = true;
  advance(milliseconds(500));
  EXPECT_EQ(replies(client), "");
  release();
  EXPECT_EQ(replies(client), "0");
}

TEST_F(BlockedClients, WaitTimesOutWhileItsReadIsInFlight) {
  holds_requests = true;
  TestClient& client = connect_with("WAIT 1 500");
  advance(milliseconds(500));
  EXPECT_EQ(held.size(), 1U);
  release();
  EXPECT_EQ(replies(client), "0");
}

TEST_F(BlockedClients, ManyPopsAreSettledInSeveralEntries) {
  replica::RequestBatch batch;
  PopLedger ledger(view, batch);
  for (std::uint64_t i = 0; i <= kv::kMaxSettledPops; ++i) {
    ASSERT_TRUE(ledger.add(Index(10 + i)));
    ledger.settle({Index(10 + i)});
  }
  for (const std::int64_t result : {0, INT32_MAX}) {  // of the read, and of the first settlement
    ledger.poll(view.time);
    ledger.complete(
        {.id = batch.items().back().id, .index = {}, .reply = kv::Reply::integer(result)});
  }
  EXPECT_EQ(ledger.size(), 1U);
}

TEST_F(BlockedClients, LatePopIsAnOrphanOnlyIfItCanBeReturned) {
  replica::RequestBatch batch;
  PopLedger ledger(view, batch);
  ledger.poll(view.time);
  ledger.poll(view.time + seconds(1));
  const Index pop = state.applied();
  EXPECT_FALSE(ledger.add(pop));
  EXPECT_EQ(call("CONFIG SET redeliver-pops no"), "OK");
  EXPECT_TRUE(ledger.add(pop));
  view.machine = nullptr;
  EXPECT_FALSE(ledger.is_pending(pop));
}

TEST_F(BlockedClients, TurnsAreRememberedForALimitedNumberOfKeys) {
  PopTurns turns;
  for (int i = 0; i <= 10'000; ++i) turns.record({.key = std::to_string(i), .node = NodeId(2)});
  EXPECT_EQ(turns.reserve({0, "0", {}}, NodeId(1), view.time), 0U);
  EXPECT_EQ(turns.reserve({0, "10000", {}}, NodeId(1), view.time), 1U);
}

}  // namespace
}  // namespace kvcluster::frontend
