// Checks of arguments that all executables share. Each returns an error for CLI11, or "".
#pragma once

#include <charconv>
#include <cstdint>
#include <string>

namespace kvcluster {

// CLI11 alone reads 010 as 8, and both -1 and an overflow as the largest number. An ID such as 02
// is valid, because it has the same value in octal.
inline std::string check_decimal(const std::string& text) {
  std::uint64_t number = 0;
  const char* const end = text.data() + text.size();
  const auto [parsed_to, error] = std::from_chars(text.data(), end, number);
  if (error == std::errc{} && parsed_to == end && (text[0] != '0' || number < 8)) return {};
  return "'" + text + "' must be a whole number below 2^64, without a sign or leading zeros";
}

}  // namespace kvcluster
