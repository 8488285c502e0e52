// cjson: tables as JSON text and back.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>

#include "kv/script/context.hpp"
#include "kv/script/table_shape.hpp"

namespace kvcluster::kv {
namespace {

// --- to text ---

void append_quoted(lua_State* lua, BytesView text, Bytes& out) {
  spend_from_level_four(lua, text.size() / 8);  // byte by byte
  append(lua, "\"", out);
  for (std::size_t from = 0; from < text.size();) {
    std::size_t end = from;
    const auto is_plain = [](char byte) {
      return static_cast<unsigned char>(byte) >= 0x20 && byte != '"' && byte != '\\' &&
             byte != '/' && byte != '\x7F';
    };
    while (end < text.size() && is_plain(text[end])) ++end;
    append(lua, text.substr(from, end - from), out);
    from = end + 1;
    if (end == text.size()) break;
    spend_from_level_four(lua, 5);
    constexpr BytesView kShort = "\"\\/\b\f\n\r\t";
    constexpr BytesView kLetters = "\"\\/bfnrt";
    const std::size_t known = kShort.find(text[end]);
    append(lua,
           known != BytesView::npos
               ? fmt::format("\\{}", kLetters[known])
               : fmt::format("\\u{:04x}", static_cast<unsigned char>(text[end])),
           out);
  }
  append(lua, "\"", out);
}

void append_json_number(lua_State* lua, int index, Bytes& out) {
  const double number = lua_tonumber(lua, index);
  if (!std::isfinite(number) && !ScriptContext::of(lua).json.encodes_invalid_numbers) {
    luaL_error(lua, "Cannot serialise number: must not be NaN or Inf");
  }
  if (std::isnan(number)) return append(lua, "nan", out);  // its sign depends on the processor
  lua_pushvalue(lua, index);
  append(lua, string_at(lua, -1), out);
  lua_pop(lua, 1);
}

void append_json(lua_State* lua, int index, int depth, Bytes& out);

void append_json_array(lua_State* lua, int index, int size, int depth, Bytes& out) {
  append(lua, "[", out);
  for (int i = 1; i <= size; ++i) {
    if (i > 1) append(lua, ",", out);
    lua_rawgeti(lua, index, i);
    append_json(lua, lua_gettop(lua), depth, out);
    lua_pop(lua, 1);
  }
  append(lua, "]", out);
}

void append_json_object(lua_State* lua, int index, int depth, Bytes& out) {
  append(lua, "{", out);
  bool is_first = true;
  for (push_first_key(lua); lua_next(lua, index) != 0; lua_pop(lua, 1)) {
    if (!is_first) append(lua, ",", out);
    is_first = false;
    const int key = lua_gettop(lua) - 1;
    if (lua_type(lua, key) == LUA_TNUMBER) {
      append(lua, "\"", out);
      append_json_number(lua, key, out);
      append(lua, "\"", out);
    } else if (lua_type(lua, key) == LUA_TSTRING) {
      append_quoted(lua, string_at(lua, key), out);
    } else {
      luaL_error(lua, "Cannot serialise %s: table key must be a number or string",
                 luaL_typename(lua, key));
    }
    append(lua, ":", out);
    append_json(lua, key + 1, depth, out);
  }
  append(lua, "}", out);
}

void append_json(lua_State* lua, int index, int depth, Bytes& out) {
  switch (lua_type(lua, index)) {
    case LUA_TSTRING:
      return append_quoted(lua, string_at(lua, index), out);
    case LUA_TNUMBER:
      return append_json_number(lua, index, out);
    case LUA_TBOOLEAN:
      return append(lua, lua_toboolean(lua, index) != 0 ? "true" : "false", out);
    case LUA_TNIL:
    case LUA_TLIGHTUSERDATA:  // cjson.null
      return append(lua, "null", out);
    case LUA_TTABLE:
      break;
    default:
      luaL_error(lua, "Cannot serialise %s: type not supported", luaL_typename(lua, index));
  }
  if (depth == ScriptContext::of(lua).json.encode_depth) {
    luaL_error(lua, "Cannot serialise, excessive depth (%d)", depth + 1);
  }
  luaL_checkstack(lua, 4, "JSON");
  ScriptContext::of(lua).work.saw_depth(static_cast<std::size_t>(depth));
  const TableShape shape = shape_of(lua, index);
  if (!shape.is_array || shape.last == 0) return append_json_object(lua, index, depth + 1, out);
  constexpr std::uint64_t kFewItems = 10;
  if (shape.last > kFewItems && shape.last > 2 * shape.count) {
    luaL_error(lua, "Cannot serialise table: excessively sparse array");
  }
  append_json_array(lua, index, static_cast<int>(shape.last), depth + 1, out);
}

int encode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  Bytes out;
  append_json(lua, 1, 0, out);
  push_string(lua, out);
  return 1;
}

// --- from text ---

// Puts each value that the parser meets into the table around it.
class TableMaker {
 public:
  explicit TableMaker(lua_State* lua) : lua_(lua) {}

  bool null() {
    lua_pushlightuserdata(lua_, nullptr);
    return add();
  }
  bool boolean(bool value) {
    lua_pushboolean(lua_, value ? 1 : 0);
    return add();
  }
  bool number_integer(std::int64_t number) { return add_number(static_cast<double>(number)); }
  bool number_unsigned(std::uint64_t number) { return add_number(static_cast<double>(number)); }
  bool number_float(double number, const std::string& /*digits*/) { return add_number(number); }
  bool string(const std::string& text) {
    push_string(lua_, text);
    return add();
  }
  bool binary(const std::vector<std::uint8_t>& /*bytes*/) { return false; }  // not in text
  bool start_object(std::size_t /*items*/) { return begin(kObject); }
  bool start_array(std::size_t /*items*/) { return begin(0); }
  bool key(const std::string& name) {
    push_string(lua_, name);
    return true;
  }
  bool end_object() { return end(); }
  bool end_array() { return end(); }
  bool parse_error(std::size_t position, const std::string& /*token*/,
                   const nlohmann::json::exception& /*error*/) {
    luaL_error(lua_, "Expected value but found invalid token at character %d",
               static_cast<int>(position));
    return false;
  }

 private:
  static constexpr int kObject = -1;

  bool begin(int place) {
    const int max_depth = ScriptContext::of(lua_).json.decode_depth;
    if (std::ssize(places_) == max_depth) {
      luaL_error(lua_, "Found too many nested data structures (%d)", max_depth + 1);
    }
    luaL_checkstack(lua_, 4, "JSON");
    spend_from_level_four(lua_, 10);
    lua_createtable(lua_, 0, 0);
    places_.push_back(place);
    return true;
  }
  bool end() {
    places_.pop_back();
    return add();
  }
  bool add_number(double number) {
    lua_pushnumber(lua_, number);
    return add();
  }
  // What is on top of the stack belongs to the table below it.
  bool add() {
    spend(lua_, 5);
    if (places_.empty()) return true;
    if (places_.back() == kObject) {
      lua_rawset(lua_, -3);
    } else {
      lua_rawseti(lua_, -2, ++places_.back());
    }
    return true;
  }

  lua_State* lua_;
  std::vector<int> places_;  // of the last item in each open array
};

int decode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  const BytesView text = check_string(lua, 1);
  spend(lua, text.size());
  TableMaker maker(lua);
  nlohmann::json::sax_parse(text, &maker);
  return 1;
}

// What these set in cjson is not worth a difference here.
int keep_setting(lua_State* lua) {
  lua_settop(lua, 1);
  return 1;
}

template <int JsonSettings::* kDepth>
int set_json_depth(lua_State* lua) {
  ScriptContext& context = ScriptContext::of(lua);
  if (context.level < kFunctionsLevel) return keep_setting(lua);
  const double depth = luaL_optnumber(lua, 1, context.json.*kDepth);
  luaL_argcheck(lua, depth >= 1, 1, "expected integer between 1 and 2147483647");
  context.json.*kDepth = static_cast<int>(std::min<double>(depth, JsonSettings::kMaxDepth));
  lua_pushinteger(lua, context.json.*kDepth);
  return 1;
}

int set_invalid_numbers(lua_State* lua) {
  ScriptContext& context = ScriptContext::of(lua);
  if (context.level < kFunctionsLevel) return keep_setting(lua);
  bool& encodes = context.json.encodes_invalid_numbers;
  if (lua_isboolean(lua, 1)) encodes = lua_toboolean(lua, 1) != 0;
  if (lua_type(lua, 1) == LUA_TSTRING) encodes = string_at(lua, 1) == "on";
  lua_pushboolean(lua, encodes ? 1 : 0);
  return 1;
}

constexpr LuaFunction kJsonFunctions[] = {
    {"decode", decode_json},
    {"decode_invalid_numbers", keep_setting},
    {"decode_max_depth", set_json_depth<&JsonSettings::decode_depth>},
    {"encode", encode_json},
    {"encode_invalid_numbers", set_invalid_numbers},
    {"encode_keep_buffer", keep_setting},
    {"encode_max_depth", set_json_depth<&JsonSettings::encode_depth>},
    {"encode_number_precision", keep_setting},
    {"encode_sparse_array", keep_setting},
};

}  // namespace

void open_json_library(lua_State* lua) {
  lua_createtable(lua, 0, 12);
  set_functions(lua, kJsonFunctions);
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  lua_setglobal(lua, "cjson");
}

}  // namespace kvcluster::kv
