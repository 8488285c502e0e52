#include "script/values.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <utility>
#include <variant>
#include <vector>

#include "kv/collection/score.hpp"
#include "script/context.hpp"

namespace kvcluster::script {
namespace {

// Bounds the C stack. decode_reply() accepts this depth, also inside a transaction.
constexpr int kMaxTableDepth = 1000;
static_assert(kMaxTableDepth + 1 < kv::kMaxReplyDepth);

Reply value_to_reply(lua_State* lua, int index, int depth);

Reply map_to_reply(lua_State* lua, int depth) {
  std::vector<std::pair<Reply, Reply>> items;
  const int map = lua_gettop(lua);
  for (lua_pushnil(lua); lua_next(lua, map) != 0; lua_pop(lua, 1)) {
    Reply key = value_to_reply(lua, lua_gettop(lua) - 1, depth + 1);
    items.emplace_back(std::move(key), value_to_reply(lua, lua_gettop(lua), depth + 1));
  }
  return Reply::map(std::move(items));
}

Reply set_to_reply(lua_State* lua, int depth) {
  std::vector<Reply> members;
  const int set = lua_gettop(lua);
  for (lua_pushnil(lua); lua_next(lua, set) != 0; lua_pop(lua, 1)) {
    members.push_back(value_to_reply(lua, lua_gettop(lua) - 1, depth + 1));
  }
  return Reply::set(std::move(members));
}

// Each copy is charged, because one string can appear in a reply many times.
Bytes copy_string(lua_State* lua, int index) {
  const BytesView text = string_at(lua, index);
  Sandbox::of(lua).charge(text.size());
  return Bytes(text);
}

// Replaces the table on top of the stack by its text if it is a verbatim string, else pops it.
bool unwrap_verbatim(lua_State* lua) {
  const int table = lua_gettop(lua);
  const bool is_valid = push_field(lua, table, "format", LUA_TSTRING) &&
                        push_field(lua, table, "string", LUA_TSTRING);
  if (is_valid) lua_replace(lua, table);
  lua_settop(lua, is_valid ? table : table - 1);
  return is_valid;
}

Reply table_to_reply(lua_State* lua, int index, int depth) {
  if (depth == kMaxTableDepth)
    return Reply::error("ERR reached lua stack limit", LimitKind::kLuaStack);
  reserve_stack(lua, 4, "a reply");
  Reply reply;
  if (push_field(lua, index, "err", LUA_TSTRING)) {
    reply = Reply::error(Bytes(error_line(copy_string(lua, -1))), Sandbox::of(lua).limit_hit());
  } else if (push_field(lua, index, "ok", LUA_TSTRING)) {
    reply = Reply::simple(Bytes(until_zero(copy_string(lua, -1))));
  } else if (push_field(lua, index, "double", LUA_TNUMBER)) {
    const double number = lua_tonumber(lua, -1);
    reply = {std::isnan(number) ? std::abs(number) : number};
  } else if (push_field(lua, index, "big_number", LUA_TSTRING)) {
    Bytes digits = copy_string(lua, -1);
    std::ranges::replace_if(digits, [](char byte) { return byte == '\r' || byte == '\n'; }, ' ');
    reply = {kv::BulkString{std::move(digits)}};
  } else if (push_field(lua, index, "verbatim_string", LUA_TTABLE) && unwrap_verbatim(lua)) {
    reply = {kv::BulkString{copy_string(lua, -1)}};
  } else if (push_field(lua, index, "map", LUA_TTABLE)) {
    reply = map_to_reply(lua, depth);
  } else if (push_field(lua, index, "set", LUA_TTABLE)) {
    reply = set_to_reply(lua, depth);
  } else {
    std::vector<Reply> items;
    for (int position = 1;; ++position) {
      lua_rawgeti(lua, index, position);
      if (lua_isnil(lua, -1)) break;
      items.push_back(value_to_reply(lua, lua_gettop(lua), depth + 1));
      lua_pop(lua, 1);
    }
    reply = Reply::array(std::move(items));
  }
  lua_pop(lua, 1);
  return reply;
}

// Requires: a positive stack index.
Reply value_to_reply(lua_State* lua, int index, int depth) {
  Sandbox::of(lua).charge(2 * sizeof(Reply));  // vectors grow by doubling
  switch (lua_type(lua, index)) {
    case LUA_TSTRING:
      return {kv::BulkString{copy_string(lua, index)}};
    case LUA_TNUMBER:
      return Reply::integer(to_integer(lua_tonumber(lua, index)));
    case LUA_TBOOLEAN: {
      const bool value = lua_toboolean(lua, index) != 0;
      if (ScriptContext::of(lua).resp3) return {value};
      return value ? Reply::integer(1) : Reply::nil();
    }
    case LUA_TTABLE:
      return table_to_reply(lua, index, depth);
    default:
      return Reply::nil();
  }
}

struct ReplyPusher {
  lua_State* lua;
  bool resp3;

  void push(const Reply& reply) const {
    tick(lua);
    reserve_stack(lua, 4, "a reply");
    std::visit(*this, reply.value);
  }
  void operator()(const kv::Nil& /*nil*/) const {
    if (resp3) {
      lua_pushnil(lua);
    } else {
      lua_pushboolean(lua, 0);
    }
  }
  void operator()(const kv::SimpleString& simple) const { push_tagged(lua, "ok", simple.text); }
  void operator()(const kv::ErrorReply& error) const {
    push_tagged(lua, "err", error.text);
    lua_pushboolean(lua, 1);
    lua_setfield(lua, -2, "ignore_error_stats_update");  // Redis shows this internal field
  }
  void operator()(std::int64_t number) const {
    lua_pushnumber(lua, static_cast<lua_Number>(number));
  }
  void operator()(bool value) const {
    if (resp3) {
      lua_pushboolean(lua, value ? 1 : 0);
    } else {
      lua_pushnumber(lua, value ? 1 : 0);
    }
  }
  void operator()(double number) const {
    if (!resp3) return push_string(lua, kv::format_score(number));
    lua_createtable(lua, 0, 1);
    lua_pushnumber(lua, number);
    lua_setfield(lua, -2, "double");
  }
  void operator()(const kv::DecimalNumber& number) const {
    if (!resp3) return push_string(lua, number.text);
    (*this)(std::strtod(number.text.c_str(), nullptr));
  }
  void operator()(const kv::BulkString& bulk) const { push_string(lua, bulk.bytes); }
  void operator()(const kv::Array& array) const {
    if (resp3 && array.kind == kv::Array::Kind::kSet) return push_set(array);
    const bool in_pairs = resp3 && array.kind == kv::Array::Kind::kPairs;
    // The length of a table with nil items depends on how it grew, and Redis does not preallocate.
    lua_createtable(lua, resp3 ? 0 : static_cast<int>(array.items.size()), 0);
    int position = 0;
    for (std::size_t i = 0; i < array.items.size(); ++i) {
      if (in_pairs && i % 2 == 0) lua_createtable(lua, 2, 0);
      push(array.items[i]);
      if (in_pairs) lua_rawseti(lua, -2, static_cast<int>(i % 2) + 1);
      if (!in_pairs || i % 2 == 1) lua_rawseti(lua, -2, ++position);
    }
  }
  void push_set(const kv::Array& array) const {
    lua_createtable(lua, 0, 1);
    lua_createtable(lua, 0, static_cast<int>(array.items.size()));
    for (const Reply& item : array.items) {
      push(item);
      lua_pushboolean(lua, 1);
      lua_rawset(lua, -3);
    }
    lua_setfield(lua, -2, "set");
  }
  void operator()(const kv::Map& map) const {
    lua_createtable(lua, 0, 0);
    if (!resp3) return push_flat(map);
    lua_createtable(lua, 0, static_cast<int>(map.items.size()));
    for (const auto& [key, value] : map.items) {
      push(key);
      push(value);
      lua_rawset(lua, -3);
    }
    lua_setfield(lua, -2, "map");
  }
  void push_flat(const kv::Map& map) const {
    int position = 0;
    for (const auto& [key, value] : map.items) {
      if (map.as_pairs) lua_createtable(lua, 2, 0);
      push(key);
      lua_rawseti(lua, -2, map.as_pairs ? 1 : ++position);
      push(value);
      lua_rawseti(lua, -2, map.as_pairs ? 2 : ++position);
      if (map.as_pairs) lua_rawseti(lua, -2, ++position);
    }
  }
};

}  // namespace

Reply reply_at(lua_State* lua, int index) {
  return value_to_reply(lua, index < 0 ? lua_gettop(lua) + 1 + index : index, 0);
}

void push_reply(lua_State* lua, const Reply& reply) {
  ReplyPusher{.lua = lua, .resp3 = ScriptContext::of(lua).resp3}.push(reply);
}

bool push_field(lua_State* lua, int index, const char* name, int type) {
  lua_pushstring(lua, name);
  lua_rawget(lua, index);
  if (lua_type(lua, -1) == type) return true;
  lua_pop(lua, 1);
  return false;
}

BytesView error_line(BytesView text) {
  text = until_zero(text);
  return text.substr(0, text.find_last_not_of("\r\n") + 1);
}

void require(lua_State* lua, bool condition, BytesView error) {
  if (condition) return;
  push_tagged(lua, "err", error);
  lua_error(lua);
}

void push_tagged(lua_State* lua, const char* field, BytesView text) {
  lua_createtable(lua, 0, 1);
  push_string(lua, text);
  lua_setfield(lua, -2, field);
}

}  // namespace kvcluster::script
