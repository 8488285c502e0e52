#include "script/environment.hpp"

#include "script/context.hpp"

namespace kvcluster::script {
namespace {

int raise_readonly_error(lua_State* lua) {
  return luaL_error(lua, "Attempt to modify a readonly table");
}

// If the value is a proxy, pushes its underlying table. Otherwise returns false. No script can
// obtain raise_readonly_error, so it identifies a proxy's metatable. A table with the proxies as
// keys would be hashed by address, and would make the garbage collector's work differ between runs.
bool push_underlying_table(lua_State* lua, int index) {
  if (!lua_istable(lua, index) || luaL_getmetafield(lua, index, "__newindex") == 0) return false;
  const bool is_proxy = lua_tocfunction(lua, -1) == raise_readonly_error;
  lua_pop(lua, 1);
  return is_proxy && luaL_getmetafield(lua, index, "__index") != 0;
}

int raise_missing_global(lua_State* lua) {
  const char* const name = luaL_checkstring(lua, 2);
  return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'", name);
}

int read_through_view(lua_State* lua) {
  unwrap_proxy(lua, 1);
  return call_wrapped(lua);
}

int call_if_writable(lua_State* lua) {
  check_writable(lua, 1);
  return call_wrapped(lua);
}

// Upvalue: next.
int iterate_pairs(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_pushvalue(lua, 1);
  lua_pushnil(lua);
  return 3;
}

void adapt_base_library_to_views(lua_State* lua) {
  constexpr LuaFunction kWrappers[] = {{"next", read_through_view},
                                       {"rawget", read_through_view},
                                       {"rawset", call_if_writable},
                                       {"setmetatable", call_if_writable}};
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  wrap_functions(lua, kWrappers);
  lua_getglobal(lua, "next");
  lua_pushcclosure(lua, iterate_pairs, 1);
  lua_setglobal(lua, "pairs");
  lua_pop(lua, 1);
}

void protect_globals(lua_State* lua) {
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
    if (lua_istable(lua, -1)) make_readonly_proxy(lua);
    lua_setglobal(lua, lua_tostring(lua, -2));
  }
  forbid_missing_fields(lua);
  make_readonly_proxy(lua);
  lua_replace(lua, LUA_GLOBALSINDEX);
}

// All strings share one metatable (CVE-2025-46818). getmetatable returns a read-only copy.
void protect_string_metatable(lua_State* lua) {
  lua_pushliteral(lua, "");
  lua_getmetatable(lua, -1);
  lua_createtable(lua, 0, 1);
  lua_getglobal(lua, "string");
  lua_setfield(lua, -2, "__index");
  make_readonly_proxy(lua);
  lua_setfield(lua, -2, "__metatable");
  lua_pop(lua, 2);
}

}  // namespace

void open_environment(lua_State* lua) {
  open_base_library(lua);
  open_table_library(lua);
  open_string_library(lua);
  open_json_library(lua);
  open_bit_library(lua);
  open_pack_library(lua);
  open_redis_library(lua);
  adapt_base_library_to_views(lua);
  protect_globals(lua);
  protect_string_metatable(lua);
}

void check_writable(lua_State* lua, int index) {
  if (push_underlying_table(lua, index)) raise_readonly_error(lua);
}

void make_readonly_proxy(lua_State* lua) {
  const int table = lua_gettop(lua);
  lua_createtable(lua, 0, 0);
  lua_createtable(lua, 0, 3);
  lua_pushvalue(lua, table);
  lua_setfield(lua, -2, "__index");
  lua_pushcfunction(lua, raise_readonly_error);
  lua_setfield(lua, -2, "__newindex");
  lua_pushvalue(lua, -2);
  lua_setfield(lua, -2, "__metatable");  // hides the real metatable
  lua_setmetatable(lua, -2);
  lua_replace(lua, table);
}

void unwrap_proxy(lua_State* lua, int index) {
  if (push_underlying_table(lua, index)) lua_replace(lua, index);
}

void forbid_missing_fields(lua_State* lua) {
  lua_createtable(lua, 0, 1);
  lua_pushcfunction(lua, raise_missing_global);
  lua_setfield(lua, -2, "__index");
  lua_setmetatable(lua, -2);
}

void swap_globals(lua_State* lua) {
  const int table = lua_gettop(lua);
  lua_getmetatable(lua, LUA_GLOBALSINDEX);
  lua_getfield(lua, -1, "__index");
  lua_pushvalue(lua, table);
  lua_setfield(lua, -3, "__index");
  lua_replace(lua, table);
  lua_pop(lua, 1);
}

}  // namespace kvcluster::script
