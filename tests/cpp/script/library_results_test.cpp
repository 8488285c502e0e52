// Tests for edge cases of the Lua libraries. The expected results are those of Redis 7.4 on x86-64.
// `./dev compat --only scripts` compares many more with a running Redis.
#include <fmt/format.h>

#include <initializer_list>
#include <utility>

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

using Cases = std::initializer_list<std::pair<BytesView, BytesView>>;

// Each case has Lua expressions and their values, separated by spaces, or "error" if they raise
// one.
void expect_values(Cases cases) {
  constexpr BytesView kShow = R"lua(
    local function show(ok, ...)
      local values = {...}
      for i = 1, select('#', ...) do values[i] = tostring(values[i]) end
      return {ok = ok and table.concat(values, ' ') or 'error'}
    end)lua";
  Machine machine;
  for (const auto& [source, values] : cases) {
    const Bytes script =
        fmt::format("{} return show(pcall(function() return {} end))", kShow, source);
    EXPECT_EQ(machine.run({"EVAL", script, "0"}), fmt::format("+{}", values)) << source;
  }
}

TEST(LibraryResults, Bit) {
  expect_values({
      {"bit.tobit(2^51 - 1)", "-1"},
      {"bit.tobit(2^53 + 2)", "1"},
      {"bit.bxor(2166136261 * 16777619, 0)", "547457956"},
      {"bit.tobit(1e300)", "-2013235812"},
      {"bit.tohex(1, nil)", "error"},
  });
}

TEST(LibraryResults, Struct) {
  expect_values({
      {"struct.pack('>I9', 258):byte(1, -1)", "0 0 0 0 0 0 0 1 2"},
      {R"(struct.unpack('<I16', '\1' .. ('\0'):rep(14) .. '\1'))", "1 17"},
      {"#struct.pack('i0', 1)", "0"},
      {"struct.pack('i33', 1)", "error"},
      {"struct.pack('>l', -1e300):byte(1, 2)", "128 0"},
      {"struct.pack('=b', 1)", "error"},
      {"struct.size('bz7b')", "2"},
      {R"(struct.size('b\0b'))", "1"},
      {"struct.unpack('dc0', struct.pack('d', -0.5))", " 9"},
  });
}

TEST(LibraryResults, MessagePack) {
  expect_values({
      {R"(cmsgpack.unpack('\207' .. ('\255'):rep(8)))", "-1"},
      {R"(cmsgpack.unpack('\196\1a'))", "error"},
      {R"(cmsgpack.unpack('\129\163nan\1').nan)", "1"},
      {R"(cmsgpack.unpack('\129\192\1'))", "error"},
      {R"(cmsgpack.unpack_limit('\1\2', 0))", "1 2"},
      {R"(cmsgpack.unpack_limit('\1\2', 0, 1))", "1"},
      {"cmsgpack._NAME, cmsgpack._VERSION", "cmsgpack lua-cmsgpack 0.4.0"},
  });
}

TEST(LibraryResults, Json) {
  expect_values({
      {"cjson.new().encode_number_precision(2), cjson.encode(1.234)", "2 1.234"},
      {"(function(j) j.encode_number_precision(2) return j.encode(1.234) end)(cjson.new())", "1.2"},
      {"cjson.decode_max_depth(2000)", "2000"},
      {"cjson.encode_max_depth(2^32 + 2)", "2"},
      {R"(cjson.decode('1\0'))", "error"},
      {R"(cjson.decode('\v1'))", "error"},
      {"cjson._NAME, cjson._VERSION", "cjson 2.1.0"},
  });
}

// Redis has no such limit.
TEST(LibraryResults, JsonSettingsCannotRaiseTheDepthLimit) {
  expect_values({
      {"cjson.decode_max_depth(2000), #cjson.decode(('['):rep(1000) .. (']'):rep(1000))", "2000 1"},
      {"cjson.decode_max_depth(2000), #cjson.decode(('['):rep(1001) .. (']'):rep(1001))", "error"},
      {"cjson.encode_max_depth(2^30), (function(t) t[1] = t return cjson.encode(t) end){}",
       "error"},
  });
}

TEST(LibraryResults, String) {
  expect_values({
      {R"(('ab'):match('a\0c'))", "a"},
      {R"(('a\0.'):find('\0.'))", "2 3"},
      {"('aa'):match('()%1')", "nil"},
      {"('a'):rep(2^32 + 2)", "aa"},
      {"('aaa'):gsub('a', 'b', 2^32 + 2)", "bba 2"},
  });
}

TEST(LibraryResults, GlobalFunctions) {
  expect_values({
      {"select('#', pcall(error, {}))", "3"},
      {"pcall(error, {err = 1})", "false 1"},
      {"collectgarbage('setpause', 200)", "200"},
      {"collectgarbage('collect', 'x')", "error"},
      {"load(function() end, {})", "error"},
      {"(function(t) return load(function() return table.remove(t) end)() end){'return 1', ''}",
       "1"},
      {"math.random(2^32 + 1)", "1"},
      {"math.random(1, 2, 3)", "error"},
  });
}

TEST(LibraryResults, RedisTable) {
  expect_values({
      {"redis.sha1hex(false)", "da39a3ee5e6b4b0d3255bfef95601890afd80709"},
      {R"(redis.error_reply('MY \r\nfault\r\n').err)", "MY fault"},
      {R"(redis.error_reply('a\0b c').err)", "ERR a"},
      {"redis.log(redis.LOG_NOTICE)", "error"},
      {"redis.log(4, 'a')", "error"},
      {"redis.set_repl(4)", "error"},
      {"redis.breakpoint()", "false"},
      {"redis.acl_check_cmd('get'), redis.acl_check_cmd('multi')", "true true"},
      {"redis.pcall('get').ignore_error_stats_update", "true"},
      {"redis.pcall().ignore_error_stats_update", "nil"},
      {"redis.setresp(3), redis.call('set', 's', 1).ok, #redis.call('mget', 's', 'none', 's')",
       "nil OK 1"},
  });
}

TEST(LibraryResults, NumbersAsArgumentsOfCommands) {
  const Cases cases = {
      {"0.1", "0.1"},
      {"-1.5", "-1.5"},
      {"0.3 - 0.1", "0.19999999999999998"},
      {"1e-5", "0.00001"},
      {"1e-7", "1e-7"},
      {"0.00012345678", "1.2345678e-4"},
      {"1234567.1234567", "1.2345671234567e+6"},
      {"2^62", "4611686018427387904"},
      {"2^63", "9223372036854776000"},
      {"1e21", "1e+21"},
      {"1e23", "99999999999999990000000"},  // not the shortest digits
      {"5e-324", "5e-324"},
      {"1.7976931348623157e308", "1.7976931348623157e+308"},
      {"-1/0", "-inf"},
  };
  for (const auto& [number, text] : cases) {
    expect_values({{fmt::format("redis.call('echo', {})", number), text}});
  }
}

TEST(LibraryResults, Replies) {
  const Cases cases = {
      {R"(return {ok = 'a\0b'})", "+a"},
      {R"(return {err = 'MY a\r\n'})", "-MY a"},
      {"return {big_number = '12'}", R"("12")"},
      {"return {verbatim_string = {format = 'txt', string = 'a'}}", R"("a")"},
      {"return {double = 0/0}", "nan"},
      {"error({err = 12})", "-12"},
      {R"(error('a\0b', 0))", "-ERR a"},
  };
  for (const auto& [script, expected] : cases) {
    const Bytes reply = Machine().run({"EVAL", Bytes(script), "0"});
    EXPECT_EQ(reply.substr(0, reply.find(" script: ")), expected) << script;
  }
}

}  // namespace
}  // namespace kvcluster::kv
