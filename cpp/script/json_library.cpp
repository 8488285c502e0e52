// The cjson library: JSON encoding and settings. See json_decoder.cpp for decoding.
#include <fmt/format.h>

#include <algorithm>
#include <climits>
#include <cmath>
#include <cstdint>
#include <string>
#include <utility>

#include "script/context.hpp"
#include "script/table_shape.hpp"

namespace kvcluster::script {
namespace {

using enum JsonSettings::Mode;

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
  const JsonSettings& settings = json_settings(lua);
  if (!std::isfinite(number) && settings.encode_invalid_numbers != kOn) {
    if (settings.encode_invalid_numbers == kNull) return out.append("null");
    luaL_error(lua, "Cannot serialise number: must not be NaN or Inf");
  }
  if (std::isnan(number)) return out.append("nan");  // its sign depends on the processor
  out.append(fmt::format("{:.{}g}", number, settings.precision));
}

void append_json(lua_State* lua, int index, int depth, StringBuilder& out);

void append_json_array(lua_State* lua, int index, int size, int depth, StringBuilder& out) {
  out.append("[");
  for (int i = 0; i < size; ++i) {
    if (i > 0) out.append(",");
    lua_rawgeti(lua, index, i + 1);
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
  const JsonSettings& settings = json_settings(lua);
  if (depth == std::min(settings.encode_depth, JsonSettings::kMaxDepth)) {
    raise_stack_limit(lua, "Cannot serialise, excessive depth (%d)", depth + 1);
  }
  reserve_stack(lua, 4, "JSON");
  const TableShape shape = shape_of(lua, index);
  if (!shape.is_array || shape.max_index == 0)
    return append_json_object(lua, index, depth + 1, out);
  if (settings.sparse_ratio > 0 && std::cmp_greater(shape.max_index, settings.sparse_safe_length) &&
      shape.max_index > static_cast<std::uint64_t>(settings.sparse_ratio) * shape.count) {
    if (settings.sparse_as_object == kOn) return append_json_object(lua, index, depth + 1, out);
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

// --- settings: each function applies the arguments that are not nil, and returns the settings ---

// Pads the arguments with nil up to `count`.
JsonSettings& begin_json_setting(lua_State* lua, int count) {
  luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
  lua_settop(lua, count);
  return json_settings(lua);
}

void update_integer(lua_State* lua, int argument, int& setting, int min, int max = INT_MAX) {
  const int value = luaL_opt(lua, check_int, argument, setting);
  luaL_argcheck(lua, value >= min && value <= max, argument,
                lua_pushfstring(lua, "expected integer between %d and %d", min, max));
  setting = value;
  lua_pushinteger(lua, setting);
}

void update_mode(lua_State* lua, JsonSettings::Mode& setting, JsonSettings::Mode last) {
  const char* const names[] = {"off", "on", last == kNull ? "null" : nullptr, nullptr};
  if (lua_isboolean(lua, 1)) {
    setting = lua_toboolean(lua, 1) != 0 ? kOn : kOff;
  } else if (!lua_isnil(lua, 1)) {
    setting = static_cast<JsonSettings::Mode>(luaL_checkoption(lua, 1, nullptr, names));
  }
  if (setting == kNull) return push_string(lua, "null");
  lua_pushboolean(lua, setting == kOn ? 1 : 0);
}

template <JsonSettings::Mode JsonSettings::* kSetting, JsonSettings::Mode kLast = kOn>
int set_json_mode(lua_State* lua) {
  update_mode(lua, begin_json_setting(lua, 1).*kSetting, kLast);
  return 1;
}

template <int JsonSettings::* kDepth>
int set_json_depth(lua_State* lua) {
  update_integer(lua, 1, begin_json_setting(lua, 1).*kDepth, 1);
  return 1;
}

int set_json_precision(lua_State* lua) {
  update_integer(lua, 1, begin_json_setting(lua, 1).precision, 1, JsonSettings::kMaxPrecision);
  return 1;
}

int set_sparse_arrays(lua_State* lua) {
  JsonSettings& settings = begin_json_setting(lua, 3);
  update_mode(lua, settings.sparse_as_object, kOn);
  update_integer(lua, 2, settings.sparse_ratio, 0);
  update_integer(lua, 3, settings.sparse_safe_length, 0);
  return 3;
}

constexpr LuaFunction kJsonFunctions[] = {
    {"decode", decode_json},
    {"decode_invalid_numbers", set_json_mode<&JsonSettings::decode_invalid_numbers>},
    {"decode_max_depth", set_json_depth<&JsonSettings::decode_depth>},
    {"encode", encode_json},
    {"encode_invalid_numbers", set_json_mode<&JsonSettings::encode_invalid_numbers, kNull>},
    {"encode_keep_buffer", set_json_mode<&JsonSettings::keep_buffer>},
    {"encode_max_depth", set_json_depth<&JsonSettings::encode_depth>},
    {"encode_number_precision", set_json_precision},
    {"encode_sparse_array", set_sparse_arrays},
};

// The functions from cjson.new() share an upvalue with their settings. Those of the global table
// have nil there, and use the settings of the current call.
template <bool kOwnsSettings>
int push_json_library(lua_State* lua) {
  lua_pushnil(lua);
  if (kOwnsSettings) new (lua_newuserdata(lua, sizeof(JsonSettings))) JsonSettings;
  lua_createtable(lua, 0, 16);
  for (const auto& [name, function] : kJsonFunctions) {
    lua_pushvalue(lua, -2);
    lua_pushcclosure(lua, function, 1);
    lua_setfield(lua, -2, name);
  }
  set_functions(lua, {{{"new", push_json_library<true>}}});
  set_version(lua, "cjson", "2.1.0");
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  return 1;
}

}  // namespace

JsonSettings& json_settings(lua_State* lua) {
  void* const own = lua_touserdata(lua, lua_upvalueindex(1));
  return own != nullptr ? *static_cast<JsonSettings*>(own) : ScriptContext::of(lua).json;
}

void open_json_library(lua_State* lua) {
  push_standard_library(lua, push_json_library<false>);
  lua_setglobal(lua, "cjson");
}

}  // namespace kvcluster::script
