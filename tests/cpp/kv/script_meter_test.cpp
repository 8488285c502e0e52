// Scripts of few instructions, each of which is slow. Counted by instructions alone, they take from
// seconds to hours.
#include <fmt/format.h>

#include <ctime>
#include <set>

#include "kv/machine_fixture.hpp"
#include "kv/operation.hpp"
#include "kv/script/interpreter.hpp"

namespace kvcluster::kv {
namespace {

// The two halves of these numbers have the same sum, which is their hash.
constexpr const char* kColliding = R"lua(
  local function number(low, high) return (struct.unpack('<d', struct.pack('<I4I4', low, high))) end
  local function colliding(i) return number(1e6 - i, 1.08e9 + i) end
)lua";

std::string row_of(std::size_t count, const std::function<std::string(std::size_t)>& piece) {
  std::string text;
  for (std::size_t i = 0; i < count; ++i) text += piece(i);
  return text;
}

std::string locals(std::size_t count) {
  return "local z" + row_of(count, [](std::size_t i) { return fmt::format(",v{}", i); }) + " ";
}

std::string colliding_constants(std::size_t count) {
  return "return {" +
         row_of(count,
                [](std::size_t i) {
                  const std::uint64_t bits = (1'080'000'000 + i) << 32U | (1'000'000 - i);
                  return fmt::format("{},", std::bit_cast<double>(bits));
                }) +
         "}";
}

class ScriptMeter : public testing::Test {
 protected:
  // In time of the processor, which a busy machine does not stretch; with room for sanitizers.
  void TearDown() override { restart_clock(); }
  void restart_clock() {
    EXPECT_LT(std::clock() - began_, 3 * CLOCKS_PER_SEC);
    began_ = std::clock();
  }

  void expect_cut_off(const std::string& script) {
    const std::string reply = machine.run({"EVAL", script, "0"});
    EXPECT_TRUE(reply.contains("too long")) << reply.substr(0, 200);
  }

  Machine machine;

 private:
  std::clock_t began_ = std::clock();
};

TEST_F(ScriptMeter, CountsNumbersThatCollideInATable) {
  const std::string table = std::string(kColliding) + "local t = {} for i = 1, ";
  expect_cut_off(table + "1e5 do t[colliding(i)] = 1 end");
  expect_cut_off(table + "3000 do t[colliding(i)] = 1 end local missing = colliding(0) " +
                 "while true do local x = t[missing] end");
  expect_cut_off(table +
                 "3000 do t[colliding(i)] = 1 end while true do for k in next, t do end end");
}

TEST_F(ScriptMeter, CountsNumbersThatCollideOnlyAfterTheTableHasGrown) {
  expect_cut_off(std::string(kColliding) +
                 "local t = {} for i = 1, 16385 do t[number(i * 32767, 1.08e9)] = 1 end");
}

TEST_F(ScriptMeter, CountsStringsThatCollide) {
  // Of 1,030 bytes, the hash looks at the last and at every 33rd before it.
  expect_cut_off(
      "local t, head = {}, ('x'):rep(1023) for i = 100000, 999999 do t[i] = head .. i .. 'x' end");
}

TEST_F(ScriptMeter, CountsComparisonsOfLongStrings) {
  expect_cut_off("local s = ('\\0'):rep(1e6) while true do local less = s < s end");
  expect_cut_off("local s = ('z'):rep(3e7) while true do local less = s <= s end");
}

TEST_F(ScriptMeter, CountsTheRehashOfALargeArray) {
  expect_cut_off(
      "local t = {} for i = 1, 2^18 do t[i] = i end "
      "t.a, t.b, t.c = 1, 1, 1 for i = -1, -1e9, -1 do t[i] = 1 t[i] = nil end");
}

TEST_F(ScriptMeter, CountsTheSearchForALengthThatOverflows) {
  expect_cut_off(
      "local t = {} for i = 1, 2^18 do t[i] = i end "
      "for i = 12, 0, -1 do t[(2^18 + 1) * 2^i + 0.5] = 1 end for i = 1, 40 do t[-i] = 1 end "
      "for i = 12, 1, -1 do t[(2^18 + 1) * 2^i] = 1 end t[2^18 + 1] = 1 "
      "while true do local n = #t end");
}

TEST_F(ScriptMeter, CountsLongRowsOfMetatables) {
  expect_cut_off(
      "local t = {} for i = 1, 98 do t = setmetatable({}, {__index = t}) end "
      "while true do local x = t.x end");
}

TEST_F(ScriptMeter, CountsTheValuesOfACall) {
  expect_cut_off("local function f(...) return f(1, ...) end f()");
}

TEST_F(ScriptMeter, CountsErrorsInALongFunction) {
  expect_cut_off("local function f(a) if not a then a = nil else " +
                 row_of(200'000, [](std::size_t) { return "a=-a "; }) +
                 "end return redis.missing.x end while true do pcall(f) end");
}

TEST_F(ScriptMeter, CountsLongStringsThatAreOnlyLookedAt) {
  for (const char* loop :
       {"while true do collectgarbage(s) end", "while true do loadstring('', s) end",
        "local f = loadstring('error(\"x\")', s) while true do pcall(f) end",
        "while true do pcall(struct.unpack, 's', s) end",
        "while true do pcall(string.format, s .. '%y') end"}) {
    expect_cut_off(std::string("local s = ('x'):rep(4096):rep(1024) ") + loop);
  }
}

// The first replies use up the room for replies; the others are measured and refused.
TEST_F(ScriptMeter, CountsTheFieldsOfAMessageThatIsRefused) {
  Words add(99'999, "f");
  add[0] = "XADD";
  add[1] = "s";
  add[2] = "1-1";
  ASSERT_EQ(machine.run(add), "\"1-1\"");
  machine.run({"XGROUP", "CREATE", "s", "g", "0"});
  machine.run({"XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"});
  for (const Words& read :
       {Words{"XRANGE", "s", "-", "+"}, Words{"XREAD", "STREAMS", "s", "0"},
        Words{"XINFO", "STREAM", "s"}, Words{"XCLAIM", "s", "g", "c", "0", "1-1"}}) {
    const std::uint64_t before = machine.state.work();
    machine.run(read);
    EXPECT_GE(machine.state.work() - before, 100'000U) << read[0];
  }
  const std::uint64_t before = machine.state.work();
  machine.run_transaction(std::vector<Words>(5000, {"XINFO", "STREAM", "s"}));
  EXPECT_GE(machine.state.work() - before, 100 * ReplyBudget::kRecords);
}

// Each turn of these loops takes about a third of a millisecond.
TEST_F(ScriptMeter, CountsTheCallsThatAnErrorLeaves) {
  for (const char* failing :
       {"local t = {} setmetatable(t, {__index = function(_, k) return t[k] end}) return t.x",
        "assert(xpcall(error, function() error() end))",
        "assert(loadstring('return ' .. ('('):rep(300)))", "local t = {} t[1] = t cjson.encode(t)",
        "cmsgpack.unpack(('\\145'):rep(200))", "string.find(('a'):rep(300), ('a?'):rep(300))"}) {
    const std::string loop = fmt::format("local function f() {} end for i = 1, ", failing);
    EXPECT_EQ(machine.run({"EVAL", loop + "3 do pcall(f) end return 1", "0"}), "1") << failing;
    expect_cut_off(loop + "200 do pcall(f) end");
  }
  EXPECT_EQ(machine.run({"EVAL", "for i = 1, 3000 do pcall(error) end return 1", "0"}), "1");
}

TEST_F(ScriptMeter, CountsTheWayBackToACaller) {
  expect_cut_off(
      "local function f(n) if n > 0 then f(n - 1) else "
      "for i = 1, 2000 do pcall(error, 'x', 15000) end end end f(15000)");
}

TEST_F(ScriptMeter, CountsInstructionsThatSetManyVariables) {
  expect_cut_off("for i = 1, 5e5 do " + locals(190) + "= ... end");
  expect_cut_off("local function f() do return end " + locals(190) +
                 "end for i = 1, 7e5 do f() end");
}

TEST_F(ScriptMeter, CountsNumbersThatAreSlowToPrint) {
  expect_cut_off("for i = 1, 1e4 do string.format('%f', 1e308) end");
  expect_cut_off("for i = 1, 1e4 do string.format('%f', '1e308') end");
  expect_cut_off("local x = 1e300 / 3 for i = 1, 1e5 do local text = x .. x end");
}

TEST_F(ScriptMeter, EndsTheSearchForWhereAnErrorWasRaised) {
  expect_cut_off(R"lua(loadstring([[
    local function deep(n) if n == 0 then error('x') end deep(n - 1) end
    local function tail(n) if n == 0 then deep(15000) end return tail(n - 1) end
    tail(500000)]])())lua");
}

TEST_F(ScriptMeter, EndsCoroutinesOfFewInstructions) {
  expect_cut_off(
      "local t, n = {}, next for i = 1, 2e5 do t[i] = 1 end for i = 1, 2e5 do t[i] = nil end "
      "local function tree(depth) if depth == 0 then return type end "
      "local a, b = tree(depth - 1), tree(depth - 1) "
      "return coroutine.wrap(function() a(1) b(1) " +
      row_of(20, [](std::size_t) { return "n(t) "; }) + "end) end tree(12)(1)");
}

TEST_F(ScriptMeter, DoesNotChargeForWhatIsOver) {
  const std::string list = row_of(60, [](std::size_t) { return "1,"; });
  for (const std::string& script :
       {locals(10) + "local list = {" + list + "} for i = 1, 4e6 do end",
        std::string("for i = 1, 4000 do ('a:b:c:d:e'):match('(.):(.):(.):(.):(.)') "
                    "pcall(cjson.decode, 'x') end"),
        std::string("local s = ('x'):rep(1e5) for i = 1, 200 do ('%s'):format(s) end")}) {
    EXPECT_EQ(machine.run({"EVAL", script + " return 1", "0"}), "1") << script;
  }
}

TEST_F(ScriptMeter, CountsSlowArithmetic) {
  expect_cut_off("for i = 1, 4e5 do math.sin(1e308) end");
  expect_cut_off("local f = math.fmod while true do f(1.7e308, 3e-320) end");
  expect_cut_off(
      "local t, f = {}, ('%.0e'):rep(7000) for i = 1, 7000 do t[i] = 1.2345e-300 end "
      "while true do f:format(unpack(t)) end");
}

// By their instructions alone these would come to their end.
TEST_F(ScriptMeter, CountsInstructionsThatTakeAFewTimesAsLongAsOthers) {
  expect_cut_off("local x, y = 1.1, 1.01 for i = 1, 1.5e6 do local z = x ^ y end");
  expect_cut_off("local t = {} for i = 1, 7e4 do t[i] = 1 end for i = 1, 1e6 do local z = #t end");
}

TEST_F(ScriptMeter, CountsArgumentsThatAreCopiedOrChecked) {
  const auto with_many_arguments = [](std::string_view body) {
    return fmt::format(
        "local t = {{}} for i = 1, 1000 do t[i] = 'a' end local function f(...) {} end "
        "f(unpack(t))",
        body);
  };
  expect_cut_off(with_many_arguments("for i = 1, 1e4 do local copy = {...} end"));
  expect_cut_off(with_many_arguments("for i = 1, 300 do redis.acl_check_cmd('mget', ...) end"));
}

TEST_F(ScriptMeter, ACoroutineThatFindsNoMemoryEndsOnlyTheScript) {
  for (const FeatureLevel level : {FeatureLevel{3}, kKnownLevels.newest}) {
    machine.level = level;
    expect_cut_off(R"lua(
      local values, kept = {}, {}
      for i = 1, 7000 do values[i] = i end
      local function resume_with(...)
        while true do
          kept[#kept + 1] = coroutine.create(function() coroutine.yield() end)
          coroutine.resume(kept[#kept], ...)
        end
      end
      resume_with(unpack(values)))lua");
    EXPECT_EQ(machine.run({"EVAL", "return 1", "0"}), "1");
  }
}

// The memory of each node's scripts is at another address, whose upper half a script may guess.
TEST_F(ScriptMeter, ANumberIsNotTakenForTheAddressThatItSpells) {
  const std::string script = std::string(kColliding) + R"lua(
    local object = {}
    local key = number(tonumber(tostring(object):sub(10), 16), tonumber(ARGV[1]))
    local t = {nil, nil, nil, nil, nil, nil, nil, [object] = 1, [key] = 1}
    t[object] = nil
    for i = 1, 1000 do next(t) end)lua";
  std::set<std::uint64_t> amounts;
  for (int upper = 0x7000; upper < 0x8000; ++upper) {
    const std::uint64_t before = machine.state.work();
    machine.run({"EVAL_RO", script, "0", std::to_string(upper)});
    amounts.insert(machine.state.work() - before);
  }
  EXPECT_LT(*amounts.rbegin() - *amounts.begin(), 1000U) << "half a step for each next()";
}

TEST_F(ScriptMeter, CountsTheCompiler) {
  expect_cut_off(colliding_constants(50'000));
  expect_cut_off(row_of(150, [](std::size_t) { return locals(190) + "function f() "; }) +
                 row_of(200'000, [](std::size_t) { return "g=g "; }) +
                 row_of(150, [](std::size_t) { return "end "; }));
}

TEST_F(ScriptMeter, CountsAllThatATransactionCompiles) {
  std::vector<Words> loads;
  loads.reserve(100);
  const std::string slow = colliding_constants(4000);
  for (int i = 0; i < 100; ++i)
    loads.push_back({"SCRIPT", "LOAD", fmt::format("{} --{}", slow, i)});
  EXPECT_TRUE(machine.run_transaction(loads).contains("has taken too long"));
}

// A node that has just started must come to the same end as one that has the script compiled.
TEST_F(ScriptMeter, CountsTheSameWhetherAScriptWasCompiledBeforeOrNot) {
  const std::string script =
      "local function f() " + colliding_constants(2000) + " end return redis.call('incr', 'n')";
  const std::string sha1 = machine.run({"SCRIPT", "LOAD", script}).substr(1, 40);
  Bytes meta;
  machine.state.encode_meta(meta);
  Machine started;
  started.table = machine.table;
  ASSERT_TRUE(started.state.restore(meta));
  const std::vector<Words> runs(20, {"EVALSHA", sha1, "0"});
  const std::string replies = machine.run_transaction(runs);
  EXPECT_TRUE(replies.starts_with("[1 2 ") && replies.contains("too long")) << replies;
  EXPECT_EQ(started.run_transaction(runs), replies);
}

// Each takes several times as long as a script may. In a cluster that is not upgraded yet they must
// still run to their ends, as they do on the nodes with the older program.
TEST_F(ScriptMeter, CountsSlowFunctionsHigherFromLevelSixOn) {
  const std::string before =
      "local t, s = {}, ('x'):rep(8000) for i = 1, 1000 do t[i] = i end for i = 1, ";
  for (const char* const loop : {
           "1000 do for _ in pairs(t) do end end",
           "8000 do s:upper() end",
           "2000 do local copy = {unpack(t)} end",
           "400000 do tonumber('1.5') end",
           "400000 do setmetatable({}, {}) end",
           "800 do cmsgpack.pack(t) end",
       }) {
    SCOPED_TRACE(loop);
    machine.level = kSurchargeLevel - 1;
    EXPECT_EQ(machine.run({"EVAL", before + loop + " return 1", "0"}), "1");
    machine.level = kSurchargeLevel;
    expect_cut_off(before + loop);
    restart_clock();
  }
}

TEST_F(ScriptMeter, CountsTheCollectorsSearchOfALongMode) {
  const std::string script =
      "local mt, t = {}, {} for i = 1, 20000 do t[i] = setmetatable({}, mt) end "
      "mt.__mode = ('x'):rep(1000):rep(4000) .. 'v' "
      "while true do local x = {1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16} end";
  expect_cut_off(script);
  // Where it is short enough it still says what is weak.
  EXPECT_EQ(machine.run({"EVAL",
                         "local t = setmetatable({}, {__mode = ('x'):rep(500) .. 'v'}) "
                         "for i = 1, 100000 do t[i] = {} end return t[1] == nil",
                         "0"}),
            "1");
}

TEST_F(ScriptMeter, ALibraryCannotBringThatSearchAboutWhileItIsLoaded) {
  const std::string reply =
      machine.run({"FUNCTION", "LOAD", "#!lua name=weak\n setmetatable({}, {__mode = 'v'})"});
  EXPECT_TRUE(reply.contains("nonexistent global variable 'setmetatable'")) << reply;
}

TEST_F(ScriptMeter, CountsThePagesThatACommandFrees) {
  const auto work_to_free = [this](FeatureLevel level) {
    machine.level = level;
    machine.run({"RPUSH", "list", std::string(900'000, 'v')});
    const std::uint64_t before = machine.state.work();
    EXPECT_EQ(machine.run({"EVAL", "return redis.call('del', 'list')", "0"}), "1");
    return machine.state.work() - before;
  };
  EXPECT_LT(work_to_free(kSearchesLevel - 1), 10'000U);
  EXPECT_GT(work_to_free(kSearchesLevel), 100'000U);
}

TEST_F(ScriptMeter, CountsTheKeysThatAFlushLooksAt) {
  for (int i = 0; i < 5000; ++i) machine.run({"SET", std::to_string(i), "v"});
  const std::string script = "redis.call('select', 1) for i = 1, 100 do redis.call('flushdb') end";
  expect_cut_off(script);
  machine.level = kSearchesLevel - 1;
  EXPECT_EQ(machine.run({"EVAL", script, "0"}), "nil");
}

TEST_F(ScriptMeter, CountsTheWordsOfAQuestionForRights) {
  const std::string script =
      "local s = ('x'):rep(1000):rep(1000) for i = 1, 1000 do redis.acl_check_cmd('get', s) end";
  expect_cut_off(script);
  machine.level = kSearchesLevel - 1;
  EXPECT_EQ(machine.run({"EVAL", script, "0"}), "nil");
}

TEST_F(ScriptMeter, ReadsTheFirstLineOfAKnownScriptOnce) {
  const std::string flags = row_of(100'000, [](std::size_t) { return "allow-oom,"; });
  const std::string sha1 = machine.run({"SCRIPT", "LOAD", "#!lua flags=" + flags + "\nreturn 1"});
  for (int i = 0; i < 10'000; ++i)
    ASSERT_EQ(machine.run({"EVALSHA", sha1.substr(1, 40), "0"}), "1");
}

// Else a library of an older level might be too slow to load for a node that has just started.
TEST_F(ScriptMeter, LoadsALibraryAsBeforeLevelSix) {
  machine.level = kSurchargeLevel - 1;
  ASSERT_EQ(machine.run({"FUNCTION", "LOAD",
                         "#!lua name=slow\n for i = 1, 900000 do local t = {} end "
                         "redis.register_function('one', function() return 1 end)"}),
            "\"slow\"");
  Bytes meta;
  machine.state.encode_meta(meta);
  Machine started;
  started.table = machine.table;
  ASSERT_TRUE(started.state.restore(meta));
  EXPECT_EQ(started.run({"FCALL", "one", "0"}), "1");
  machine.level = kSurchargeLevel;
  expect_cut_off("for i = 1, 900000 do local t = {} end");
}

TEST_F(ScriptMeter, CountsALibraryHigherFromLevelSevenOn) {
  const std::string slow =
      "#!lua name=slow\n for i = 1, 600000 do local t = {} end "
      "redis.register_function('one', function() return 1 end)";
  constexpr const char* kTimeout = "-ERR Error registering functions: ERR FUNCTION LOAD timeout";
  machine.level = kLoadSurchargeLevel - 1;
  ASSERT_EQ(machine.run({"FUNCTION", "LOAD", slow}), "\"slow\"");
  const std::string dump = machine.run({"FUNCTION", "DUMP"});
  machine.level = kLoadSurchargeLevel;
  EXPECT_EQ(machine.run({"FUNCTION", "LOAD", "REPLACE", slow}), kTimeout);
  EXPECT_EQ(machine.run({"FUNCTION", "RESTORE", dump.substr(1, dump.size() - 2), "FLUSH"}),
            kTimeout);
  EXPECT_EQ(machine.run({"FCALL", "one", "0"}), "1");
}

TEST_F(ScriptMeter, LetsLargeOrdinaryScriptsRun) {
  EXPECT_EQ(machine.run({"EVAL", R"lua(
      local names, seen, body = {}, {}, ('x'):rep(1000)
      for i = 1, 20000 do seen['job:' .. i] = i end
      for name in pairs(seen) do names[#names + 1] = name end
      for i = 1000, 1999 do seen['{"id": ' .. i .. ', "body": "' .. body .. '"}'] = i end
      return #names)lua",
                         "0"}),
            "20000");
  EXPECT_EQ(machine.run({"EVAL", "return #('xy'):rep(2e6):upper()", "0"}), "4000000");
  EXPECT_EQ(machine.run({"EVAL", R"lua(
      local jobs = {}
      for i = 1, 10000 do jobs[i] = {id = i, name = 'job:' .. i} end
      return #cjson.decode(cjson.encode(jobs)))lua",
                         "0"}),
            "10000");
}

}  // namespace
}  // namespace kvcluster::kv
