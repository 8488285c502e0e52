// string: Lua's own functions where they take no longer than their result is long; new ones for the
// others.
#include <algorithm>
#include <cmath>
#include <cstring>

#include "kv/script/context.hpp"
#include "kv/script/pattern.hpp"

namespace kvcluster::kv {
namespace {

constexpr BytesView kOfPatterns = "^$*+?.([%-";

// The argument is a place in the text, from 1 on, or from its end, below 0.
std::size_t check_start(lua_State* lua, int argument, std::size_t size) {
  const lua_Integer given = luaL_optinteger(lua, argument, 1);
  if (given > 0) return static_cast<std::size_t>(given) - 1;
  const auto back = 0 - static_cast<std::size_t>(given);
  return given == 0 || back > size ? 0 : size - back;
}

int find_plain(lua_State* lua, BytesView text, BytesView wanted, std::size_t start) {
  spend_on_bytes(lua, 8 * (text.size() - start + wanted.size()));
  const void* const found =
      memmem(text.data() + start, text.size() - start, wanted.data(), wanted.size());
  if (found == nullptr) {
    lua_pushnil(lua);
    return 1;
  }
  const auto place = static_cast<const char*>(found) - text.data();
  lua_pushinteger(lua, place + 1);
  lua_pushinteger(lua, place + static_cast<lua_Integer>(wanted.size()));
  return 2;
}

// string.find and string.match
template <bool kFind>
int search(lua_State* lua) {
  const BytesView text = check_string(lua, 1);
  BytesView wanted = check_string(lua, 2);
  std::size_t start = std::min(check_start(lua, 3, text.size()), text.size());
  spend_from_level_four(lua, wanted.size() / 4);
  const bool is_plain =
      lua_toboolean(lua, 4) != 0 || wanted.find_first_of(kOfPatterns) == BytesView::npos;
  if (kFind && is_plain) return find_plain(lua, text, wanted, start);
  const bool only_there = wanted.starts_with('^');
  if (only_there) wanted.remove_prefix(1);
  Pattern pattern(lua, text, wanted);
  do {
    if (const auto end = pattern.match(start)) {
      if (!kFind) return pattern.push_captures(start, *end);
      lua_pushinteger(lua, static_cast<lua_Integer>(start + 1));
      lua_pushinteger(lua, static_cast<lua_Integer>(*end));
      return pattern.captures() == 0 ? 2 : 2 + pattern.push_captures(start, *end);
    }
  } while (start++ < text.size() && !only_there);
  lua_pushnil(lua);
  return 1;
}

// The next match for string.gmatch: text, pattern and where to go on are its upvalues.
int next_match(lua_State* lua) {
  const BytesView text = string_at(lua, lua_upvalueindex(1));
  Pattern pattern(lua, text, string_at(lua, lua_upvalueindex(2)));
  auto start = static_cast<std::size_t>(lua_tointeger(lua, lua_upvalueindex(3)));
  for (; start <= text.size(); ++start) {
    const auto end = pattern.match(start);
    if (!end) continue;
    lua_pushinteger(lua, static_cast<lua_Integer>(*end == start ? *end + 1 : *end));
    lua_replace(lua, lua_upvalueindex(3));
    return pattern.push_captures(start, *end);
  }
  return 0;
}

int all_matches(lua_State* lua) {
  luaL_checkstring(lua, 1);
  luaL_checkstring(lua, 2);
  lua_settop(lua, 2);
  lua_pushinteger(lua, 0);
  lua_pushcclosure(lua, next_match, 3);
  return 1;
}

// %0 to %9 stand for what was matched.
void append_text(lua_State* lua, const Pattern& pattern, std::size_t start, std::size_t end,
                 Bytes& out) {
  const BytesView text = string_at(lua, 3);
  for (std::size_t i = 0; i < text.size(); ++i) {
    const std::size_t plain = std::min(text.find('%', i), text.size());
    append(lua, text.substr(i, plain - i), out);
    i = plain;
    if (i == text.size()) return;
    const char what = ++i < text.size() ? text[i] : '\0';
    if (what < '0' || what > '9') {
      append(lua, {&what, 1}, out);
      continue;
    }
    if (what == '0') {
      append(lua, string_at(lua, 1).substr(start, end - start), out);
      continue;
    }
    pattern.push_capture(what - '1', start, end);
    append(lua, string_at(lua, -1), out);
    lua_pop(lua, 1);
  }
}

// What stands in the place of a match, by the third argument of string.gsub: a string, a table or a
// function.
void append_replacement(lua_State* lua, const Pattern& pattern, std::size_t start, std::size_t end,
                        Bytes& out) {
  surcharge(lua, 4);
  const int type = lua_type(lua, 3);
  if (type == LUA_TNUMBER || type == LUA_TSTRING) {
    return append_text(lua, pattern, start, end, out);
  }
  if (type == LUA_TTABLE) {
    pattern.push_capture(0, start, end);
    lua_gettable(lua, 3);
  } else {
    lua_pushvalue(lua, 3);
    lua_call(lua, pattern.push_captures(start, end), 1);
  }
  if (lua_toboolean(lua, -1) == 0) {
    append(lua, string_at(lua, 1).substr(start, end - start), out);
  } else if (lua_isstring(lua, -1) != 0) {
    append(lua, string_at(lua, -1), out);
  } else {
    luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
  }
  lua_pop(lua, 1);
}

int replace_matches(lua_State* lua) {
  const BytesView text = check_string(lua, 1);
  BytesView wanted = check_string(lua, 2);
  const int type = lua_type(lua, 3);
  luaL_argcheck(
      lua,
      type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TTABLE || type == LUA_TFUNCTION, 3,
      "string/function/table expected");
  const lua_Integer most = luaL_optinteger(lua, 4, static_cast<lua_Integer>(text.size() + 1));
  const bool only_there = wanted.starts_with('^');
  if (only_there) wanted.remove_prefix(1);
  Pattern pattern(lua, text, wanted);
  Bytes out;
  lua_Integer count = 0;
  std::size_t at = 0;
  while (count < most) {
    const auto end = pattern.match(at);
    if (end) {
      ++count;
      append_replacement(lua, pattern, at, *end, out);
    }
    if (end && *end > at) {
      at = *end;
    } else if (at < text.size()) {
      append(lua, text.substr(at++, 1), out);
    } else {
      break;
    }
    if (only_there) break;
  }
  if (at < text.size()) append(lua, text.substr(at), out);
  push_string(lua, out);
  lua_pushinteger(lua, count);
  return 2;
}

int repeat_string(lua_State* lua) {
  const BytesView text = check_string(lua, 1);
  Bytes out;
  if (text.empty()) {
    push_string(lua, {});
    return 1;
  }
  for (lua_Integer left = luaL_checkinteger(lua, 2); left > 0; --left) append(lua, text, out);
  push_string(lua, out);
  return 1;
}

// Without reading all of a long string.
bool may_be_number(lua_State* lua, int place) {
  if (lua_type(lua, place) != LUA_TSTRING) return true;
  return BytesView(" \t\n\v\f\r+-.0123456789").contains(*lua_tostring(lua, place));
}

// A number far from 1 is printed by arithmetic on hundreds of digits.
std::uint64_t steps_to_print(double number) {
  constexpr int kUsualExponent = 64;
  int exponent = 0;
  if (std::isfinite(number)) std::frexp(number, &exponent);
  return static_cast<std::uint64_t>(std::max(std::abs(exponent) - kUsualExponent, 0));
}

// Before the call: it may fail after most of its work, or answer with little.
int count_format(lua_State* lua) {
  constexpr std::uint64_t kStepsOfAnArgument = 40;
  const int count = lua_gettop(lua);
  for (int place = 1; place <= count; ++place) {
    const std::size_t bytes = lua_type(lua, place) == LUA_TSTRING ? lua_objlen(lua, place) : 0;
    spend(lua, (place == 1 ? 0 : kStepsOfAnArgument) + bytes / 8);
    if (may_be_number(lua, place)) spend(lua, steps_to_print(lua_tonumber(lua, place)));
  }
  return call_counted(lua);
}

// For those that make their result one byte at a time.
int count_each_byte(lua_State* lua) {
  constexpr std::size_t kMadeInAStep = 4;
  if (lua_type(lua, 1) == LUA_TSTRING) surcharge(lua, lua_objlen(lua, 1) / kMadeInAStep);
  return call_counted(lua);
}

constexpr LuaFunction kCountedStringFunctions[] = {
    {"byte", call_counted},     {"char", call_counted},       {"format", count_format},
    {"lower", count_each_byte}, {"reverse", count_each_byte}, {"sub", call_counted},
    {"upper", count_each_byte},
};

constexpr LuaFunction kStringFunctions[] = {
    {"find", search<true>},    {"gfind", all_matches},   {"gmatch", all_matches},
    {"gsub", replace_matches}, {"match", search<false>}, {"rep", repeat_string},
};

}  // namespace

void open_string_library(lua_State* lua) {
  lua_pushcfunction(lua, luaopen_string);
  lua_call(lua, 0, 0);
  lua_getglobal(lua, "string");
  for (const auto& [name, counted] : kCountedStringFunctions) {
    wrap_function(lua, name, ScriptContext::of(lua).is_metered() ? counted : call_counted);
  }
  if (ScriptContext::of(lua).level < kFunctionsLevel) {
    set_functions(lua, {{{"dump", nullptr}}});
  } else {
    count_functions(lua, {{"dump"}});  // nothing can load the result
  }
  set_functions(lua, kStringFunctions);
  lua_pop(lua, 1);
}

}  // namespace kvcluster::kv
