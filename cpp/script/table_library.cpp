// The table library. Adds time checks to the C loops, which the instruction hook cannot interrupt.
// The memory limit does not bound these loops, because Lua's length operator can return 2^30 for a
// sparse table of 31 elements.
#include <cstdint>

#include "script/context.hpp"
#include "script/environment.hpp"

namespace kvcluster::script {
namespace {

std::int64_t length_of_writable(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  check_writable(lua, 1);
  return static_cast<std::int64_t>(lua_objlen(lua, 1));
}

void move_element(lua_State* lua, std::int64_t from, std::int64_t to) {
  tick(lua);
  lua_rawgeti(lua, 1, static_cast<int>(from));
  lua_rawseti(lua, 1, static_cast<int>(to));
}

int insert_in_table(lua_State* lua) {
  const std::int64_t length = length_of_writable(lua);
  const int count = lua_gettop(lua);
  if (count != 2 && count != 3) return luaL_error(lua, "wrong number of arguments to 'insert'");
  const std::int64_t position = count == 3 ? check_int(lua, 2) : length + 1;
  for (std::int64_t i = length; i >= position; --i) move_element(lua, i, i + 1);
  lua_rawseti(lua, 1, static_cast<int>(position));
  return 0;
}

int remove_from_table(lua_State* lua) {
  const std::int64_t length = length_of_writable(lua);
  const int position = luaL_opt(lua, check_int, 2, static_cast<int>(length));
  if (position < 1 || position > length) return 0;
  lua_rawgeti(lua, 1, position);
  for (std::int64_t i = position; i <= length; ++i) move_element(lua, i + 1, i);
  return 1;
}

int call_with_time_check(lua_State* lua) {
  Sandbox::of(lua).check_time();
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  lua_call(lua, lua_gettop(lua) - 1, 1);
  return 1;
}

// Wraps a function whose second argument is a callback.
int loop_with_callback(lua_State* lua) {
  if (lua_iscfunction(lua, 2) != 0) {
    lua_settop(lua, 2);
    lua_pushcclosure(lua, call_with_time_check, 1);
  }
  return call_wrapped(lua);
}

int default_order(lua_State* lua) {
  tick(lua, lua_type(lua, 1) == LUA_TSTRING ? lua_objlen(lua, 1) : 0);
  lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
  return 1;
}

int sort_table(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  if (!lua_isnoneornil(lua, 2)) return loop_with_callback(lua);
  lua_settop(lua, 1);
  lua_pushcfunction(lua, default_order);
  return call_wrapped(lua);
}

constexpr LuaFunction kTableFunctions[] = {{"insert", insert_in_table},
                                           {"remove", remove_from_table}};
constexpr LuaFunction kTableWrappers[] = {
    {"foreach", loop_with_callback}, {"foreachi", loop_with_callback}, {"sort", sort_table}};

}  // namespace

void open_table_library(lua_State* lua) {
  push_standard_library(lua, luaopen_table);
  set_functions(lua, kTableFunctions);
  wrap_functions(lua, kTableWrappers);
  lua_pop(lua, 1);
}

}  // namespace kvcluster::script
