// Tests for function libraries (FUNCTION and FCALL) in the state machine.
#include <fmt/format.h>

#include "kv/commands/acl/user_commands.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

// Returns a FUNCTION LOAD command for a library with one function. `setup` runs at load time.
Words load_command(BytesView library, BytesView function, BytesView body, BytesView setup = {}) {
  return {
      "FUNCTION", "LOAD", "REPLACE",
      fmt::format("#!lua name={}\n{} redis.register_function('{}', function(keys, args) {} end)",
                  library, setup, function, body)};
}

TEST(Functions, CaseInsensitiveAndSurviveFlush) {
  Machine machine;
  EXPECT_EQ(
      machine.run(load_command("lib", "Add", "return redis.call('incrby', keys[1], args[1])")),
      "\"lib\"");
  machine.run({"FLUSHALL"});
  machine.run({"SCRIPT", "FLUSH"});
  EXPECT_EQ(machine.run({"FCALL", "aDD", "1", "k", "5"}), "5");
  EXPECT_EQ(machine.run({"FCALL_RO", "add", "1", "k", "5"}),
            "-ERR Can not execute a script with write flag using *_ro command.");
  EXPECT_EQ(machine.run({"FUNCTION", "DELETE", "lib"}), "+OK");
  EXPECT_EQ(machine.run({"FCALL", "add", "0"}), "-ERR Function not found");
  EXPECT_TRUE(machine.hash_is_consistent());
}

// Version 0.6.0 stored such libraries, and a node runs a library's source again before a call.
TEST(Functions, InvalidLogCallDoesNotFailTheLoad) {
  Machine machine;
  EXPECT_EQ(machine.run(load_command("lib", "f", "return 1", "redis.log('loading')")), "\"lib\"");
  EXPECT_EQ(machine.run({"FCALL", "f", "0"}), "1");
}

TEST(Functions, LibraryStateIsPerUserAndInterpreter) {
  Machine machine;
  const Words load = load_command("lib", "f", "n = n + 1 kept = ('x'):rep(args[1] or 0) return n",
                                  "local n, kept = 0");
  machine.run(load);
  EXPECT_EQ(machine.run({"FCALL", "f", "0"}), "1");
  Bytes change;
  encode_acl_setuser("bob", std::vector<Bytes>{"on", "+fcall"}, change);
  machine.run_encoded(change, true);
  Bytes call;
  ASSERT_TRUE(encode_words({"FCALL", "f", "0"}, call, {}, {.user = "bob"}));
  EXPECT_EQ(reply_string(machine.run_encoded(call, true)), "1");
  EXPECT_EQ(machine.run({"FCALL", "f", "0", "7e7"}), "2");
  EXPECT_EQ(machine.run({"FCALL", "f", "0"}), "1") << "too large for the cache";
  EXPECT_TRUE(machine.run({"FCALL", "f", "0", "2e9"}).contains("max-request-memory-bytes"));
  EXPECT_EQ(machine.run({"FCALL", "f", "0"}), "1") << "discarded by the abort";
  machine.run(load);
  EXPECT_EQ(machine.run({"FCALL", "f", "0"}), "1") << "reloaded";
}

TEST(Functions, AbortedTransactionKeepsOldLibrary) {
  Machine machine;
  machine.run(load_command("lib", "f", "return 1"));
  const Words replace = load_command("lib", "f", "return 2");
  const Words call = {"FCALL", "f", "0"};
  EXPECT_TRUE(machine.run_transaction({replace, call, {"EVAL", "return ('x'):rep(2e9)", "0"}})
                  .starts_with("-EXECABORT"));
  EXPECT_EQ(machine.run_transaction({call, replace, call}), "[1 \"lib\" 2]");
}

TEST(Functions, CompiledLazilyAfterRestart) {
  Machine machine;
  machine.run(load_command("lib", "f", "return 1"));
  Bytes meta;
  machine.state.encode_meta(meta);
  Machine restarted;
  restarted.table = machine.table;
  ASSERT_TRUE(restarted.state.restore(meta));
  EXPECT_EQ(restarted.run({"FCALL", "f", "0"}), "1");
  EXPECT_EQ(restarted.run({"FUNCTION", "LIST", "WITHCODE"}),
            machine.run({"FUNCTION", "LIST", "WITHCODE"}));
}

TEST(Functions, LoadOverLimitKeepsOldLibrary) {
  Machine machine;
  machine.run(load_command("lib", "f", "return 1"));
  EXPECT_TRUE(
      machine.run(load_command("lib", "f", "", "while true do end")).ends_with("LOAD timeout"));
  machine.limits.max_memory_bytes = 4U << 20U;
  EXPECT_TRUE(
      machine.run(load_command("lib", "f", "", "local s = 'x' while true do s = s .. s end"))
          .contains("max-request-memory-bytes"));
  EXPECT_EQ(machine.run({"FCALL", "f", "0"}), "1");
}

TEST(Functions, TimeoutDiscardsWrites) {
  Machine machine;
  machine.run({"SET", "k", "v"});
  machine.run(load_command("lib", "f", "redis.call('del', 'k') while true do end"));
  const Digest before = machine.state.full_digest();
  machine.limits.max_execution_time = std::chrono::milliseconds(30);
  EXPECT_TRUE(machine.run({"FCALL", "f", "0"}).contains("max-execution-time-ms"));
  EXPECT_EQ(machine.state.full_digest(), before);
  EXPECT_TRUE(machine.hash_is_consistent());
}

TEST(Functions, RestoreIsAtomic) {
  Machine source;
  source.run(load_command("one", "f", "return 1"));
  source.run(load_command("two", "g", "return 2"));
  const std::string quoted = source.run({"FUNCTION", "DUMP"});
  const std::string payload = quoted.substr(1, quoted.size() - 2);
  Machine target;
  target.run(load_command("three", "g", "return 3"));
  EXPECT_EQ(target.run({"FUNCTION", "RESTORE", payload, "REPLACE"}),
            "-ERR Function g already exists");
  EXPECT_EQ(target.run({"FCALL", "f", "0"}), "-ERR Function not found");
  EXPECT_EQ(target.run({"FUNCTION", "RESTORE", payload, "FLUSH"}), "+OK");
  EXPECT_EQ(target.run({"FCALL", "g", "0"}), "2");
  EXPECT_EQ(target.state.full_digest(), source.state.full_digest());
}

TEST(Functions, EnforcesCallerAcl) {
  Machine machine;
  machine.run(load_command("lib", "f", "return redis.call(unpack(args))"));
  Bytes change;
  encode_acl_setuser("bob", std::vector<Bytes>{"on", "~mine", "+fcall", "+get", "+echo"}, change);
  machine.run_encoded(change, true);
  const auto call = [&machine](const char* command, const char* argument) {
    Bytes encoded;
    EXPECT_TRUE(encode_words({"FCALL", "f", "0", command, argument}, encoded, {}, {.user = "bob"}));
    return reply_string(machine.run_encoded(encoded, true));
  };
  EXPECT_EQ(call("get", "mine"), "nil");
  EXPECT_EQ(call("echo", "x"), "\"x\"");
  EXPECT_TRUE(call("get", "yours").starts_with("-ERR The user executing the script can't access"));
  EXPECT_TRUE(call("ping", "x").starts_with("-ERR The user executing the script can't run"));
}

}  // namespace
}  // namespace kvcluster::kv
