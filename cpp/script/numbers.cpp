#include "script/numbers.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstdlib>
#include <utility>

namespace kvcluster::script {
namespace {

// Returns the leading 64 bits of 10^power, rounded. Redis's table has every eighth power from -348
// to 340. For these, the long doubles of x86-64 and ARM64 give the same bits.
std::uint64_t power_of_ten(int power) {
  static const auto kTable = [] {
    std::array<std::uint64_t, 87> table{};
    for (int next = -348, ignored = 0; std::uint64_t& bits : table) {
      const long double scale = std::strtold(fmt::format("1e{}", next).c_str(), nullptr);
      bits = static_cast<std::uint64_t>(std::round(std::frexp(scale, &ignored) * 0x1p64L));
      next += 8;
    }
    return table;
  }();
  return kTable[static_cast<std::size_t>(power + 348) / 8];
}

// Returns decimal digits and the exponent of the last one, by Grisu2 (Loitsch, "Printing
// Floating-Point Numbers Quickly and Accurately with Integers"). fmt finds the shortest digits, but
// Redis does not always, and the text may name a key. Requires: a positive, finite number.
std::pair<std::uint64_t, int> decimal_digits(double number) {
  using Wide = __uint128_t;
  const int last_bit = std::max(std::ilogb(number), -1022) - 52;
  const auto mantissa = static_cast<std::uint64_t>(std::ldexp(number, -last_bit));
  const int zeros = std::countl_zero(mantissa);
  // Scale by the power of ten from Redis's table that leaves 32 to 60 fractional bits.
  const auto fraction_bits = [&](int power) {
    return zeros - last_bit - 1 - static_cast<int>(std::floor(power * std::log2(10.0)));
  };
  int power = (static_cast<int>((zeros - last_bit - 87) * std::log10(2.0)) + 348) / 8 * 8 - 348;
  while (fraction_bits(power) > 60) power += 8;
  const int shift = fraction_bits(power);
  const auto scaled = [&](std::uint64_t bits) {
    return (Wide{bits} * power_of_ten(power) + (1ULL << 63U)) >> 64U;
  };

  // Emit digits of the upper bound until the remainder lies within the rounding interval.
  const std::uint64_t exact = mantissa << zeros;
  const std::uint64_t half = 1ULL << (zeros - 1);
  Wide rest = scaled(exact + half) - 1;
  Wide width = rest - scaled(exact - (mantissa == 1ULL << 52U ? half / 2 : half)) - 1;
  Wide excess = rest - scaled(exact);
  const Wide unit = Wide{1'000'000'000} << shift;
  std::uint64_t digits = 0;
  for (int place = 9;; --place, rest *= 10, width *= 10, excess *= 10) {
    const auto digit = static_cast<std::uint64_t>(rest >> shift) / 1'000'000'000;  // rest / unit
    digits = 10 * digits + digit;
    rest -= digit * unit;
    if (rest > width || (rest == width && place < 0)) continue;
    for (; width - rest >= unit && 2 * rest + unit < 2 * excess; rest += unit) --digits;
    return {digits, place - power};
  }
}

}  // namespace

Bytes format_argument(double number) {
  // Integers up to 2^62 have no exponent, so commands such as INCRBY accept them.
  if (std::trunc(number) == number && std::abs(number) <= 0x1p62)
    return fmt::to_string(to_integer(number));
  if (!std::isfinite(number)) return fmt::to_string(number);
  const auto [digits, last] = decimal_digits(std::abs(number));
  Bytes text = fmt::to_string(digits);
  const int first = last + static_cast<int>(text.size()) - 1;
  if (last >= 0 && last < 8) {
    text.append(static_cast<std::size_t>(last), '0');
  } else if (last < 0 && (last > -7 || std::abs(first) < 4)) {
    text.insert(0, static_cast<std::size_t>(std::max(-first, 0)), '0');
    text.insert(text.end() + last, '.');
  } else {
    if (text.size() > 1) text.insert(1, ".");
    text += fmt::format("e{:+}", first);
  }
  return number < 0 ? "-" + text : text;
}

}  // namespace kvcluster::script
