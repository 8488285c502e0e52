// KV.UPGRADE: raises the cluster's feature level (the version of its replicated commands and
// formats) once every member supports the new level.
#include <fmt/format.h>

#include <utility>
#include <vector>

#include "frontend/admin/admin_commands.hpp"
#include "frontend/reply/client_errors.hpp"
#include "node/peers/upgrade.hpp"
#include "raft/membership_change.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

Reply upgrade_status_reply(const CommandCall& call) {
  const node::Upgrade upgrade = call.view.upgrade();
  std::vector<Reply> missing;
  missing.reserve(upgrade.missing.size());
  for (const std::string& message : upgrade.missing) missing.push_back(Reply::bulk(message));
  return Reply::map({{Reply::bulk("level"), Reply::integer(upgrade.level)},
                     {Reply::bulk("next"), Reply::integer(upgrade.next)},
                     {Reply::bulk("missing"), Reply::array(std::move(missing))}});
}

Reply finish_upgrade(const CommandCall& call) {
  const bool dry_run = call.args.size() == 3 && equals_ignoring_case(call.args[2], "dryrun");
  if (call.args.size() > 2 && !dry_run) return Reply::error("ERR syntax error");
  if (!call.view.is_leader()) return Reply::error(follower_error(call.view));
  const node::Upgrade upgrade = call.view.upgrade();
  if (upgrade.next == upgrade.level) {
    return Reply::bulk(fmt::format(
        "the feature level is already {}, and no member supports a higher one", upgrade.level));
  }
  const auto next = call.view.change_members(raft::RaiseLevel{upgrade.next}, dry_run);
  if (!next) return Reply::error("ERR " + next.error().context);
  return Reply::bulk(fmt::format(
      "the feature level will be {}; older versions can no longer join the cluster", next->level));
}

constexpr kv::Subcommand kUpgradeSubcommands[] = {
    {"finish", "[DRYRUN]", "Raise the feature level."},
    {"status", "", "Return the feature level and the requirements of the next one."},
};

Reply run_upgrade(const CommandCall& call) {
  if (equals_ignoring_case(call.args[1], "status")) return upgrade_status_reply(call);
  if (equals_ignoring_case(call.args[1], "finish")) return finish_upgrade(call);
  return unknown_subcommand(call.args, kUpgradeSubcommands);
}

}  // namespace

constexpr LocalFamily kUpgradeCommands = {
    kv::with_subcommands<kUpgradeSubcommands, LocalCommand>(
        {"kv.upgrade", "FINISH|STATUS [DRYRUN]", kAdmin, "kvcluster",
         "Shows the feature level, or raises it once every member supports the next one.",
         handler<run_upgrade>}),
};

}  // namespace kvcluster::frontend
