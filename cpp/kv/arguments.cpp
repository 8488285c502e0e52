#include "kv/arguments.hpp"

#include <absl/strings/ascii.h>
#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/integer.hpp"

namespace kvcluster::kv {

bool equals_ignoring_case(BytesView text, BytesView lower) {
  return std::ranges::equal(text, lower, {}, absl::ascii_tolower);
}

Bytes to_upper_case(BytesView text) {
  Bytes upper(text);
  for (char& byte : upper) {
    if (byte >= 'a' && byte <= 'z') byte = static_cast<char>(byte - 'a' + 'A');
  }
  return upper;
}

bool is_listed(BytesView name, BytesView list) {
  return std::ranges::any_of(std::views::split(list, ','), [name](const auto& item) {
    return equals_ignoring_case(name, BytesView(item.begin(), item.end()));
  });
}

Bytes lower_case(BytesView text) { return absl::AsciiStrToLower({text.data(), text.size()}); }

bool is_option(BytesView option, BytesView upper_case) {
  return std::ranges::equal(option, upper_case, {}, absl::ascii_toupper);
}

Result<std::int64_t> parse_number(BytesView text) {
  const auto number = parse_integer(text);
  if (!number) return invalid_argument("ERR value is not an integer or out of range");
  return *number;
}

Result<Database> parse_database(BytesView text) {
  const auto number = parse_number(text);
  if (!number) return std::unexpected(number.error());
  if (!is_database(*number)) return no_such_database();
  return static_cast<Database>(*number);
}

std::optional<Arguments> take_option(Arguments& words, BytesView upper_case,
                                     std::size_t value_count) {
  if (words.size() <= value_count || !is_option(words[0], upper_case)) return std::nullopt;
  return std::exchange(words, words.subspan(1 + value_count)).subspan(1, value_count);
}

std::unexpected<Error> invalid_argument(Bytes text) {
  return fail(ErrorCode::kInvalidArgument, std::move(text));
}

std::unexpected<Error> syntax_error() { return invalid_argument("ERR syntax error"); }

std::unexpected<Error> no_such_database() {
  return fail(ErrorCode::kInvalidArgument, "ERR DB index is out of range", LimitKind::kDatabases);
}

std::unexpected<Error> no_such_command(Bytes text) {
  return fail(ErrorCode::kNotFound, std::move(text));
}

std::unexpected<Error> wrong_arity(BytesView command) {
  return no_such_command(fmt::format("ERR wrong number of arguments for '{}' command", command));
}

std::unexpected<Error> odd_arguments(BytesView command) {
  return invalid_argument(wrong_arity(command).error().context);
}

}  // namespace kvcluster::kv
