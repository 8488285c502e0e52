// The redis library: redis.call() and the rest of the scripting API.
#include <absl/container/inlined_vector.h>
#include <fmt/format.h>

#include <algorithm>

#include "kv/commands/scripting/sha1.hpp"
#include "kv/redis_version.hpp"
#include "script/context.hpp"
#include "script/environment.hpp"
#include "script/values.hpp"

namespace kvcluster::script {
namespace {

// Replaces numbers by their text. If the arguments form no command, pushes an error and returns
// false.
bool convert_arguments(lua_State* lua) {
  const int count = lua_gettop(lua);
  int index = 1;
  for (; index <= count && lua_isstring(lua, index) != 0; ++index) {
    if (lua_type(lua, index) != LUA_TNUMBER) continue;
    push_string(lua, format_argument(lua_tonumber(lua, index)));
    lua_replace(lua, index);
  }
  if (count > 0 && index > count) return true;
  push_tagged(lua, "err",
              count == 0 ? "ERR Please specify at least one argument for this redis lib call"
                         : "ERR Lua redis lib command arguments must be strings or integers");
  return false;
}

// Passes all arguments to the host. The reply is not charged.
Reply call_host(lua_State* lua, Reply (ScriptHost::*method)(std::span<const BytesView>)) {
  absl::InlinedVector<BytesView, 8> args;
  std::size_t bytes = 0;
  for (int i = 1; i <= lua_gettop(lua); ++i) bytes += args.emplace_back(string_at(lua, i)).size();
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
  if (!convert_arguments(lua)) return kRaises ? lua_error(lua) : 1;
  const Reply reply = call_host(lua, &ScriptHost::call);
  return_reply(lua, reply);
  return kRaises && reply.is_error() ? lua_error(lua) : 1;
}

int acl_check_cmd(lua_State* lua) {
  if (!convert_arguments(lua)) return lua_error(lua);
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
  BytesView text = error_line(string_at(lua, 1));
  if (text.starts_with('-')) text.remove_prefix(1);
  const std::size_t space = text.find(' ');
  const BytesView code = space == BytesView::npos ? "ERR" : text.substr(0, space);
  if (space != BytesView::npos) text.remove_prefix(space + 1);
  text.remove_prefix(std::min(text.find_first_not_of("\r\n"), text.size()));
  push_tagged(lua, "err", fmt::format("{} {}", code, text));
  return 1;
}

int status_reply(lua_State* lua) {
  if (has_one_string(lua)) push_tagged(lua, "ok", string_at(lua, 1));
  return 1;
}

int sha1_hex_of(lua_State* lua) {
  require(lua, lua_gettop(lua) == 1, "ERR wrong number of arguments");
  const BytesView text = string_at(lua, 1);  // empty for other types, such as a missing key's false
  tick(lua, text.size());
  push_string(lua, kv::sha1_hex(text));
  return 1;
}

int first_as_int(lua_State* lua) { return to_integer<int>(lua_tonumber(lua, 1)); }

int set_resp(lua_State* lua) {
  require(lua, lua_gettop(lua) == 1, "ERR redis.setresp() requires one argument.");
  const int version = first_as_int(lua);
  require(lua, version == 2 || version == 3, "ERR RESP version must be 2 or 3.");
  ScriptContext::of(lua).resp3 = version == 3;
  return 0;
}

// Scripts cannot write to the log, be debugged, or exclude a write from replication. The following
// functions only return what Redis returns.
template <bool kValue>
int return_boolean(lua_State* lua) {
  lua_pushboolean(lua, kValue ? 1 : 0);
  return 1;
}

int do_nothing(lua_State* /*lua*/) { return 0; }

int check_log(lua_State* lua) {
  require(lua, lua_gettop(lua) >= 2, "ERR redis.log() requires two arguments or more.");
  require(lua, lua_isnumber(lua, 1) != 0, "ERR First argument must be a number (log level).");
  require(lua, first_as_int(lua) >= 0 && first_as_int(lua) <= 3, "ERR Invalid log level.");
  return 0;
}

int check_set_repl(lua_State* lua) {
  require(lua, lua_gettop(lua) == 1, "ERR redis.set_repl() requires one argument.");
  require(lua, first_as_int(lua) >= 0 && first_as_int(lua) <= 3,
          "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  return 0;
}

constexpr LuaFunction kRedisFunctions[] = {
    {"acl_check_cmd", acl_check_cmd}, {"breakpoint", return_boolean<false>},
    {"call", call_command<true>},     {"debug", do_nothing},
    {"error_reply", error_reply},     {"log", check_log},
    {"pcall", call_command<false>},   {"replicate_commands", return_boolean<true>},
    {"set_repl", check_set_repl},     {"setresp", set_resp},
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
  // redis.log checks nothing here, because a library that an older version stored must still load.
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
