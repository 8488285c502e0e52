// KV.ONCE: exactly-once commands (dissertation, 6.3).
#include <fmt/format.h>

#include "kv/commands/acl/user_commands.hpp"
#include "kv/commands/generic/config_command.hpp"
#include "kv/machine_fixture.hpp"
#include "kv/record/record.hpp"
#include "kv/state/cluster_settings.hpp"

namespace kvcluster::kv {
namespace {

TEST(Sessions, DuplicateReturnsCachedReply) {
  Machine machine;
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "1", "INCR", "a"}), "1");
  const MapTable before = machine.table;
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "1", "INCR", "a"}), "1");
  EXPECT_EQ(machine.table, before);
  EXPECT_EQ(machine.index(), 3U);
}

TEST(Sessions, HigherSequenceIsApplied) {
  Machine machine;
  machine.run({"KV.ONCE", "c", "1", "INCR", "a"});
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "2", "INCR", "a"}), "2");
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "7", "INCR", "a"}), "3");
}

TEST(Sessions, RejectsStaleSequence) {
  Machine machine;
  machine.run({"KV.ONCE", "c", "5", "INCR", "a"});
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "4", "INCR", "a"}),
            "-ERR KV.ONCE sequence 4 is older than the last one used by this client (5)");
  EXPECT_EQ(machine.run({"GET", "a"}), "\"1\"");
}

TEST(Sessions, SequencesArePerClient) {
  Machine machine;
  machine.run({"KV.ONCE", "c", "1", "INCR", "a"});
  EXPECT_EQ(machine.run({"KV.ONCE", "d", "1", "INCR", "a"}), "2");
  EXPECT_EQ(machine.state.session_count(), 2U);
}

TEST(Sessions, DuplicateIgnoresCommand) {
  Machine machine;
  machine.run({"KV.ONCE", "c", "1", "SET", "a", "x"});
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "1", "DEL", "a"}), "+OK");
  EXPECT_EQ(machine.run({"GET", "a"}), "\"x\"");
}

TEST(Sessions, ErrorsAreCached) {
  Machine machine;
  machine.run({"SET", "a", "x"});
  const std::string failure = "-ERR value is not an integer or out of range";
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "1", "INCR", "a"}), failure);
  machine.run({"SET", "a", "1"});
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "1", "INCR", "a"}), failure);
  EXPECT_EQ(machine.run({"GET", "a"}), "\"1\"");
}

TEST(Sessions, ReadsAreCached) {
  Machine machine;
  machine.run({"SET", "a", "old"});
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "1", "GET", "a"}), "\"old\"");
  machine.run({"SET", "a", "new"});
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "1", "GET", "a"}), "\"old\"");
}

std::size_t saved_reply_bytes(const Machine& machine) {
  std::size_t bytes = 0;
  machine.table.scan(Space::kReply, {}, [&](BytesView, BytesView value) {
    bytes += value.size();
    return true;
  });
  return bytes;
}

TEST(Sessions, QuotaEvictsOldestLargeReplies) {
  Machine machine;
  machine.run({"KV.ONCE", "short", "1", "SET", "a", std::string(8U << 20U, 'v')});
  for (int i = 0; i < 10; ++i) machine.run({"KV.ONCE", std::to_string(i), "1", "GET", "a"});
  EXPECT_LE(saved_reply_bytes(machine), 64U << 20U);
  EXPECT_TRUE(machine.run({"KV.ONCE", "2", "1", "DEL", "a"}).starts_with("-APPLIED index=5 "));
  EXPECT_TRUE(machine.run({"KV.ONCE", "3", "1", "DEL", "a"}).starts_with("\"vvv"));
  EXPECT_EQ(machine.run({"KV.ONCE", "short", "1", "DEL", "a"}), "+OK");
  EXPECT_EQ(machine.run({"EXISTS", "a"}), "1");
  EXPECT_TRUE(machine.hash_is_consistent());
}

TEST(Sessions, LargeReplyIsFreedOnNextCommandOrExpiry) {
  Machine machine;
  machine.apply_request(encode_settings(std::array<BytesView, 2>{"session-timeout", "60"}).value());
  machine.run({"SET", "a", std::string(2000, 'v')});
  for (const char* sequence : {"1", "2", "3"}) machine.run({"KV.ONCE", "c", sequence, "GET", "a"});
  EXPECT_EQ(saved_reply_bytes(machine) / 2000, 1U);
  machine.advance_time(63'000);
  EXPECT_EQ(saved_reply_bytes(machine) / 2000, 0U);
  EXPECT_EQ(machine.state.session_count(), 0U);
}

TEST(Sessions, DeletedUserTakesItsSessionsAlong) {
  Machine machine;
  Bytes creation;
  encode_acl_setuser("ann", {}, creation);
  Bytes removal;
  encode_acl_deluser(std::array<BytesView, 1>{"ann"}, removal);
  const auto run_as_ann = [&](const Words& words) {
    Bytes request;
    EXPECT_TRUE(encode_words(words, request, {}, {.logged_user = "ann"}));
    return reply_string(machine.run_encoded(request, true));
  };

  machine.run({"SET", "a", std::string(2000, 'v')});
  machine.run({"KV.ONCE", "0", "1", "GET", "a"});
  const std::uint64_t own_bytes = machine.state.keyspace().sizes().sessions;
  machine.apply_request(creation);
  for (int i = 0; i < 100; ++i) run_as_ann({"KV.ONCE", std::to_string(i), "1", "GET", "a"});
  machine.apply_request(removal);
  EXPECT_TRUE(run_as_ann({"KV.ONCE", "99", "1", "GET", "a"}).starts_with("-NOPERM"));
  EXPECT_GT(machine.state.session_count(), 50U) << "the entry must not do the whole work";

  machine.apply_request(creation);
  EXPECT_EQ(run_as_ann({"KV.ONCE", "99", "1", "INCR", "n"}), "1");
  machine.advance_time(0);
  EXPECT_EQ(machine.state.session_count(), 2U);
  EXPECT_EQ(run_as_ann({"KV.ONCE", "99", "1", "INCR", "n"}), "1");
  EXPECT_LT(machine.state.keyspace().sizes().sessions, own_bytes + 200);
}

TEST(Sessions, LowerTimeoutAppliesToExistingSessions) {
  Machine machine;
  machine.run({"KV.ONCE", "c", "1", "INCR", "a"});
  machine.apply_request(encode_settings(std::array<BytesView, 2>{"session-timeout", "60"}).value());
  EXPECT_EQ(machine.state.next_expiry(), kStartMs + 61'000);
  machine.advance_time(61'000);
  EXPECT_EQ(machine.state.keyspace().sizes().sessions, 0U);
}

TEST(Sessions, LargeFlushKeepsSessionsAndScriptsWithoutTouchingThem) {
  Machine machine;
  Words keys = {"MSET"};
  for (int i = 0; i < 22'000; ++i) keys.push_back(std::to_string(i));
  machine.run(keys);
  const std::string sha1 =
      machine.run({"SCRIPT", "LOAD", "return 7 --" + std::string(1U << 20U, 'x')}).substr(1, 40);
  machine.run({"KV.ONCE", "c", "1", "INCR", "a"});
  const std::uint64_t work = machine.state.work();
  machine.run({"FLUSHALL"});
  EXPECT_LT(machine.state.work() - work, 10'000U);
  EXPECT_TRUE(machine.hash_is_consistent());
  EXPECT_EQ(machine.state.keyspace().sizes().keys, 0U);
  EXPECT_EQ(machine.run({"EVALSHA", sha1, "0"}), "7");
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "1", "DEL", "a"}), "1");
  machine.advance_time(kSessionIdleMs + 1000);
  EXPECT_EQ(machine.state.session_count(), 0U);
}

TEST(StoredScripts, EvalEvictsAndLoadFailsAtSizeLimit) {
  Machine machine;
  machine.apply_request(
      encode_settings(std::array<BytesView, 2>{"max-script-bytes", "100000"}).value());
  const auto source = [](int i) {
    return fmt::format("return {} --{}", i, std::string(30'000, 'x'));
  };
  for (int i = 0; i < 10; ++i) EXPECT_EQ(machine.run({"EVAL", source(i), "0"}), std::to_string(i));
  EXPECT_LT(machine.state.keyspace().sizes().scripts, 100'000U);
  for (int i = 10; i < 13; ++i) EXPECT_EQ(machine.run({"SCRIPT", "LOAD", source(i)}).size(), 42U);
  EXPECT_TRUE(machine.run({"SCRIPT", "LOAD", source(13)}).contains("max-script-bytes (100000)"));
  EXPECT_EQ(machine.run({"EVAL", source(14), "0"}), "14");
  machine.run({"SCRIPT", "FLUSH"});
  EXPECT_EQ(machine.state.keyspace().sizes().scripts, 0U);
}

TEST(Sessions, SurvivesRestore) {
  Machine machine;
  machine.run({"KV.ONCE", "c", "1", "INCR", "a"});
  Bytes meta;
  machine.state.encode_meta(meta);
  StateMachine restored(machine.table);
  ASSERT_TRUE(restored.restore(meta));
  Bytes encoded;
  Bytes payload;
  ASSERT_TRUE(encode_words({"KV.ONCE", "c", "1", "INCR", "a"}, encoded));
  StateMachine::encode_entry(kStartMs, encoded, payload);
  EXPECT_EQ(reply_string(restored.apply({.index = Index(3), .term = Term(2)}, payload)), "1");
  EXPECT_EQ(*machine.table.get(Space::kData, TableKey({}, "a").view()), std::string("\x00\x02\x00"
                                                                                    "1",
                                                                                    4));
}

TEST(Sessions, IdleSessionExpires) {
  Machine machine;
  machine.run({"KV.ONCE", "c", "1", "INCR", "a"});
  machine.advance_time(kSessionIdleMs);
  EXPECT_EQ(machine.state.session_count(), 1U);
  machine.advance_time(3'600'000);
  EXPECT_EQ(machine.state.session_count(), 0U);
  EXPECT_TRUE(machine.hash_is_consistent());
  EXPECT_EQ(machine.state.next_expiry(), std::nullopt);
}

TEST(Sessions, ActivityResetsIdleTimeout) {
  Machine machine;
  machine.run({"KV.ONCE", "c", "1", "INCR", "a"});
  machine.advance_time(kSessionIdleMs / 2);
  machine.run({"KV.ONCE", "c", "2", "INCR", "a"});
  machine.advance_time(kSessionIdleMs / 2 + 3'600'000);
  EXPECT_EQ(machine.state.session_count(), 1U);
  EXPECT_EQ(machine.run({"KV.ONCE", "c", "2", "INCR", "a"}), "2");
}

}  // namespace
}  // namespace kvcluster::kv
