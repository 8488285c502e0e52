#include "kv/script/context.hpp"

namespace kvcluster::kv {

// Lua would run the handler inside the counting hook, where nothing is counted. It runs none for a
// lack of memory.
void stop_script(lua_State* lua) { lua_newuserdata(lua, Arena::kBytes); }

void spend(lua_State* lua, std::uint64_t steps) {
  if (!ScriptContext::of(lua).work.spend(steps)) stop_script(lua);
}

BytesView check_string(lua_State* lua, int argument) {
  std::size_t size = 0;
  const char* const data = luaL_checklstring(lua, argument, &size);
  return {data, size};
}

BytesView string_at(lua_State* lua, int index) {
  std::size_t size = 0;
  const char* const data = lua_tolstring(lua, index, &size);
  return {data, size};
}

void push_string(lua_State* lua, BytesView bytes) {
  spend_on_bytes(lua, bytes.size());
  ScriptContext& context = ScriptContext::of(lua);
  context.work.saw_string(bytes);
  context.makes_string = true;
  lua_pushlstring(lua, bytes.data(), bytes.size());
  context.makes_string = false;
}

void push_first_key(lua_State* lua) {
  ScriptContext& context = ScriptContext::of(lua);
  spend(lua, context.is_metered() ? 1 : context.work.steps_of_jump());
  lua_pushnil(lua);
}

void append(lua_State* lua, BytesView part, Bytes& out) {
  spend_on_bytes(lua, part.size());
  if (out.size() + part.size() > Arena::kBytes) luaL_error(lua, "not enough memory");
  // A node without memory ends: with an error of Lua's it would go on, and differ from the others.
  [&]() noexcept { out += part; }();
}

// Compiled code could do anything to the process: Lua 5.1 does not check it.
bool compile_text(lua_State* lua, BytesView text, const char* name) {
  if (text.starts_with(LUA_SIGNATURE[0])) {
    push_string(lua, "compiled code cannot be loaded");
    return false;
  }
  ScriptContext::of(lua).work.saw_code(text.size());
  return luaL_loadbuffer(lua, text.data(), text.size(), name) == 0;
}

void wrap_function(lua_State* lua, const char* name, lua_CFunction wrapper) {
  lua_getfield(lua, -1, name);
  lua_pushcclosure(lua, wrapper, 1);
  lua_setfield(lua, -2, name);
}

int call_wrapped(lua_State* lua) { return lua_tocfunction(lua, lua_upvalueindex(1))(lua); }

void set_functions(lua_State* lua, std::span<const LuaFunction> functions) {
  for (const auto& [name, function] : functions) {
    if (function == nullptr) {
      lua_pushnil(lua);
    } else {
      lua_pushcfunction(lua, function);
    }
    lua_setfield(lua, -2, name);
  }
}

int call_counted(lua_State* lua) {
  constexpr std::uint64_t kStepsOfACall = 20;
  spend(lua, kStepsOfACall);
  const int results = call_wrapped(lua);
  ScriptWork& work = ScriptContext::of(lua).work;
  work.saw_values(static_cast<std::size_t>(results));
  work.surcharge(static_cast<std::uint64_t>(results));
  spend_from_level_four(lua, static_cast<std::uint64_t>(results) / 2);
  for (int i = 1; i <= results; ++i) {
    if (lua_type(lua, -i) != LUA_TSTRING) continue;
    const BytesView text = string_at(lua, -i);
    spend_on_bytes(lua, text.size());
    work.saw_string(text);
  }
  return results;
}

void count_functions(lua_State* lua, std::span<const char* const> names) {
  for (const char* const name : names) wrap_function(lua, name, call_counted);
}

}  // namespace kvcluster::kv
