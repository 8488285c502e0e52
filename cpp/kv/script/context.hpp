// What the functions that a script can call share. They are Lua's C functions: an error that one
// raises is a C++ exception, so what it holds is destroyed.
#pragma once

#include <array>
#include <cstdint>
#include <lua5.1/lua.hpp>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/random.hpp"
#include "kv/script/arena.hpp"
#include "kv/script/interpreter.hpp"
#include "kv/script/work.hpp"

namespace kvcluster::kv {

// What a script can set in cjson.
struct JsonSettings {
  static constexpr int kMaxDepth = 1000;
  int encode_depth = kMaxDepth;
  int decode_depth = kMaxDepth;
  bool encodes_invalid_numbers = false;
};

struct ScriptContext {
  FeatureLevel level = kFunctionsLevel;
  Arena arena;
  ScriptWork work;
  Random random{0};
  const ScriptCall* call = nullptr;
  ScriptHost* host = nullptr;
  std::vector<LibraryFunction>* registered = nullptr;  // while a library loads
  JsonSettings json;
  bool resp3 = false;          // redis.setresp(3)
  void* joined = nullptr;      // where Lua joins strings (..)
  std::size_t watch_for = 0;   // a block of so many bytes is that place
  bool makes_string = false;   // what is allocated now is one
  bool has_collected = false;  // since the interpreter was put back
  // Of the tables that next() went through lately, where it was: the key, as far as one tells it.
  struct Traversal {
    const void* table = nullptr;
    std::uint64_t key = 0;
  };
  std::array<Traversal, 16> traversals{};

  // By LuaMeter. Otherwise the work inside an instruction is estimated.
  [[nodiscard]] bool is_metered() const { return level >= kFunctionsLevel; }
  [[nodiscard]] static ScriptContext& of(lua_State* lua) {
    void* context = nullptr;
    lua_getallocf(lua, &context);
    return *static_cast<ScriptContext*>(context);
  }
};

// Where the registry has a function of the library. A script is function 0.
[[nodiscard]] inline int entry_point(std::size_t function) {
  return 1 + static_cast<int>(function);
}

// Raises an error that no handler of xpcall sees.
void stop_script(lua_State* lua);
// Raises an error when the script has used up what it may; nobody can catch that for long.
void spend(lua_State* lua, std::uint64_t steps);
inline void spend_on_bytes(lua_State* lua, std::size_t bytes) {
  spend(lua, 1 + bytes / ScriptWork::kBytesOfAStep);
}

// For work that was not counted below kFunctionsLevel.
inline void spend_from_level_four(lua_State* lua, std::uint64_t steps) {
  if (ScriptContext::of(lua).level >= kFunctionsLevel) spend(lua, steps);
}

// For work that counts more from kSurchargeLevel on. The next spend() ends the script, if need be.
inline void surcharge(lua_State* lua, std::uint64_t steps) {
  ScriptContext::of(lua).work.surcharge(steps);
}

// The argument at this place, a string or a number. Errors: as luaL_checklstring.
[[nodiscard]] BytesView check_string(lua_State* lua, int argument);
// What is on the stack; a number there becomes a string.
[[nodiscard]] BytesView string_at(lua_State* lua, int index);
void push_string(lua_State* lua, BytesView bytes);
// The first key for lua_next(), when a function of ours begins to go through a table.
void push_first_key(lua_State* lua);
// To a string that is being made.
void append(lua_State* lua, BytesView part, Bytes& out);

// Pushes a function. False: pushes the text of an error instead.
[[nodiscard]] bool compile_text(lua_State* lua, BytesView text, const char* name);

// Into the table on top of the stack.
struct LuaFunction {
  const char* name;
  lua_CFunction function;  // nullptr: there is none of this name any more
};
void set_functions(lua_State* lua, std::span<const LuaFunction> functions);
// Replaces one of its functions by `wrapper`, which reaches the original by call_wrapped().
void wrap_function(lua_State* lua, const char* name, lua_CFunction wrapper);
int call_wrapped(lua_State* lua);
// As call_wrapped(), and what it answers is counted.
int call_counted(lua_State* lua);
// From now on, what these functions of it answer is counted.
void count_functions(lua_State* lua, std::span<const char* const> names);

// --- the libraries, each with its table in the globals ---

void open_base_library(lua_State* lua);    // what Lua has, without files, processes and clocks
void open_string_library(lua_State* lua);  // string
void open_json_library(lua_State* lua);    // cjson
void open_bit_library(lua_State* lua);     // bit
void open_pack_library(lua_State* lua);    // cmsgpack, struct
void open_redis_library(lua_State* lua);   // redis
// No new globals from here on.
void close_globals(lua_State* lua);

// Pushes the table of the few globals that a library has while it loads.
void push_loading_globals(lua_State* lua);
int register_function(lua_State* lua);

}  // namespace kvcluster::kv
