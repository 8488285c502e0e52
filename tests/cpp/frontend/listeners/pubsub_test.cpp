// Tests for subscriptions and the delivery of messages.
#include "frontend/clients_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::StartsWith;

using PubSub = ClientsTest;

TEST_F(PubSub, UnsubscribeConfirmsEveryChannel) {
  connect_with("SUBSCRIBE other");
  TestClient& client = connect_with("SUBSCRIBE a b c");
  EXPECT_EQ(call(client, "UNSUBSCRIBE unknown other b"),
            "[unsubscribe unknown 3] [unsubscribe other 3] [unsubscribe b 2]");
  EXPECT_EQ(call(client, "UNSUBSCRIBE"), "[unsubscribe a 1] [unsubscribe c 0]");
  EXPECT_EQ(call(client, "UNSUBSCRIBE; PUBSUB CHANNELS"), "[unsubscribe nil 0] [other]");
}

TEST_F(PubSub, SubscriptionCommandsThatArriveTogetherShareOneWait) {
  TestClient& client = connect_with("SUBSCRIBE a b; PSUBSCRIBE p*; SSUBSCRIBE s");
  holds_requests = true;
  EXPECT_EQ(call(client, "UNSUBSCRIBE a; PUNSUBSCRIBE; SUBSCRIBE c; SUNSUBSCRIBE"), "");
  publish("p1", "m");
  release_one();
  EXPECT_THAT(replies(client), EndsWith("[pmessage p* p1 m] [unsubscribe a 2] [punsubscribe p* 1] "
                                        "[subscribe c 2] [sunsubscribe s 0]"));
  EXPECT_TRUE(held.empty());
}

TEST_F(PubSub, UnsubscribeDoesNotShareAWaitThatBeganBeforeItArrived) {
  TestClient& client = connect_with("SUBSCRIBE a b");
  holds_requests = true;
  EXPECT_EQ(call(client, "UNSUBSCRIBE a"), "");
  EXPECT_EQ(call(client, "UNSUBSCRIBE b"), "");
  release_one();
  EXPECT_EQ(replies(client), "[unsubscribe a 1]");
  publish("b", "m");
  release_one();
  EXPECT_EQ(replies(client), "[message b m] [unsubscribe b 0]");
}

TEST_F(PubSub, UnsubscribeWaitsAgainAfterAWriteOfItsConnection) {
  TestClient& client = connect_with("HELLO 3; SUBSCRIBE a b");
  EXPECT_THAT(call(client, "UNSUBSCRIBE a; PUBLISH b m; UNSUBSCRIBE b"),
              ::testing::ContainsRegex("message b m.*unsubscribe b 0"));
}

TEST_F(PubSub, Resp2SubscriberRunsOnlyAFewCommands) {
  TestClient& client = connect_with("SUBSCRIBE c");
  EXPECT_THAT(call(client, "GET k"), StartsWith("-ERR Can't execute 'get': only"));
  EXPECT_EQ(call(client, "PING a b"), "-ERR wrong number of arguments for 'ping' command");
  EXPECT_EQ(call(client, "RESET; GET k; SUBSCRIBE c; QUIT"), "RESET nil [subscribe c 1] OK");
}

TEST_F(PubSub, CountsAreSeparateForEachKindOfChannel) {
  connect_with("SUBSCRIBE a b; SSUBSCRIBE s; PSUBSCRIBE p*");
  connect_with("SUBSCRIBE a; PSUBSCRIBE p*");
  EXPECT_EQ(call("PUBSUB NUMSUB a s; PUBSUB SHARDNUMSUB a s"), "[a 2 s 0] [a 0 s 1]");
  EXPECT_EQ(call("PUBSUB CHANNELS; PUBSUB CHANNELS b*; PUBSUB SHARDCHANNELS"), "[a b] [b] [s]");
  EXPECT_EQ(call("PUBSUB NUMPAT"), "1");
  for (const Bytes name : {"numpat", "channels", "shardchannels"})
    EXPECT_EQ(call("PUBSUB " + name + " a b"),
              "-ERR wrong number of arguments for 'pubsub|" + name + "' command");
}

TEST_F(PubSub, TransactionCountsReceivers) {
  connect_with("SUBSCRIBE c");
  EXPECT_THAT(call("MULTI; PING; PUBLISH c m; PUBLISH d m; EXEC"), EndsWith("[PONG 1 0]"));
}

TEST_F(PubSub, ReplyOfAnotherTransactionGetsNoCountsOrLocalReplies) {
  holds_requests = true;
  TestClient& client = connect_with("MULTI; PUBLISH c m; PUBLISH c m; PING; EXEC");
  complete(Outcome::kReplied, kv::Reply::array({kv::Reply::ok()}));
  EXPECT_EQ(replies(client), "[OK]");
}

TEST_F(PubSub, EntriesThatARepairAppliesAgainDeliverNothing) {
  TestClient& client = connect_with("SUBSCRIBE c");
  node::AppliedEvents events{.messages = {{Index(5), {"c", "a"}}, {Index(5), {"c", "b"}}}};
  clients.notify(events);
  events.messages.push_back({Index(6), {"c", "new"}});
  clients.notify(events);
  EXPECT_EQ(replies(client), "[message c a] [message c b] [message c new]");
}

TEST_F(PubSub, SnapshotClosesOnlyTheSubscribersThatMissedEntries) {
  const TestClient& earlier = connect_with("CLIENT SETNAME worker; SUBSCRIBE c");
  const TestClient& later = connect_with("SET k v; SUBSCRIBE c");
  clients.notify({.skipped_to = state.applied()});
  EXPECT_FALSE(earlier.is_open);
  EXPECT_TRUE(later.is_open);
  EXPECT_THAT(log, ElementsAre(StartsWith("closed subscriber a:1 (worker): ")));
}

TEST_F(PubSub, MessageOvertakesAPendingReply) {
  TestClient& client = connect_with("HELLO 3; SUBSCRIBE c; BLPOP k 0");
  publish("c", "m");
  EXPECT_EQ(replies(client), "[message c m]");
}

TEST_F(PubSub, RevokedChannelClosesItsSubscribers) {
  call("ACL SETUSER bob on nopass +@all &a &b");
  const TestClient& allowed = connect_with("AUTH bob x; SUBSCRIBE a");
  const TestClient& denied = connect_with("AUTH bob x; SUBSCRIBE a b");
  call("ACL SETUSER bob resetchannels &a");
  EXPECT_TRUE(allowed.is_open);
  EXPECT_FALSE(denied.is_open);
}

TEST_F(PubSub, OnlyTheNodeAnnouncesANewLeader) {
  TestClient& client = connect_with("SUBSCRIBE +switch-master");
  EXPECT_EQ(call("PUBLISH +switch-master forged"), "0");
  view.set_leader(2);
  EXPECT_EQ(replies(client), "[message +switch-master mymaster 127.0.0.1 9001 127.0.0.1 9002]");
}

TEST_F(PubSub, NewLeaderIsAnnouncedForTheLatestMasterNames) {
  MasterSwitch announcer;
  EXPECT_TRUE(announcer.poll(view).empty());
  for (std::size_t i = 0; i <= MasterSwitch::kMaxNames; ++i)
    announcer.record_name(std::to_string(i));
  announcer.record_name("");
  view.set_leader(2);
  const std::vector<Bytes> messages = announcer.poll(view);
  ASSERT_EQ(messages.size(), MasterSwitch::kMaxNames + 1);
  EXPECT_THAT(messages[1], StartsWith("1 "));
}

TEST_F(PubSub, SubscriptionsShareOnePayload) {
  TestClient& client = connect_with("SUBSCRIBE c; PSUBSCRIBE *");
  const Bytes payload(30'000, 'm');
  const std::size_t before = *clients.memory_total();
  publish("c", payload);
  EXPECT_LT(*clients.memory_total() - before, 2 * payload.size());
  EXPECT_EQ(replies(client), "[message c " + payload + "] [pmessage * c " + payload + "]");
}

TEST_F(PubSub, SlowPatternsCloseTheirSubscribers) {
  const Bytes channel(5000, 'a');
  TestClient& plain = connect_with("SUBSCRIBE " + channel);
  const TestClient& slow = connect_with("PSUBSCRIBE *" + Bytes(1000, '?') + "b*");
  view.clock_step = options.limits.max_execution_time;
  publish(channel, "m");
  view.clock_step = {};
  EXPECT_FALSE(slow.is_open);
  EXPECT_EQ(hits("execution_time"), 1U);
  EXPECT_THAT(replies(plain), EndsWith("a m]"));
}

// If backlogs were checked only after all deliveries, the memory for all clients would overflow.
class PubSubBacklog : public ClientsTest {
 protected:
  PubSubBacklog() {
    options.limits.max_memory_bytes = options.client_limits.max_output_buffer = 1U << 20U;
    connect_with("SUBSCRIBE first");
  }
  void expect_early_close(const TestClient& client, std::size_t count,
                          const kv::Publication& message) {
    node::AppliedEvents events{.messages = {{Index(5), {"first", "m"}}}};
    events.messages.resize(1 + count, {Index(5), message});
    clients.notify(events);
    EXPECT_FALSE(client.is_open);
    EXPECT_EQ(hits("unread_messages"), 1U);
    EXPECT_EQ(hits("client_memory"), 0U);
  }
};

TEST_F(PubSubBacklog, IsCheckedBetweenMessages) {
  expect_early_close(connect_with("SUBSCRIBE c"), 2, {"c", Bytes(6U << 20U, 'm')});
}

TEST_F(PubSubBacklog, IsCheckedBetweenThePatternsOfOneMessage) {
  expect_early_close(connect_with("PSUBSCRIBE * c* cc* ccc* cccc* ccccc* cccccc*"), 1,
                     {Bytes(2U << 20U, 'c'), "m"});
}

TEST_F(PubSub, MessageCanEvictAllItsReceivers) {
  options.limits.max_memory_bytes = 1U << 20U;
  connect_with("SUBSCRIBE c");
  connect_with("SUBSCRIBE c");
  publish("c", Bytes(12U << 20U, 'm'));
  EXPECT_EQ(hits("client_memory"), 2U);
  EXPECT_EQ(*clients.memory_total(), 0U);
}

TEST_F(PubSub, ClosingALargeSubscriberIsAnnouncedAsLongWork) {
  TestClient& client = connect();
  for (char letter = 'a'; letter <= 'z'; ++letter)
    call(client, "SUBSCRIBE " + Bytes(60'000, letter));
  view.long_work_announcements = 0;
  disconnect(client);
  EXPECT_EQ(view.long_work_announcements, 1);
}

}  // namespace
}  // namespace kvcluster::frontend
