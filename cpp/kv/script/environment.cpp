#include "kv/script/environment.hpp"

#include <algorithm>
#include <span>

#include "kv/script/context.hpp"

namespace kvcluster::kv {
namespace {

// --- views: the registry maps each to its table ---

// False: the value is not a view, and nothing is pushed.
bool push_viewed(lua_State* lua, int index) {
  if (!lua_istable(lua, index)) return false;
  lua_pushvalue(lua, index);
  lua_rawget(lua, LUA_REGISTRYINDEX);
  if (lua_istable(lua, -1)) return true;
  lua_pop(lua, 1);
  return false;
}

int refuse_change(lua_State* lua) { return luaL_error(lua, "Attempt to modify a readonly table"); }

int refuse_missing(lua_State* lua) {
  const char* const name = luaL_checkstring(lua, 2);
  return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'", name);
}

int read_through_view(lua_State* lua) {
  look_through_view(lua, 1);
  return call_wrapped(lua);
}

int change_unless_view(lua_State* lua) {
  return push_viewed(lua, 1) ? refuse_change(lua) : call_wrapped(lua);
}

// The metatables of views and of strings are read-only, too.
int get_metatable(lua_State* lua) {
  const bool is_protected = lua_type(lua, 1) == LUA_TSTRING || push_viewed(lua, 1);
  call_wrapped(lua);
  if (is_protected) make_view(lua);
  return 1;
}

void protect_globals(lua_State* lua) {
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
    if (lua_istable(lua, -1)) make_view(lua);
    lua_setglobal(lua, lua_tostring(lua, -2));
  }
  refuse_missing_fields(lua);
  make_view(lua);
  lua_replace(lua, LUA_GLOBALSINDEX);
}

// --- packages ---

void open_base_for_views(lua_State* lua) {
  open_base_library(lua);
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  wrap_function(lua, "getmetatable", get_metatable);
  wrap_function(lua, "setmetatable", change_unless_view);
  wrap_function(lua, "rawget", read_through_view);
  wrap_function(lua, "rawset", change_unless_view);
  lua_pop(lua, 1);
}

struct Package {
  void (*open)(lua_State*);
  std::span<const BytesView> words;  // the name of each of its globals contains one of these
};
constexpr BytesView kBaseWords[] = {"_VERSION", "assert", "collectgarbage", "coroutine", "error",
                                    "gcinfo",   "math",   "next",           "pairs",     "pcall",
                                    "raw",      "select", "table",          "tonumber",  "tostring",
                                    "type",     "unpack"};
constexpr BytesView kJsonWords[] = {"cjson"};
constexpr BytesView kBitWords[] = {"bit"};
constexpr BytesView kPackWords[] = {"cmsgpack", "struct"};
constexpr Package kPackages[] = {{open_base_for_views, kBaseWords},
                                 {open_json_library, kJsonWords},
                                 {open_bit_library, kBitWords},
                                 {open_pack_library, kPackWords}};
// The only ways to a global that the text does not name.
constexpr BytesView kWordsForAll[] = {"_G", "load"};

// Lua has one buffer in which it joins strings. It is found by a size that nothing else has.
void find_join_buffer(lua_State* lua, std::size_t odd_bytes) {
  ScriptContext& context = ScriptContext::of(lua);
  context.watch_for = odd_bytes;
  push_string(lua, Bytes(odd_bytes - 1, ' '));
  push_string(lua, "x");
  lua_concat(lua, 2);
  context.watch_for = 0;
}

// Scripts can see addresses, so not even the order of these allocations may change.
void open_first_environment(lua_State* lua) {
  open_base_library(lua);
  open_string_library(lua);
  open_json_library(lua);
  open_bit_library(lua);
  open_pack_library(lua);
  open_redis_library(lua);
  close_globals(lua);
  find_join_buffer(lua, 12'347);
}

}  // namespace

Packages packages_for(BytesView code) {
  const auto is_named = [code](BytesView word) { return code.contains(word); };
  const bool all = std::ranges::any_of(kWordsForAll, is_named);
  unsigned packages = 0;
  for (std::size_t i = 0; i < std::size(kPackages); ++i) {
    if (all || std::ranges::any_of(kPackages[i].words, is_named)) packages |= 1U << i;
  }
  return static_cast<Packages>(packages);
}

void open_environment(lua_State* lua, Packages packages) {
  if (ScriptContext::of(lua).level < kFunctionsLevel) return open_first_environment(lua);
  find_join_buffer(lua, 37);
  for (std::size_t i = 0; i < std::size(kPackages); ++i) {
    if ((packages & (1U << i)) != 0) kPackages[i].open(lua);
  }
  open_string_library(lua);  // any string leads to it
  open_redis_library(lua);
  protect_globals(lua);
}

void make_view(lua_State* lua) {
  const int table = lua_gettop(lua);
  lua_createtable(lua, 0, 0);
  lua_createtable(lua, 0, 2);
  lua_pushvalue(lua, table);
  lua_setfield(lua, -2, "__index");
  lua_pushcfunction(lua, refuse_change);
  lua_setfield(lua, -2, "__newindex");
  lua_setmetatable(lua, -2);
  lua_pushvalue(lua, -1);
  lua_pushvalue(lua, table);
  lua_rawset(lua, LUA_REGISTRYINDEX);
  lua_replace(lua, table);
}

void look_through_view(lua_State* lua, int index) {
  if (push_viewed(lua, index)) lua_replace(lua, index);
}

void refuse_missing_fields(lua_State* lua) {
  lua_createtable(lua, 0, 1);
  lua_pushcfunction(lua, refuse_missing);
  lua_setfield(lua, -2, "__index");
  lua_setmetatable(lua, -2);
}

void exchange_globals(lua_State* lua) {
  const int table = lua_gettop(lua);
  lua_getmetatable(lua, LUA_GLOBALSINDEX);
  lua_getfield(lua, -1, "__index");
  lua_pushvalue(lua, table);
  lua_setfield(lua, -3, "__index");
  lua_replace(lua, table);
  lua_pop(lua, 1);
}

}  // namespace kvcluster::kv
