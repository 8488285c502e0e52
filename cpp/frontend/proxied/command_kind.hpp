// Classifies a command by what it means for a stream.
#pragma once

#include <cstdint>

#include "frontend/reply/usage_errors.hpp"
#include "kv/commands/command.hpp"

namespace kvcluster::frontend {

enum class CommandKind : std::uint8_t {
  kNone,  // an unknown command, or one that was refused before it could run
  kData,  // only reads or writes the replicated state
  // The other kinds may change the state of their connection.
  kTransaction,   // EXEC and WATCH, which also use the replicated state
  kSubscription,  // changes the subscriptions, as RESET also does
  kKeyWatch,      // KV.WATCH and KV.UNWATCH
  kLocal,         // any other command that may run again on another node
  kNode,          // acts on this node or its peers outside the log, and never runs twice
};

// `command` is nullptr if it is unknown.
[[nodiscard]] CommandKind classify(const kv::Command* command, Args args);

}  // namespace kvcluster::frontend
