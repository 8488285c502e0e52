// A subscriber gets each message once and in order, whenever its stream moves.
#include <fmt/format.h>

#include "frontend/proxied/proxied_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::seconds;
using ::testing::HasSubstr;

class StreamSubscribers : public ProxiedTest {
 protected:
  // Has the effect of a snapshot that includes one more entry.
  void skip_an_entry() {
    state.apply_empty({.index = state.applied().next(), .term = Term(1)}, "", false);
    clients.notify({.skipped_to = state.applied()});
  }
};

TEST_F(StreamSubscribers, GetTheMessagesThatTheyMissedDuringEachMove) {
  call("CONFIG SET notify-keyspace-events E$");
  for (const char* const version : {"HELLO 2", "HELLO 3"}) {
    Proxied& user = open(version);
    call(user, "SUBSCRIBE c __keyevent@0__:set; PSUBSCRIBE c*; SSUBSCRIBE s");
    for (int i = 0; i < 2; ++i) {
      call("PUBLISH c 1");
      EXPECT_EQ(replies(user), "[message c 1] [pmessage c* c 1]");
      call("SPUBLISH s lost");
      cut(user);
      call("PUBLISH other 2; EVAL \"redis.call('PUBLISH','cd',3)\" 0; SET k v");
      EXPECT_EQ(resume(user),
                "[smessage s lost] [pmessage c* cd 3] [message __keyevent@0__:set k]");
    }
    cut(user);
  }
}

TEST_F(StreamSubscribers, KeepTheirCursorIfTheyMoveAgainBeforeTheFence) {
  Proxied& user = open("SUBSCRIBE c");
  cut(user);
  publish("c", "1");
  holds_requests = true;
  ++epoch;
  attach(user);
  run();
  publish("c", "2");
  advance(seconds(2));
  EXPECT_EQ(replies(user), "");
  cut(user);
  EXPECT_EQ(resume(user), "[message c 1] [message c 2]");
}

TEST_F(StreamSubscribers, CursorStaysBehindWhatAClosingConnectionDrops) {
  Proxied& user = open("HELLO 3; SUBSCRIBE c");
  holds_requests = true;
  call(user, "GET a; GET b");
  EXPECT_FALSE(clients.stop_reading());
  publish("c", "1");
  release_one();
  EXPECT_EQ(replies(user), "nil");
  cut(user);
  EXPECT_THAT(resume(user), HasSubstr("[message c 1]"));
}

TEST_F(StreamSubscribers, CursorStaysBeforeAnUnconfirmedChange) {
  Proxied& user = open("HELLO 3; DEL n; SUBSCRIBE c d");
  holds_requests = true;
  call(user, "INCR n; UNSUBSCRIBE c");
  std::swap(held.at(0), held.at(1));
  release_one();  // UNSUBSCRIBE runs, but its confirmation waits
  run();
  publish("c", "1");
  publish("d", "2");
  advance(seconds(2));
  EXPECT_EQ(replies(user), "");
  held.clear();
  cut(user);
  const std::string output = resume(user);
  EXPECT_THAT(output, ::testing::ContainsRegex("message c 1.*message d 2.*unsubscribe c 1"));
}

TEST_F(StreamSubscribers, FrameHasAllMessagesOfAnEntryOrNone) {
  options.memory_bytes = 1U << 30U;
  Proxied& user = open("SUBSCRIBE c");
  node::AppliedEvents events;
  events.messages.assign(3, {state.applied().next(), {"c", Bytes(3U << 20U, 'm')}});
  state.apply_empty({.index = state.applied().next(), .term = Term(1)}, "", false);
  clients.notify(events);
  run();
  wire::StreamFrame frame;
  ASSERT_TRUE(decode_stream_frame(user.socket->received, frame));
  EXPECT_GT(frame.output_bytes, 9U << 20U);
  EXPECT_EQ(frame.place.listening.value().cursor, state.applied());
}

TEST_F(StreamSubscribers, LongBacklogArrivesInShortFramesWithExactCursors) {
  Proxied& user = open("SET k v; SUBSCRIBE c");
  cut(user);
  const Index before = state.applied();
  for (int i = 0; i < 100; ++i) publish("c", Bytes(1000, 'm'));
  ++epoch;
  attach(user);
  run();
  std::uint64_t bytes = 0;
  wire::StreamFrame frame;
  for (BytesView rest = user.socket->received; !rest.empty();
       rest.remove_prefix(frame.output_bytes)) {
    rest.remove_prefix(decode_stream_frame(rest, frame).value());
    EXPECT_LT(frame.output_bytes, 20'000U);
    bytes += frame.output_bytes;
    const std::uint64_t entries = frame.place.listening.value().cursor.value() - before.value();
    EXPECT_EQ(bytes, 1033 * std::min<std::uint64_t>(entries, 100));
  }
  EXPECT_EQ(bytes, 103'300U);
}

TEST_F(StreamSubscribers, IdleOneKeepsUpWithABurstOnOtherChannels) {
  Proxied& user = open("SUBSCRIBE c");
  for (int i = 0; i < 12; ++i) {
    publish("other", Bytes(options.budget().message_history_bytes / 8, 'm'));
    advance(std::chrono::milliseconds(30));
  }
  EXPECT_EQ(replies(user), "");
  cut(user);
  publish("c", "1");
  EXPECT_EQ(resume(user), "[message c 1]");
}

TEST_F(StreamSubscribers, ListenAgainAfterAMoveWithinATransactionToANodeWithoutReplies) {
  Proxied& user = open("HELLO 3; SUBSCRIBE c; MULTI");
  cut(user);
  call("SET k v");
  forget_replies();
  resume(user);
  call("PUBLISH c 1");
  EXPECT_EQ(call(user, "DISCARD"), "[message c 1] OK");
}

TEST_F(StreamSubscribers, ChangeInDoubtTakesEffectBeforeTheNextWrite) {
  Proxied& user = open("HELLO 3");
  call("PUBLISH c earlier");
  lose(user, "SUBSCRIBE c; PUBLISH c 1; UNSUBSCRIBE c; PUBLISH c 2; SUBSCRIBE c; PUBLISH c 3");
  cut(user);
  call("PUBLISH c 4");
  EXPECT_EQ(resume(user),
            "[subscribe c 1] [message c 1] 1 [unsubscribe c 0] 0 "
            "[subscribe c 1] [message c 3] [message c 4] 1");
}

TEST_F(StreamSubscribers, JournalStaysProportionalToTheSubscriptions) {
  Proxied& user = open("SUBSCRIBE kept");
  for (int i = 0; i < 500; ++i) {
    send(user, fmt::format("SUBSCRIBE c{}; UNSUBSCRIBE c{}", i + 1, i));
    replies(user);
    EXPECT_LT(user.stream.state_bytes(), 5000U);
  }
  cut(user);
  call("PUBLISH kept 1; PUBLISH c499 2; PUBLISH c500 3");
  EXPECT_EQ(resume(user), "[message kept 1] [message c500 3]");
  call(user, "RESET");
  EXPECT_FALSE(user.stream.is_listening());
  EXPECT_EQ(user.stream.state_bytes(), 0U);
}

TEST_F(StreamSubscribers, MoveWithMoreSubscriptionsThanAStateCouldHold) {
  options.memory_bytes = 1U << 30U;
  Proxied& user = open();
  for (int first = 0; first < 20'000; first += 1000) {
    Bytes command = "SUBSCRIBE";
    for (int i = first; i < first + 1000; ++i) command += fmt::format(" channel-{}", i);
    call(user, command);
  }
  EXPECT_GT(user.stream.state_bytes(), wire::kMaxStreamStateBytes);
  cut(user);
  call("PUBLISH channel-0 a; PUBLISH channel-19999 b");
  EXPECT_EQ(resume(user), "[message channel-0 a] [message channel-19999 b]");
}

TEST_F(StreamSubscribers, AreClosedAloneIfTheHistoryIsTooOldOrTooLarge) {
  for (const bool is_old : {true, false}) {
    Proxied& user = open("SUBSCRIBE c");
    cut(user);
    publish("c", Bytes(is_old ? 1 : options.budget().message_history_bytes + 1, 'm'));
    if (is_old) advance(MessageHistory::kMaxAge + seconds(1));
    EXPECT_EQ(resume(user), "");
    expect_end(user);
    EXPECT_EQ(user.reason, describe(CloseReason::kMessagesGone));
  }
}

TEST_F(StreamSubscribers, LeaveANodeThatSkipsEntriesAndDoNotResumeThere) {
  Proxied& user = open("SUBSCRIBE c");
  skip_an_entry();
  EXPECT_EQ(replies(user), "");
  expect_end(user, FrameKind::kMoveOrEnd);
  EXPECT_EQ(resume(user), "");
  expect_end(user, FrameKind::kUndecided);
}

TEST_F(StreamSubscribers, IdleOneResumesOnANodeThatHasRestartedSinceItsLastMessage) {
  Proxied& user = open("SUBSCRIBE c");
  call("SET k v");
  advance(seconds(1));
  EXPECT_EQ(replies(user), "");
  replace_node();
  clients.notify({.skipped_to = state.applied()});
  publish("c", "1");
  EXPECT_EQ(resume(user), "[message c 1]");
}

TEST_F(StreamSubscribers, GetNoMessageFromBeforeTheirPermission) {
  for (const char* const change :
       {"ACL SETUSER ann &other", "ACL DELUSER ann", "ACL SETUSER ann off"}) {
    call("ACL SETUSER ann reset on >pw +@all &c");
    Proxied& user = open("AUTH ann pw; SUBSCRIBE c");
    cut(user);
    call("PUBLISH c secret");
    call(change);
    call("ACL SETUSER ann on >pw +@all &c");
    EXPECT_EQ(resume(user), "") << change;
    expect_end(user);
  }
}

TEST_F(StreamSubscribers, SurviveChangesToTheirUserThatTakeNothingFromThem) {
  call("ACL SETUSER ann on >pw +@all &c &d");
  Proxied& user = open("AUTH ann pw; SUBSCRIBE c d");
  call(user, "UNSUBSCRIBE d");
  call("ACL SETUSER ann resetchannels &c");
  EXPECT_EQ(replies(user), "");
  cut(user);
  call("PUBLISH c 1; ACL SETUSER ann >second");
  EXPECT_EQ(resume(user), "[message c 1]");
  cut(user);
  call("ACL SETUSER ann resetchannels");
  EXPECT_EQ(resume(user), "");
  expect_end(user);
}

TEST_F(StreamSubscribers, OfKeyspaceEventsCloseIfTheNextNodeHasOtherClasses) {
  const std::vector<std::pair<const char*, bool>> cases = {{"SUBSCRIBE news", true},
                                                           {"PSUBSCRIBE news.*", true},
                                                           {"PSUBSCRIBE *", false},
                                                           {"PSUBSCRIBE __key*__:*", false},
                                                           {"SUBSCRIBE __keyevent@0__:set", false}};
  for (const auto& [command, continues] : cases) {
    options.notify_keyspace_events = "AE";
    Proxied& user = open(command);
    move(user);
    EXPECT_TRUE(user.socket->is_open) << command;
    options.notify_keyspace_events = "";
    move(user);
    EXPECT_EQ(user.socket->is_open, continues) << command;
  }
}

TEST_F(StreamSubscribers, CanMoveAsSoonAsTheUpgradeHasFinished) {
  state.set_level(kSixthLevel);
  Proxied& user = open("SUBSCRIBE c");
  EXPECT_TRUE(user.stream.ends_at_move());
  EXPECT_FALSE(user.stream.is_listening());
  state.set_level(kSeventhLevel);
  advance(seconds(1));
  EXPECT_EQ(replies(user), "");
  cut(user);
  call("PUBLISH c 1");
  EXPECT_EQ(resume(user), "[message c 1]");
}

}  // namespace
}  // namespace kvcluster::frontend
