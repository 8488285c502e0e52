// Building blocks for the parsers that turn a command into a request. Every error holds the
// complete text of the reply. A command that is rejected here never reaches the log.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/arguments.hpp"
#include "kv/codec/request.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/commands/command.hpp"

namespace kvcluster::kv {

// A command being parsed. `args` starts with the command name and has a valid arity.
struct Call {
  BytesView name;  // lower case
  Arguments args;
  const Caller& caller;
  std::optional<std::int64_t> block_ms{};  // output: timeout of a blocking command
  Bytes scratch{};                         // backing storage for generated request arguments
};
// Position of the keys in the arguments of a command with movable keys.
struct KeyArgRange {
  std::size_t first = 0;
  std::size_t count = 0;
};
// Fills in `request`, whose operation and flags are preset from the command's definition.
// Errors: kInvalidArgument or kLimitExceeded.
using Parser = Status (*)(Call& call, Request& request);

// Passes all arguments after the command name through unchanged.
[[nodiscard]] Status parse_verbatim(Call& call, Request& request);
// Like parse_verbatim(), but also sets numbers[0] to distinguish commands that share an operation.
template <auto kValue>
[[nodiscard]] Status parse_with_number(Call& call, Request& request) {
  request.numbers[0] = static_cast<std::int64_t>(kValue);
  return parse_verbatim(call, request);
}
[[nodiscard]] Status parse_key_and_numbers(Call& call, Request& request);
[[nodiscard]] Status parse_key_number_value(Call& call, Request& request);
// Parses `texts` as integers into request.numbers, starting at index 0.
[[nodiscard]] Status parse_numbers(Arguments texts, Request& request);

struct DataSubcommand : Subcommand {
  constexpr DataSubcommand(BytesView name_in, BytesView usage_in, BytesView summary_in,
                           std::uint32_t flags_in, int arity_in, Operation operation_in,
                           Parser parse_in = nullptr, std::uint8_t request_flags_in = 0)
      : Subcommand{name_in, usage_in, summary_in, flags_in},
        arity(arity_in),
        operation(operation_in),
        parse(parse_in),
        request_flags(request_flags_in) {}

  int arity;  // see ArgumentLayout::arity
  Operation operation;
  Parser parse;
  std::uint8_t request_flags;
};
// Sets the subcommand's operation, flags and arguments, then calls its parser if it has one.
[[nodiscard]] Status parse_subcommand(Call& call, BytesView upper_name,
                                      std::span<const DataSubcommand> table, Request& request);
[[nodiscard]] std::unexpected<Error> subcommand_syntax_error(BytesView command,
                                                             BytesView subcommand);

}  // namespace kvcluster::kv
