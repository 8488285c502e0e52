#include "script/context.hpp"

#include <algorithm>

namespace kvcluster::script {

void StringBuilder::reserve(std::size_t size) {
  const std::size_t capacity = std::max(size, 2 * capacity_);
  sandbox_.charge(capacity - capacity_);
  capacity_ = capacity;
  sandbox_.guard([&] { bytes_.reserve(capacity); });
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
  Sandbox& sandbox = Sandbox::of(lua);
  sandbox.tick(bytes.size());
  sandbox.collect_unless_available(bytes.size());
  lua_pushlstring(lua, bytes.data(), bytes.size());
}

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

void set_version(lua_State* lua, const char* name, const char* version) {
  lua_pushstring(lua, name);
  lua_setfield(lua, -2, "_NAME");
  lua_pushstring(lua, version);
  lua_setfield(lua, -2, "_VERSION");
}

void wrap_functions(lua_State* lua, std::span<const LuaFunction> wrappers) {
  for (const auto& [name, wrapper] : wrappers) {
    lua_getfield(lua, -1, name);
    lua_pushcclosure(lua, wrapper, 1);
    lua_setfield(lua, -2, name);
  }
}

int call_wrapped(lua_State* lua) { return lua_tocfunction(lua, lua_upvalueindex(1))(lua); }

void push_standard_library(lua_State* lua, lua_CFunction open) {
  lua_pushcfunction(lua, open);
  lua_call(lua, 0, 1);
}

}  // namespace kvcluster::script
