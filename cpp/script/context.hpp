// State and utilities for the C functions that scripts can call. Failures raise Lua errors.
#pragma once

#include <cstddef>
#include <cstdint>
#include <lua5.1/lua.hpp>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "script/interpreter.hpp"
#include "script/numbers.hpp"
#include "script/sandbox.hpp"

namespace kvcluster::script {

// The cjson settings that a script can change.
struct JsonSettings {
  enum class Mode : std::uint8_t { kOff, kOn, kNull };
  static constexpr int kMaxDepth = 1000;
  static constexpr int kMaxPrecision = 14;

  int encode_depth = kMaxDepth;
  int decode_depth = kMaxDepth;
  int precision = kMaxPrecision;
  Mode encode_invalid_numbers = Mode::kOff;
  Mode decode_invalid_numbers = Mode::kOn;
  Mode keep_buffer = Mode::kOn;  // affects no result, also in Redis
  // An array is too sparse if its length exceeds both `sparse_safe_length` and `sparse_ratio` times
  // the number of its values. A ratio of 0 allows every array.
  Mode sparse_as_object = Mode::kOff;
  int sparse_ratio = 2;
  int sparse_safe_length = 10;
};

// A sandbox with the state of the current call.
struct ScriptContext : Sandbox {
  std::uint64_t random_state = 0;  // of math.random
  const ScriptCall* call = nullptr;
  ScriptHost* host = nullptr;
  std::vector<kv::LibraryFunction>* registered = nullptr;  // while a library loads
  JsonSettings json;
  bool resp3 = false;  // redis.setresp(3)

  [[nodiscard]] static ScriptContext& of(lua_State* lua) {
    return static_cast<ScriptContext&>(Sandbox::of(lua));
  }
};

// Keys in the Lua registry.
inline constexpr int kProgramKey = 1;  // the script, or a table of the library's functions by name
inline constexpr int kErrorHandlerKey = 2;

// Counts one step of a loop, and the bytes that it processes.
inline void tick(lua_State* lua, std::size_t bytes = 0) { Sandbox::of(lua).tick(bytes); }

// Builds a string and charges its memory to the meter. Unlike luaL_Buffer, it does not use the Lua
// stack.
class StringBuilder {
 public:
  explicit StringBuilder(lua_State* lua) : sandbox_(Sandbox::of(lua)) {}
  ~StringBuilder() { sandbox_.meter().release(capacity_); }
  StringBuilder(const StringBuilder&) = delete;
  StringBuilder& operator=(const StringBuilder&) = delete;

  void reserve(std::size_t size);
  void append(BytesView part) {
    if (part.size() > capacity_ - bytes_.size()) reserve(bytes_.size() + part.size());
    sandbox_.tick(part.size());
    bytes_ += part;
  }
  void append(char byte) { append({&byte, 1}); }
  [[nodiscard]] BytesView view() const { return bytes_; }

 private:
  Sandbox& sandbox_;
  Bytes bytes_;
  std::size_t capacity_ = 0;
};

// Like luaL_checklstring, lua_tolstring and lua_pushlstring.
[[nodiscard]] BytesView check_string(lua_State* lua, int argument);
[[nodiscard]] BytesView string_at(lua_State* lua, int index);
void push_string(lua_State* lua, BytesView bytes);
// Returns the text before the first zero byte. Redis treats some arguments as C strings.
[[nodiscard]] inline BytesView until_zero(BytesView text) {
  return text.substr(0, text.find('\0'));
}

// Like luaL_error and luaL_checkstack, but they also record the hit of LimitKind::kLuaStack.
int raise_stack_limit(lua_State* lua, const char* format, auto... values) {
  Sandbox::of(lua).record_limit(LimitKind::kLuaStack);
  return luaL_error(lua, format, values...);
}
inline void reserve_stack(lua_State* lua, int slots, const char* purpose) {
  if (lua_checkstack(lua, slots) == 0) raise_stack_limit(lua, "stack overflow (%s)", purpose);
}

struct LuaFunction {
  const char* name;
  lua_CFunction function;  // nullptr: removes the field
};
// Sets fields of the table on top of the stack.
void set_functions(lua_State* lua, std::span<const LuaFunction> functions);
// Sets _NAME and _VERSION, which name the library whose behavior ours has.
void set_version(lua_State* lua, const char* name, const char* version);
// Like set_functions(), but each function can reach the one that it replaces by call_wrapped().
void wrap_functions(lua_State* lua, std::span<const LuaFunction> wrappers);
// Calls the C function in upvalue 1 on the current stack. Requires: it has no upvalues itself.
int call_wrapped(lua_State* lua);
// Opens one of Lua's standard libraries, and pushes its table.
void push_standard_library(lua_State* lua, lua_CFunction open);

// --- Libraries: each function installs the listed globals ---

void open_base_library(lua_State* lua);    // global functions, coroutine, math, os
void open_table_library(lua_State* lua);   // table
void open_string_library(lua_State* lua);  // string
void open_json_library(lua_State* lua);    // cjson
void open_bit_library(lua_State* lua);     // bit
void open_pack_library(lua_State* lua);    // cmsgpack, struct
void open_redis_library(lua_State* lua);   // redis, server

// Pushes the restricted table of globals that is visible during FUNCTION LOAD.
void push_loading_globals(lua_State* lua);
int register_function(lua_State* lua);
int decode_json(lua_State* lua);
// Returns the settings of the running cjson function.
[[nodiscard]] JsonSettings& json_settings(lua_State* lua);

}  // namespace kvcluster::script
