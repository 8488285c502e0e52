#include "kv/long_double.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstdlib>
#include <ranges>
#include <span>
#include <utility>
#include <vector>

#include "kv/arguments.hpp"

namespace kvcluster::kv {
namespace {

__extension__ using Uint128 = unsigned __int128;

constexpr int kMantissaBits = 64;
constexpr int kMinExponent = -16445;  // exponent of the smallest subnormal
constexpr int kMaxBits = 16384;       // maximum width of the integer part
constexpr int kDecimals = 17;
constexpr Uint128 kDecimalScale = 100'000'000'000'000'000U;

int bit_width_128(Uint128 bits) {
  const int high = 64 - std::countl_zero(static_cast<std::uint64_t>(bits >> 64U));
  return high > 0 ? 64 + high : 64 - std::countl_zero(static_cast<std::uint64_t>(bits));
}

// Returns bits / 2^shift, rounded half to even. `sticky` is true if nonzero low-order bits were
// already discarded from `bits`.
Uint128 shift_right_rounded(Uint128 bits, int shift, bool sticky) {
  if (shift > 127) return 0;
  const Uint128 half = Uint128{1} << (shift - 1);
  const Uint128 discarded = bits & (2 * half - 1);
  const Uint128 kept = bits >> shift;
  const bool round_up = discarded > half || (discarded == half && (sticky || (kept & 1U) != 0));
  return round_up ? kept + 1 : kept;
}

// Rounds bits * 2^exponent to a LongDouble. Requires: if `sticky` is set, `bits` is wider than
// kMantissaBits.
LongDouble round_to_long_double(bool negative, Uint128 bits, int exponent, bool sticky) {
  const int excess = std::max(bit_width_128(bits) - kMantissaBits, kMinExponent - exponent);
  if (excess > 0) {
    bits = shift_right_rounded(bits, excess, sticky);
    exponent += excess;
  }
  if (bit_width_128(bits) > kMantissaBits) {  // rounded up to the next power of two
    bits >>= 1U;
    ++exponent;
  }
  return {.negative = negative,
          .infinite = bits != 0 && bit_width_128(bits) + exponent > kMaxBits,
          .mantissa = static_cast<std::uint64_t>(bits),
          .exponent = exponent};
}

// An arbitrary-precision unsigned integer in base kBase. Digits are stored least significant first,
// without leading zeros.
template <std::uint64_t kBase>
class BigUint {
 public:
  explicit BigUint(std::uint64_t value = 0) {
    for (; value != 0; value /= kBase) digits_.push_back(static_cast<std::uint32_t>(value % kBase));
  }
  void multiply_add(std::uint32_t factor, std::uint32_t addend = 0) {
    std::uint64_t carry = addend;
    for (std::uint32_t& digit : digits_) {
      carry += std::uint64_t{digit} * factor;
      digit = static_cast<std::uint32_t>(carry % kBase);
      carry /= kBase;
    }
    for (; carry != 0; carry /= kBase) {
      digits_.push_back(static_cast<std::uint32_t>(carry % kBase));
    }
  }
  void multiply_by_pow10(int power) {
    for (; power >= 9; power -= 9) multiply_add(1'000'000'000);
    for (; power > 0; --power) multiply_add(10);
  }
  void shift_left(int shift) {
    for (; shift >= 31; shift -= 31) multiply_add(1U << 31U);
    multiply_add(1U << static_cast<unsigned>(shift));
  }
  void subtract(const BigUint& smaller) {
    std::int64_t carry = 0;
    for (std::size_t i = 0; i < digits_.size(); ++i) {
      carry += digits_[i];
      if (i < smaller.digits_.size()) carry -= smaller.digits_[i];
      digits_[i] = static_cast<std::uint32_t>(carry);
      carry >>= 32U;
    }
    while (!digits_.empty() && digits_.back() == 0) digits_.pop_back();
  }
  [[nodiscard]] int width() const {
    if (digits_.empty()) return 0;
    return 32 * static_cast<int>(digits_.size() - 1) +
           static_cast<int>(std::bit_width(digits_.back()));
  }
  [[nodiscard]] std::span<const std::uint32_t> digits() const { return digits_; }

  friend bool operator<(const BigUint& a, const BigUint& b) {
    if (a.digits_.size() != b.digits_.size()) return a.digits_.size() < b.digits_.size();
    return std::lexicographical_compare(a.digits_.rbegin(), a.digits_.rend(), b.digits_.rbegin(),
                                        b.digits_.rend());
  }

 private:
  std::vector<std::uint32_t> digits_;
};
using Binary = BigUint<std::uint64_t{1} << 32U>;
using Decimal = BigUint<1'000'000'000>;

// Requires: both operands are nonzero.
LongDouble quotient(bool negative, Binary numerator, Binary denominator) {
  constexpr int kBits = kMantissaBits + 4;  // the quotient has kBits or kBits - 1 bits
  const int shift = kBits - 1 + denominator.width() - numerator.width();
  numerator.shift_left(std::max(shift, 0));
  denominator.shift_left(std::max(-shift, 0) + kBits - 1);
  Uint128 bits = 0;
  for (int i = 0; i < kBits; ++i) {
    bits <<= 1U;
    if (!(numerator < denominator)) {
      numerator.subtract(denominator);
      bits |= 1U;
    }
    numerator.multiply_add(2);
  }
  return round_to_long_double(negative, bits, -shift, !numerator.digits().empty());
}

struct Digits {
  Binary value;
  int fraction_digits = 0;
};

std::optional<Digits> parse_digits(BytesView text, std::uint32_t base) {
  Digits digits;
  const std::size_t point = std::min(text.find('.'), text.size());
  if (text.size() == (point < text.size() ? 1 : 0)) return std::nullopt;  // no digits
  std::uint32_t batch = 0;  // digits are accumulated in 32-bit batches
  std::uint32_t factor = 1;
  for (std::size_t pos = 0; pos < text.size(); ++pos) {
    if (pos == point) continue;
    constexpr BytesView kDigits = "0123456789abcdefABCDEF";
    auto digit = static_cast<std::uint32_t>(std::min(kDigits.find(text[pos]), kDigits.size()));
    if (digit >= 16 && digit < kDigits.size()) digit -= 6;
    if (digit >= base) return std::nullopt;
    batch = batch * base + digit;
    factor *= base;
    if (pos > point) ++digits.fraction_digits;
    if (factor <= UINT32_MAX / 16) continue;
    digits.value.multiply_add(factor, batch);
    batch = 0;
    factor = 1;
  }
  digits.value.multiply_add(factor, batch);
  return digits;
}

// Parses the exponent after 'e' or 'p'. Very large exponents saturate at an out-of-range value.
std::optional<int> parse_exponent(BytesView text) {
  constexpr int kSaturated = 100'000;
  const bool negative = text.starts_with('-');
  if (negative || text.starts_with('+')) text.remove_prefix(1);
  if (text.empty()) return std::nullopt;
  int exponent = 0;
  for (const char byte : text) {
    if (byte < '0' || byte > '9') return std::nullopt;
    exponent = std::min(10 * exponent + (byte - '0'), kSaturated);
  }
  return negative ? -exponent : exponent;
}

}  // namespace

std::optional<LongDouble> parse_long_double(BytesView text) {
  if (text.size() >= kMaxLongDoubleBytes) return std::nullopt;
  const bool negative = text.starts_with('-');
  if (negative || text.starts_with('+')) text.remove_prefix(1);
  if (is_option(text, "INF") || is_option(text, "INFINITY")) {
    return LongDouble{.negative = negative, .infinite = true};
  }
  const bool hexadecimal = is_option(text.substr(0, 2), "0X");
  if (hexadecimal) text.remove_prefix(2);
  const std::size_t end = std::min(text.find_first_of(hexadecimal ? "pP" : "eE"), text.size());
  const auto digits = parse_digits(text.substr(0, end), hexadecimal ? 16 : 10);
  const auto power = end == text.size() ? 0 : parse_exponent(text.substr(end + 1));
  if (!digits || !power) return std::nullopt;
  if (digits->value.width() == 0) return LongDouble{.negative = negative};
  const int exponent = *power - digits->fraction_digits * (hexadecimal ? 4 : 1);
  // Estimate the magnitude first, because exact conversion is slow for values far out of range.
  const int width = digits->value.width() + (hexadecimal ? exponent : exponent * 3322 / 1000);
  if (width > kMaxBits + 10 || width < kMinExponent - 10) return std::nullopt;
  Binary numerator = digits->value;
  Binary denominator(1);
  Binary& scaled = exponent < 0 ? denominator : numerator;
  if (hexadecimal) {
    scaled.shift_left(std::abs(exponent));
  } else {
    scaled.multiply_by_pow10(std::abs(exponent));
  }
  const LongDouble result = quotient(negative, std::move(numerator), std::move(denominator));
  if (result.infinite || result.mantissa == 0) return std::nullopt;
  return result;
}

LongDouble add_long_doubles(const LongDouble& a, const LongDouble& b) {
  if (a.infinite || b.infinite) return {.infinite = true};
  if (a.mantissa == 0) return b;
  if (b.mantissa == 0) return a;
  // Normalize both mantissas to the same width, leaving headroom for a carry.
  constexpr int kNormalizedWidth = 126;
  const int shift_a = kNormalizedWidth - bit_width_128(a.mantissa);
  const int shift_b = kNormalizedWidth - bit_width_128(b.mantissa);
  if (a.exponent - shift_a < b.exponent - shift_b) return add_long_doubles(b, a);
  const int exponent = a.exponent - shift_a;
  const int distance = exponent - (b.exponent - shift_b);
  const Uint128 larger = Uint128{a.mantissa} << static_cast<unsigned>(shift_a);
  const Uint128 normalized_b = Uint128{b.mantissa} << static_cast<unsigned>(shift_b);
  const Uint128 smaller = distance > 127 ? 0 : normalized_b >> static_cast<unsigned>(distance);
  const bool sticky =
      distance > 127 || (smaller << static_cast<unsigned>(distance)) != normalized_b;
  if (a.negative == b.negative)
    return round_to_long_double(a.negative, larger + smaller, exponent, sticky);
  if (larger >= smaller + (sticky ? 1 : 0)) {
    return round_to_long_double(a.negative, larger - smaller - (sticky ? 1 : 0), exponent, sticky);
  }
  return round_to_long_double(b.negative, smaller - larger, exponent, /*sticky=*/false);
}

Bytes format_long_double(const LongDouble& number) {
  Bytes text;
  if (number.exponent < 0) {
    const Uint128 scaled =
        shift_right_rounded(number.mantissa * kDecimalScale, -number.exponent, /*sticky=*/false);
    text = fmt::format("{:0{}}", scaled, kDecimals + 1);
    text.insert(text.size() - kDecimals, 1, '.');
    text.resize(text.find_last_not_of('0') + 1);
    if (text.back() == '.') text.pop_back();
  } else {
    Decimal integer(number.mantissa);
    integer.shift_left(number.exponent);
    if (integer.digits().empty()) return "0";
    for (const std::uint32_t digits : integer.digits() | std::views::reverse) {
      text += text.empty() ? fmt::format("{}", digits) : fmt::format("{:09}", digits);
    }
  }
  return number.negative && text != "0" ? "-" + text : text;
}

}  // namespace kvcluster::kv
