// What Lua itself has: without what reads files, starts processes or tells nodes apart, and with a
// count of what its functions do.
#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdint>
#include <cstring>
#include <span>

#include "kv/script/context.hpp"
#include "kv/script/environment.hpp"

namespace kvcluster::kv {
namespace {

// Where a table stands in memory is the same on every node, but for the upper half.
int to_string(lua_State* lua) {
  luaL_checkany(lua, 1);
  if (luaL_callmeta(lua, 1, "__tostring") != 0) return 1;
  switch (lua_type(lua, 1)) {
    case LUA_TNIL:
      push_string(lua, "nil");
      break;
    case LUA_TBOOLEAN:
      push_string(lua, lua_toboolean(lua, 1) != 0 ? "true" : "false");
      break;
    case LUA_TNUMBER:
    case LUA_TSTRING:
      push_string(lua, string_at(lua, 1));
      break;
    default:
      push_string(lua, fmt::format("{}: {:#010x}", luaL_typename(lua, 1),
                                   static_cast<std::uint32_t>(
                                       reinterpret_cast<std::uintptr_t>(lua_topointer(lua, 1)))));
  }
  return 1;
}

// What tells one key from another; a few may be taken for the same.
std::uint64_t told_by(lua_State* lua, int index) {
  switch (lua_type(lua, index)) {
    case LUA_TNIL:
      return 0;
    case LUA_TNUMBER:
      return std::bit_cast<std::uint64_t>(lua_tonumber(lua, index)) | 1U;
    case LUA_TSTRING:
      return reinterpret_cast<std::uintptr_t>(lua_tostring(lua, index));
    default:
      return reinterpret_cast<std::uintptr_t>(lua_topointer(lua, index)) | 1U;
  }
}

// As Lua's, but counted: what was removed from a table is passed over each time.
int next_item(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  lua_settop(lua, 2);
  look_through_view(lua, 1);
  ScriptContext& context = ScriptContext::of(lua);
  const void* const table = lua_topointer(lua, 1);
  auto& last = context.traversals.at(reinterpret_cast<std::uintptr_t>(table) / 16 %
                                     context.traversals.size());
  const std::uint64_t key = told_by(lua, 2);
  if (!context.is_metered() && (key == 0 || last.table != table || last.key != key)) {
    spend(lua, context.work.steps_of_jump());
  }
  if (lua_next(lua, 1) == 0) {
    lua_pushnil(lua);
    return 1;
  }
  last = {.table = table, .key = told_by(lua, -2)};
  return 2;
}

int to_number(lua_State* lua) {
  constexpr std::size_t kDigitsOfAStep = 4;
  if (lua_type(lua, 1) == LUA_TSTRING) spend(lua, lua_objlen(lua, 1) / kDigitsOfAStep);
  return call_wrapped(lua);
}

// For functions that catch errors: an exception of C++ takes microseconds.
int count_failure(lua_State* lua) {
  constexpr std::uint64_t kStepsOfAnError = 400;
  const int results = call_wrapped(lua);
  if (lua_toboolean(lua, -results) == 0) spend(lua, kStepsOfAnError);
  return results;
}

void count_failures(lua_State* lua) {
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  for (const char* name : {"pcall", "xpcall", "loadstring"})
    wrap_function(lua, name, count_failure);
  lua_getfield(lua, -1, "coroutine");
  wrap_function(lua, "resume", count_failure);
  lua_pop(lua, 2);
}

int load_string(lua_State* lua) {
  const BytesView text = check_string(lua, 1);
  if (ScriptContext::of(lua).level >= kFunctionsLevel)
    spend(lua, ScriptWork::steps_of_conditions(text));
  spend(lua, 2 * text.size());
  const char* const name = luaL_optstring(lua, 2, text.data());
  spend_from_level_four(lua, std::strlen(name) / 8);
  if (compile_text(lua, text, name)) return 1;
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

// Each script has its memory for itself, and it is gone afterwards.
int collect_garbage(lua_State* lua) {
  // Up to its first zero byte; a longer word is not looked at.
  const bool counts =
      std::strncmp(luaL_optstring(lua, 1, "collect"), "count", sizeof("count")) == 0;
  lua_pushinteger(lua, counts ? lua_gc(lua, LUA_GCCOUNT, 0) : 0);
  return 1;
}

int join_strings(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const BytesView separator = lua_isnoneornil(lua, 2) ? BytesView() : check_string(lua, 2);
  const lua_Integer first = luaL_optinteger(lua, 3, 1);
  const lua_Integer last = luaL_optinteger(lua, 4, static_cast<lua_Integer>(lua_objlen(lua, 1)));
  Bytes joined;
  for (lua_Integer i = first; i <= last; ++i) {
    surcharge(lua, 3);
    lua_rawgeti(lua, 1, static_cast<int>(i));
    if (lua_isstring(lua, -1) == 0) {
      luaL_error(lua, "invalid value (%s) at index %d in table for 'concat'",
                 luaL_typename(lua, -1), static_cast<int>(i));
    }
    append(lua, string_at(lua, -1), joined);
    if (i < last) append(lua, separator, joined);
    lua_pop(lua, 1);
  }
  push_string(lua, joined);
  return 1;
}

// Lua's own counts in 32 bits, and writes beyond its stack when that is not enough.
int unpack_items(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const std::int64_t first = luaL_optint(lua, 2, 1);
  const std::int64_t last = luaL_optint(lua, 3, static_cast<lua_Integer>(lua_objlen(lua, 1)));
  if (last - first >= INT32_MAX) return luaL_error(lua, "too many results to unpack");
  return call_counted(lua);
}

int random_number(lua_State* lua) {
  Random& random = ScriptContext::of(lua).random;
  const double fraction = static_cast<double>(random.next() >> 11U) * 0x1.0p-53;
  if (lua_gettop(lua) == 0) {
    lua_pushnumber(lua, fraction);
    return 1;
  }
  const lua_Integer low = lua_gettop(lua) > 1 ? luaL_checkinteger(lua, 1) : 1;
  const lua_Integer high = luaL_checkinteger(lua, lua_gettop(lua) > 1 ? 2 : 1);
  luaL_argcheck(lua, low <= high, lua_gettop(lua) > 1 ? 2 : 1, "interval is empty");
  lua_pushnumber(lua,
                 std::floor(fraction * (static_cast<double>(high) - static_cast<double>(low) + 1)) +
                     static_cast<double>(low));
  return 1;
}

// The remainder is found bit by bit.
int count_remainder(lua_State* lua) {
  int dividend = 0;
  int divisor = 0;
  const auto finite = [lua](int place) {
    const double number = luaL_checknumber(lua, place);
    return std::isfinite(number) ? number : 0;
  };
  std::frexp(finite(1), &dividend);
  std::frexp(finite(2), &divisor);
  spend(lua, static_cast<std::uint64_t>(std::max(dividend - divisor, 0)) / 4);
  return call_wrapped(lua);
}

int seed_random_numbers(lua_State* lua) {
  ScriptContext::of(lua).random =
      Random(static_cast<std::uint64_t>(static_cast<std::int64_t>(luaL_checkinteger(lua, 1))));
  return 0;
}

constexpr const char* kCountedCoroutineFunctions[] = {"create", "wrap"};

constexpr LuaFunction kBaseFunctions[] = {
    {"dofile", nullptr},         {"getfenv", nullptr},
    {"loadfile", nullptr},       {"newproxy", nullptr},
    {"next", next_item},         {"print", nullptr},
    {"setfenv", nullptr},        {"tostring", to_string},
    {"loadstring", load_string}, {"collectgarbage", collect_garbage},
};
constexpr LuaFunction kMathFunctions[] = {
    {"random", random_number},
    {"randomseed", seed_random_numbers},
};

// What goes over many items is written in Lua: there each step is counted by itself.
constexpr const char* kInLua = R"lua(
local native_pcall, type, next, select, error = pcall, type, next, select, error
local load_text, join, floor = loadstring, table.concat, math.floor

function pairs(t)
  if type(t) ~= 'table' then
    error("bad argument #1 to 'pairs' (table expected, got " .. type(t) .. ')', 2)
  end
  return next, t, nil
end

-- An error with a field err is told as that text.
local function plain(ok, err, ...)
  if not ok and type(err) == 'table' and type(err.err) == 'string' then return ok, err.err end
  return ok, err, ...
end
function pcall(...) return plain(native_pcall(...)) end

function load(piece_of, name)
  local pieces = {}
  for piece in piece_of do
    if piece == '' then break end
    pieces[#pieces + 1] = piece
  end
  return load_text(join(pieces), name or '=(load)')
end

function table.insert(t, ...)
  local given = select('#', ...)
  if given == 1 then
    t[#t + 1] = (...)
  elseif given == 2 then
    local place, item = ...
    for i = #t, place, -1 do t[i + 1] = t[i] end
    t[place] = item
  else
    error("wrong number of arguments to 'insert'", 2)
  end
end

function table.remove(t, place)
  local last = #t
  place = place or last
  if place < 1 or place > last then return end
  local item = t[place]
  for i = place, last - 1 do t[i] = t[i + 1] end
  t[last] = nil
  return item
end

function table.foreach(t, f)
  for key, value in next, t do
    local result = f(key, value)
    if result ~= nil then return result end
  end
end

function table.foreachi(t, f)
  for i = 1, #t do
    local result = f(i, t[i])
    if result ~= nil then return result end
  end
end

function table.maxn(t)
  local most = 0
  for key in next, t do
    if type(key) == 'number' and key > most then most = key end
  end
  return most
end

-- A heap sort: no order of the items makes it slow.
function table.sort(t, less)
  less = less or function(a, b) return a < b end
  local function sink(at, last)
    local item = t[at]
    while 2 * at <= last do
      local child = 2 * at
      if child < last and less(t[child], t[child + 1]) then child = child + 1 end
      if not less(item, t[child]) then break end
      t[at] = t[child]
      at = child
    end
    t[at] = item
  end
  local count = #t
  for at = floor(count / 2), 1, -1 do sink(at, count) end
  for last = count, 2, -1 do
    t[1], t[last] = t[last], t[1]
    sink(1, last - 1)
  end
end
)lua";

constexpr const char* kCloseGlobals = R"lua(
local error, tostring = error, tostring
setmetatable(_G, {
  __newindex = function() error('Attempt to modify a readonly table', 2) end,
  __index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end,
})
)lua";

void run_text(lua_State* lua, BytesView text) {
  if (luaL_loadbuffer(lua, text.data(), text.size(), "=kvcluster") != 0) lua_error(lua);
  lua_call(lua, 0, 0);
}

}  // namespace

void open_base_library(lua_State* lua) {
  for (const lua_CFunction open : {luaopen_base, luaopen_table, luaopen_math}) {
    lua_pushcfunction(lua, open);
    lua_call(lua, 0, 0);
  }
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  wrap_function(lua, "unpack", unpack_items);
  set_functions(lua, kBaseFunctions);
  wrap_function(lua, "tonumber", to_number);
  lua_getfield(lua, -1, "coroutine");
  count_functions(lua, kCountedCoroutineFunctions);
  lua_getfield(lua, -2, "table");
  set_functions(lua, {{{"concat", join_strings}}});
  lua_getfield(lua, -3, "math");
  set_functions(lua, kMathFunctions);
  if (ScriptContext::of(lua).is_metered()) {
    for (const char* name : {"fmod", "mod"}) wrap_function(lua, name, count_remainder);
  }
  lua_pop(lua, 4);
  if (ScriptContext::of(lua).level >= kFunctionsLevel) count_failures(lua);
  run_text(lua, kInLua);
}

void close_globals(lua_State* lua) { run_text(lua, kCloseGlobals); }

}  // namespace kvcluster::kv
