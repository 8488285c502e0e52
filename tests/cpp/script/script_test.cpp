// Tests for EVAL, EVALSHA and SCRIPT in the state machine.
#include "kv/commands/acl/user_commands.hpp"
#include "kv/commands/scripting/stored_scripts.hpp"
#include "kv/machine_fixture.hpp"
#include "script/interpreter_cache.hpp"

namespace kvcluster::kv {
namespace {

constexpr const char* kReleaseLockScript =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

TEST(Scripts, OnlyOwnerReleasesLock) {
  Machine machine;
  machine.run({"SET", "lock", "mine", "NX", "PX", "1000"});
  EXPECT_EQ(machine.run({"EVAL", kReleaseLockScript, "1", "lock", "yours"}), "0");
  EXPECT_EQ(machine.run({"EVAL", kReleaseLockScript, "1", "lock", "mine"}), "1");
  EXPECT_EQ(machine.run({"EXISTS", "lock"}), "0");
}

TEST(Scripts, ErrorKeepsEarlierWrites) {
  Machine machine;
  machine.run({"EVAL", "redis.call('set', 'a', '1') error('x')", "0"});
  EXPECT_EQ(machine.run({"GET", "a"}), "\"1\"");
}

TEST(Scripts, TimeoutDiscardsWrites) {
  Machine machine;
  machine.run({"SET", "a", "old", "PX", "5000"});
  machine.run({"XADD", "s", "*", "f", "v"});
  machine.run({"SET", "gone", "1"});
  const Digest before = machine.state.full_digest();
  const std::string script =
      "redis.call('set', 'a', 'new') redis.call('set', 'b', '1') redis.call('del', 'gone') "
      "redis.call('xadd', 's', '*', 'f', 'w') redis.call('del', 's') while true do end";
  machine.limits.max_execution_time = std::chrono::milliseconds(30);
  EXPECT_TRUE(machine.run({"EVAL", script, "0"}).contains("max-execution-time-ms"));
  EXPECT_EQ(machine.state.full_digest(), before);
  EXPECT_TRUE(machine.hash_is_consistent());
  EXPECT_EQ(machine.run({"DBSIZE"}), "3");
  EXPECT_EQ(machine.run({"PTTL", "a"}), "5000");
  machine.advance_time(6000);
  EXPECT_EQ(machine.run({"EXISTS", "a"}), "0");
}

TEST(Scripts, LargeFlushAppliesUnlessAborted) {
  Machine machine;
  for (int i = 0; i < 10'001; ++i) machine.run({"SET", std::to_string(i), "v"});
  EXPECT_TRUE(machine.run({"EVAL", "redis.call('flushall') return ('x'):rep(2e9)", "0"})
                  .contains("max-request-memory-bytes"));
  EXPECT_EQ(machine.run({"DBSIZE"}), "10001");
  machine.run({"EVAL", "redis.call('flushall') redis.call('set', 'a', 1)", "0"});
  EXPECT_EQ(machine.run({"DBSIZE"}), "1");
  EXPECT_TRUE(machine.hash_is_consistent());
}

TEST(Scripts, EvalshaAfterEvalOrLoad) {
  Machine machine;
  const std::string sha1 = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";  // return 1
  EXPECT_EQ(machine.run({"EVALSHA", sha1, "0"}), "-NOSCRIPT No matching script. Please use EVAL.");
  machine.run({"EVAL", "return 1", "0"});
  EXPECT_EQ(machine.run({"EVALSHA", sha1, "0"}), "1");
  EXPECT_EQ(machine.run({"SCRIPT", "FLUSH"}), "+OK");
  EXPECT_EQ(machine.run({"SCRIPT", "EXISTS", sha1}), "[0]");
  EXPECT_EQ(machine.run({"SCRIPT", "LOAD", "return 1"}), '"' + sha1 + '"');
  EXPECT_EQ(machine.run({"EVALSHA", "E0E1F9FABFC9D4800C877A703B823AC0578FF8DB", "0"}), "1");
  machine.run({"FLUSHALL"});
  EXPECT_EQ(machine.run({"SCRIPT", "EXISTS", sha1, "x"}), "[1 0]");
  EXPECT_TRUE(machine.hash_is_consistent());
}

TEST(Scripts, SurviveRestore) {
  Machine machine;
  machine.run({"SCRIPT", "LOAD", "return 1"});
  Bytes meta;
  machine.state.encode_meta(meta);
  StateMachine restored(machine.table);
  ASSERT_TRUE(restored.restore(meta));
  Bytes encoded;
  ASSERT_TRUE(
      encode_words({"SCRIPT", "EXISTS", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"}, encoded));
  script::LuaEngine scripts;
  EXPECT_EQ(reply_string(restored.read(encoded, 0, {}, &scripts)), "[1]");
}

TEST(Scripts, EvictsOldestUnpinnedScript) {
  Machine machine;
  machine.run({"EVAL", "return 'loaded'", "0"});
  const std::string pinned = machine.run({"SCRIPT", "LOAD", "return 'loaded'"}).substr(1, 40);
  machine.run({"EVAL", "return 1", "0"});
  for (std::size_t i = 0; i < kMaxUnpinnedScripts; ++i) {
    machine.run({"EVAL", "return 'x" + std::to_string(i) + "'", "0"});
  }
  EXPECT_EQ(machine.run({"SCRIPT", "EXISTS", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"}), "[0]");
  EXPECT_EQ(machine.run({"EVALSHA", pinned, "0"}), "\"loaded\"");
  EXPECT_TRUE(machine.hash_is_consistent());
}

TEST(Scripts, TimeReturnsEntryTimestamp) {
  Machine machine;
  EXPECT_EQ(machine.run({"EVAL", "return redis.call('time')", "0"}), "[\"1700000000\" \"0\"]");
}

TEST(Scripts, ReadOnlyScriptIsNotLogged) {
  Machine machine;
  machine.run({"SET", "a", "1"});
  const std::uint64_t before = machine.index();
  EXPECT_EQ(machine.run({"EVAL_RO", "return redis.call('get', KEYS[1])", "1", "a"}), "\"1\"");
  EXPECT_EQ(machine.index(), before);
  const std::string error = machine.run({"EVAL_RO", "return redis.call('del', 'a')", "0"});
  EXPECT_TRUE(error.starts_with("-ERR Write commands are not allowed from read-only scripts."));
  EXPECT_EQ(machine.run({"EVAL", "#!lua flags=no-writes\nreturn redis.call('get', 'a')", "0"}),
            "\"1\"");
}

TEST(Scripts, Shebang) {
  Machine machine;
  EXPECT_EQ(machine.run({"EVAL", "#!lua\nreturn 1", "0"}), "1");
  EXPECT_EQ(machine.run({"EVAL", "#!python\nreturn 1", "0"}),
            "-ERR Unexpected engine in script shebang: python");
  EXPECT_EQ(machine.run({"EVAL", "#!lua flags=fast\nreturn 1", "0"}),
            "-ERR Unexpected flag in script shebang: fast");
  EXPECT_EQ(machine.run({"EVAL", "#!lua name=x\nreturn 1", "0"}),
            "-ERR Unknown lua shebang option: name=x");
  EXPECT_EQ(machine.run({"EVAL", "#!lua", "0"}), "-ERR Invalid script shebang");
}

TEST(Scripts, EnforcesCallerAcl) {
  Machine machine;
  Bytes change;
  const std::vector<Bytes> rules = {"on", "~mine:*", "+eval", "+get", "+set", "+keys"};
  encode_acl_setuser("bob", rules, change);
  machine.run_encoded(change, true);
  const auto run_as_bob = [&machine](const Words& words) {
    Bytes encoded;
    EXPECT_TRUE(encode_words(words, encoded, {}, {.user = "bob"}));
    return reply_string(machine.run_encoded(encoded, true));
  };
  EXPECT_EQ(run_as_bob({"EVAL", "return redis.call('set', 'mine:1', 'x')", "0"}), "+OK");
  EXPECT_TRUE(run_as_bob({"EVAL", "return redis.call('set', 'yours', 'x')", "0"})
                  .starts_with("-ERR The user executing the script can't access at least one"));
  EXPECT_TRUE(run_as_bob({"EVAL", "return redis.call('del', 'mine:1')", "0"})
                  .starts_with("-ERR The user executing the script can't run this command"));
  EXPECT_TRUE(run_as_bob({"EVAL", "return redis.call('keys', '*')", "0"})
                  .starts_with("-ERR The user executing the script can't access at least one"))
      << "KEYS would reveal inaccessible key names";
  EXPECT_EQ(run_as_bob({"EVAL", "return redis.acl_check_cmd('del', 'mine:1')", "0"}), "nil");
}

TEST(Scripts, LimitAbortsTransaction) {
  Machine machine;
  const Digest before = machine.state.full_digest();
  machine.limits.max_execution_time = std::chrono::milliseconds(30);
  EXPECT_TRUE(machine
                  .run_transaction({{"SCRIPT", "LOAD", "return 1"},
                                    {"SET", "a", "1"},
                                    {"EVAL", "while true do end", "0"}})
                  .starts_with("-EXECABORT"));
  EXPECT_EQ(machine.state.full_digest(), before);
}

TEST(Scripts, ManyLargeScriptsInTransaction) {
  Machine machine;
  const std::string source =
      std::string(30'000, ' ') + "return redis.call('rpush', KEYS[1], 'job')";
  const std::string sha1 = machine.run({"SCRIPT", "LOAD", source}).substr(1, 40);
  const std::vector<Words> calls(5000, {"EVALSHA", sha1, "1", "jobs"});
  EXPECT_TRUE(machine.run_transaction(calls).ends_with(" 4999 5000]"));
  EXPECT_EQ(machine.run({"LLEN", "jobs"}), "5000");
}

// The expected texts are those of Redis 7.4.
TEST(Scripts, NumberArgumentsKeepPrecision) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"2^53", "9007199254740992"},
      {"1e17", "100000000000000000"},
      {"-2^62", "-4611686018427387904"},
      {"1e300", "1e+300"},
      {"0.1", "0.1"},
      {"0.1 + 0.2", "0.30000000000000004"},
      {"1700000000.123", "1700000000.123"},
      {"tonumber('-0')", "0"},
      {"-math.huge", "-inf"}};
  for (const auto& [number, text] : cases) {
    EXPECT_EQ(Machine().run({"EVAL", "return redis.call('echo', " + number + ")", "0"}),
              '"' + text + '"');
  }
}

TEST(Scripts, InterpreterCacheIsLru) {
  script::InterpreterCache cache(64U << 20U);
  const auto is_cached = [&cache](std::size_t id) {
    bool cached = true;
    const auto load = [&cached](script::Interpreter&) {
      cached = false;
      return Status();
    };
    EXPECT_EQ(cache.with_interpreter("", std::to_string(id), load,
                                     [](script::Interpreter&) { return Reply::ok(); }),
              Reply::ok());
    return cached;
  };
  for (std::size_t id = 0; id < script::InterpreterCache::kMaxInterpreters; ++id)
    EXPECT_FALSE(is_cached(id));
  EXPECT_TRUE(is_cached(0));
  EXPECT_FALSE(is_cached(script::InterpreterCache::kMaxInterpreters));
  EXPECT_TRUE(is_cached(0));
  EXPECT_FALSE(is_cached(1));
}

TEST(Scripts, DuplicateReturnsCachedReply) {
  Machine machine;
  const Words once = {"KV.ONCE", "client", "1", "EVAL", "return redis.call('incr', 'a')", "0"};
  EXPECT_EQ(machine.run(once), "1");
  EXPECT_EQ(machine.run(once), "1");
  EXPECT_EQ(machine.run({"GET", "a"}), "\"1\"");
}

TEST(Scripts, OversizedReplyIsNotCached) {
  Machine machine;
  const Words once = {"KV.ONCE", "client", "1", "EVAL", "return ('x'):rep(4e7)", "0"};
  EXPECT_EQ(machine.run(once).size(), 40'000'002U);
  EXPECT_TRUE(machine.run(once).starts_with("-APPLIED index="));
  EXPECT_TRUE(machine.run_line("KV.ONCE client 1 ABORT").starts_with("-APPLIED index="));
}

TEST(Scripts, CommandAndNumkeysErrors) {
  Machine machine;
  machine.run({"SET", "a", "x"});
  EXPECT_EQ(machine.run({"EVAL", "return redis.pcall('incr', 'a')", "0"}),
            "-ERR value is not an integer or out of range");
  EXPECT_EQ(machine.run({"EVAL", "local ok, why = pcall(redis.call, 'incr', 'a') return why", "0"}),
            "\"ERR value is not an integer or out of range\"");
  EXPECT_EQ(machine.run({"EVAL", "return KEYS[1]", "2", "a"}),
            "-ERR Number of keys can't be greater than number of args");
  EXPECT_EQ(machine.run({"EVAL", "return KEYS[1]", "-1", "a"}),
            "-ERR Number of keys can't be negative");
}

}  // namespace
}  // namespace kvcluster::kv
