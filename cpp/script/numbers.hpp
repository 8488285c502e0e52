// Converts Lua's numbers as Redis does. Where C leaves a conversion undefined, these functions
// return Redis's result on x86-64, on every processor.
#pragma once

#include <cstdint>
#include <limits>
#include <lua5.1/lua.hpp>

#include "base/bytes.hpp"

namespace kvcluster::script {

template <typename Integer = std::int64_t>
[[nodiscard]] Integer to_integer(double number) {
  constexpr Integer kMin = std::numeric_limits<Integer>::min();
  return number >= kMin && number < -static_cast<double>(kMin) ? static_cast<Integer>(number)
                                                               : kMin;
}

// Like luaL_optinteger and luaL_checkint. The latter keeps the low 32 bits.
[[nodiscard]] inline std::int64_t optional_integer(lua_State* lua, int argument, double fallback) {
  return to_integer(luaL_optnumber(lua, argument, fallback));
}
[[nodiscard]] inline int check_int(lua_State* lua, int argument) {
  return static_cast<int>(to_integer(luaL_checknumber(lua, argument)));
}

// Returns the text that a command receives for a number. It reads back as the same number.
[[nodiscard]] Bytes format_argument(double number);

}  // namespace kvcluster::script
