// Tests that malicious scripts fail with an error and cannot affect the process or other scripts.
#include <fmt/format.h>

#include <chrono>
#include <ctime>

#include "kv/commands/scripting/library.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

class ScriptSandbox : public testing::Test {
 protected:
  std::string eval(const std::string& script) { return machine.run({"EVAL", script, "0"}); }

  // Returns the processor time of a fixed loop, as a unit that scales with the machine's speed.
  static std::clock_t time_reference_loop() {
    Machine reference;
    const std::clock_t start = std::clock();
    EXPECT_EQ(reference.run({"EVAL", "for i = 1, 5e6 do end", "0"}), "nil");
    return std::clock() - start;
  }

  void expect_abort(const std::string& script, BytesView setting) {
    SCOPED_TRACE(script.substr(0, 200));
    static const std::clock_t kReferenceTime = time_reference_loop();
    const std::clock_t start = std::clock();
    const std::string reply = eval("redis.call('set', 'written', 1) " + script);
    EXPECT_LT(std::clock() - start, 35 * kReferenceTime);
    EXPECT_TRUE(reply.starts_with("-ERR") && reply.contains(setting)) << reply.substr(0, 200);
    machine.limits = {};
    EXPECT_EQ(eval("return redis.call('dbsize')"), "0");
  }
  void expect_timeout(const std::string& script) {
    machine.limits.max_execution_time = std::chrono::milliseconds(30);
    expect_abort(script, "max-execution-time-ms");
  }
  void expect_out_of_memory(const std::string& script) {
    machine.limits.max_memory_bytes = kMemoryBytes;
    expect_abort(script, "max-request-memory-bytes");
  }

  static constexpr std::size_t kMemoryBytes = 4U << 20U;
  Machine machine;
};

TEST_F(ScriptSandbox, LimitErrorsCannotBeCaught) {
  for (const char* const caller : {
           "f()",
           "pcall(f) return 1",
           "return pcall(f)",
           "while true do pcall(f) end",
           "xpcall(f, f)",
           "xpcall(error, f)",
           "while true do coroutine.resume(coroutine.create(f)) end",
           "pcall(coroutine.wrap(function() pcall(coroutine.wrap(f)) end))",
           "pcall(load, f)",
           "pcall(table.sort, {1, 2}, f)",
       }) {
    const auto make_script = [caller](BytesView body) {
      return fmt::format("local function f() {} end {}", body, caller);
    };
    expect_timeout(make_script("while true do end"));
    expect_out_of_memory(make_script("local s = 'x' while true do s = s .. s end"));
    expect_out_of_memory(
        make_script("for i = 1, 1e9 do redis.pcall('set', i, ('x'):rep(1e5)) end"));
  }
}

TEST_F(ScriptSandbox, LongLibraryCallsTimeOut) {
  expect_timeout("return ('a'):rep(40):find(('a?'):rep(40) .. ('a'):rep(40))");
  expect_timeout("return ('x'):rep(100000):gsub(('x-'):rep(50) .. 'y', '')");
  expect_timeout("table.insert({}, -2^31, 1)");
  expect_timeout("load(math.random)");
  expect_timeout("local s, t = ('z'):rep(1e7), {} for i = 1, 1e4 do t[i] = s end table.sort(t)");
  std::string sparse = "local t = {";  // #t will be 2^29
  for (int bit = 0; bit < 30; ++bit) sparse += fmt::format("[2^{}] = 1,", bit);
  expect_timeout(sparse + "} table.sort(t, redis.debug)");
  expect_timeout(sparse + "} table.foreachi(t, redis.debug)");
  expect_timeout(sparse + "} table.remove(t, 1)");
  EXPECT_EQ(eval("return (''):rep(2^31 - 1)"), "\"\"");
}

TEST_F(ScriptSandbox, LoopsOfSlowInstructionsTimeOut) {
  for (const char* const step :
       {"local joined = s .. 'b'", "local sum = s + 1", "local less = s < s", "tonumber(s, 36)",
        "string.match('', s)", "loadstring('', s)", "collectgarbage()", "pcall(error)",
        "coroutine.wrap(function() end)()", "redis.acl_check_cmd('get', s)", "next(t)"}) {
    expect_timeout(
        fmt::format("local s, t = ('1'):rep(1e6), {{}} for i = 1, 1e4 do t[i] = 1 end "
                    "for i = 1, 1e4 do t[i] = nil end while true do {} end",
                    step));
  }
  expect_timeout("local function f(...) return f(1, ...) end f()");
  expect_timeout("local t, s = {}, ('x'):rep(1023) for i = 1e5, 1e6 do t[i] = s .. i .. 'x' end");
}

TEST_F(ScriptSandbox, QuadraticCompilationTimesOut) {
  std::string chain = "local a return a";
  for (int i = 0; i < 100'000; ++i) chain += " or a";
  expect_timeout(chain);
  expect_timeout("loadstring('" + chain + "')");
  machine.limits.max_execution_time = std::chrono::milliseconds(30);
  EXPECT_TRUE(machine.run({"SCRIPT", "LOAD", chain}).contains("max-execution-time-ms"));
  EXPECT_TRUE(machine.run({"FUNCTION", "LOAD", "#!lua name=l\n" + chain})
                  .contains("max-execution-time-ms"));
}

TEST_F(ScriptSandbox, CopiesOfOneValueCountAsMemory) {
  for (const char* const use :
       {"t", "s:rep(2^30)", "table.concat(t)", "cjson.encode(t)", "cmsgpack.pack(t)",
        "struct.pack(('s'):rep(#t), unpack(t))", "s:gsub('.', s)",
        "('%s'):rep(#t):format(unpack(t))", "redis.pcall('del', unpack(t))"}) {
    expect_out_of_memory(fmt::format(
        "local s, t = ('x'):rep(1e5), {{}} for i = 1, 7000 do t[i] = s end return {}", use));
  }
  expect_out_of_memory("local t = {} t[1], t[2] = t, t return t");
  expect_out_of_memory("local t = {} for i = 1, 60 do t = {map = {[t] = t}} end return t");
  expect_out_of_memory("local t = {} while true do t = {t} end");
}

TEST_F(ScriptSandbox, SurvivesAnyAllocationFailure) {
  const std::string script = R"lua(
    local function inner(...) return cjson.decode(cjson.encode({...})) end
    local outer = coroutine.wrap(function(...)
      local self = coroutine.running()
      coroutine.wrap(function() coroutine.resume(self, unpack({}, 1, 900)) end)()
      return coroutine.resume(coroutine.create(inner), ...)
    end)
    outer(unpack({}, 1, 200))
    return loadstring('return redis.call("echo", "done")')())lua";
  std::string reply;
  for (std::size_t bytes = 0; reply != "\"done\""; bytes += 197) {
    machine.limits.max_memory_bytes = bytes;
    reply = machine.run({"EVAL_RO", script, "0"});
    ASSERT_TRUE(reply == "\"done\"" || reply.contains("max-request-memory-bytes")) << reply;
  }
}

TEST_F(ScriptSandbox, GarbageAndConvertedRepliesDoNotCountAsMemory) {
  machine.run({"SET", "k", std::string(100'000, 'v')});
  machine.limits.max_memory_bytes = kMemoryBytes;
  EXPECT_EQ(eval(R"lua(
    local live
    while collectgarbage('count') < 2200 do live = {live} end
    for i = 1, 1e5 do local garbage = {i} end
    for i = 1, 200 do local garbage = redis.call('get', 'k') .. i end
    return 1)lua"),
            "1");
}

TEST_F(ScriptSandbox, DeepNestingRaisesScriptError) {
  for (const char* const script : {
           "local t = {} setmetatable(t, {__index = function(_, k) return t[k] end}) return t.x",
           "local function f() ('a'):gsub('.', f) end f()",
           "local function f() coroutine.wrap(f)() end f()",
           "assert(xpcall(error, function() error() end))",
           "assert(loadstring('return ' .. ('('):rep(1e5)))",
           "local t = {} t[1] = t cjson.encode_max_depth(1e9) cjson.encode(t)",
           "cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e6))",
           "cmsgpack.unpack(('\\145'):rep(1e6))",
       }) {
    EXPECT_TRUE(eval(script).contains(" script: ")) << script;
  }
}

// CVE-2025-49844. The garbage collector must not run during parsing, even though the parser
// allocates megabytes.
TEST_F(ScriptSandbox, NoGcDuringCompilation) {
  EXPECT_EQ(eval(R"lua(
    local source = 'local t ' .. ('t = function() end '):rep(2e4)
    local weak = setmetatable({}, {__mode = 'v'})
    collectgarbage()
    weak[1] = {}
    loadstring(source, 'name')
    return weak[1] ~= nil)lua"),
            "1");
  EXPECT_EQ(eval(R"lua(
    local pieces = {'"x")', 'error(', ' ', ' '}
    local f = load(function() collectgarbage() return table.remove(pieces) end)
    return select(2, pcall(f)))lua"),
            "\"(load):1: x\"");
}

// CVE-2025-46817
TEST_F(ScriptSandbox, UnpackDoesNotOverflow) {
  EXPECT_EQ(eval("return {unpack({1, 2, 3}, 2)}"), "[2 3]");
  EXPECT_EQ(eval("return {unpack({1, 2, 3}, 3, 2)}"), "[]");
  EXPECT_EQ(eval("return select('#', unpack({}, 1, 7000))"), "7000");
  EXPECT_EQ(eval("return {unpack({1, 2, 3}, -2^31, -2^31 + 2)}"), "[]");
  EXPECT_EQ(eval("return ({1, 2, 3})[-2^31]"), "nil");
  for (const char* range :
       {"-2, 2^31 - 1", "0, 2^31 - 1", "1, 8001", "-2^31, 2^31 - 1", "-2^31, -2"}) {
    EXPECT_TRUE(
        eval(fmt::format("unpack({{1}}, {})", range)).contains("too many results to unpack"))
        << range;
  }
}

// CVE-2025-46818
TEST_F(ScriptSandbox, SharedTablesAreReadOnly) {
  EXPECT_EQ(eval(R"lua(
    local seen, writable = {[KEYS] = true, [ARGV] = true}, 0
    local function visit(value)
      if value == nil or seen[value] then return end
      seen[value] = true
      visit(getmetatable(value))
      if type(value) ~= 'table' then return end
      visit((select(2, pairs(value))))
      for _, field in pairs(value) do visit(field) end
      if pcall(rawset, value, 1, 1) or pcall(table.insert, value, 1) or
         pcall(setmetatable, value, {}) or pcall(function() value.x = 1 end) then
        writable = writable + 1
      end
    end
    visit(_G)
    return {writable, seen[getmetatable('').__index]})lua"),
            "[0 1]");
}

// CVE-2025-46819. Triggering the overflow requires a 1 GiB long-string delimiter.
TEST_F(ScriptSandbox, RejectsOversizedSource) {
  static_assert(kMaxSourceBytes < INT32_MAX / 4);
  EXPECT_EQ(
      eval("local s = ('='):rep(1e5) return loadstring('return [' .. s .. '[x]' .. s .. ']')()"),
      "\"x\"");
  EXPECT_TRUE(eval(fmt::format("assert(loadstring('return [' .. ('='):rep({})))", kMaxSourceBytes))
                  .contains("source code is longer than"));
}

// CVE-2024-31449
TEST_F(ScriptSandbox, TohexWithIntMinWidth) {
  EXPECT_EQ(eval("return bit.tohex(65535, -2147483648)"), "\"0000FFFF\"");
}

}  // namespace
}  // namespace kvcluster::kv
