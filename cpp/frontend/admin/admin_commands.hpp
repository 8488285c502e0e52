// The local commands that inspect or change a node or the cluster. They never look up another
// command, so they do not depend on the table in commands/.
#pragma once

#include "frontend/handler/local_command.hpp"

namespace kvcluster::frontend {

extern const LocalFamily kBackupCommands, kConfigCommands, kKvCommands, kMembersCommands,
    kSaveCommands, kStatsCommands, kTopologyCommands, kUpgradeCommands;

// config_commands.cpp
// Changes all of the settings on this node, or returns an error and changes none.
[[nodiscard]] kv::Reply set_node_settings(NodeView& view, Args pairs);

// stats_commands.cpp
// Returns SlowLog::encode() for "get", the size for "len", and OK for "reset".
[[nodiscard]] kv::Reply answer_slowlog_query(SlowLog& log, Args args);

// topology_commands.cpp
// Transfers the leadership if `leader` is this node's ID. Other nodes return nil.
[[nodiscard]] kv::Reply answer_failover_query(NodeView& view, BytesView leader);

}  // namespace kvcluster::frontend
