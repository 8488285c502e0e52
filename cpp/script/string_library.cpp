// The string library. Replaces the Lua functions whose running time is unbounded.
#include <algorithm>
#include <cstring>

#include "script/context.hpp"
#include "script/pattern.hpp"

namespace kvcluster::script {
namespace {

constexpr BytesView kPatternSpecials = "^$*+?.([%-";

// Converts a 1-based position argument to an offset. Negative positions count from the end.
std::size_t check_start(lua_State* lua, int argument, std::size_t size) {
  const lua_Integer position = optional_integer(lua, argument, 1);
  if (position > 0) return static_cast<std::size_t>(position) - 1;
  const auto from_end = 0 - static_cast<std::size_t>(position);
  return position == 0 || from_end > size ? 0 : size - from_end;
}

int find_plain(lua_State* lua, BytesView text, BytesView needle, std::size_t start) {
  const void* const found =
      memmem(text.data() + start, text.size() - start, needle.data(), needle.size());
  if (found == nullptr) {
    lua_pushnil(lua);
    return 1;
  }
  const auto offset = static_cast<const char*>(found) - text.data();
  lua_pushinteger(lua, offset + 1);
  lua_pushinteger(lua, offset + static_cast<lua_Integer>(needle.size()));
  return 2;
}

// string.find and string.match
template <bool kFind>
int search(lua_State* lua) {
  const BytesView text = check_string(lua, 1);
  BytesView needle = check_string(lua, 2);
  std::size_t start = std::min(check_start(lua, 3, text.size()), text.size());
  const bool is_plain = lua_toboolean(lua, 4) != 0 ||
                        until_zero(needle).find_first_of(kPatternSpecials) == BytesView::npos;
  if (kFind && is_plain) return find_plain(lua, text, needle, start);
  const bool anchored = needle.starts_with('^');
  if (anchored) needle.remove_prefix(1);
  Pattern pattern(lua, text, needle);
  do {
    if (const auto end = pattern.match(start)) {
      if (!kFind) return pattern.push_captures(start, *end);
      lua_pushinteger(lua, static_cast<lua_Integer>(start + 1));
      lua_pushinteger(lua, static_cast<lua_Integer>(*end));
      return pattern.captures() == 0 ? 2 : 2 + pattern.push_captures(start, *end);
    }
  } while (start++ < text.size() && !anchored);
  lua_pushnil(lua);
  return 1;
}

// The string.gmatch iterator. Upvalues: the text, the pattern and the next offset.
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

int iterate_matches(lua_State* lua) {
  luaL_checkstring(lua, 1);
  luaL_checkstring(lua, 2);
  lua_settop(lua, 2);
  lua_pushinteger(lua, 0);
  lua_pushcclosure(lua, next_match, 3);
  return 1;
}

// Appends the replacement string, expanding %0 to %9 to the match and its captures.
void append_expanded(lua_State* lua, const Pattern& pattern, std::size_t start, std::size_t end,
                     StringBuilder& out) {
  const BytesView text = string_at(lua, 3);
  for (std::size_t i = 0; i < text.size(); ++i) {
    const std::size_t plain = std::min(text.find('%', i), text.size());
    out.append(text.substr(i, plain - i));
    i = plain;
    if (i == text.size()) return;
    const char escaped = ++i < text.size() ? text[i] : '\0';
    if (escaped < '0' || escaped > '9') {
      out.append(escaped);
      continue;
    }
    if (escaped == '0') {
      out.append(string_at(lua, 1).substr(start, end - start));
      continue;
    }
    pattern.push_capture(escaped - '1', start, end);
    out.append(string_at(lua, -1));
    lua_pop(lua, 1);
  }
}

// Appends the replacement for one match. The third argument of string.gsub may be a string, a table
// or a function.
void append_replacement(lua_State* lua, const Pattern& pattern, std::size_t start, std::size_t end,
                        StringBuilder& out) {
  const int type = lua_type(lua, 3);
  if (type == LUA_TNUMBER || type == LUA_TSTRING) {
    return append_expanded(lua, pattern, start, end, out);
  }
  if (type == LUA_TTABLE) {
    pattern.push_capture(0, start, end);
    lua_gettable(lua, 3);
  } else {
    lua_pushvalue(lua, 3);
    lua_call(lua, pattern.push_captures(start, end), 1);
  }
  if (lua_toboolean(lua, -1) == 0) {
    out.append(string_at(lua, 1).substr(start, end - start));
  } else if (lua_isstring(lua, -1) != 0) {
    out.append(string_at(lua, -1));
  } else {
    luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
  }
  lua_pop(lua, 1);
}

int replace_matches(lua_State* lua) {
  const BytesView text = check_string(lua, 1);
  BytesView needle = check_string(lua, 2);
  const int type = lua_type(lua, 3);
  luaL_argcheck(
      lua,
      type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TTABLE || type == LUA_TFUNCTION, 3,
      "string/function/table expected");
  const int max_replacements = luaL_opt(lua, check_int, 4, INT32_MAX);
  const bool anchored = needle.starts_with('^');
  if (anchored) needle.remove_prefix(1);
  Pattern pattern(lua, text, needle);
  StringBuilder out(lua);
  lua_Integer count = 0;
  std::size_t pos = 0;
  while (count < max_replacements) {
    const auto end = pattern.match(pos);
    if (end) {
      ++count;
      append_replacement(lua, pattern, pos, *end, out);
    }
    if (end && *end > pos) {
      pos = *end;
    } else if (pos < text.size()) {
      out.append(text.substr(pos++, 1));
    } else {
      break;
    }
    if (anchored) break;
  }
  if (pos < text.size()) out.append(text.substr(pos));
  push_string(lua, out.view());
  lua_pushinteger(lua, count);
  return 2;
}

int repeat_string(lua_State* lua) {
  const BytesView text = check_string(lua, 1);
  const auto count = std::max(check_int(lua, 2), 0);
  const std::size_t size = text.size() * static_cast<std::size_t>(count);
  StringBuilder out(lua);
  out.reserve(size);
  out.append(text.substr(0, size));
  while (out.view().size() < size) out.append(out.view().substr(0, size - out.view().size()));
  push_string(lua, out.view());
  return 1;
}

constexpr LuaFunction kStringFunctions[] = {
    {"find", search<true>},    {"gfind", iterate_matches}, {"gmatch", iterate_matches},
    {"gsub", replace_matches}, {"match", search<false>},   {"rep", repeat_string},
};

}  // namespace

void open_string_library(lua_State* lua) {
  push_standard_library(lua, luaopen_string);
  set_functions(lua, kStringFunctions);
  lua_pop(lua, 1);
}

}  // namespace kvcluster::script
