// Tests for KV.WATCH and CLIENT TRACKING that involve several connections or the event loop.
#include "frontend/clients_fixture.hpp"
#include "kv/codec/script_trace.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::StartsWith;

class KeyPushes : public ClientsTest {
 protected:
  // Adds a revision with `count` changes to the history, but not to the state.
  void add_revision(const kv::Change& change, int count = 1) {
    for (int i = 0; i < count; ++i) ring.changed(change);
    state.apply_empty({.index = state.applied().next(), .term = Term(1)}, "", false);
  }
  void change(BytesView key, BytesView value = "v") {
    add_revision({kv::ChangeKind::kPut, key, value});
    clients.on_entries_applied();
  }
  TestClient& listen(const Bytes& commands) {
    TestClient& client = connect_with("HELLO 3;" + commands);
    advance(milliseconds(1));
    return client;
  }
};

TEST_F(KeyPushes, WatchRejectsInvalidArguments) {
  TestClient& client = listen("PING");
  EXPECT_THAT(call(client, "KV.WATCH k SINCE 1"), StartsWith("-ERR syntax error"));
  EXPECT_THAT(call(client, "KV.WATCH k FROM x"), StartsWith("-ERR FROM revision must be"));
  EXPECT_THAT(call(client, "KV.UNWATCH a b"), StartsWith("-ERR syntax error"));
}

TEST_F(KeyPushes, WatchersWaitWhileTheNodeHasNoHistory) {
  TestClient& client = listen("KV.WATCH k");
  view.ring = nullptr;
  change("k");
  EXPECT_THAT(call(client, "KV.WATCH other"), StartsWith("-TRYAGAIN"));
  view.ring = &ring;
  advance(milliseconds(100));
  EXPECT_EQ(replies(client), "[kv.watch k 2 [[put k v]]]");
}

TEST_F(KeyPushes, CollectionsAndLongStringsAreReportedWithoutContents) {
  TestClient& client = listen("KV.WATCH k");
  ring.changed({kv::ChangeKind::kPutChunked, "k1", ""});
  ring.changed({kv::ChangeKind::kExpireFields, "k2", "hash"});
  call("SADD k3 m");
  EXPECT_EQ(replies(client), "[kv.watch k 2 [[put k1 nil] [change k2 hash] [change k3 set]]]");
}

TEST_F(KeyPushes, WatchingAndTrackingAreIndependent) {
  TestClient& client = listen("CLIENT TRACKING ON BCAST; KV.WATCH ''");
  EXPECT_THAT(call("INFO clients"), HasSubstr("tracking_clients:1\r\n"));
  EXPECT_EQ(call(client, "KV.UNWATCH ''"), "1");
  change("k");
  EXPECT_EQ(replies(client), "[invalidate [k]]");
}

TEST_F(KeyPushes, OwnInvalidationFollowsTheReplyAlthoughLaterRepliesArePending) {
  TestClient& client = listen("CLIENT TRACKING ON; GET k");
  holds_requests = true;
  EXPECT_EQ(call(client, "SET k v; ECHO next; INCR other"), "");
  release_one();
  EXPECT_EQ(replies(client), "OK [invalidate [k]] next");
}

TEST_F(KeyPushes, ReadFollowsEarlierInvalidationsAndKeepsItsKeyTracked) {
  TestClient& client = listen("CLIENT TRACKING ON; GET k");
  holds_requests = true;
  EXPECT_EQ(call(client, "GET k"), "");
  change("k");
  release();
  EXPECT_EQ(replies(client), "[invalidate [k]] nil");
  change("k");
  EXPECT_EQ(replies(client), "[invalidate [k]]");
}

TEST_F(KeyPushes, OtherConnectionsGetTheirInvalidationsFirst) {
  TestClient& other = listen("CLIENT TRACKING ON; GET k");
  TestClient& target = listen("PING");
  TestClient& unaffected = listen("CLIENT TRACKING ON; GET other");
  TestClient& writer = listen("CLIENT TRACKING ON; GET k");
  listen("CLIENT TRACKING ON REDIRECT " + call(target, "CLIENT ID") + "; GET k");
  EXPECT_EQ(call(writer, "SET k v"), "OK [invalidate [k]]");
  EXPECT_TRUE(other.was_flushed_early && target.was_flushed_early);
  EXPECT_FALSE(writer.was_flushed_early || unaffected.was_flushed_early);
}

TEST_F(KeyPushes, NodeKnowsWhetherItHasTrackingClients) {
  listen("KV.WATCH k");
  for (const char* end : {"CLIENT TRACKING OFF", "RESET", "QUIT"}) {
    EXPECT_FALSE(clients.has_tracking_clients());
    TestClient& client = listen("CLIENT TRACKING ON");
    EXPECT_TRUE(clients.has_tracking_clients());
    call(client, end);
    EXPECT_FALSE(clients.has_tracking_clients()) << end;
  }
}

TEST_F(KeyPushes, SubscriptionEndsAfterEarlierMessagesEvenWithoutALeader) {
  for (const char* end : {"UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "RESET"}) {
    TestClient& client = listen("SUBSCRIBE c");
    holds_requests = true;
    EXPECT_EQ(call(client, end), "");
    EXPECT_EQ(clients.client_wait(client.id), replica::ClientWait::kElection);
    publish("c", "m");
    complete(Outcome::kNoLeader);
    release();
    EXPECT_THAT(replies(client), ::testing::ContainsRegex("^.message c m. (.[ps]?unsub|RESET)"));
  }
}

TEST_F(KeyPushes, ChangesWaitInTheHistoryForASlowWatcher) {
  TestClient& client = listen("KV.WATCH k");
  client.reads = false;
  change("k", Bytes(300'000, 'v'));
  const std::size_t unread = client.output.size();
  change("k", "last");
  advance(seconds(1));
  EXPECT_EQ(client.output.size(), unread);
  EXPECT_GT(clients.next_poll(), view.time + milliseconds(1));
  client.reads = true;
  run();
  advance(milliseconds(100));
  EXPECT_THAT(replies(client), EndsWith("[kv.watch k 3 [[put k last]]]"));
}

TEST_F(KeyPushes, ProgressIsNotAddedToAFullOutput) {
  TestClient& client = listen("KV.WATCH k; KV.WATCH idle");
  change("other");
  add_revision({kv::ChangeKind::kPut, "k", Bytes(300'000, 'v')});
  advance(seconds(1));
  EXPECT_TRUE(replies(client).ends_with("vv]]]"));
  advance(seconds(1));
  EXPECT_EQ(replies(client), "[kv.watch idle 3 []]");
}

TEST_F(KeyPushes, LongHistoryIsScannedInSeveralIterations) {
  for (int i = 0; i < 5000; ++i) add_revision({kv::ChangeKind::kPut, "other", ""});
  change("k");
  TestClient& client = listen("CLIENT TRACKING ON; KV.WATCH k FROM 2");
  EXPECT_EQ(replies(client), "");
  advance(milliseconds(1));
  EXPECT_EQ(replies(client), "[kv.watch k 5002 [[put k v]]]");
}

TEST_F(KeyPushes, WatchersTakeTurnsWithLargeRevisions) {
  TestClient& first = listen("CLIENT TRACKING ON BCAST PREFIX k");
  TestClient& second = listen("CLIENT TRACKING ON BCAST PREFIX k");
  for (const BytesView key : {"k1", "k2"}) {
    ring.changed({kv::ChangeKind::kPut, key, ""});
    add_revision({kv::ChangeKind::kPut, "other", ""}, 20'000);
  }
  advance(milliseconds(100));
  for (const Bytes key : {"k1", "k2"}) {
    for (const TestClient* const served : {&first, &second}) {
      for (TestClient* const client : {&first, &second})
        EXPECT_EQ(replies(*client), client == served ? "[invalidate [" + key + "]]" : "");
      advance(milliseconds(1));
    }
  }
}

TEST_F(KeyPushes, WatcherThatIsEvictedDuringAPushIsSkipped) {
  options.limits.max_memory_bytes = 1U << 20U;
  TestClient& first = listen("KV.WATCH k");  // has the next turn
  TestClient& largest = listen("KV.WATCH k");
  largest.buffer_bytes = 8U << 20U;
  call(largest, "PING");
  first.buffer_bytes = 4U << 20U;
  advance(milliseconds(100));
  EXPECT_FALSE(largest.is_open);
  change("k");
  EXPECT_EQ(replies(first), "[kv.watch k 2 [[put k v]]]");
}

TEST_F(KeyPushes, RedirectedInvalidationSuitsTheProtocolOfItsTarget) {
  const std::pair<BytesView, BytesView> cases[] = {
      {"HELLO 3", "[invalidate [k]]"},
      {"SUBSCRIBE __redis__:invalidate", "[message __redis__:invalidate [k]]"},
      {"PING", ""},
  };
  for (const auto& [setup, expected] : cases) {
    TestClient& target = connect_with(setup);
    TestClient& reader =
        connect_with("CLIENT TRACKING ON REDIRECT " + std::to_string(target.id) + "; GET k");
    change("k");
    EXPECT_EQ(replies(target), expected);
    EXPECT_EQ(replies(reader), "");
  }
}

TEST_F(KeyPushes, RedirectedInvalidationFollowsTheConfirmationOfTheSubscription) {
  clients.presence().peer_connected(NodeId(2));
  TestClient& target = connect_with("SUBSCRIBE c");
  connect_with("CLIENT TRACKING ON REDIRECT 1; GET k");
  change("k");
  clients.presence().peer_lost(NodeId(2));
  EXPECT_EQ(replies(target), "[subscribe c 1] [message __redis__:invalidate [k]]");
}

TEST_F(KeyPushes, BrokenRedirectionIsReported) {
  TestClient& target = connect();
  TestClient& resp2 = connect_with("CLIENT TRACKING ON BCAST REDIRECT 1");
  TestClient& resp3 = listen("CLIENT TRACKING ON BCAST REDIRECT 1");
  target.reads = false;
  call(target, "QUIT");
  for (const BytesView key : {"while closing", "after closing"}) {
    change(key);
    EXPECT_EQ(replies(resp3), "[tracking-redir-broken 1]") << key;
    EXPECT_EQ(replies(resp2), "");
    EXPECT_EQ(field(resp2, "flags"), "tRB");
    disconnect(target);
  }
}

TEST_F(KeyPushes, InvalidationsRespectPermissions) {
  call("ACL SETUSER bob on nopass +@all ~a ~b");
  TestClient& client = listen("AUTH bob x; CLIENT TRACKING ON BCAST");
  call("MSET a 1 secret 2");
  EXPECT_EQ(replies(client), "[invalidate [a]]");
  call("ACL SETUSER bob resetkeys ~b");
  EXPECT_EQ(replies(client), "[invalidate nil]");
}

TEST_F(KeyPushes, InvalidationOvertakesOnlyAWaitingCommand) {
  const std::pair<BytesView, BytesView> cases[] = {
      {"BLPOP empty 0", "[invalidate [k]]"}, {"GET k; BLPOP empty 0", ""}, {"BLPOP full 0", ""}};
  call("RPUSH full x");
  holds_requests = true;
  for (const auto& [commands, expected] : cases) {
    TestClient& client = listen("CLIENT TRACKING ON BCAST");
    call(client, commands);
    change("k");
    advance(milliseconds(1));
    EXPECT_EQ(replies(client), expected) << commands;
  }
}

TEST_F(KeyPushes, ScriptTracksOnlyTheKeysThatItReads) {
  TestClient& client = listen("CLIENT TRACKING ON; EVAL_RO \"redis.call('GET', 'a')\" 2 a b");
  call("MSET a 1 b 2");
  EXPECT_EQ(replies(client), "[invalidate [a]]");
}

TEST_F(KeyPushes, TraceForAMonitorTracksNothing) {
  TestClient& monitor = connect_with("MONITOR");
  for (const Bytes mode : {"OFF", "ON OPTIN"}) {
    TestClient& client =
        listen("CLIENT TRACKING " + mode + "; EVAL_RO \"redis.call('GET', 'k')\" 0");
    change("k");
    EXPECT_EQ(replies(client), "");
    EXPECT_THAT(replies(monitor), HasSubstr("lua] \"GET\" \"k\""));
  }
}

TEST_F(KeyPushes, InvalidCommandsInTheTraceOfAPeerAreSkipped) {
  holds_requests = true;
  TestClient& client = listen("CLIENT TRACKING ON; EVAL '' 0");
  kv::ScriptTracer tracer(kv::flag::kTraceForTracking);
  const std::vector<BytesView> commands[] = {{"unknown", "a"}, {"get", "a", "a"}, {"get", "b"}};
  for (const auto& args : commands) tracer.add(/*is_readonly=*/true, 0, args);
  complete(Outcome::kReplied, tracer.attach_to(kv::Reply::ok()));
  change("a");
  change("b");
  EXPECT_EQ(replies(client), "OK [invalidate [b]]");
}

TEST_F(KeyPushes, ExcessKeysAreInvalidatedInBatches) {
  options.client_limits.max_tracked_keys = 1;
  Bytes read = "CLIENT TRACKING ON; MGET";
  for (int i = 0; i < 1500; ++i) read.append(" ").append(std::to_string(i));
  listen(read);
  change("other");
  EXPECT_GT(clients.parts().listeners.watches.tracking_totals().keys, 1U);
  advance(milliseconds(1));
  EXPECT_EQ(clients.parts().listeners.watches.tracking_totals().keys, 1U);
}

TEST(TrackedKeys, MemoryIsBoundedWhileNoInvalidationCanBeSent) {
  ChangeIndex index;
  ChangeReader reader(index, node::ChangeRing(0), /*connection=*/1, Index(1));
  TrackedKeys tracked(reader);
  tracked.tracking.no_loop = true;
  for (std::size_t i = 0; i < TrackedKeys::kMaxToEvict + 2; ++i) {
    tracked.track(std::to_string(i), /*reply=*/0, /*limit=*/1);
    tracked.record_own_write(Index(i));
  }
  EXPECT_TRUE(tracked.invalidate_all);
  EXPECT_EQ(tracked.replies.size(), 1U);
  EXPECT_LE(tracked.own_revisions.size(), 10'000U);
}

}  // namespace
}  // namespace kvcluster::frontend
