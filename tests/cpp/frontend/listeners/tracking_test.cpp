// Tests for CLIENT TRACKING. Every stale value in a client's cache must be invalidated.
#include "frontend/pipeline_fixture.hpp"
#include "kv/codec/script_trace.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::frontend {
namespace {

class FrontendTracking : public FrontendTest {
 protected:
  FrontendTracking() { view.ring = &ring; }

  void track(const Argv& options = {}) {
    send({"HELLO", "3"});
    Argv args = {"CLIENT", "TRACKING", "ON"};
    args.insert(args.end(), options.begin(), options.end());
    send(args);
    EXPECT_TRUE(received().ends_with("+OK\r\n"));
  }
  void change(BytesView key) { change_in_one_entry({key}); }
  void change_in_one_entry(const Argv& keys) {
    for (const BytesView key : keys) ring.changed({kv::ChangeKind::kPut, key, "new"});
    ring.applied(ring.last().next());
  }
  // Simulates a write by this client that is applied locally before its reply arrives.
  void write(const std::vector<kv::Change>& changes) {
    send({"SET", "a", "mine"});
    for (const kv::Change& item : changes) ring.changed(item);
    ring.applied(ring.last().next());
    connection().complete(
        {.id = only_request().id, .index = ring.last(), .reply = kv::Reply::ok()});
    (void)received();
  }
  // Pushes the pending invalidations and returns all new output.
  Bytes pushes() {
    std::size_t revisions = 1000;
    (void)connection().push_changes(ring, 1U << 20U, revisions, false);
    return received();
  }
  void read(BytesView key) {
    send({"GET", key});
    reply(only_request().id, kv::Reply::bulk("old"));
    (void)received();
  }
  void complete_script(const std::vector<Argv>& commands) {
    kv::ScriptTracer tracer(kv::flag::kTraceFlags);
    for (const Argv& args : commands)
      tracer.add(kv::find_data_command(args[0])->has(kv::Command::kReadonly), 0, args);
    reply(only_request().id, tracer.attach_to(kv::Reply::ok()));
    EXPECT_EQ(received(), "+OK\r\n");
  }
  static Bytes invalidation(BytesView key) {
    Bytes push;
    wire::encode_push_header(2, push);
    wire::encode_bulk("invalidate", push);
    wire::encode_array_header(1, push);
    wire::encode_bulk(key, push);
    return push;
  }

  node::ChangeRing ring{1U << 12U};
};

constexpr BytesView kInvalidateAll = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

TEST_F(FrontendTracking, InvalidatesOncePerRead) {
  track();
  read("a");
  change("b");
  EXPECT_EQ(pushes(), "");
  change("a");
  EXPECT_EQ(pushes(), invalidation("a"));
  change("a");
  EXPECT_EQ(pushes(), "");
  read("a");
  change("a");
  EXPECT_EQ(pushes(), invalidation("a"));
}

// The reply may predate the change. If it followed the invalidation, the client would cache a stale
// value.
TEST_F(FrontendTracking, PendingReplyPrecedesInvalidation) {
  track();
  send({"GET", "a"});
  change("a");
  EXPECT_EQ(pushes(), "");
  reply(only_request().id, kv::Reply::bulk("old"));
  EXPECT_EQ(received(), "$3\r\nold\r\n");
  EXPECT_EQ(pushes(), invalidation("a"));
}

// A steady stream of reads must not delay the invalidation forever. The key stays tracked because
// the second reply may predate the next change.
TEST_F(FrontendTracking, LaterReadDoesNotDelayInvalidation) {
  track();
  send({"GET", "a"});
  const Submitted first = only_request();
  change("a");
  EXPECT_EQ(pushes(), "");
  send({"GET", "a"});
  const Submitted second = only_request();
  reply(first.id, kv::Reply::bulk("old"));
  (void)received();
  EXPECT_EQ(pushes(), invalidation("a"));
  change("a");
  EXPECT_EQ(pushes(), "");
  reply(second.id, kv::Reply::bulk("less old"));
  (void)received();
  EXPECT_EQ(pushes(), invalidation("a"));
}

// A follower applies a write while the read waits for it. redis-py does not cache a reply if an
// invalidation of its key arrives first.
TEST_F(FrontendTracking, FirstReadIsNotInvalidatedByChangeThatItSees) {
  track();
  read("a");
  send({"MGET", "a", "b"});
  change_in_one_entry({"a", "b"});
  change("a");
  EXPECT_EQ(pushes(), "");
  connection().complete(
      {.id = only_request().id, .index = {}, .reply = kv::Reply::nil(), .applied = ring.last()});
  EXPECT_EQ(pushes(), invalidation("a") + "_\r\n");
  change_in_one_entry({"a", "b"});
  EXPECT_EQ(pushes(), invalidation("a") + invalidation("b"));
}

// This node applies the first attempt and a later change only after it has received the retry.
TEST_F(FrontendTracking, ReplayedReplyPrecedesInvalidationInPipeline) {
  track();
  send({"GET", "other"});
  const Submitted earlier = only_request();
  send_bytes("MULTI\r\nGET a\r\nKV.ONCE c 1 EXEC\r\n");
  const Submitted retry = only_request();
  change("a");
  connection().complete(
      {.id = earlier.id, .index = {}, .reply = kv::Reply::nil(), .applied = ring.last()});
  reply(retry.id, kv::Reply::array({kv::Reply::bulk("old")}));
  EXPECT_EQ(pushes(), "_\r\n+OK\r\n+QUEUED\r\n*1\r\n$3\r\nold\r\n" + invalidation("a"));
}

TEST_F(FrontendTracking, KeyOfBlockedReadStaysTracked) {
  track();
  read("b");
  send({"XREAD", "BLOCK", "0", "STREAMS", "a", "0"});
  change_in_one_entry({"a", "b"});
  EXPECT_EQ(pushes(), invalidation("b"));
  reply(only_request().id, kv::Reply::bulk("entries"));
  EXPECT_EQ(pushes(), "$7\r\nentries\r\n");
  change("a");
  EXPECT_EQ(pushes(), invalidation("a"));
}

TEST_F(FrontendTracking, OptinRequiresCachingYes) {
  track({"OPTIN"});
  read("a");
  EXPECT_EQ(call({"CLIENT", "CACHING", "YES"}), "+OK\r\n");
  read("b");
  read("c");
  for (const BytesView key : {"a", "b", "c"}) change(key);
  EXPECT_EQ(pushes(), invalidation("b"));
}

// rueidis fills its cache with this command sequence.
TEST_F(FrontendTracking, CachingYesCoversTransaction) {
  track({"OPTIN"});
  send_bytes("CLIENT CACHING YES\r\nMULTI\r\nPTTL a\r\nGET a\r\nEXEC\r\n");
  reply(only_request().id, kv::Reply::array({kv::Reply::integer(-1), kv::Reply::bulk("old")}));
  (void)received();
  change("a");
  EXPECT_EQ(pushes(), invalidation("a"));
}

TEST_F(FrontendTracking, LaggingClientGetsFullInvalidation) {
  track();
  read("a");
  for (int i = 0; i < 1000; ++i) change("other");
  EXPECT_EQ(pushes(), kInvalidateAll);
  read("a");
  change("a");
  EXPECT_EQ(pushes(), invalidation("a"));
}

TEST_F(FrontendTracking, StopsOnTrackingOffButNotUnwatch) {
  track();
  read("a");
  call_after_catch_up({"KV.WATCH", "x"});
  EXPECT_EQ(call({"KV.UNWATCH"}), ":1\r\n");
  change("a");
  EXPECT_EQ(pushes(), invalidation("a"));
  read("a");
  EXPECT_EQ(call({"CLIENT", "TRACKING", "OFF"}), "+OK\r\n");
  change("a");
  EXPECT_EQ(pushes(), "");
  EXPECT_TRUE(call({"CLIENT", "CACHING", "YES"}).starts_with("-ERR CLIENT CACHING can be called"));
}

TEST_F(FrontendTracking, CannotSwitchToBcast) {
  track();
  EXPECT_TRUE(
      call({"CLIENT", "TRACKING", "ON", "BCAST"}).starts_with("-ERR You can't switch BCAST"));
}

TEST_F(FrontendTracking, PushesRequireResp3) {
  EXPECT_EQ(call({"CLIENT", "TRACKING", "ON"}), "+OK\r\n");
  read("a");
  change("a");
  EXPECT_EQ(pushes(), "");
  call({"HELLO", "3"});
  EXPECT_EQ(pushes(), invalidation("a"));
}

TEST_F(FrontendTracking, OneMessagePerKeyPerEntry) {
  track();
  read("a");
  read("b");
  change_in_one_entry({"b", "a", "b"});
  EXPECT_EQ(pushes(), invalidation("b") + invalidation("a"));
}

TEST_F(FrontendTracking, OneMessagePerPrefixPerEntry) {
  track({"BCAST", "PREFIX", "a", "PREFIX", "b", "PREFIX", "c"});
  change_in_one_entry({"a1", "b1", "x", "a2", "a1"});
  EXPECT_EQ(pushes(),
            ">2\r\n$10\r\ninvalidate\r\n*2\r\n$2\r\na1\r\n$2\r\na2\r\n" + invalidation("b1"));
}

TEST_F(FrontendTracking, NoloopSkipsOwnWrites) {
  track({"NOLOOP"});
  read("a");
  write({{kv::ChangeKind::kPut, "a", "mine"}});
  EXPECT_EQ(pushes(), "");
  change("a");
  EXPECT_EQ(pushes(), invalidation("a")) << "the client may have cached its own write";
  read("a");
  track();
  write({{kv::ChangeKind::kPut, "a", "mine"}});
  EXPECT_EQ(pushes(), invalidation("a"));
}

TEST_F(FrontendTracking, NoloopReportsExpiredFields) {
  track({"BCAST", "NOLOOP"});
  write({{kv::ChangeKind::kPut, "a", "mine"}, {kv::ChangeKind::kExpireFields, "h", "hash"}});
  EXPECT_EQ(pushes(), invalidation("h"));
}

TEST_F(FrontendTracking, NoloopReportsSideEffects) {
  track({"BCAST", "NOLOOP"});
  write({{kv::ChangeKind::kExpire, "old", ""}, {kv::ChangeKind::kPut, "a", "mine"}});
  write(
      {{kv::ChangeKind::kCollection, "jobs", "list"}, {kv::ChangeKind::kCollection, "a", "hash"}});
  EXPECT_EQ(pushes(), invalidation("old"));
}

TEST_F(FrontendTracking, InvalidatesScriptReadsThatChangeBeforeReply) {
  track();
  send({"EVAL", "script", "1", "a"});
  change_in_one_entry({"a", "b", "c"});
  EXPECT_EQ(pushes(), "");
  complete_script({{"GET", "b"}, {"SET", "c", "1"}});
  EXPECT_EQ(pushes(), invalidation("b"));
}

TEST_F(FrontendTracking, IncompleteScriptTraceInvalidatesAllKeys) {
  track();
  send({"EVAL", "script", "0"});
  complete_script({{"HGET", "a", Bytes(kv::ScriptTracer::kMaxBytes, 'f')}});
  change("a");
  EXPECT_EQ(pushes(), kInvalidateAll);
}

TEST_F(FrontendTracking, EvictsExcessKeysAfterReply) {
  view.node_options.client_limits.max_tracked_keys = 1;
  track();
  send({"MGET", "a", "b", "c"});
  EXPECT_EQ(pushes(), "");
  reply(only_request().id, kv::Reply::nil());
  (void)received();
  EXPECT_EQ(pushes(), invalidation("c") + invalidation("a"));
  change_in_one_entry({"a", "b", "c"});
  EXPECT_EQ(pushes(), invalidation("b"));
}

}  // namespace
}  // namespace kvcluster::frontend
