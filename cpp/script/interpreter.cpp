#include "script/interpreter.hpp"

#include <algorithm>
#include <string>

#include "script/context.hpp"
#include "script/environment.hpp"
#include "script/values.hpp"

namespace kvcluster::script {
namespace {

// Redis gives a library 500 ms to load. An instruction limit is used instead, so that a stored
// library also loads on a slower node.
constexpr std::int64_t kMaxLoadInstructions = 100'000'000;

void push_list(lua_State* lua, std::span<const BytesView> strings) {
  lua_createtable(lua, static_cast<int>(strings.size()), 0);
  for (std::size_t i = 0; i < strings.size(); ++i) {
    push_string(lua, strings[i]);
    lua_rawseti(lua, -2, static_cast<int>(i + 1));
  }
}

// Replaces the error on top of the stack by the text of its reply.
void to_error_text(lua_State* lua) {
  const int error = lua_gettop(lua);
  if (lua_isstring(lua, error) != 0) {
    lua_pushliteral(lua, "ERR ");
    lua_pushvalue(lua, error);
    lua_concat(lua, 2);
  } else if (lua_isboolean(lua, error)) {
    lua_pushstring(lua, lua_toboolean(lua, error) != 0 ? "ERR true" : "ERR false");
  } else if (!lua_istable(lua, error)) {
    lua_pushfstring(lua, "ERR %s", luaL_typename(lua, error));
  } else if (!push_field(lua, error, "err", LUA_TSTRING) &&
             !push_field(lua, error, "err", LUA_TNUMBER)) {
    lua_pushliteral(lua, "ERR unknown error");
  }
  push_string(lua, until_zero(string_at(lua, -1)));
  lua_replace(lua, error);
  lua_settop(lua, error);
}

// An error handler that leaves the error unchanged. Lua has no code for a stack overflow, but a
// script cannot forge the message: it can raise an error of its own only by calling a C function.
int detect_stack_overflow(lua_State* lua) {
  lua_Debug frame{};
  if (lua_type(lua, 1) != LUA_TSTRING || lua_getstack(lua, 1, &frame) == 0) return 1;
  lua_getinfo(lua, "S", &frame);
  if (BytesView(frame.what) != "C" && string_at(lua, 1).ends_with("stack overflow"))
    Sandbox::of(lua).record_limit(LimitKind::kLuaStack);
  return 1;
}

// The error handler: appends the script's name and the line.
int describe_error(lua_State* lua) {
  detect_stack_overflow(lua);
  to_error_text(lua);
  lua_pushliteral(lua, " script: ");
  push_string(lua, ScriptContext::of(lua).call->name);
  lua_Debug frame{};
  for (int level = 1; lua_getstack(lua, level, &frame) != 0; ++level) {
    lua_getinfo(lua, "Sl", &frame);
    if (BytesView(frame.what) == "C") continue;
    lua_pushfstring(lua, ", on %s:%d.", frame.source, frame.currentline);
    break;
  }
  lua_concat(lua, lua_gettop(lua));
  return 1;
}

// Sets up a new state and compiles `source`, like Sandbox::compile().
bool open_and_compile(lua_State* lua, BytesView source, const char* name) {
  open_environment(lua);
  lua_pushcfunction(lua, describe_error);
  lua_rawseti(lua, LUA_REGISTRYINDEX, kErrorHandlerKey);
  if (source.starts_with("#!")) source.remove_prefix(std::min(source.find('\n'), source.size()));
  return Sandbox::of(lua).compile(source, name);
}

// Pushes the function to call and its arguments. Returns the number of arguments.
int push_call(lua_State* lua, const ScriptCall& call) {
  lua_rawgeti(lua, LUA_REGISTRYINDEX, kProgramKey);
  if (lua_istable(lua, -1)) {
    push_string(lua, call.name);
    lua_rawget(lua, -2);
    push_list(lua, call.keys);
    push_list(lua, call.arguments);
    return 2;
  }
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  unwrap_proxy(lua, lua_gettop(lua));
  push_list(lua, call.keys);
  lua_setfield(lua, -2, "KEYS");
  push_list(lua, call.arguments);
  lua_setfield(lua, -2, "ARGV");
  lua_pop(lua, 1);
  return 0;
}

}  // namespace

Interpreter::Interpreter() : context_(std::make_unique<ScriptContext>()) {}

Interpreter::~Interpreter() = default;

std::size_t Interpreter::heap_bytes() const { return context_->heap_bytes(); }

Status Interpreter::load_script(BytesView source, Meter& meter) {
  return context_->run(meter, [source](lua_State* lua) {
    if (!open_and_compile(lua, source, "@user_script")) {
      luaL_error(lua, "ERR Error compiling script (new function): %s", lua_tostring(lua, -1));
    }
    lua_rawseti(lua, LUA_REGISTRYINDEX, kProgramKey);
  });
}

Result<std::vector<kv::LibraryFunction>> Interpreter::load_library(BytesView source, Meter& meter) {
  std::vector<kv::LibraryFunction> functions;
  context_->registered = &functions;
  const Status loaded = context_->run(meter, [&](lua_State* lua) {
    if (!open_and_compile(lua, source, "@user_function")) {
      luaL_error(lua, "ERR Error compiling function: %s", lua_tostring(lua, -1));
    }
    lua_newtable(lua);
    lua_rawseti(lua, LUA_REGISTRYINDEX, kProgramKey);
    push_loading_globals(lua);
    swap_globals(lua);
    lua_insert(lua, -2);
    context_->limit_instructions(kMaxLoadInstructions, "FUNCTION LOAD timeout");
    lua_pushcfunction(lua, detect_stack_overflow);
    lua_insert(lua, -2);
    if (lua_pcall(lua, 0, 0, -2) != 0) {
      to_error_text(lua);
      luaL_error(lua, "ERR Error registering functions: %s", lua_tostring(lua, -1));
    }
    lua_pop(lua, 1);
    swap_globals(lua);
  });
  context_->registered = nullptr;
  KV_TRY(loaded);
  return functions;
}

Reply Interpreter::run(const ScriptCall& call, ScriptHost& host, Meter& meter) {
  ScriptContext& context = *context_;
  context.random_state = call.seed;
  context.call = &call;
  context.host = &host;
  context.json = {};
  context.resp3 = false;
  Reply reply;
  const Status status = context.run(meter, [&](lua_State* lua) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, kErrorHandlerKey);
    const int handler = lua_gettop(lua);
    if (lua_pcall(lua, push_call(lua, call), 1, handler) != 0) {
      push_tagged(lua, "err", string_at(lua, -1));
    }
    reply = reply_at(lua, -1);
  });
  if (!status) return Reply::error("ERR " + status.error().context, status.error().limit);
  return reply;
}

}  // namespace kvcluster::script
