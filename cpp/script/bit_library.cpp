// The bit library: 32-bit bitwise operations.
#include <fmt/format.h>

#include <bit>
#include <cmath>
#include <cstdint>

#include "script/context.hpp"

namespace kvcluster::script {
namespace {

// As in Redis, the addition moves the rounded number into the low bits of the mantissa. Beyond
// 2^51, these bits are not the number modulo 2^32, but scripts that compute hashes depend on them.
std::uint32_t check_bits(lua_State* lua, int argument) {
  const double shifted = luaL_checknumber(lua, argument) + 0x1.8p52;
  return static_cast<std::uint32_t>(std::bit_cast<std::uint64_t>(shifted));
}

int push_bits(lua_State* lua, std::uint32_t bits) {
  lua_pushnumber(lua, static_cast<std::int32_t>(bits));
  return 1;
}

template <auto kFunction>
int unary_op(lua_State* lua) {
  return push_bits(lua, kFunction(check_bits(lua, 1)));
}

template <auto kFunction>
int variadic_op(lua_State* lua) {
  std::uint32_t bits = check_bits(lua, 1);
  for (int i = 2; i <= lua_gettop(lua); ++i) bits = kFunction(bits, check_bits(lua, i));
  return push_bits(lua, bits);
}

template <auto kFunction>
int shift_op(lua_State* lua) {
  return push_bits(lua, kFunction(check_bits(lua, 1), check_bits(lua, 2) & 31U));
}

int to_hex(lua_State* lua) {
  const std::uint32_t bits = check_bits(lua, 1);
  const std::int32_t requested =
      lua_isnone(lua, 2) ? 8 : static_cast<std::int32_t>(check_bits(lua, 2));
  const std::int64_t digits = requested;  // negating INT32_MIN would overflow (CVE-2024-31449)
  const auto width = std::min<std::int64_t>(std::abs(digits), 8);
  const Bytes hex = digits < 0 ? fmt::format("{:08X}", bits) : fmt::format("{:08x}", bits);
  push_string(lua, BytesView(hex).substr(static_cast<std::size_t>(8 - width)));
  return 1;
}

using Bits = std::uint32_t;

constexpr LuaFunction kBitFunctions[] = {
    {"arshift", shift_op<([](Bits a, Bits n) {
       return static_cast<Bits>(static_cast<std::int32_t>(a) >> n);
     })>},
    {"band", variadic_op<[](Bits a, Bits b) { return a & b; }>},
    {"bnot", unary_op<[](Bits a) { return ~a; }>},
    {"bor", variadic_op<[](Bits a, Bits b) { return a | b; }>},
    {"bswap", unary_op<[](Bits a) { return __builtin_bswap32(a); }>},
    {"bxor", variadic_op<[](Bits a, Bits b) { return a ^ b; }>},
    {"lshift", shift_op<([](Bits a, Bits n) { return a << n; })>},
    {"rol", shift_op<([](Bits a, Bits n) { return std::rotl(a, static_cast<int>(n)); })>},
    {"ror", shift_op<([](Bits a, Bits n) { return std::rotr(a, static_cast<int>(n)); })>},
    {"rshift", shift_op<([](Bits a, Bits n) { return a >> n; })>},
    {"tobit", unary_op<[](Bits a) { return a; }>},
    {"tohex", to_hex},
};

}  // namespace

void open_bit_library(lua_State* lua) {
  lua_createtable(lua, 0, 12);
  set_functions(lua, kBitFunctions);
  lua_setglobal(lua, "bit");
}

}  // namespace kvcluster::script
