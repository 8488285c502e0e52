#include "frontend/commands/local_commands.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace kvcluster::frontend {

std::span<const LocalCommand> local_commands() {
  static const std::vector<LocalCommand> kCommands = [] {
    std::vector<LocalCommand> all;
    for (const LocalFamily& family :
         {kAclCommands, kBackupCommands, kClientCommands, kConfigCommands, kConnectionCommands,
          kIntrospectionCommands, kKvCommands, kMembersCommands, kPubsubCommands, kSaveCommands,
          kStatsCommands, kSubscriberCommands, kTopologyCommands, kTransactionCommands,
          kUpgradeCommands, kWaitCommands, kWatcherCommands}) {
      all.insert(all.end(), family);
    }
    std::ranges::sort(all, {}, &LocalCommand::name);
    return all;
  }();
  return kCommands;
}

const LocalCommand* find_local_command(BytesView name) {
  static const kv::CommandIndex kIndex = [] {
    kv::CommandIndex index;
    for (const LocalCommand& command : local_commands()) index.add(command);
    return index;
  }();
  return static_cast<const LocalCommand*>(kIndex.find(name));
}

kv::Reply wrong_arity(BytesView name) {
  return kv::Reply::error(fmt::format("ERR wrong number of arguments for '{}' command", name));
}

kv::Reply forbidden_in_transaction(BytesView name) {
  return kv::Reply::error(fmt::format("ERR '{}' is not allowed inside a transaction", name));
}

kv::Reply unknown_subcommand(Args args) {
  constexpr std::size_t kMaxSubcommandBytes = 128;
  std::vector<BytesView> known;
  for (const kv::Subcommand& row : find_local_command(args[0])->subcommands)
    known.push_back(row.name);
  return kv::Reply::error(fmt::format("ERR unknown subcommand '{}'. Supported {} subcommands: {}.",
                                      args[1].substr(0, kMaxSubcommandBytes),
                                      kv::to_upper_case(args[0]), fmt::join(known, ", ")));
}

HandlerResult run_subcommand(std::span<const LocalSubcommand> table, const CommandCall& call,
                             Parts& parts) {
  for (const LocalSubcommand& row : table) {
    if (!equals_ignoring_case(call.args[1], row.name)) continue;
    const auto name = [&] { return fmt::format("{}|{}", kv::lower_case(call.args[0]), row.name); };
    if (!kv::matches_arity(row.arity, call.args.size())) return wrong_arity(name());
    if ((row.flags & kNoMulti) != 0 && call.client.transaction.active())
      return forbidden_in_transaction(name());
    return std::visit([&](auto run) -> HandlerResult { return run(call, parts); }, row.handler);
  }
  return unknown_subcommand(call.args);
}

}  // namespace kvcluster::frontend
