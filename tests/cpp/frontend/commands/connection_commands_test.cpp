// The options and errors of HELLO, CLIENT and transactions.
#include "frontend/dialog_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using ConnectionCommands = DialogTest;

TEST_F(ConnectionCommands, LoginOptionsAreChecked) {
  expect({{"AUTH a b c", kSyntaxReply},
          {"HELLO 2 AUTH default", "-ERR Syntax error in HELLO option 'AUTH'"},
          {"HELLO 2 SETNAME web", "[server redis ...]"},
          {"HELLO 3 SETNAME a\x7F", "-ERR Client names cannot contain ..."},
          {"HELLO", "... proto :2 ..."},
          {"CLIENT GETNAME", "web"}});
}

TEST_F(ConnectionCommands, ClientInfoShowsFlagsAndLibrary) {
  expect({{"CLIENT NO-EVICT maybe", kSyntaxReply},
          {"CLIENT NO-TOUCH maybe", kSyntaxReply},
          {"CLIENT NO-EVICT ON", "OK"},
          {"CLIENT NO-TOUCH ON", "OK"},
          {"CLIENT SETINFO lib-ver 1.2", "OK"},
          {"CLIENT SETINFO lib-ver '1 3'", "-ERR lib-ver cannot contain ..."},
          {"CLIENT INFO", "... flags=eT ... lib-ver=1.2 ..."},
          {"CLIENT NO-EVICT OFF", "OK"},
          {"CLIENT INFO", "... flags=T ..."}});
}

TEST_F(ConnectionCommands, RepliesCanBeSkippedOrTurnedOff) {
  expect({{"CLIENT REPLY maybe", kSyntaxReply},
          {"CLIENT REPLY SKIP", ""},
          {"ECHO 1", ""},
          {"ECHO 2", "2"},
          {"CLIENT REPLY OFF", ""},
          {"CLIENT REPLY SKIP", ""},
          {"ECHO 3", ""},
          {"ECHO 4", ""},
          {"CLIENT REPLY ON", "OK"}});
}

TEST_F(ConnectionCommands, PauseDelaysReadsByDefault) {
  expect({{"CLIENT PAUSE 10 ALL x", kArityReply},
          {"CLIENT PAUSE 10 READ", "-ERR CLIENT PAUSE mode must be WRITE or ALL"},
          {"CLIENT PAUSE x", "-ERR timeout is not an integer or out of range"},
          {"CLIENT PAUSE -1", "-ERR timeout is negative"},
          {"CLIENT PAUSE 10", "OK"},
          {"GET a", ""}});
  view.time += std::chrono::milliseconds(10);
  EXPECT_EQ(finish(), "nil");
}

TEST_F(ConnectionCommands, UnblockChecksItsArguments) {
  expect({{"CLIENT UNBLOCK 2 ERROR x", kArityReply},
          {"CLIENT UNBLOCK 2 NOW", "-ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"},
          {"CLIENT UNBLOCK x", kNotIntegerReply},
          {"CLIENT UNBLOCK 1000000000000000", "-ERR ... belongs to another node..."},
          {"CLIENT UNBLOCK 2", ":0"}});
}

TEST_F(ConnectionCommands, UnblockEndsAWaitWithNilOrAnError) {
  wire::OutputBuffer output;
  Connection other(2, "127.0.0.1:2", parts(), output);
  expect("BLPOP jobs 0", "");
  for (const BytesView command : {"CLIENT UNBLOCK 1\r\n", "CLIENT UNBLOCK 1 ERROR\r\n"}) {
    EXPECT_EQ(other.feed(command), command.size());
    const auto unblocks = parts().key_waits.take_unblocks();
    ASSERT_EQ(unblocks.size(), 1U);
    EXPECT_EQ(unblocks.begin()->second.is_error(), command.contains("ERROR"));
  }
  EXPECT_EQ(output.tail(), ":1\r\n:1\r\n");
}

TEST_F(ConnectionCommands, InvalidOptionsLeaveTrackingOff) {
  expect({{"CLIENT TRACKING maybe", kSyntaxReply},
          {"CLIENT TRACKING ON nosuch", kSyntaxReply},
          {"CLIENT TRACKING ON ''", kSyntaxReply},
          {"CLIENT TRACKING ON OPTIN BCAST", "-ERR ... not compatible..."},
          {"CLIENT TRACKING ON PREFIX a", "-ERR PREFIX option requires BCAST mode to be enabled"},
          {"CLIENT TRACKING ON REDIRECT x", kNotIntegerReply},
          {"CLIENT TRACKING ON REDIRECT 2", "-ERR The client ID ... does not exist"},
          {"CLIENT TRACKINGINFO", "[flags [off] redirect :-1 prefixes []]"}});
  view.ring = nullptr;
  choose_node();
  expect("CLIENT TRACKING ON", "-TRYAGAIN ...");
}

TEST_F(ConnectionCommands, InvalidationsCannotBeRedirectedToAnotherUser) {
  wire::OutputBuffer output;
  const Connection other(2, "127.0.0.1:2", parts(), output);
  expect({{"CLIENT TRACKING ON REDIRECT 2", "OK"}, {"CLIENT GETREDIR", ":2"}});
  log_in_with({"+@all"});
  expect("CLIENT TRACKING ON REDIRECT 2", "-ERR The client ID ... does not exist");
}

TEST_F(ConnectionCommands, TrackinginfoShowsABrokenRedirection) {
  expect("CLIENT TRACKING ON NOLOOP", "OK");
  parts().listeners.watches.tracked(1)->redirect_broken = true;
  expect("CLIENT TRACKINGINFO", "[flags [on noloop broken_redirect] ...]");
}

TEST_F(ConnectionCommands, TrackedPrefixesMustNotOverlap) {
  expect({{"CLIENT TRACKING ON BCAST PREFIX a PREFIX ab",
           "-ERR Prefix 'a' ... provided prefix 'ab'..."},
          {"CLIENT TRACKING ON BCAST PREFIX bc PREFIX a", "OK"},
          {"CLIENT TRACKING ON BCAST PREFIX b", "-ERR Prefix 'b' ... existing prefix 'bc'..."},
          {"CLIENT TRACKING ON BCAST PREFIX cd PREFIX c",
           "-ERR Prefix 'cd' ... provided prefix 'c'..."},
          {"CLIENT TRACKING ON BCAST BCAST PREFIX a", "OK"},
          {"CLIENT TRACKINGINFO", "[flags [on bcast] redirect :0 prefixes [a bc]]"}});
}

TEST_F(ConnectionCommands, CachingMustMatchTheTrackingMode) {
  expect({{"CLIENT TRACKING ON OPTIN", "OK"},
          {"CLIENT CACHING maybe", kSyntaxReply},
          {"CLIENT CACHING NO", "-ERR CLIENT CACHING NO is only valid ... OPTOUT mode."},
          {"CLIENT CACHING YES", "OK"},
          {"CLIENT TRACKINGINFO", "[flags [on optin caching-yes] ...]"},
          {"CLIENT TRACKING OFF", "OK"},
          {"CLIENT TRACKING ON OPTOUT", "OK"},
          {"CLIENT CACHING YES", "-ERR CLIENT CACHING YES is only valid ... OPTIN mode."},
          {"CLIENT CACHING NO", "OK"},
          {"CLIENT TRACKINGINFO", "[flags [on optout caching-no] ...]"}});
}

TEST_F(ConnectionCommands, TrackingCannotSwitchBetweenOptinAndOptout) {
  expect({{"CLIENT TRACKING ON OPTIN", "OK"},
          {"CLIENT TRACKING ON OPTIN", "OK"},
          {"CLIENT TRACKING ON OPTOUT", "-ERR You can't switch OPTIN/OPTOUT mode ..."},
          {"CLIENT TRACKING ON", "OK"},
          {"CLIENT TRACKING ON OPTOUT", "OK"},
          {"CLIENT TRACKING ON OPTIN", "-ERR You can't switch OPTIN/OPTOUT mode ..."}});
}

TEST_F(ConnectionCommands, ResetOfASubscriberWaitsForThePeers) {
  expect("SUBSCRIBE c", "[subscribe c :1]");
  parts().presence.peer_connected(NodeId(2));
  expect("RESET", "");
  answer_query({});
  EXPECT_EQ(finish(), "RESET");
}

TEST_F(ConnectionCommands, SelectRespectsTheNumberOfDatabases) {
  view.node_options.databases = 2;
  expect({{"SELECT 1", "OK"},
          {"MULTI", "OK"},
          {"SELECT 2", "QUEUED"},
          {"EXEC", "[-ERR DB index is out of range]"},
          {"CLIENT INFO", "... db=1 ..."}});
}

TEST_F(ConnectionCommands, PublishInATransactionCountsReceivers) {
  parts().listeners.subscriptions.counts().set_local(ChannelKind::kChannel, "c", 2);
  expect({{"MULTI", "OK"}, {"PUBLISH c m", "QUEUED"}, {"EXEC", "[:2]"}});
}

TEST_F(ConnectionCommands, PublishOmitsPatternsThatTakeTooLongToCount) {
  SubscriberCounts& counts = parts().listeners.subscriptions.counts();
  const Bytes channel(1000, 'a');
  counts.set_local(ChannelKind::kChannel, channel, 2);
  counts.set_local(ChannelKind::kShard, "s", 3);
  for (int i = 0; i < 2000; ++i)
    counts.set_local(ChannelKind::kPattern, fmt::format("*[a{}]", i), 1);
  expect({{"MULTI", "OK"}, {"PUBLISH " + channel + " m", "QUEUED"}, {"SPUBLISH s m", "QUEUED"}});
  view.clock_step = std::chrono::minutes(1);
  expect("EXEC", "[:2 :3]");
}

TEST_F(ConnectionCommands, ExecIsRejectedAfterLeadershipWasLost) {
  view.node_options.follower_mode = settings::FollowerMode::kReject;
  expect({{"MULTI", "OK"}, {"SET a 1", "QUEUED"}});
  view.set_leader(2);
  expect("EXEC", "-READONLY ...");
}

TEST_F(ConnectionCommands, TimeWaitsForEarlierCommands) {
  start("SET a 1\r\nTIME");
  view.wall_time += 1000;
  EXPECT_EQ(finish(), "OK [1700000001 123000]");
}

TEST_F(ConnectionCommands, TimeCatchesUpOnlyOnce) {
  expect("KV.BACKUP END 1\r\nTIME", "");
  reply(view.backups.at(0).reply_id, kv::Reply::ok());
  EXPECT_EQ(finish(), "OK [1700000000 123000]");
}

TEST_F(ConnectionCommands, TimeIsQueuedInATransaction) {
  expect({{"MULTI", "OK"}, {"TIME", "QUEUED"}, {"EXEC", "[[... ...]]"}});
  view.node_options.limits.max_request_bytes = 16;
  expect({{"MULTI", "OK"}, {"TIME", "-ERR ...max-request-bytes..."}, {"EXEC", "-EXECABORT ..."}});
}

TEST_F(ConnectionCommands, UnknownCommandIsNotMistakenForAnOutage) {
  view.node_status.phase = node::Phase::kRepairing;
  expect("SET a 1\r\nNOSUCH HELP", "-LOADING ... -ERR unknown command ...");
}

}  // namespace
}  // namespace kvcluster::frontend
