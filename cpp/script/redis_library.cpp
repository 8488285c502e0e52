// The redis library: redis.call() and the rest of the scripting API.
#include <absl/container/inlined_vector.h>
#include <fmt/format.h>

#include <array>
#include <cmath>

#include "kv/commands/scripting/sha1.hpp"
#include "kv/redis_version.hpp"
#include "script/context.hpp"
#include "script/environment.hpp"
#include "script/values.hpp"

namespace kvcluster::script {
namespace {

// Replaces a number by text that round-trips, which Lua's own conversion does not. As in Redis 7.4,
// integers up to 2^62 have no exponent, so commands such as INCRBY accept them.
void format_argument(lua_State* lua, int index) {
  constexpr double kMaxInteger = 0x1p62;
  const double number = lua_tonumber(lua, index);
  std::array<char, 32> digits{};
  char* end = std::trunc(number) == number && std::abs(number) <= kMaxInteger
                  ? fmt::format_to(digits.data(), "{}", static_cast<std::int64_t>(number))
                  : fmt::format_to(digits.data(), "{}", number);
  push_string(lua, {digits.data(), end});
  lua_replace(lua, index);
}

// Passes all arguments to the host. The reply is not charged.
Reply call_host(lua_State* lua, Reply (ScriptHost::*method)(std::span<const BytesView>)) {
  const int count = lua_gettop(lua);
  if (count == 0) {
    return Reply::error("ERR Please specify at least one argument for this redis lib call");
  }
  absl::InlinedVector<BytesView, 8> args;
  std::size_t bytes = 0;
  for (int i = 1; i <= count; ++i) {
    if (lua_type(lua, i) == LUA_TNUMBER) format_argument(lua, i);
    if (lua_type(lua, i) != LUA_TSTRING) {
      return Reply::error("ERR Lua redis lib command arguments must be strings or integers");
    }
    bytes += args.emplace_back(string_at(lua, i)).size();
  }
  ScriptContext& context = ScriptContext::of(lua);
  // Commands assume that their arguments fit in memory, but these may repeat one long string.
  context.charge(bytes);
  Meter& meter = context.meter();
  const std::size_t before = meter.charged() - bytes;
  Reply reply;
  context.guard([&] { reply = (context.host->*method)(args); });
  meter.release(meter.charged() - before);
  if (reply.limit != LimitKind::kNone) context.record_limit(reply.limit);
  return reply;
}

// Replaces the arguments, which may have filled the stack, by `reply`.
void return_reply(lua_State* lua, const Reply& reply) {
  Sandbox& sandbox = Sandbox::of(lua);
  const std::size_t bytes = memory_of(reply);
  lua_settop(lua, 0);
  sandbox.charge(bytes);
  push_reply(lua, reply);
  sandbox.meter().release(bytes);
}

// redis.call, which raises an error, and redis.pcall, which returns it.
template <bool kRaises>
int call_command(lua_State* lua) {
  const Reply reply = call_host(lua, &ScriptHost::call);
  return_reply(lua, reply);
  return kRaises && reply.is_error() ? lua_error(lua) : 1;
}

int acl_check_cmd(lua_State* lua) {
  const Reply reply = call_host(lua, &ScriptHost::acl_check_cmd);
  return_reply(lua, reply);
  if (reply.is_error()) return lua_error(lua);
  lua_pushboolean(lua, reply == Reply::integer(1) ? 1 : 0);
  return 1;
}

bool has_one_string(lua_State* lua) {
  if (lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING) return true;
  push_tagged(lua, "err", "ERR wrong number or type of arguments");
  return false;
}

int error_reply(lua_State* lua) {
  if (!has_one_string(lua)) return 1;
  BytesView text = string_at(lua, 1);
  if (text.starts_with('-')) text.remove_prefix(1);
  const bool has_code = text.find(' ') != BytesView::npos;
  push_tagged(lua, "err", has_code ? Bytes(text) : fmt::format("ERR {}", text));
  return 1;
}

int status_reply(lua_State* lua) {
  if (has_one_string(lua)) push_tagged(lua, "ok", string_at(lua, 1));
  return 1;
}

int sha1_hex_of(lua_State* lua) {
  if (lua_gettop(lua) != 1) return luaL_error(lua, "wrong number of arguments");
  const BytesView text = check_string(lua, 1);
  tick(lua, text.size());
  push_string(lua, kv::sha1_hex(text));
  return 1;
}

int set_resp(lua_State* lua) {
  if (lua_gettop(lua) != 1) return luaL_error(lua, "redis.setresp() requires one argument.");
  const lua_Integer version = luaL_checkinteger(lua, 1);
  if (version != 2 && version != 3) return luaL_error(lua, "RESP version must be 2 or 3.");
  ScriptContext::of(lua).resp3 = version == 3;
  return 0;
}

// Scripts are always replicated by their effects.
int return_true(lua_State* lua) {
  lua_pushboolean(lua, 1);
  return 1;
}

// Scripts cannot write to the log, be debugged, or exclude a write from replication.
int do_nothing(lua_State* /*lua*/) { return 0; }

constexpr LuaFunction kRedisFunctions[] = {
    {"acl_check_cmd", acl_check_cmd}, {"breakpoint", do_nothing},
    {"call", call_command<true>},     {"debug", do_nothing},
    {"error_reply", error_reply},     {"log", do_nothing},
    {"pcall", call_command<false>},   {"replicate_commands", return_true},
    {"set_repl", do_nothing},         {"setresp", set_resp},
    {"sha1hex", sha1_hex_of},         {"status_reply", status_reply},
};

constexpr std::pair<const char*, int> kRedisConstants[] = {
    {"LOG_DEBUG", 0},  {"LOG_VERBOSE", 1},
    {"LOG_NOTICE", 2}, {"LOG_WARNING", 3},
    {"REPL_NONE", 0},  {"REPL_AOF", 1},
    {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2},
    {"REPL_ALL", 3},   {"REDIS_VERSION_NUM", kv::kRedisVersionNumber},
};

void set_redis_constants(lua_State* lua) {
  for (const auto& [name, number] : kRedisConstants) {
    lua_pushinteger(lua, number);
    lua_setfield(lua, -2, name);
  }
  lua_pushstring(lua, kv::kRedisVersion);
  lua_setfield(lua, -2, "REDIS_VERSION");
}

}  // namespace

void open_redis_library(lua_State* lua) {
  lua_createtable(lua, 0, 24);
  set_functions(lua, kRedisFunctions);
  set_redis_constants(lua);
  lua_pushvalue(lua, -1);
  lua_setglobal(lua, "server");  // Valkey's name
  lua_setglobal(lua, "redis");
}

void push_loading_globals(lua_State* lua) {
  constexpr LuaFunction kLoadTimeFunctions[] = {{"log", do_nothing},
                                                {"register_function", register_function}};
  lua_createtable(lua, 0, 2);
  lua_createtable(lua, 0, 16);
  set_functions(lua, kLoadTimeFunctions);
  set_redis_constants(lua);
  forbid_missing_fields(lua);
  make_readonly_proxy(lua);
  lua_pushvalue(lua, -1);
  lua_setfield(lua, -3, "server");
  lua_setfield(lua, -2, "redis");
  forbid_missing_fields(lua);
}

}  // namespace kvcluster::script
