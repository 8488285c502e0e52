// Parsers for command arguments. Each error carries the complete text of the error reply.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <span>
#include <utility>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/database.hpp"

namespace kvcluster::kv {

using Arguments = std::span<const BytesView>;

// Ignores the case of ASCII letters. Requires: `lower` is lower case.
[[nodiscard]] bool equals_ignoring_case(BytesView text, BytesView lower);
[[nodiscard]] Bytes lower_case(BytesView text);
[[nodiscard]] Bytes to_upper_case(BytesView text);
// Returns true if the comma-separated `list` contains `name`. Requires: `list` is lower case.
[[nodiscard]] bool is_listed(BytesView name, BytesView list);

// Stores the parsed value in `target`, or returns the parse error.
template <typename Value, typename Target>
[[nodiscard]] Status parse_into(Target& target, Result<Value> parsed) {
  if (!parsed) return std::unexpected(std::move(parsed).error());
  target = *std::move(parsed);
  return {};
}

[[nodiscard]] Result<std::int64_t> parse_number(BytesView text);
[[nodiscard]] Result<Database> parse_database(BytesView text);
// Returns true if `option` equals `upper_case`, ignoring case.
[[nodiscard]] bool is_option(BytesView option, BytesView upper_case);
// If `words` starts with the option `upper_case` followed by `value_count` values, consumes the
// option and its values, and returns the values. Otherwise returns nullopt.
[[nodiscard]] std::optional<Arguments> take_option(Arguments& words, BytesView upper_case,
                                                   std::size_t value_count = 0);
// Parses `word` as an enumerator, given the enumerator names in declaration order. Returns nullopt
// if no name matches.
template <typename Enum>
[[nodiscard]] std::optional<Enum> parse_choice(BytesView word,
                                               std::initializer_list<BytesView> upper_case) {
  for (const BytesView& name : upper_case) {
    if (is_option(word, name)) return static_cast<Enum>(&name - upper_case.begin());
  }
  return std::nullopt;
}

[[nodiscard]] std::unexpected<Error> invalid_argument(Bytes text);
[[nodiscard]] std::unexpected<Error> syntax_error();
[[nodiscard]] std::unexpected<Error> no_such_database();
// These two return kNotFound, which aborts an enclosing transaction, as in Redis.
[[nodiscard]] std::unexpected<Error> no_such_command(Bytes text);
[[nodiscard]] std::unexpected<Error> wrong_arity(BytesView command);
// The error for an incomplete key-value pair. It has the same text as wrong_arity(), but does not
// abort a transaction.
[[nodiscard]] std::unexpected<Error> odd_arguments(BytesView command);

}  // namespace kvcluster::kv
