#include "kv/stream/parsing.hpp"

#include <fmt/format.h>

#include "kv/command.hpp"
#include "kv/stream/id.hpp"

namespace kvcluster::kv {

Status check_stream_ids(Arguments ids) {
  for (const BytesView id : ids) {
    if (!parse_stream_id(id)) return invalid_stream_id();
  }
  return {};
}

Status parse_stream_subcommand(const Call& call, BytesView upper_name,
                               std::span<const StreamSubcommand> known, Request& request) {
  for (const StreamSubcommand& subcommand : known) {
    if (!equals_ignoring_case(call.args[1], subcommand.name)) continue;
    const auto given = std::ssize(call.args);
    if (subcommand.arity < 0 ? given < -subcommand.arity : given != subcommand.arity) {
      return wrong_arity(fmt::format("{}|{}", call.name, subcommand.name));
    }
    request.operation = subcommand.operation;
    request.flags = subcommand.flags;
    request.args.assign(call.args.begin() + 2, call.args.end());
    return {};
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
