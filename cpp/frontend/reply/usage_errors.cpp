#include "frontend/reply/usage_errors.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <vector>

namespace kvcluster::frontend {

kv::Reply wrong_arity(BytesView name) {
  return kv::Reply::error(fmt::format("ERR wrong number of arguments for '{}' command", name));
}

kv::Reply forbidden_in_transaction(BytesView name) {
  return kv::Reply::error(fmt::format("ERR '{}' is not allowed inside a transaction", name));
}

kv::Reply unknown_subcommand(Args args, std::span<const kv::Subcommand> known) {
  constexpr std::size_t kMaxSubcommandBytes = 128;
  std::vector<BytesView> names;
  for (const kv::Subcommand& row : known) names.push_back(row.name);
  return kv::Reply::error(fmt::format("ERR unknown subcommand '{}'. Supported {} subcommands: {}.",
                                      args[1].substr(0, kMaxSubcommandBytes),
                                      kv::to_upper_case(args[0]), fmt::join(names, ", ")));
}

}  // namespace kvcluster::frontend
