#include "frontend/commands/help_command.hpp"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "frontend/commands/command_docs.hpp"

namespace kvcluster::frontend {
namespace {

kv::Reply run_help(const CommandCall& call) {
  const kv::Command& command = *find_command(call.args[call.args.size() - 2]);
  std::vector<kv::Reply> lines = {
      kv::Reply::simple(fmt::format("{} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
                                    kv::to_upper_case(command.name)))};
  const auto describe = [&lines](BytesView usage, BytesView summary) {
    lines.push_back(kv::Reply::simple(Bytes(usage)));
    lines.push_back(kv::Reply::simple(fmt::format("    {}", summary)));
  };
  for (const kv::Subcommand& row : command.subcommands) {
    const Bytes name = kv::to_upper_case(row.name);
    describe(row.usage.empty() ? name : fmt::format("{} {}", name, row.usage), row.summary);
  }
  describe("HELP", "Print this help.");
  return kv::Reply::array(std::move(lines));
}

kv::Reply reject_help_arguments(const CommandCall& call) {
  return wrong_arity(kv::lower_case(call.args[0]) + "|help");
}

consteval LocalCommand help_command(LocalHandler run) {
  return {"help", "", kv::Command::kVariadic, "server", "", run, InTransaction::kQueue};
}

}  // namespace

const LocalCommand* find_help_command(Args args) {
  static constexpr LocalCommand kHelp = help_command(handler<run_help>);
  static constexpr LocalCommand kInvalidHelp = help_command(handler<reject_help_arguments>);
  // Clients wrap commands such as XGROUP in KV.ONCE, regardless of the subcommand.
  if (args.size() == 5 && equals_ignoring_case(args[0], "kv.once")) args = args.last(2);
  if (args.size() < 2 || !equals_ignoring_case(args[1], "help")) return nullptr;
  const kv::Command* const command = find_command(args[0]);
  if (command == nullptr || command->subcommands.empty()) return nullptr;
  return args.size() == 2 ? &kHelp : &kInvalidHelp;
}

}  // namespace kvcluster::frontend
