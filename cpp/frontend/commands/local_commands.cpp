#include "frontend/commands/local_commands.hpp"

#include <algorithm>

#include "frontend/admin/peer_queries.hpp"
#include "frontend/commands/command_docs.hpp"
#include "frontend/reports/latency_check.hpp"
#include "frontend/reports/member_report.hpp"

namespace kvcluster::frontend {

constexpr Parts::Callbacks kPartsCallbacks = {all_commands, answer_peer_query, member_report,
                                              describe_slowness};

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

}  // namespace kvcluster::frontend
