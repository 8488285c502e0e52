// Which pending pops a ledger takes for orphans, and which requests it sends.
#include "frontend/request/pop_ledger.hpp"

#include "frontend/clients_fixture.hpp"

namespace kvcluster::frontend {
namespace {

// The fixture's clients only create pending pops. The ledger under test knows nothing of them.
class Ledger : public ClientsTest {
 protected:
  Index pop() {
    connect_with("RPUSH jobs x; BLPOP jobs 0");
    return state.applied();
  }
  void poll(int times = 1) {
    for (int i = 0; i < times; ++i) ledger.poll(now += PopLedger::kConfirmDelay);
  }
  // Completes the only request of the ledger.
  void answer(std::uint64_t result) {
    ASSERT_EQ(batch.items().size(), 1U);
    const std::uint64_t id = batch.items().back().id;
    batch.clear();
    ledger.complete(
        {.id = id, .index = {}, .reply = kv::Reply::integer(static_cast<std::int64_t>(result))});
  }
  void return_pop(Index index) {
    ASSERT_TRUE(ledger.add(index));
    ledger.settle({index, /*is_returned=*/true});
  }

  replica::RequestBatch batch;
  PopLedger ledger{view, batch};
  Instant now = view.time;
};

TEST_F(Ledger, PopsFromBeforeARestartAreReturnedTogether) {
  const Index first = pop();
  poll(3);
  EXPECT_FALSE(ledger.is_returned(first));
  const Index second = pop();  // as a node that catches up applies it
  answer(second.value());
  poll();
  EXPECT_TRUE(ledger.is_returned(first));
  EXPECT_TRUE(ledger.is_returned(second));
}

TEST_F(Ledger, OrphanIsReturnedAfterAnotherSettlement) {
  const Index orphan = pop();
  return_pop(pop());
  poll();
  answer(1);
  poll();
  answer(state.applied().value());
  poll();
  EXPECT_TRUE(ledger.is_returned(orphan));
}

TEST_F(Ledger, PopThatWasJustAppliedIsNoOrphan) {
  poll();
  pop();
  poll();
  EXPECT_TRUE(batch.empty());
}

// A follower gets the leader's reply before it applies the settlement.
TEST_F(Ledger, SettledPopIsNoOrphan) {
  return_pop(pop());
  poll();
  answer(1);
  poll(2);
  EXPECT_TRUE(batch.empty());
}

TEST_F(Ledger, ReturnIsNotReplacedByAConfirmation) {
  const Index index = pop();
  return_pop(index);
  ledger.settle({index});
  EXPECT_TRUE(ledger.is_returned(index));
}

TEST_F(Ledger, PopThatIsNoLongerPendingIsForgotten) {
  ASSERT_TRUE(ledger.add(state.applied()));
  poll();
  EXPECT_EQ(ledger.size(), 0U);
}

TEST_F(Ledger, CompletionOfAConfirmationDoesNotCompleteASettlement) {
  const Index confirmed = pop();
  const Index returned = pop();
  ASSERT_TRUE(ledger.add(confirmed));
  return_pop(returned);
  poll();
  ledger.confirm_before_last_request(confirmed);
  ledger.complete({.id = batch.items().front().id, .index = {}, .reply = kv::Reply::integer(1)});
  EXPECT_FALSE(ledger.is_pending(confirmed));
  EXPECT_TRUE(ledger.is_returned(returned));
}

}  // namespace
}  // namespace kvcluster::frontend
