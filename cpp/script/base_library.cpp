// Lua's global functions, coroutine, math and os.clock. Scripts have no access to files,
// environments or finalizers.
#include <absl/cleanup/cleanup.h>

#include <chrono>
#include <cmath>
#include <cstdint>

#include "script/context.hpp"
#include "script/values.hpp"

namespace kvcluster::script {
namespace {

// As in Redis, the error of a command is returned as a string. Any other table is followed by
// its field `err`.
int protected_call(lua_State* lua) {
  const int results = call_wrapped(lua);
  if (lua_toboolean(lua, 1) != 0 || !lua_istable(lua, 2)) return results;
  lua_getfield(lua, 2, "err");
  if (lua_isstring(lua, 3) != 0) lua_replace(lua, 2);
  return lua_gettop(lua);
}

// Returns nil and the error on top of the stack.
int load_failure(lua_State* lua) {
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

int load_string(lua_State* lua) {
  const BytesView source = check_string(lua, 1);
  const char* const name = luaL_optstring(lua, 2, source.data());
  return Sandbox::of(lua).compile(source, name) ? 1 : load_failure(lua);
}

// Reads all pieces first: a reader that ran during parsing could start the collector.
int load_from_reader(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TFUNCTION);
  const char* const name = luaL_optstring(lua, 2, "=(load)");
  StringBuilder source(lua);
  for (bool more = true, is_first = true; more; is_first = false, lua_pop(lua, 1)) {
    lua_pushvalue(lua, 1);
    if (lua_pcall(lua, 0, 1, 0) != 0) return load_failure(lua);
    if (!lua_isnil(lua, -1) && lua_isstring(lua, -1) == 0) {
      lua_pushliteral(lua, "reader function must return a string");
      return load_failure(lua);
    }
    const BytesView piece = string_at(lua, -1);
    source.append(piece);
    more = !piece.empty() || is_first;  // Lua only peeks at the first piece
  }
  return Sandbox::of(lua).compile(source.view(), name) ? 1 : load_failure(lua);
}

// Garbage collector settings are ignored, because they would outlive the call.
int collectgarbage(lua_State* lua) {
  constexpr const char* kOptions[] = {"collect", "count",    "step",       "stop",
                                      "restart", "setpause", "setstepmul", nullptr};
  const BytesView option = kOptions[luaL_checkoption(lua, 1, "collect", kOptions)];
  luaL_optnumber(lua, 2, 0);
  if (option == "count" || option == "step") {
    lua_settop(lua, 1);  // one basic step
    return call_wrapped(lua);
  }
  if (option == "collect") Sandbox::of(lua).collect_garbage();
  lua_pushinteger(lua, option.starts_with("set") ? LUAI_GCPAUSE : 0);  // both default to 200
  return 1;
}

// Lua's count of the results can overflow (CVE-2025-46817).
int unpack_items(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const std::int64_t first = luaL_optint(lua, 2, 1);
  const std::int64_t last = luaL_optint(lua, 3, static_cast<lua_Integer>(lua_objlen(lua, 1)));
  if (last >= first && last - first + lua_gettop(lua) >= LUAI_MAXCSTACK)
    return raise_stack_limit(lua, "too many results to unpack");
  return call_wrapped(lua);
}

// --- coroutine: the sandbox must track the running thread ---

int resume_coroutine(lua_State* lua) {
  luaL_argcheck(lua, lua_isthread(lua, 1), 1, "coroutine expected");
  Sandbox& sandbox = Sandbox::of(lua);
  lua_State* const coroutine = lua_tothread(lua, 1);
  int results = 0;
  {
    const absl::Cleanup switch_back = [&] { sandbox.switch_to(lua); };
    sandbox.switch_to(coroutine);
    results = call_wrapped(lua);
  }
  sandbox.check_time();  // a short coroutine ends before the instruction hook runs
  return results;
}

// Upvalues: Lua's coroutine.resume, and the coroutine.
int resume_or_raise(lua_State* lua) {
  lua_pushvalue(lua, lua_upvalueindex(2));
  lua_insert(lua, 1);
  const int results = resume_coroutine(lua);
  if (lua_toboolean(lua, -results) != 0) return results - 1;
  if (lua_isstring(lua, -1) != 0) {
    luaL_where(lua, 1);
    lua_insert(lua, -2);
    lua_concat(lua, 2);
  }
  return lua_error(lua);
}

// Upvalues: Lua's coroutine.create and coroutine.resume.
int wrap_coroutine(lua_State* lua) {
  call_wrapped(lua);
  lua_pushvalue(lua, lua_upvalueindex(2));
  lua_insert(lua, -2);
  lua_pushcclosure(lua, resume_or_raise, 2);
  return 1;
}

// --- math: Lua's generator is shared by the whole process ---

// Redis promises the same sequence for a seed on every machine. It uses POSIX's lrand48().
int random_number(lua_State* lua) {
  std::uint64_t& state = ScriptContext::of(lua).random_state;
  state = (state * 0x5DEECE66DU + 0xBU) % (std::uint64_t{1} << 48U);
  const double fraction = static_cast<double>((state >> 17U) % INT32_MAX) / INT32_MAX;
  if (lua_gettop(lua) == 0) {
    lua_pushnumber(lua, fraction);
    return 1;
  }
  const int count = lua_gettop(lua);
  if (count > 2) return luaL_error(lua, "wrong number of arguments");
  const std::int64_t low = count == 2 ? check_int(lua, 1) : 1;
  const std::int64_t high = check_int(lua, count);
  luaL_argcheck(lua, low <= high, count, "interval is empty");
  const auto size = static_cast<std::int32_t>(high - low + 1);  // overflows as in Redis
  lua_pushnumber(lua, std::floor(fraction * size) + static_cast<double>(low));
  return 1;
}

int seed_random_numbers(lua_State* lua) {
  const auto seed = static_cast<std::uint32_t>(check_int(lua, 1));
  ScriptContext::of(lua).random_state = (std::uint64_t{seed} << 16U) | 0x330EU;  // as srand48()
  return 0;
}

// --- os ---

// Returns the node's monotonic time in seconds. Replicas cannot diverge, because only one node runs
// the script.
int monotonic_seconds(lua_State* lua) {
  const Instant now = Sandbox::of(lua).meter().report_progress().value_or(Instant{});
  lua_pushnumber(lua, std::chrono::duration<double>(now.time_since_epoch()).count());
  return 1;
}

constexpr LuaFunction kOsFunctions[] = {{"clock", monotonic_seconds}};
constexpr LuaFunction kBaseFunctions[] = {
    {"dofile", nullptr},   {"getfenv", nullptr},        {"load", load_from_reader},
    {"loadfile", nullptr}, {"loadstring", load_string}, {"newproxy", nullptr},
    {"print", nullptr},    {"setfenv", nullptr},
};
constexpr LuaFunction kBaseWrappers[] = {
    {"collectgarbage", collectgarbage}, {"pcall", protected_call}, {"unpack", unpack_items}};
constexpr LuaFunction kCoroutineWrappers[] = {{"resume", resume_coroutine}};
constexpr LuaFunction kMathFunctions[] = {{"random", random_number},
                                          {"randomseed", seed_random_numbers}};

}  // namespace

void open_base_library(lua_State* lua) {
  push_standard_library(lua, luaopen_base);
  set_functions(lua, kBaseFunctions);
  wrap_functions(lua, kBaseWrappers);

  lua_getglobal(lua, "coroutine");
  lua_getfield(lua, -1, "create");
  lua_getfield(lua, -2, "resume");
  lua_pushcclosure(lua, wrap_coroutine, 2);
  lua_setfield(lua, -2, "wrap");
  wrap_functions(lua, kCoroutineWrappers);

  push_standard_library(lua, luaopen_math);
  set_functions(lua, kMathFunctions);
  lua_pop(lua, 3);

  lua_newtable(lua);
  set_functions(lua, kOsFunctions);
  lua_setglobal(lua, "os");
}

}  // namespace kvcluster::script
