// Client-side caches, KV.WATCH and client IDs across a move.
#include "frontend/proxied/proxied_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::MatchesRegex;
using ::testing::StartsWith;

using StreamCaches = ProxiedTest;

TEST_F(StreamCaches, AreEmptiedAndGoOnTrackingInEachMode) {
  for (const Bytes mode : {"", "OPTOUT NOLOOP", "BCAST PREFIX k", "OPTIN; CLIENT CACHING YES"}) {
    SCOPED_TRACE(mode);
    Proxied& user = open("HELLO 3; CLIENT TRACKING ON " + mode);
    EXPECT_EQ(user.stream.invalidation(), to_output(wire::Invalidation::kPush));
    EXPECT_EQ(move(user), "[invalidate nil]");
    call(user, "GET k");
    call("SET k v");
    EXPECT_EQ(replies(user), "[invalidate [k]]");
    call(user, "CLIENT TRACKING OFF");
    EXPECT_EQ(user.stream.invalidation(), "");
  }
}

TEST_F(StreamCaches, AreEmptiedAfterTheRepliesInDoubtAndBeforeLaterOnes) {
  Proxied& user = open("HELLO 3; CLIENT TRACKING ON; SET k old");
  lose(user, "GET k; INCR n; GET other");
  call("SET k new");
  EXPECT_THAT(move(user), EndsWith(" 1 [invalidate nil] nil"));
  call("SET other v");
  EXPECT_EQ(replies(user), "[invalidate [other]]");
}

TEST_F(StreamCaches, RedirectContinuesWhicheverStreamResumesFirst) {
  for (const bool is_target_first : {true, false}) {
    Proxied& target = open();
    const std::string id = call(target, "CLIENT ID");
    call(target, "SUBSCRIBE __redis__:invalidate");
    EXPECT_EQ(target.stream.invalidation(), "");
    Proxied& source = open("CLIENT TRACKING ON REDIRECT " + id);
    EXPECT_EQ(replies(target), "");
    EXPECT_EQ(target.stream.invalidation(), to_output(wire::Invalidation::kMessage));
    EXPECT_EQ(source.stream.invalidation(), "");

    move(is_target_first ? target : source);
    attach(is_target_first ? source : target);
    EXPECT_EQ(settle(target), "[message __redis__:invalidate nil]");
    call("DEL other");  // The source has kept an invalidation for a target that was still moving.
    EXPECT_EQ(replies(target), is_target_first ? "" : "[message __redis__:invalidate nil]");
    EXPECT_EQ(call(source, "CLIENT GETREDIR; GET k; DEL k"), id + " nil 0");
    call("SET k v; DEL k");
    EXPECT_EQ(replies(target), "[message __redis__:invalidate [k]]");
  }
}

TEST_F(StreamCaches, ProxyLearnsOfATargetThatWaitsForAReply) {
  Proxied& target = open("HELLO 3");
  const std::string id = call(target, "CLIENT ID");
  EXPECT_EQ(call(target, "BLPOP q 0"), "");
  open("CLIENT TRACKING ON REDIRECT " + id);
  EXPECT_EQ(replies(target), "");
  EXPECT_EQ(target.stream.invalidation(), to_output(wire::Invalidation::kPush));
}

TEST_F(StreamCaches, RedirectBreaksWhenItsTargetEndsAndNotWhileItMoves) {
  Proxied& target = open("HELLO 3");
  const std::string id = call(target, "CLIENT ID");
  Proxied& source = open("HELLO 3; CLIENT TRACKING ON BCAST REDIRECT " + id);
  replies(target);
  call(target, "QUIT");
  call("SET k v");
  EXPECT_EQ(replies(source), "[tracking-redir-broken " + id + "]");

  move(source);  // Its new stream cannot know whether the target will follow.
  call("SET k v");
  EXPECT_EQ(replies(source), "");
}

TEST_F(StreamCaches, RedirectToAnotherProxyOrFromADirectClientCannotMove) {
  TestClient& direct = connect();
  Proxied& source = open("CLIENT TRACKING ON REDIRECT " + call(direct, "CLIENT ID"));
  EXPECT_TRUE(source.stream.ends_at_move());
  Proxied& target = open("HELLO 3");
  EXPECT_EQ(call(direct, "CLIENT TRACKING ON REDIRECT " + call(target, "CLIENT ID")), "OK");
  replies(target);
  EXPECT_TRUE(target.stream.ends_at_move());
}

TEST_F(StreamCaches, ClientIdSurvivesAMoveAndNamesOnlyItsStream) {
  Proxied& user = open();
  const std::string id = call(user, "CLIENT ID");
  EXPECT_NE(call(open(), "CLIENT ID"), id);
  EXPECT_LT(std::stoll(id), std::int64_t{1} << 53U);
  move(user);
  EXPECT_EQ(call(user, "RESET; CLIENT ID; BLPOP q 0"), "RESET " + id);
  EXPECT_EQ(call("CLIENT UNBLOCK " + id), "1");
  EXPECT_EQ(call("CLIENT KILL ID " + id), "1");
  EXPECT_FALSE(user.socket->is_open);
  EXPECT_EQ(call("CLIENT UNBLOCK " + id), "0");
}

TEST_F(StreamCaches, WatchContinuesAtItsRevisionInItsDatabase) {
  Proxied& user = open("HELLO 3; SELECT 1; KV.WATCH p; SELECT 0");
  call("SELECT 1; SET p1 a");
  EXPECT_THAT(settle(user), HasSubstr("[put p1 a]"));
  call("SELECT 1; SET p2 lost");
  cut(user);
  call("SET p3 elsewhere; SELECT 1; SET p4 b");
  EXPECT_THAT(resume(user), MatchesRegex(R"(\[kv.watch p [0-9]+ \[\[put p2 lost\]\]\] )"
                                         R"(\[kv.watch p [0-9]+ \[\[put p4 b\]\]\])"));
  lose(user, "KV.UNWATCH");
  cut(user);
  EXPECT_EQ(resume(user), "1");
}

TEST_F(StreamCaches, WatchInDoubtStartsBeforeTheNextWrite) {
  Proxied& user = open("HELLO 3");
  lose(user, "KV.WATCH p; SET p v");
  cut(user);
  EXPECT_THAT(resume(user), HasSubstr("[put p v]"));
}

TEST_F(StreamCaches, WatchEndsIfItsChangesAreGoneOrForbidden) {
  Proxied& late = open("HELLO 3; KV.WATCH p");
  cut(late);
  call("SET p v");
  ring.restored(state.applied());
  EXPECT_THAT(resume(late), MatchesRegex(R"(\[kv.unwatch p [0-9]+ COMPACTED .*)"));
  EXPECT_FALSE(late.stream.is_listening());

  Proxied& revoked = open("ACL SETUSER ann on >pw +@all ~*; HELLO 3 AUTH ann pw; KV.WATCH p");
  cut(revoked);
  call("ACL SETUSER ann resetkeys; SET p secret");
  EXPECT_EQ(resume(revoked), "");
  expect_end(revoked);
  EXPECT_THAT(revoked.reason, StartsWith("the next node refused"));
}

}  // namespace
}  // namespace kvcluster::frontend
