// Tests for the Lua language features and libraries available to scripts.
#include "effort.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

std::string result_of(const std::string& script) { return Machine().run({"EVAL", script, "0"}); }

// Returns the script's error without the trailing source location.
std::string error_of(const std::string& script) {
  const std::string reply = result_of(script);
  return reply.substr(0, reply.find(" script: "));
}

TEST(ScriptLanguage, ReplyConversionMatchesRedis) {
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

TEST(ScriptLanguage, OutOfRangeNumbersBecomeInt64Min) {
  for (const char* const number : {"0/0", "1/0", "-1/0", "1e300", "2^63"}) {
    EXPECT_EQ(result_of(std::string("return ") + number), "-9223372036854775808") << number;
  }
}

TEST(ScriptLanguage, ErrorIncludesShaAndLine) {
  EXPECT_EQ(result_of("\nerror('x')"),
            "-ERR user_script:2: x script: 803a0ede5653d9a971d4bb28248b1b6233679bb3, on "
            "@user_script:2.")
      << "the error must contain the SHA-1 of the source";
}

TEST(ScriptLanguage, UnsafeGlobalsAreUnavailable) {
  for (const char* const name : {"io", "package", "require", "debug", "print", "dofile", "loadfile",
                                 "getfenv", "setfenv", "newproxy"}) {
    EXPECT_EQ(error_of(std::string("return ") + name),
              std::string("-ERR user_script:1: Script attempted to access nonexistent global "
                          "variable '") +
                  name + "'");
  }
}

TEST(ScriptLanguage, OsLibraryHasOnlyClock) {
  EXPECT_EQ(result_of("local names = {} for name in pairs(os) do names[#names + 1] = name end "
                      "return names"),
            R"(["clock"])");
}

TEST(ScriptLanguage, NoStateLeaksBetweenScripts) {
  Machine machine;
  machine.run({"EVAL", "string.rep = nil redis.mine = 1 return 1", "0"});
  EXPECT_EQ(machine.run({"EVAL", "return string.rep('a', 2)", "0"}), "\"aa\"");
  EXPECT_EQ(machine.run({"EVAL", "return redis.mine", "0"}), "nil");
}

TEST(ScriptLanguage, RecursionLimits) {
  EXPECT_TRUE(result_of("local function f() return f() + 1 end return f()")
                  .starts_with("-ERR user_script:1: stack overflow"));
  EXPECT_EQ(error_of("return string.find(('a'):rep(1000), ('a?'):rep(1000))"),
            "-ERR user_script:1: pattern too complex");
  EXPECT_EQ(result_of("local t = {} t[1] = t return t"),
            std::string(1000, '[') + "-ERR reached lua stack limit" + std::string(1000, ']'));
}

TEST(ScriptLanguage, RejectsBytecode) {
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

TEST(ScriptLanguage, JsonSettingsResetAfterEachRun) {
  Machine machine;
  const std::string script =
      "if ARGV[1] then cjson.encode_max_depth(1) end return cjson.encode({{1}})";
  EXPECT_TRUE(machine.run({"EVAL", script, "0", "set"}).contains("excessive depth (2)"));
  EXPECT_EQ(machine.run({"EVAL", script, "0"}), "\"[[1]]\"");
}

TEST(ScriptLanguage, PatternMatching) {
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

TEST(ScriptLanguage, Json) {
  EXPECT_EQ(result_of("return cjson.encode({1, 'a/\"', {x = cjson.null}})"),
            "\"[1,\"a\\/\\\"\",{\"x\":null}]\"");
  EXPECT_EQ(result_of("local t = cjson.decode('{\"a\": [1, 2.5, true]}') return t.a[2] * 2"), "5");
  EXPECT_EQ(result_of("return cjson.encode({})"), "\"{}\"");
  EXPECT_EQ(error_of("return cjson.decode('{\"a\": }')"),
            "-ERR user_script:1: Expected value but found T_OBJ_END at character 7");
  EXPECT_EQ(result_of(R"(return cjson.decode('"\255\\n\\u00e4\\u20ac\\ud83d\\ude00"'))"),
            "\"\xff\n\u00e4\u20ac\U0001F600\"");
}

TEST(ScriptLanguage, MessagePackStructAndBit) {
  EXPECT_EQ(result_of("local t = cmsgpack.unpack(cmsgpack.pack({1, -200, 1.5, 'x', {y = true}})) "
                      "return {t[1], t[2], t[3] * 2, t[4], t[5].y}"),
            "[1 -200 3 \"x\" 1]");
  EXPECT_EQ(result_of("return {struct.unpack('>I2s', struct.pack('>I2s', 258, 'abc'))}"),
            "[258 \"abc\" 7]");
  EXPECT_EQ(result_of("return {bit.band(255, 15), bit.lshift(1, 31), bit.tohex(255)}"),
            "[15 -2147483648 \"000000ff\"]");
}

TEST(ScriptLanguage, TableLibrary) {
  EXPECT_EQ(result_of("local t = {5, 3, 8, 1, 3} table.sort(t) return table.concat(t, ',')"),
            "\"1,3,3,5,8\"");
  EXPECT_EQ(result_of("local t = {5, 3, 8, 1} table.sort(t, function(a, b) return a > b end) "
                      "return t"),
            "[8 5 3 1]");
  EXPECT_EQ(result_of("local t = {1, 2, 3} table.insert(t, 2, 9) table.remove(t, 1) return t"),
            "[9 2 3]");
}

// The parameter is the position of the first argument in the table `nasty`.
class EdgeCaseArguments : public testing::TestWithParam<int> {};

// Calls every library function with all combinations of two and three edge-case arguments.
TEST_P(EdgeCaseArguments, DoNotCrash) {
  const int first = GetParam();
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
  // A brief run calls each function with every sixth first argument.
  const std::size_t step = sized(6, 1);
  for (std::size_t i = static_cast<std::size_t>(first) % step; i < items.size(); i += step) {
    const std::string name = std::get<BulkString>(items[i].value).bytes;
    machine.limits.max_memory_bytes = 4U << 20U;
    machine.limits.max_execution_time = std::chrono::milliseconds(30);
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
    machine.limits = {};
    ASSERT_EQ(machine.run({"EVAL", "return 1", "0"}), "1") << name << " " << first;
  }
  EXPECT_TRUE(machine.hash_is_consistent());
}

INSTANTIATE_TEST_SUITE_P(ScriptLanguage, EdgeCaseArguments, testing::Range(1, 19));

}  // namespace
}  // namespace kvcluster::kv
