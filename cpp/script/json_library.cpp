// The cjson library: JSON encoding and settings. See json_decoder.cpp for decoding.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <string>

#include "script/context.hpp"
#include "script/table_shape.hpp"

namespace kvcluster::script {
namespace {

void append_quoted(BytesView text, StringBuilder& out) {
  out.append("\"");
  for (std::size_t from = 0; from < text.size();) {
    std::size_t end = from;
    const auto is_plain = [](char byte) {
      return static_cast<unsigned char>(byte) >= 0x20 && byte != '"' && byte != '\\' &&
             byte != '/' && byte != '\x7F';
    };
    while (end < text.size() && is_plain(text[end])) ++end;
    out.append(text.substr(from, end - from));
    from = end + 1;
    if (end == text.size()) break;
    constexpr BytesView kEscapedBytes = "\"\\/\b\f\n\r\t";
    constexpr BytesView kLetters = "\"\\/bfnrt";
    const std::size_t escape_index = kEscapedBytes.find(text[end]);
    out.append(escape_index != BytesView::npos
                   ? fmt::format("\\{}", kLetters[escape_index])
                   : fmt::format("\\u{:04x}", static_cast<unsigned char>(text[end])));
  }
  out.append("\"");
}

void append_json_number(lua_State* lua, int index, StringBuilder& out) {
  const double number = lua_tonumber(lua, index);
  if (!std::isfinite(number) && !ScriptContext::of(lua).json.encodes_invalid_numbers) {
    luaL_error(lua, "Cannot serialise number: must not be NaN or Inf");
  }
  if (std::isnan(number)) return out.append("nan");  // its sign depends on the processor
  lua_pushvalue(lua, index);
  out.append(string_at(lua, -1));
  lua_pop(lua, 1);
}

void append_json(lua_State* lua, int index, int depth, StringBuilder& out);

void append_json_array(lua_State* lua, int index, int size, int depth, StringBuilder& out) {
  out.append("[");
  for (int i = 1; i <= size; ++i) {
    if (i > 1) out.append(",");
    lua_rawgeti(lua, index, i);
    append_json(lua, lua_gettop(lua), depth, out);
    lua_pop(lua, 1);
  }
  out.append("]");
}

void append_json_object(lua_State* lua, int index, int depth, StringBuilder& out) {
  out.append("{");
  bool is_first = true;
  for (lua_pushnil(lua); lua_next(lua, index) != 0; lua_pop(lua, 1)) {
    if (!is_first) out.append(",");
    is_first = false;
    const int key = lua_gettop(lua) - 1;
    if (lua_type(lua, key) == LUA_TNUMBER) {
      out.append("\"");
      append_json_number(lua, key, out);
      out.append("\"");
    } else if (lua_type(lua, key) == LUA_TSTRING) {
      append_quoted(string_at(lua, key), out);
    } else {
      luaL_error(lua, "Cannot serialise %s: table key must be a number or string",
                 luaL_typename(lua, key));
    }
    out.append(":");
    append_json(lua, key + 1, depth, out);
  }
  out.append("}");
}

void append_json(lua_State* lua, int index, int depth, StringBuilder& out) {
  switch (lua_type(lua, index)) {
    case LUA_TSTRING:
      return append_quoted(string_at(lua, index), out);
    case LUA_TNUMBER:
      return append_json_number(lua, index, out);
    case LUA_TBOOLEAN:
      return out.append(lua_toboolean(lua, index) != 0 ? "true" : "false");
    case LUA_TNIL:
    case LUA_TLIGHTUSERDATA:  // cjson.null
      return out.append("null");
    case LUA_TTABLE:
      break;
    default:
      luaL_error(lua, "Cannot serialise %s: type not supported", luaL_typename(lua, index));
  }
  if (depth == ScriptContext::of(lua).json.encode_depth) {
    raise_stack_limit(lua, "Cannot serialise, excessive depth (%d)", depth + 1);
  }
  reserve_stack(lua, 4, "JSON");
  const TableShape shape = shape_of(lua, index);
  if (!shape.is_array || shape.max_index == 0)
    return append_json_object(lua, index, depth + 1, out);
  constexpr std::uint64_t kMaxSparseLength = 10;
  if (shape.max_index > kMaxSparseLength && shape.max_index > 2 * shape.count) {
    luaL_error(lua, "Cannot serialise table: excessively sparse array");
  }
  append_json_array(lua, index, static_cast<int>(shape.max_index), depth + 1, out);
}

int encode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  StringBuilder out(lua);
  append_json(lua, 1, 0, out);
  push_string(lua, out.view());
  return 1;
}

// Accepts a cjson setting for compatibility, but ignores it.
int ignore_setting(lua_State* lua) {
  lua_settop(lua, 1);
  return 1;
}

template <int JsonSettings::* kDepth>
int set_json_depth(lua_State* lua) {
  ScriptContext& context = ScriptContext::of(lua);
  const double depth = luaL_optnumber(lua, 1, context.json.*kDepth);
  luaL_argcheck(lua, depth >= 1, 1, "expected integer between 1 and 2147483647");
  context.json.*kDepth = static_cast<int>(std::min<double>(depth, JsonSettings::kMaxDepth));
  lua_pushinteger(lua, context.json.*kDepth);
  return 1;
}

int set_invalid_numbers(lua_State* lua) {
  ScriptContext& context = ScriptContext::of(lua);
  bool& enabled = context.json.encodes_invalid_numbers;
  if (lua_isboolean(lua, 1)) enabled = lua_toboolean(lua, 1) != 0;
  if (lua_type(lua, 1) == LUA_TSTRING) enabled = string_at(lua, 1) == "on";
  lua_pushboolean(lua, enabled ? 1 : 0);
  return 1;
}

constexpr LuaFunction kJsonFunctions[] = {
    {"decode", decode_json},
    {"decode_invalid_numbers", ignore_setting},
    {"decode_max_depth", set_json_depth<&JsonSettings::decode_depth>},
    {"encode", encode_json},
    {"encode_invalid_numbers", set_invalid_numbers},
    {"encode_keep_buffer", ignore_setting},
    {"encode_max_depth", set_json_depth<&JsonSettings::encode_depth>},
    {"encode_number_precision", ignore_setting},
    {"encode_sparse_array", ignore_setting},
};

}  // namespace

void open_json_library(lua_State* lua) {
  lua_createtable(lua, 0, 12);
  set_functions(lua, kJsonFunctions);
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  lua_setglobal(lua, "cjson");
}

}  // namespace kvcluster::script
