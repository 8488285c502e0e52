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

}  // namespace

constexpr CommandFamily kPublishCommands = {
    {{.code = Operation::kPublish,
      .write = publish_message,
      .write_path = direct,
      .args = {2, 2, KeyPositions::kNone},
      .allowed_flags = flag::kSharded},
     {{"publish", "channel message", kFast | kLoading, "pubsub",
       "Sends a message to subscribers on all nodes. Returns the number of receivers."},
      {"spublish", "channel message", kFast | kLoading, "pubsub",
       "Like PUBLISH, but for a shard channel.", parse_verbatim, flag::kSharded}}},
};

}  // namespace kvcluster::kv
