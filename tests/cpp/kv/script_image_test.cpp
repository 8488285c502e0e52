// Every run begins with the same bytes in the interpreter, though not all of them are copied.
#include <gtest/gtest.h>

#include <tuple>

#include "kv/script/interpreter.hpp"

namespace kvcluster::kv {
namespace {

class EchoingHost final : public ScriptHost {
 public:
  Reply call(std::span<const BytesView> words, std::uint64_t& /*steps*/) override {
    return Reply::array({Reply::bulk(words.back()), Reply::ok()});
  }
  Reply may_call(std::span<const BytesView> /*words*/, std::uint64_t& /*steps*/) override {
    return Reply::integer(1);
  }
};

constexpr BytesView kScripts[] = {
    "return redis.call('ECHO', KEYS[1] .. ARGV[1])",
    // The collector runs: many times, and for a part of a cycle.
    "for i = 1, 20000 do local t = {i} end",
    "for i = 1, 3000 do local t = {i} end",
    // More strings than buckets, in small blocks.
    "for i = 1, 300 do local s = 'x' .. i end",
    // Free blocks of all sizes are taken.
    "for i = 1, 24 do local s = string.rep('y', 50 * i) end",
    "local function deep(n) if n > 0 then return 1 + deep(n - 1) end return 0 end return deep(50)",
    "for word in string.gmatch('a b c', '%a') do redis.call('ECHO', word) end",
    "return pcall(function() getmetatable('').__index.len = nil end)",
    "return pcall(table.insert, string, 'len')",
    "return coroutine.wrap(function(...) coroutine.yield(cjson.encode({...})) end)('call', 1)",
    "return loadstring('local KEYS, nothing = 1, \"redis\" return nothing')()",
    "return cmsgpack.unpack(cmsgpack.pack({ok = 'err'}, struct.pack('i', bit.bor(1, 2))))",
    "return string.rep('x', 2e8)",
    "while true do end",
    "error({err = 'call'})",
};

class ScriptMemory : public testing::TestWithParam<std::tuple<BytesView, FeatureLevel>> {};

INSTANTIATE_TEST_SUITE_P(, ScriptMemory,
                         testing::Combine(testing::ValuesIn(kScripts),
                                          testing::Values(FeatureLevel{kFunctionsLevel - 1},
                                                          kKnownLevels.newest)),
                         [](const auto& test) { return std::to_string(test.index); });

TEST_P(ScriptMemory, IsAsItWasAfterEachRun) {
  const auto [code, level] = GetParam();
  Interpreter interpreter(level);
  EchoingHost host;
  const Program script{.name = "name", .code = code};
  std::uint64_t steps = 0;
  ASSERT_TRUE(interpreter.check(script, steps)) << code;
  const Bytes fresh(interpreter.memory());
  for (const Bytes& word : {Bytes("key"), Bytes("redis"), Bytes(300, 'k'), Bytes()}) {
    const BytesView words[] = {word};
    static_cast<void>(interpreter.run({.program = script,
                                       .keys = words,
                                       .arguments = words,
                                       .most_steps = ScriptWork::kMostSteps,
                                       .level = level},
                                      host));
    ASSERT_TRUE(interpreter.memory() != fresh) << code;
    ASSERT_TRUE(interpreter.check(script, steps));
    ASSERT_TRUE(interpreter.memory() == fresh) << code << " with " << word;
  }
}

// Each loading ends with a whole collection, and the next one begins with the same environment.
TEST(LibraryMemory, IsAsItWasAfterEachLoadingAndEachRun) {
  Interpreter interpreter(kKnownLevels.newest);
  EchoingHost host;
  Library library;
  const auto load = [&] {
    library = {
        .text =
            "#!lua name=counter\nlocal calls = 0 "
            "redis.register_function('count', function() calls = calls + 1 return calls end)"};
    EXPECT_TRUE(interpreter.load(library, ScriptWork::kMostSteps, ScriptWork::Counting::kPlain));
    return Bytes(interpreter.memory());
  };
  load();  // from here on what is never initialized is the same, too
  const Bytes loaded = load();
  for (int round = 0; round < 3; ++round) ASSERT_TRUE(load() == loaded) << round;
  const ScriptCall call{.program = {.name = "count", .library = &library},
                        .keys = {},
                        .arguments = {},
                        .most_steps = ScriptWork::kMostSteps,
                        .level = kKnownLevels.newest};
  for (int round = 0; round < 3; ++round) {
    EXPECT_TRUE(interpreter.run(call, host).reply.value == Reply::integer(1).value) << round;
  }
}

}  // namespace
}  // namespace kvcluster::kv
