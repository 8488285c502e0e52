// What the parsers of the stream commands share.
//
// These commands have more ids and options than a request has numbers. So most requests hold the
// client's own words, from the key on, and one function reads them: for the parser, for the check
// of what a peer sent, and for the operation. What it accepts is part of the log's format.
#pragma once

#include <utility>

#include "kv/collection/collection.hpp"
#include "kv/parse_command.hpp"

namespace kvcluster::kv {

// Stores a value, or passes its error on.
template <typename Value, typename Target>
[[nodiscard]] Status parse_into(Target& target, Result<Value> parsed) {
  if (!parsed) return std::unexpected(std::move(parsed).error());
  target = *std::move(parsed);
  return {};
}

// A Parser and an OperationSpec::fits, made of a function from Arguments to a Result.
template <auto kReadWords>
[[nodiscard]] Status parse_words(Call& call, Request& request) {
  const auto options = kReadWords(call.args.subspan(1));
  if (!options) return std::unexpected(options.error());
  return parse_as_given(call, request);
}
template <auto kReadWords>
[[nodiscard]] bool words_fit(const Request& request) {
  return kReadWords(request.args).has_value();
}

[[nodiscard]] Status check_stream_ids(Arguments ids);

// Of XGROUP or XINFO.
struct StreamSubcommand {
  BytesView name;  // lower case
  int arity;       // as in ArgumentCounts
  Operation operation;
  std::uint8_t flags = 0;
};
// Gives the request the subcommand's operation and flags, and the words behind its name.
[[nodiscard]] Status parse_stream_subcommand(const Call& call, BytesView upper_name,
                                             std::span<const StreamSubcommand> known,
                                             Request& request);
[[nodiscard]] std::unexpected<Error> subcommand_syntax_error(BytesView command,
                                                             BytesView subcommand);

}  // namespace kvcluster::kv
