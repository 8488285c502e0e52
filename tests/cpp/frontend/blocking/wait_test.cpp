// WAIT and WAITAOF.
#include "frontend/pipeline_fixture.hpp"

namespace kvcluster::frontend {
namespace {

// The connection's last write is at index 7. The leader and one follower have it.
class WaitTest : public FrontendTest {
 protected:
  WaitTest() {
    send({"SET", "k", "v"});
    connection().complete({only_request().id, Outcome::kReplied, Index(7), kv::Reply::ok()});
    received();
    view.durable = {Index(7), {Index(7), Index(6)}};
  }

  Bytes answer_poll() {
    reply(only_request().id, kv::Reply::integer(7));
    return received();
  }
  Bytes poll_again() {
    view.time = parts().key_waits.next_deadline();
    connection().blocker().on_timer();
    return answer_poll();
  }
};

TEST_F(WaitTest, BlocksUntilEnoughFollowersHaveTheWrite) {
  send({"WAIT", "2", "0"});
  EXPECT_EQ(answer_poll(), "");
  EXPECT_EQ(poll_again(), "");
  view.durable.followers[1] = Index(8);
  EXPECT_EQ(poll_again(), ":2\r\n");
  EXPECT_TRUE(parts().key_waits.empty());
}

TEST_F(WaitTest, TimeoutReturnsTheCount) {
  send({"WAIT", "2", "1"});
  EXPECT_EQ(answer_poll(), "");
  EXPECT_EQ(poll_again(), ":1\r\n");
}

TEST_F(WaitTest, UnblockReturnsTheCount) {
  send({"WAIT", "2", "0"});
  connection().blocker().unblock(kv::Reply::nil());
  EXPECT_EQ(answer_poll(), ":1\r\n");
}

TEST_F(WaitTest, WaitaofWaitsForTheLeadersDisk) {
  view.durable.leader = Index(6);
  send({"WAITAOF", "1", "0", "0"});
  EXPECT_EQ(answer_poll(), "");
  view.durable.leader = Index(7);
  EXPECT_EQ(poll_again(), "*2\r\n:1\r\n:1\r\n");
}

TEST_F(FrontendTest, WaitOnNewConnectionCoversAllEarlierWrites) {
  view.durable = {Index(7), {Index(7), Index(6)}};
  send({"WAIT", "1", "0"});
  reply(only_request().id, kv::Reply::integer(7));
  EXPECT_EQ(received(), ":1\r\n");
}

TEST_F(WaitTest, DoesNotBlockInTransaction) {
  call({"MULTI"});
  call({"WAIT", "2", "0"});
  EXPECT_EQ(call({"EXEC"}), "*1\r\n:1\r\n");
}

TEST_F(WaitTest, WaitaofRejectsInvalidArguments) {
  EXPECT_TRUE(call({"WAITAOF", "2", "0", "0"}).starts_with("-ERR value is out of range"));
  EXPECT_TRUE(call({"WAITAOF", "0", "-1", "0"}).starts_with("-ERR value is out of range"));
  EXPECT_EQ(call({"WAITAOF", "0", "0", "-1"}), "-ERR timeout is negative\r\n");
}

}  // namespace
}  // namespace kvcluster::frontend
