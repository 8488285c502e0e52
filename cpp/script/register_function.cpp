// redis.register_function, with positional or named arguments.
#include <algorithm>
#include <utility>

#include "kv/commands/command.hpp"
#include "script/context.hpp"
#include "script/values.hpp"

namespace kvcluster::script {
namespace {

constexpr int kCallbackIndex = 2;  // Lua stack index

Bytes required_string(lua_State* lua, int index, BytesView error) {
  require(lua, lua_isstring(lua, index) != 0, error);
  const BytesView text = string_at(lua, index);
  Sandbox::of(lua).charge(sizeof(kv::LibraryFunction) + text.size());
  return Bytes(text);
}

// Parses the list of flags on top of the stack.
std::uint8_t parse_function_flags(lua_State* lua) {
  require(lua, lua_istable(lua, -1),
          "ERR flags argument to redis.register_function must be a table representing function "
          "flags");
  unsigned flags = 0;
  for (int i = 1;; ++i) {
    lua_rawgeti(lua, -1, i);
    if (lua_isnil(lua, -1)) break;
    const Bytes name = kv::lower_case(required_string(lua, -1, "ERR unknown flag given"));
    const auto* const flag = std::ranges::find(kv::kScriptFlags, name);
    require(lua, flag != kv::kScriptFlags.end(), "ERR unknown flag given");
    flags |= 1U << (flag - kv::kScriptFlags.begin());
    lua_pop(lua, 1);
  }
  lua_pop(lua, 1);
  return static_cast<std::uint8_t>(flags);
}

kv::LibraryFunction parse_named_arguments(lua_State* lua) {
  require(lua, lua_istable(lua, 1),
          "ERR calling redis.register_function with a single argument is only applicable to Lua "
          "table (representing named arguments).");
  lua_settop(lua, kCallbackIndex);
  kv::LibraryFunction function;
  bool has_name = false;
  for (lua_pushnil(lua); lua_next(lua, 1) != 0; lua_pop(lua, 1)) {
    const Bytes key = kv::lower_case(required_string(
        lua, -2, "ERR named argument key given to redis.register_function is not a string"));
    if (key == "function_name") {
      has_name = true;
      function.name = required_string(
          lua, -1, "ERR function_name argument given to redis.register_function must be a string");
    } else if (key == "description") {
      function.description = required_string(
          lua, -1, "ERR description argument given to redis.register_function must be a string");
    } else if (key == "flags") {
      function.flags.bits = parse_function_flags(lua);
    } else {
      require(lua, key == "callback", "ERR unknown argument given to redis.register_function");
      require(lua, lua_isfunction(lua, -1),
              "ERR callback argument given to redis.register_function must be a function");
      lua_pushvalue(lua, -1);
      lua_replace(lua, kCallbackIndex);
    }
  }
  require(lua, has_name, "ERR redis.register_function must get a function name argument");
  require(lua, lua_isfunction(lua, kCallbackIndex),
          "ERR redis.register_function must get a callback argument");
  return function;
}

kv::LibraryFunction parse_positional_arguments(lua_State* lua) {
  require(lua, lua_gettop(lua) == 2, "ERR wrong number of arguments to redis.register_function");
  kv::LibraryFunction function;
  function.name =
      required_string(lua, 1, "ERR first argument to redis.register_function must be a string");
  require(lua, lua_isfunction(lua, kCallbackIndex),
          "ERR second argument to redis.register_function must be a function");
  return function;
}

}  // namespace

int register_function(lua_State* lua) {
  std::vector<kv::LibraryFunction>* const functions = ScriptContext::of(lua).registered;
  require(lua, functions != nullptr,
          "ERR redis.register_function can only be called on FUNCTION LOAD command");
  kv::LibraryFunction function =
      lua_gettop(lua) == 1 ? parse_named_arguments(lua) : parse_positional_arguments(lua);
  const auto error = kv::library_name_error(function.name);
  require(lua, !error, error.value_or(""));
  lua_rawgeti(lua, LUA_REGISTRYINDEX, kProgramKey);
  require(lua, !push_field(lua, lua_gettop(lua), function.name.c_str(), LUA_TFUNCTION),
          "ERR Function already exists in the library");
  lua_pushvalue(lua, kCallbackIndex);
  lua_setfield(lua, -2, function.name.c_str());
  functions->push_back(std::move(function));
  return 0;
}

}  // namespace kvcluster::script
