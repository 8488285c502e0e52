// Checks of arguments that all executables share. Each returns an error for CLI11, or "".
#pragma once

#include <algorithm>
#include <array>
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

// An unexpanded tilde, a carriage return or the quotes from an environment file would select
// another directory than the user means.
inline std::string check_path(const std::string& path) {
  if (std::ranges::any_of(path, [](unsigned char byte) { return byte < ' '; }) ||
      std::ranges::any_of(std::array{" ", "\"", "'", "\u201c", "\u2018"},
                          [&path](const char* text) { return path.starts_with(text); }) ||
      path.ends_with(' ')) {
    return "the path '" + path +
           "' has a control character, or quotes or spaces around it. Remove them";
  }
  if (!path.starts_with('~')) return {};
  return "the path '" + path +
         "' starts with ~, which only a shell expands. Write the absolute path. If an earlier "
         "start has created a directory named ~, move the data out of it first";
}

}  // namespace kvcluster
