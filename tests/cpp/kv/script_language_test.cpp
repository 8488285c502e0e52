// What Lua gives to scripts, and where it ends them.
#include <sstream>

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

std::string result_of(const std::string& script) { return Machine().run({"EVAL", script, "0"}); }

// Without what tells where it was raised.
std::string error_of(const std::string& script) {
  const std::string reply = result_of(script);
  return reply.substr(0, reply.find(" script: "));
}

void expect_cut_off(const std::string& script) {
  EXPECT_TRUE(result_of(script).starts_with("-ERR the script took too long")) << script;
}

TEST(ScriptLanguage, ValuesBecomeRepliesAsInRedis) {
  EXPECT_EQ(result_of("return 'text'"), "\"text\"");
  EXPECT_EQ(result_of("return 3.99"), "3");
  EXPECT_EQ(result_of("return -0.5"), "0");
  EXPECT_EQ(result_of("return true"), "1");
  EXPECT_EQ(result_of("return false"), "nil");
  EXPECT_EQ(result_of("return nil"), "nil");
  EXPECT_EQ(result_of("return {1, 'a', nil, 4}"), "[1 \"a\"]");
  EXPECT_EQ(result_of("return {ok = 'FINE'}"), "+FINE");
  EXPECT_EQ(result_of("return {err = 'MY fault'}"), "-MY fault");
  EXPECT_EQ(result_of("return {double = 3.5}"), "3.500000");
}

TEST(ScriptLanguage, NumbersThatNoIntegerHoldsBecomeTheSmallestOne) {
  for (const char* const number : {"0/0", "1/0", "-1/0", "1e300", "2^63"}) {
    EXPECT_EQ(result_of(std::string("return ") + number), "-9223372036854775808") << number;
  }
}

TEST(ScriptLanguage, AnErrorTellsTheScriptAndTheLine) {
  EXPECT_EQ(result_of("\nerror('x')"),
            "-ERR user_script:2: x script: 803a0ede5653d9a971d4bb28248b1b6233679bb3, on "
            "@user_script:2.")
      << "the SHA-1 is that of the text";
}

TEST(ScriptLanguage, NothingTellsNodesApart) {
  for (const char* const name : {"os", "io", "package", "require", "debug", "print", "dofile",
                                 "loadfile", "getfenv", "setfenv", "newproxy"}) {
    EXPECT_EQ(error_of(std::string("return ") + name),
              std::string("-ERR user_script:1: Script attempted to access nonexistent global "
                          "variable '") +
                  name + "'");
  }
}

TEST(ScriptLanguage, WhatANodeHasRunBeforeMakesNoDifference) {
  const std::string script =
      "local t = {} for i = 1, 20 do t[{}] = i end "
      "local order = {} for _, i in pairs(t) do order[#order + 1] = i end "
      "return table.concat(order, ' ') .. tostring(t)";
  Machine fresh;
  Machine busy;
  for (int i = 0; i < 20; ++i) {
    busy.run({"EVAL", "local t = {} for i = 1, 1000 * ARGV[1] do t[i] = {} end return #t", "0",
              std::to_string(i)});
  }
  EXPECT_EQ(fresh.run({"EVAL", script, "0"}), busy.run({"EVAL", script, "0"}));
}

TEST(ScriptLanguage, NothingStaysForTheNextScript) {
  Machine machine;
  machine.run({"EVAL", "string.rep = nil redis.mine = 1 return 1", "0"});
  EXPECT_EQ(machine.run({"EVAL", "return string.rep('a', 2)", "0"}), "\"aa\"");
  EXPECT_EQ(machine.run({"EVAL", "return redis.mine", "0"}), "nil");
}

TEST(ScriptLanguage, NoScriptGoesOnForEver) {
  expect_cut_off("while true do end");
  expect_cut_off("while true do pcall(function() while true do end end) end");
  expect_cut_off("while true do coroutine.wrap(function() end)() end");
  expect_cut_off("local function spin() while true do end end xpcall(spin, spin)");
  expect_cut_off("while true do pcall(error) end");
  expect_cut_off("local t = {} while true do t[#t + 1] = {} end");
  expect_cut_off("return ('x'):rep(1e9)");
  expect_cut_off("local s = 'x' while true do s = s .. s end");
}

TEST(ScriptLanguage, NoFunctionTakesLongerThanItCounts) {
  expect_cut_off("return ('a'):rep(30):find(('a?'):rep(30) .. ('a'):rep(30))");
  expect_cut_off("return ('x'):rep(100000):find(('x-'):rep(50) .. 'y')");
  expect_cut_off("local s = ('a'):rep(1e6) while true do local joined = s .. 'b' end");
  expect_cut_off("local s = ('1'):rep(1e6) while true do local sum = s + 1 end");
  expect_cut_off("local s = ('<'):rep(1e6) while true do struct.size(s) end");
  expect_cut_off("local s = ('a'):rep(1e6) while true do string.match('', s) end");
  expect_cut_off("local t = {{ok = ('a'):rep(1e6)}} for i = 2, 1000 do t[i] = t[1] end return t");
  expect_cut_off("while true do collectgarbage() end");
  expect_cut_off("local s = ('z'):rep(1e6) while true do local less = s < s end");
  expect_cut_off("local s = ('z'):rep(1e6) while true do tonumber(s, 36) end");
  expect_cut_off(
      "local t = {} for i = 1, 1e5 do t[i] = 1 end for i = 1, 1e5 do t[i] = nil end "
      "while true do next(t) end");
}

TEST(ScriptLanguage, DeepRecursionIsAnError) {
  EXPECT_TRUE(result_of("local function f() return f() + 1 end return f()")
                  .starts_with("-ERR user_script:1: stack overflow"));
  EXPECT_EQ(error_of("return string.find(('a'):rep(1000), ('a?'):rep(1000))"),
            "-ERR user_script:1: pattern too complex");
  EXPECT_EQ(result_of("local t = {} t[1] = t return t"),
            "[[[[[[[-ERR reached lua stack limit]]]]]]]");
}

TEST(ScriptLanguage, CompiledCodeIsNotLoaded) {
  EXPECT_EQ(result_of("local code, why = loadstring('\\27Lua') return why"),
            "\"compiled code cannot be loaded\"");
  EXPECT_EQ(result_of("return loadstring('return 1 + 1')()"), "2");
  const std::string quoted = result_of("return string.dump(function() return 1 end)");
  EXPECT_EQ(result_of(quoted.substr(1, quoted.size() - 2)),
            "-ERR Error compiling script (new function): compiled code cannot be loaded");
}

TEST(ScriptLanguage, GlobalsAndPackagesAreReadOnly) {
  for (const char* script : {"x = 1", "redis = 1", "cjson.encode = 1", "rawset(_G, 'x', 1)",
                             "setmetatable(_G, {})", "getmetatable('').__index = 1"}) {
    EXPECT_TRUE(error_of(script).ends_with("Attempt to modify a readonly table")) << script;
  }
  EXPECT_EQ(result_of("return {rawget(_G, 'redis') == redis, rawget(_G, 'x') == nil}"), "[1 1]");
}

TEST(ScriptLanguage, EveryGlobalIsThereForAScriptThatNamesNoOther) {
  std::istringstream names(
      result_of(
          "local all = '' for name in pairs(_G) do all = all .. ' ' .. name end return {ok = all}")
          .substr(1));
  int count = 0;
  for (std::string name; names >> name; ++count) {
    EXPECT_EQ(result_of("return " + name + " ~= nil"), "1") << name;
  }
  EXPECT_GT(count, 30);
  EXPECT_EQ(result_of("return loadstring('return b' .. 'it.bnot(0)')()"), "-1");
}

TEST(ScriptLanguage, LevelThreeKeepsItsAnswers) {
  Machine machine;
  const auto at_level_three = [&machine](const char* script) {
    Bytes encoded;
    EXPECT_TRUE(encode_words({"EVAL", script, "0"}, encoded, {}, {.level = 3}));
    return shown(machine.run_encoded(encoded, true));
  };
  EXPECT_EQ(at_level_three("redis.mine = 1 return {redis.mine, string.dump == nil}"), "[1 1]");
  EXPECT_EQ(at_level_three("local t = {} t[1] = t return t"),
            "-ERR the reply is nested deeper than 8 levels");
  EXPECT_EQ(at_level_three("return redis.call('flushall')"), "+OK");
  for (const char* script : {"return redis.pcall('ping')", "return redis.pcall('dump')"}) {
    EXPECT_EQ(at_level_three(script), "-ERR Unknown Redis command called from script");
  }
}

TEST(ScriptLanguage, SettingsOfJsonLastForOneRun) {
  Machine machine;
  const std::string script =
      "if ARGV[1] then cjson.encode_max_depth(1) end return cjson.encode({{1}})";
  EXPECT_TRUE(machine.run({"EVAL", script, "0", "set"}).contains("excessive depth (2)"));
  EXPECT_EQ(machine.run({"EVAL", script, "0"}), "\"[[1]]\"");
}

TEST(ScriptLanguage, PatternsAreLuas) {
  EXPECT_EQ(result_of("return {string.find('hello world', 'o w')}"), "[5 7]");
  EXPECT_EQ(result_of("return {string.match('key = value', '(%w+)%s*=%s*(%w+)')}"),
            "[\"key\" \"value\"]");
  EXPECT_EQ(result_of("return {string.gsub('hello world', 'o', '0')}"), "[\"hell0 w0rld\" 2]");
  EXPECT_EQ(result_of("return string.gsub('$name is', '%$(%w+)', {name = 'Bob'})"), "\"Bob is\"");
  EXPECT_EQ(result_of("return string.match('f(a(b)c)d', '%b()')"), "\"(a(b)c)\"");
  EXPECT_EQ(result_of("return {string.find('THE (quick) fox', '%f[%a]%a+%f[%A]', 4)}"), "[6 10]");
  EXPECT_EQ(result_of("return string.match('  trim  ', '^%s*(.-)%s*$')"), "\"trim\"");
  EXPECT_EQ(result_of("return string.match('2026-12-23', '(%d+)-(%d+)-(%d+)')"), "\"2026\"");
  EXPECT_EQ(result_of("return {string.find('abc', '()b()')}"), "[2 2 2 3]");
  EXPECT_EQ(result_of("return string.match('x]y', '[]]')"), "\"]\"");
  EXPECT_EQ(result_of("return string.match('abab', '(ab)%1')"), "\"ab\"");
  EXPECT_EQ(result_of("local t = {} for w in string.gmatch('one two', '%a+') do t[#t + 1] = w end "
                      "return t"),
            "[\"one\" \"two\"]");
}

TEST(ScriptLanguage, JsonComesAndGoes) {
  EXPECT_EQ(result_of("return cjson.encode({1, 'a/\"', {x = cjson.null}})"),
            "\"[1,\"a\\/\\\"\",{\"x\":null}]\"");
  EXPECT_EQ(result_of("local t = cjson.decode('{\"a\": [1, 2.5, true]}') return t.a[2] * 2"), "5");
  EXPECT_EQ(result_of("return cjson.encode({})"), "\"{}\"");
  EXPECT_EQ(error_of("return cjson.decode('{\"a\": }')"),
            "-ERR user_script:1: Expected value but found invalid token at character 7");
}

TEST(ScriptLanguage, MessagePackAndStructComeAndGo) {
  EXPECT_EQ(result_of("local t = cmsgpack.unpack(cmsgpack.pack({1, -200, 1.5, 'x', {y = true}})) "
                      "return {t[1], t[2], t[3] * 2, t[4], t[5].y}"),
            "[1 -200 3 \"x\" 1]");
  EXPECT_EQ(result_of("return {struct.unpack('>I2s', struct.pack('>I2s', 258, 'abc'))}"),
            "[258 \"abc\" 7]");
  EXPECT_EQ(result_of("return {bit.band(255, 15), bit.lshift(1, 31), bit.tohex(255)}"),
            "[15 -2147483648 \"000000ff\"]");
}

TEST(ScriptLanguage, TablesAreSortedAndJoined) {
  EXPECT_EQ(result_of("local t = {5, 3, 8, 1, 3} table.sort(t) return table.concat(t, ',')"),
            "\"1,3,3,5,8\"");
  EXPECT_EQ(result_of("local t = {5, 3, 8, 1} table.sort(t, function(a, b) return a > b end) "
                      "return t"),
            "[8 5 3 1]");
  EXPECT_EQ(result_of("local t = {1, 2, 3} table.insert(t, 2, 9) table.remove(t, 1) return t"),
            "[9 2 3]");
}

TEST(ScriptLanguage, UnpacksNoMoreThanThereIsRoomFor) {
  EXPECT_EQ(result_of("return {unpack({1, 2, 3}, 2)}"), "[2 3]");
  EXPECT_EQ(result_of("return {unpack({1, 2, 3}, 3, 2)}"), "[]");
  EXPECT_EQ(result_of("return select('#', unpack({}, 1, 7000))"), "7000");
  for (const char* range : {"-2, 2147483647", "0, 2147483647", "1, 8001", "-2^31, 2^31 - 1"}) {
    EXPECT_EQ(error_of("return {unpack({1, 2, 3}, " + std::string(range) + ")}"),
              "-ERR user_script:1: too many results to unpack")
        << range;
  }
  EXPECT_EQ(result_of("return bit.tohex(65535, -2147483648)"), "\"0000FFFF\"");
}

// Each would take minutes if its instructions counted like any other.
TEST(ScriptLanguage, ManyValuesLongConstantsAndLongConditionsCountAsMore) {
  Machine machine;
  for (const std::string& script :
       {std::string(
            "local function f(...) while true do select(1, ...) end end f(unpack({}, 1, 3900))"),
        "local s = '" + std::string(900'000, '0') + "' while true do local x = s + 1 end",
        std::string("loadstring('local a return ' .. string.rep('a or ', 100000) .. 'a')")}) {
    EXPECT_TRUE(machine.run({"EVAL", script, "0"}).starts_with("-ERR the script took too long"))
        << script.substr(0, 40);
  }
  std::string chain = "local a return a";
  for (int i = 0; i < 100'000; ++i) chain += " or a";
  EXPECT_TRUE(machine.run({"EVAL", chain, "0"}).starts_with("-ERR this script has too many"));
  EXPECT_TRUE(machine.run({"SCRIPT", "LOAD", chain}).starts_with("-ERR this script has too many"));
  EXPECT_TRUE(machine.run({"FUNCTION", "LOAD", "#!lua name=l\n" + chain}).ends_with("timeout"));
}

// Each of them with three arguments out of those that are seldom thought of.
TEST(ScriptLanguage, NoFunctionEndsTheNode) {
  Machine machine;
  const Reply names = [&] {
    Bytes encoded;
    EXPECT_TRUE(encode_words({"EVAL", R"lua(
      local names = {}
      for library, functions in pairs(_G) do
        if type(functions) == 'function' then names[#names + 1] = '_G ' .. library end
        if type(functions) == 'table' and library ~= '_G' then
          for name, value in pairs(functions) do
            if type(value) == 'function' then names[#names + 1] = library .. ' ' .. name end
          end
        end
      end
      return names)lua",
                              "0"},
                             encoded));
    return machine.run_encoded(encoded, true);
  }();
  const auto& items = std::get<Array>(names.value).items;
  ASSERT_GT(items.size(), 90U);
  for (const Reply& item : items) {
    const std::string name = std::get<BulkString>(item.value).bytes;
    for (int first = 1; first <= 18; ++first) {
      machine.run({"EVAL", R"lua(
        local nasty = {0, 1, -1, -2, 2^31, -2^31, 2^31 - 1, 2^53, -2^53, 1/0, 0/0, '', 'a.c', '%d+*',
                       {}, {1, 2, 3}, true, function() return 1 end}
        local library, name = ARGV[1]:match('(%S+) (%S+)')
        local called = _G[library][name]
        for _, second in ipairs(nasty) do
          for _, third in ipairs(nasty) do
            pcall(called, nasty[tonumber(ARGV[2])], second, third)
            pcall(called, second, third)
          end
        end
        return 'done')lua",
                   "0", name, std::to_string(first)});
      ASSERT_EQ(machine.run({"EVAL", "return 1", "0"}), "1") << name << " " << first;
    }
  }
  EXPECT_TRUE(machine.hash_is_exact());
}

}  // namespace
}  // namespace kvcluster::kv
