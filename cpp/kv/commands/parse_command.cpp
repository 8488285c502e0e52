#include "kv/commands/parse_command.hpp"

#include <fmt/format.h>

namespace kvcluster::kv {

Status parse_verbatim(Call& call, Request& request) {
  request.args.assign(call.args.begin() + 1, call.args.end());
  return {};
}

Status parse_numbers(Arguments texts, Request& request) {
  for (std::size_t i = 0; i < texts.size(); ++i) {
    KV_TRY(parse_into(request.numbers[i], parse_number(texts[i])));
  }
  return {};
}

Status parse_key_and_numbers(Call& call, Request& request) {
  request.args = {call.args[1]};
  return parse_numbers(call.args.subspan(2), request);
}

Status parse_key_number_value(Call& call, Request& request) {
  request.args = {call.args[1], call.args[3]};
  return parse_numbers(call.args.subspan(2, 1), request);
}

Status parse_subcommand(Call& call, BytesView upper_name, std::span<const DataSubcommand> table,
                        Request& request) {
  for (const DataSubcommand& subcommand : table) {
    if (!equals_ignoring_case(call.args[1], subcommand.name)) continue;
    if (!matches_arity(subcommand.arity, call.args.size())) {
      return wrong_arity(fmt::format("{}|{}", call.name, subcommand.name));
    }
    request.operation = subcommand.operation;
    request.flags = subcommand.request_flags;
    request.args.assign(call.args.begin() + 2, call.args.end());
    return subcommand.parse == nullptr ? Status() : subcommand.parse(call, request);
  }
  return no_such_command(fmt::format("ERR unknown subcommand '{}'. Try {} HELP.",
                                     call.args[1].substr(0, 128), upper_name));
}

std::unexpected<Error> subcommand_syntax_error(BytesView command, BytesView subcommand) {
  return invalid_argument(
      fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try {} HELP.",
                  subcommand, command));
}

}  // namespace kvcluster::kv
