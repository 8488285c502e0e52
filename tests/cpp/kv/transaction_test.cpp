#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

TEST(Transactions, AllCommandsShareOneEntryAndOneRevision) {
  Machine machine;
  EXPECT_EQ(machine.run_transaction({{"SET", "a", "1"}, {"INCR", "a"}, {"GET", "a"}}),
            "[+OK 2 \"2\"]");
  EXPECT_EQ(machine.index(), 2U);
  EXPECT_EQ(machine.run({"KV.GET", "a"}), "[\"2\" 2]");
}

TEST(Transactions, AFailedCommandDoesNotStopTheOthers) {
  Machine machine;
  EXPECT_EQ(machine.run_transaction({{"SET", "a", "x"}, {"INCR", "a"}, {"SET", "b", "1"}}),
            "[+OK -ERR value is not an integer or out of range +OK]");
  EXPECT_EQ(machine.run({"GET", "b"}), "\"1\"");
}

TEST(Transactions, AnEmptyOneAnswersWithNothing) { EXPECT_EQ(Machine().run_transaction({}), "[]"); }

TEST(Transactions, AWatchedKeyThatChangedStopsAll) {
  Machine machine;
  machine.run({"SET", "w", "1"});
  const std::uint64_t revision = machine.index();
  machine.run({"SET", "w", "1"});  // the same value is a change too
  EXPECT_EQ(machine.run_transaction({{"SET", "a", "1"}}, {{"w", revision}}), "nil");
  EXPECT_EQ(machine.run({"EXISTS", "a"}), "0");
}

TEST(Transactions, WatchedKeysThatAreAsTheyWereLetItPass) {
  Machine machine;
  machine.run({"SET", "w", "1"});
  EXPECT_EQ(machine.run_transaction({{"SET", "a", "1"}}, {{"w", machine.index()}, {"x", 0}}),
            "[+OK]");
}

TEST(Transactions, AWatchedKeyThatAppearedStopsAll) {
  Machine machine;
  machine.run({"SET", "w", "1"});
  EXPECT_EQ(machine.run_transaction({{"SET", "a", "1"}}, {{"w", 0}}), "nil");
}

TEST(Transactions, AWatchedKeyThatExpiredStopsAll) {
  Machine machine;
  machine.run({"SET", "w", "1", "PX", "10"});
  const std::uint64_t revision = machine.index();
  machine.clock_ms += 10;
  EXPECT_EQ(machine.run_transaction({{"SET", "a", "1"}}, {{"w", revision}}), "nil");
}

// As WATCH finds it.
Watched watched_now(Machine& machine, const std::string& key) {
  Bytes encoded;
  const std::vector<BytesView> keys = {key};
  encode_revisions(keys, encoded);
  const Reply revisions = machine.run_encoded(encoded, false);
  const auto& revision = std::get<Array>(revisions.value).items.front();
  return {key, static_cast<std::uint64_t>(std::get<std::int64_t>(revision.value))};
}

TEST(Transactions, AWatchedKeyThatCameAndWentStopsAll) {
  const std::vector<std::vector<Words>> ways = {
      {{"SET", "w", "1"}, {"DEL", "w"}},
      {{"SET", "w", "1"}, {"RENAME", "w", "v"}},
      {{"SET", "w", "1"}, {"FLUSHALL"}},
      {{"XADD", "w", "*", "f", "v"}, {"GETDEL", "w"}, {"DEL", "w"}},
      {{"SET", "w", "1", "PX", "10"}},
  };
  for (const std::vector<Words>& way : ways) {
    Machine machine;
    const Watched watched = watched_now(machine, "w");
    for (const Words& words : way) machine.run(words);
    machine.pass(20);
    EXPECT_EQ(machine.run({"EXISTS", "w"}), "0");
    EXPECT_EQ(machine.run_transaction({{"SET", "a", "1"}}, {watched}), "nil") << way[1][0];
  }
}

TEST(Transactions, AWatchedKeyThatStaysMissingLetsItPass) {
  Machine machine;
  machine.run({"SET", "w", "1"});
  machine.run({"DEL", "w"});
  machine.run({"SET", "v", "1", "PX", "10"});
  machine.clock_ms += 20;
  machine.run({"SET", "a", "1"});  // `v` is due, and purged only with the next entry
  const std::vector<Watched> watched = {watched_now(machine, "w"), watched_now(machine, "v")};
  machine.run({"SET", "b", "1"});
  machine.run({"DEL", "a"});
  EXPECT_EQ(machine.run_transaction({{"SET", "a", "1"}}, watched), "[+OK]");
}

TEST(Transactions, WhatCameAndWentIsKnownAfterARestart) {
  Machine machine;
  const Watched watched = watched_now(machine, "w");
  machine.run({"SET", "w", "1"});
  machine.run({"DEL", "w"});
  Bytes meta;
  machine.state.encode_meta(meta);
  ASSERT_TRUE(machine.state.restore(meta));
  EXPECT_EQ(machine.run_transaction({{"SET", "a", "1"}}, {watched}), "nil");
}

TEST(Transactions, MayCarryExactlyOnceCommands) {
  Machine machine;
  EXPECT_EQ(machine.run_transaction(
                {{"KV.ONCE", "c", "1", "INCR", "a"}, {"KV.ONCE", "c", "1", "INCR", "a"}}),
            "[1 1]");
}

TEST(Transactions, ARepeatInItsSessionGetsTheFirstReply) {
  Machine machine;
  const std::vector<Words> commands = {{"INCR", "a"}, {"GET", "a"}};
  EXPECT_EQ(machine.run_transaction_once("c", "1", commands), "[1 \"1\"]");
  machine.run({"INCR", "a"});
  EXPECT_EQ(machine.run_transaction_once("c", "1", commands), "[1 \"1\"]");
  EXPECT_EQ(machine.run({"GET", "a"}), "\"2\"");
  EXPECT_EQ(machine.run_transaction_once("c", "2", commands), "[3 \"3\"]");
  EXPECT_TRUE(
      machine.run_transaction_once("c", "1", commands).starts_with("-ERR KV.ONCE sequence"));
  EXPECT_TRUE(machine.hash_is_exact());
}

TEST(Transactions, ARepeatOfOneThatAWatchedKeyStoppedIsStoppedToo) {
  Machine machine;
  machine.run({"SET", "w", "1"});
  const std::vector<Words> commands = {{"SET", "a", "1"}};
  EXPECT_EQ(machine.run_transaction_once("c", "1", commands, {{"w", 0}}), "nil");
  EXPECT_EQ(machine.run_transaction_once("c", "1", commands), "nil");
  EXPECT_EQ(machine.run({"EXISTS", "a"}), "0");
}

TEST(Transactions, AReplyThatASessionCannotKeepIsToldOnce) {
  Machine machine;
  machine.run({"SET", "a", std::string(32U << 20U, 'v')});
  const std::vector<Words> commands = {{"INCR", "n"}, {"GET", "a"}};
  EXPECT_GT(machine.run_transaction_once("c", "1", commands).size(), std::size_t{1} << 20U);
  EXPECT_EQ(machine.run_transaction_once("c", "1", commands),
            "-APPLIED index=3 the command was applied, but its reply is no longer stored");
  EXPECT_EQ(machine.run({"GET", "n"}), "\"1\"");
}

TEST(Transactions, OneInASessionCarriesNoOther) {
  std::vector<Bytes> commands(1);
  ASSERT_TRUE(encode_words({"KV.ONCE", "d", "1", "GET", "a"}, commands[0]));
  Bytes out;
  const auto info = encode_transaction_once("c", "1", {}, commands, {}, out);
  ASSERT_FALSE(info);
  EXPECT_EQ(info.error().code, ErrorCode::kInvalidArgument);
  EXPECT_FALSE(encode_transaction_once("c", "0", {}, {}, {}, out));
  EXPECT_FALSE(encode_transaction_once("", "1", {}, {}, {}, out));
  EXPECT_TRUE(out.empty());
}

TEST(Transactions, HaveNoHashInTheirMiddle) {
  EXPECT_EQ(Machine().run_transaction({{"KV.HASH"}}),
            "[-ERR KV.HASH is not possible in a transaction]");
}

TEST(Transactions, TooManyCommandsAreRefused) {
  Bytes command;
  ASSERT_TRUE(encode_words({"GET", "a"}, command));
  const std::vector<Bytes> commands(3, command);
  Bytes out;
  const auto info =
      encode_transaction({}, commands, {.max_request_bytes = 2 * command.size()}, out);
  ASSERT_FALSE(info);
  EXPECT_EQ(info.error().code, ErrorCode::kLimitExceeded);
  EXPECT_TRUE(out.empty());
}

TEST(Transactions, TheFirstKeyOfTheCommandsIsTheKeyOfTheTransaction) {
  std::vector<Bytes> commands(2);
  ASSERT_TRUE(encode_words({"DBSIZE"}, commands[0]));
  ASSERT_TRUE(encode_words({"SET", "k", "v"}, commands[1]));
  Bytes out;
  const auto info = encode_transaction({}, commands, {}, out);
  ASSERT_TRUE(info);
  EXPECT_TRUE(info->is_write);
  EXPECT_EQ(info->key, "k");
}

}  // namespace
}  // namespace kvcluster::kv
