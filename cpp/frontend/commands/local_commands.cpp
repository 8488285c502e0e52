#include "frontend/commands/local_commands.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "frontend/commands/handlers.hpp"
#include "frontend/commands/transaction_commands.hpp"
#include "frontend/pubsub/subscriber.hpp"
#include "frontend/watch/watcher.hpp"

namespace kvcluster::frontend {
namespace {

using enum kv::Command::Flag;

constexpr auto kRun = InTransaction::kRun;
constexpr auto kQueue = InTransaction::kQueue;

}  // namespace

std::span<const LocalCommand> local_commands() {
  static constexpr LocalCommand kCommands[] = {
      {"acl",
       "CAT|DELUSER|DRYRUN|GENPASS|GETUSER|LIST|LOAD|LOG|SAVE|SETUSER|USERS|WHOAMI [value "
       "[value ...]]",
       0, "server", "Manages the cluster's users and their permissions.", handler<run_acl>,
       InTransaction::kForbid, "deluser|dryrun|getuser|list|load|log|save|setuser|users"},
      {"asking", "", kFast | kConnection, "cluster",
       "Does nothing, because slots never migrate. Requires cluster-enabled.", handler<run_asking>,
       kQueue},
      {"auth", "[username] password", kFast | kNoAuth, "connection",
       "Authenticates the connection.", handler<run_auth>},
      {"bgsave", "[SCHEDULE]", kAdmin, "server", "Like SAVE, but does not wait.",
       handler<run_bgsave>},
      {"client",
       "CACHING|GETNAME|GETREDIR|ID|INFO|KILL|LIST|NO-EVICT|NO-TOUCH|PAUSE|REPLY|SETINFO|SETNAME|"
       "TRACKING|TRACKINGINFO|UNBLOCK|UNPAUSE [value [value ...]]",
       0, "connection", "Inspects, configures and closes client connections.", handler<run_client>,
       kQueue, "kill|list|no-evict|pause|unblock|unpause"},
      {"cluster", "INFO|KEYSLOT|MYID|NODES|SHARDS|SLOTS [key]", 0, "cluster",
       "Returns the topology for Redis Cluster clients. Requires cluster-enabled.",
       handler<run_cluster>, kQueue},
      {"command", "[COUNT|DOCS|GETKEYS|GETKEYSANDFLAGS|INFO|LIST] [name [name ...]]", kConnection,
       "server", "Returns the supported commands with their arity and key positions.",
       handler<run_command>, kQueue},
      {"config", "GET|RESETSTAT|SET [value [value ...]]", kAdmin, "server",
       "Gets or sets node and cluster settings.", handler<run_config>, kQueue},
      {"discard", "", kFast, "transactions", "Discards the transaction and unwatches all keys.",
       handler<run_discard>, kRun},
      {"echo", "message", kFast, "connection", "Returns the given message.", handler<run_echo>,
       kQueue},
      {"exec", "", 0, "transactions", "Executes the queued commands atomically, as one log entry.",
       handler<run_exec>, kRun},
      {"hello", "[2|3] [AUTH username password] [SETNAME name]", kFast | kNoAuth, "connection",
       "Selects the protocol version, and optionally authenticates and names the connection.",
       handler<run_hello>},
      {"info", "[section [section ...]]", kDangerous, "server",
       "Returns information and statistics about this node.", handler<run_info>, kQueue},
      {"kv.backup", "ARCHIVED|BEGIN|END|LOG|READ|STORED [index|backup [offset]]", kAdmin,
       "kvcluster", "Streams a consistent backup in chunks, or the log entries that follow it.",
       handler<run_backup>},
      {"kv.member", "JOIN|LIST|MOVE|REMOVE [value [value ...]]", kAdmin, "kvcluster",
       "Lists or changes the cluster membership.", handler<run_member>},
      {"kv.minindex", "index", kFast | kConnection, "kvcluster",
       "Makes this connection's READONLY reads wait until an index is applied.",
       handler<run_minindex>},
      {"kv.nodes", "", 0, "kvcluster",
       "Returns the client addresses of the reachable members, leader first.", handler<run_nodes>,
       kQueue},
      {"kv.status", "", 0, "kvcluster", "Returns this node's status and statistics as a map.",
       handler<run_status>, kQueue},
      {"kv.transfer", "[node]", kAdmin, "kvcluster",
       "Transfers leadership to the given member, or to the best candidate.",
       handler<run_transfer>},
      {"kv.unwatch", "[prefix]", kFast, "kvcluster",
       "Stops watching one prefix or all prefixes, and returns the number removed.",
       handler<run_kv_unwatch>},
      {"kv.upgrade", "FINISH|STATUS [DRYRUN]", kAdmin, "kvcluster",
       "Shows the feature level, or raises it once every member supports the next one.",
       handler<run_upgrade>},
      {"kv.watch", "prefix [FROM revision]", kReadonly, "kvcluster",
       "Streams the changes to keys with a prefix, in order, starting at a revision.",
       handler<run_kv_watch>},
      {"kv.why", "", 0, "kvcluster", "Explains why there is no leader or why writes are stalled.",
       handler<run_why>, kQueue},
      {"lastsave", "", kFast | kAdmin, "server",
       "Returns the Unix time of this node's dump file, or else of its last checkpoint.",
       handler<run_lastsave>, kQueue},
      {"latency", "DOCTOR|HISTOGRAM|HISTORY|LATEST|RESET [name [name ...]]", kAdmin, "server",
       "Reports this node's latency spikes and command latency histograms.", handler<run_latency>,
       kQueue},
      {"module", "LIST", kAdmin, "server",
       "Returns an empty list, since modules are not supported.", handler<run_module>, kQueue},
      {"monitor", "", kAdmin, "server",
       "Streams the commands that this node receives from clients.", handler<run_monitor>},
      {"multi", "", kFast, "transactions", "Starts a transaction.", handler<run_multi>, kRun},
      {"ping", "[message]", kFast, "connection", "Returns PONG, or the given message.",
       handler<run_ping>, kQueue},
      {"psubscribe", "pattern [pattern ...]", 0, "pubsub",
       "Subscribes to channels that match the given patterns.", handler<run_subscribe>},
      {"psync", "replicationid offset", kAdmin | kVariadic, "server",
       "Returns an error, because Redis cannot be a replica of a node.", handler<run_psync>},
      {"pubsub", kv::kPubsubSyntax, 0, "pubsub",
       "Lists the cluster's active channels and subscriber counts.", handler<run_pubsub>, kQueue},
      {"punsubscribe", "[pattern [pattern ...]]", 0, "pubsub",
       "Unsubscribes from the given patterns, or from all patterns.", handler<run_unsubscribe>},
      {"quit", "", kFast | kNoAuth | kVariadic, "connection", "Closes the connection.",
       handler<run_quit>, kRun},
      {"readonly", "", kFast | kConnection, "cluster",
       "Serves this connection's reads from local state, which may be stale.",
       handler<run_readonly>},
      {"readwrite", "", kFast | kConnection, "cluster",
       "Makes this connection's reads linearizable again.", handler<run_readwrite>},
      {"replconf", "[option value [option value ...]]", kAdmin, "server",
       "Prepares the connection for SYNC.", handler<run_replconf>},
      {"reset", "", kFast | kNoAuth, "connection", "Resets the connection to its initial state.",
       handler<run_reset>, kRun},
      {"role", "", kFast | kAdmin, "server",
       "Returns master on the leader, and slave on every other node.", handler<run_role>, kQueue},
      {"save", "", kAdmin, "server",
       "Writes a checkpoint, and this node's dump file if it has one.", handler<run_save>},
      {"select", "index", kFast, "connection", "Selects the connection's database (0 to 15).",
       handler<run_select>, kRun},
      {"sentinel", "GET-MASTER-ADDR-BY-NAME|MASTER|MASTERS|REPLICAS|SENTINELS|SLAVES [name]", 0,
       "sentinel", "Returns the leader and followers for Redis Sentinel clients.",
       handler<run_sentinel>, kQueue},
      {"shutdown", "[NOSAVE|SAVE] [NOW] [FORCE] [ABORT]", kAdmin, "server",
       "Stops this node if it is the only member. No option discards data.", handler<run_shutdown>},
      {"slowlog", "GET|LEN|RESET [count]", kAdmin, "server",
       "Reads or resets this node's log of slow commands.", handler<run_slowlog>, kQueue},
      {"ssubscribe", "channel [channel ...]", 0, "pubsub", "Subscribes to shard channels.",
       handler<run_subscribe>},
      {"subscribe", "channel [channel ...]", 0, "pubsub",
       "Subscribes to channels. Messages arrive in the same order on every node.",
       handler<run_subscribe>},
      {"sunsubscribe", "[channel [channel ...]]", 0, "pubsub",
       "Unsubscribes from the given shard channels, or from all shard channels.",
       handler<run_unsubscribe>},
      {"sync", "", kAdmin, "server",
       "Sends all data as an RDB file for redis-cli, and closes the connection.",
       handler<run_sync>},
      {"time", "", kFast, "server", "Returns this node's Unix time in seconds and microseconds.",
       handler<run_time>, kQueue},
      {"unsubscribe", "[channel [channel ...]]", 0, "pubsub",
       "Unsubscribes from the given channels, or from all channels.", handler<run_unsubscribe>},
      {"unwatch", "", kFast, "transactions", "Unwatches all keys.", handler<run_unwatch>, kRun},
      {"wait", "replicas milliseconds", kBlocking, "generic",
       "Waits until the given number of followers have this connection's writes.",
       handler<run_wait>, kQueue},
      {"waitaof", "local replicas milliseconds", kBlocking, "generic",
       "Waits until the leader and followers have synced this connection's writes.",
       handler<run_waitaof>, kQueue},
      {"watch", "key [key ...]", kFast | kMetadataOnly, "transactions",
       "Watches keys, so that the next EXEC aborts if any of them changes.", handler<run_watch>,
       kRun},
  };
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

const LocalCommand* find_local_subcommand(Args args) {
  static constexpr LocalCommand kMemoryStats("memory|stats", "STATS", 0, "server", {},
                                             handler<run_memory_stats>, kQueue);
  const bool matches = args.size() > 1 && equals_ignoring_case(args[0], "memory") &&
                       equals_ignoring_case(args[1], "stats");
  return matches ? &kMemoryStats : nullptr;
}

kv::Reply wrong_arity(BytesView name) {
  return kv::Reply::error(fmt::format("ERR wrong number of arguments for '{}' command", name));
}

kv::Reply forbidden_in_transaction(BytesView name) {
  return kv::Reply::error(fmt::format("ERR '{}' is not allowed inside a transaction", name));
}

kv::Reply unknown_subcommand(BytesView command, BytesView subcommand,
                             std::span<const BytesView> known) {
  constexpr std::size_t kMaxSubcommandBytes = 128;
  return kv::Reply::error(fmt::format("ERR unknown subcommand '{}'. Supported {} subcommands: {}.",
                                      subcommand.substr(0, kMaxSubcommandBytes), command,
                                      fmt::join(known, ", ")));
}

}  // namespace kvcluster::frontend
