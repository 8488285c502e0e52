// PUBLISH and SPUBLISH. Messages go through the log, so all nodes deliver them in the same order.

#include "kv/collection/collection.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::kv {
namespace {

using enum Command::Flag;

// Returns 0 as a placeholder. The frontend or the script engine substitutes the receiver count.
Reply publish_message(const WriteContext& context, const Request& request) {
  context.keyspace.events().publish({.channel = Bytes(request.args[0]),
                                     .message = Bytes(request.args[1]),
                                     .is_sharded = request.has(flag::kSharded)});
  return Reply::integer(0);
}

constexpr OperationSpec kPublishOperations[] = {
    {.operation = Operation::kPublish,
     .write = publish_message,
     .write_path = direct,
     .args = {2, 2, KeyPositions::kNone},
     .allowed_flags = flag::kSharded},
};

constexpr DataCommand kPublishCommandTable[] = {
    {"publish", "channel message", kFast, "pubsub",
     "Sends a message to subscribers on all nodes. Returns the number of receivers.",
     Operation::kPublish, parse_verbatim},
    {"spublish", "channel message", kFast, "pubsub", "Like PUBLISH, but for a shard channel.",
     Operation::kPublish, parse_verbatim, flag::kSharded},
};

}  // namespace

constinit const CommandFamily kPublishCommands = {kPublishCommandTable, kPublishOperations};

}  // namespace kvcluster::kv
