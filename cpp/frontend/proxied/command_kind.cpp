#include "frontend/proxied/command_kind.hpp"

#include <algorithm>

#include "kv/state/cluster_settings.hpp"

namespace kvcluster::frontend {
namespace {

// An administrative command that is missing from the list never runs twice.
bool is_node_command(const kv::Command& command, Args args) {
  static constexpr BytesView kRepeatable[] = {
      "acl|deluser",       "acl|dryrun",  "acl|getuser",
      "acl|list",          "acl|load",    "acl|save",
      "acl|setuser",       "acl|users",   "client|list",
      "client|no-evict",   "config|get",  "kv.member|list",
      "kv.upgrade|status", "lastsave",    "latency|doctor",
      "latency|latest",    "module|list", "latency|histogram",
      "latency|history",   "monitor",     "psync",
      "replconf",          "role",        "slowlog|get",
      "slowlog|len"};
  const BytesView subcommand = args.size() > 1 ? args[1] : BytesView();
  if (((command.flags | command.flags_of(subcommand)) & kv::Command::kAdmin) == 0) return false;
  const Bytes name = kv::full_name(command, subcommand);
  if (name == "acl|log") return kv::equals_ignoring_case(args.back(), "reset");
  if (name != "config|set")
    return !name.ends_with("|help") && std::ranges::count(kRepeatable, name) == 0;
  for (std::size_t i = 2; i < args.size(); i += 2) {
    if (kv::find_cluster_setting(args[i]) == nullptr) return true;
  }
  return false;
}

}  // namespace

CommandKind classify(const kv::Command* command, Args args) {
  using enum CommandKind;
  if (command == nullptr) return kNone;
  if (!command->has(kv::Command::kNodeLocal)) return kData;
  if (command->name == "exec" || command->name == "watch") return kTransaction;
  if (command->name.ends_with("subscribe") || command->name == "reset") return kSubscription;
  if (command->name == "kv.watch" || command->name == "kv.unwatch") return kKeyWatch;
  return is_node_command(*command, args) ? kNode : kLocal;
}

}  // namespace kvcluster::frontend
