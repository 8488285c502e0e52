// From the arguments of a client to a request: what the parsers that the rows of commands name have
// in common. All errors carry the whole text of the reply; what is refused here is certainly not in
// the log.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <span>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/request.hpp"
#include "kv/request_format.hpp"

namespace kvcluster::kv {

using Arguments = std::span<const BytesView>;

// One command of a client. `args` begins with its name, and has the right count.
struct Call {
  BytesView name;  // lower case
  Arguments args;
  const Asker& asker;
  std::optional<std::int64_t> block_ms{};  // out: how long the client may be kept waiting
  Bytes made{};                            // what an argument of the request may be a view of
};
// Where the keys stand among the arguments of a command that says it by itself: the first, and how
// many.
struct NamedKeys {
  std::size_t first = 0;
  std::size_t count = 0;
};
// The request has the operation and the flags of the command's row.
// Errors: kInvalidArgument or kLimitExceeded.
using Parser = Status (*)(Call& call, Request& request);

// All arguments, as they are.
[[nodiscard]] Status parse_as_given(Call& call, Request& request);

[[nodiscard]] Result<std::int64_t> parse_number(BytesView text);
[[nodiscard]] Result<Database> parse_database(BytesView text);
// Into request.numbers, from the first on.
[[nodiscard]] Status parse_numbers(Arguments texts, Request& request);
// True when `option`, in any case, is `upper_case`.
[[nodiscard]] bool is_option(BytesView option, BytesView upper_case);
// When `words` begin with this option and so many values: removes them, and returns the values.
[[nodiscard]] std::optional<Arguments> take_option(Arguments& words, BytesView upper_case,
                                                   std::size_t values = 0);
// The value of an enum that has these names, in order; nullopt: `word` is none of them.
template <typename Enum>
[[nodiscard]] std::optional<Enum> parse_choice(BytesView word,
                                               std::initializer_list<BytesView> upper_case) {
  for (const BytesView& name : upper_case) {
    if (is_option(word, name)) return static_cast<Enum>(&name - upper_case.begin());
  }
  return std::nullopt;
}

[[nodiscard]] std::unexpected<Error> invalid_argument(Bytes text);
[[nodiscard]] std::unexpected<Error> limit_exceeded(Bytes text);
[[nodiscard]] std::unexpected<Error> syntax_error();
[[nodiscard]] std::unexpected<Error> no_such_database();
// What no arguments could make right, kNotFound: Redis then refuses the whole transaction.
[[nodiscard]] std::unexpected<Error> no_such_command(Bytes text);
[[nodiscard]] std::unexpected<Error> wrong_arity(BytesView command);
// The same text of arguments that come in pairs, which Redis finds only when it runs the command.
[[nodiscard]] std::unexpected<Error> odd_arguments(BytesView command);

}  // namespace kvcluster::kv
