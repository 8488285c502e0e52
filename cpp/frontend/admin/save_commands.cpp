// SAVE, BGSAVE, LASTSAVE, SHUTDOWN, and the commands of `redis-cli --rdb`. A save is a checkpoint
// of this node's state, followed by a dump if the node has a dump file.
#include <algorithm>

#include "frontend/admin/admin_commands.hpp"
#include "frontend/reply/client_errors.hpp"

namespace kvcluster::frontend {
namespace {

constexpr const char* kNoReplicasError =
    "ERR kvcluster does not serve Redis replicas. To add a node, start it with --join. To copy the "
    "data once, use redis-cli --rdb (version 6.2 or later) or `kvcluster export`";

// Returns true if this node has applied all writes that were acknowledged before the command.
// Otherwise an error was sent, or the command waits for CatchUp. Requires: the node is serving.
bool has_acknowledged_writes(const CommandCall& call) {
  if (call.catch_up.start()) return false;
  if (call.catch_up.failed()) call.send(call.catch_up.error());
  return !call.catch_up.failed();
}

// Returns false if an error was sent or the command waits for CatchUp. A node that cannot reach the
// leader can write a checkpoint, but no dump, because its clients would take that for current.
bool is_ready_to_save(const CommandCall& call) {
  if (const auto error = not_serving_error(call.view)) {
    call.send_error(*error);
    return false;
  }
  if (call.view.activity().saves.pending >= node::Saves::kMaxPending) {
    call.send_error("ERR Background save already in progress");
    return false;
  }
  return call.options.dump_file.empty() ? !call.catch_up.start_if_stale()
                                        : has_acknowledged_writes(call);
}

// As in Redis, the node keeps running if the dump fails.
void dump_and_stop(const CommandCall& call) {
  // A retryable error would close the connection, which clients take for success.
  if (const auto error = not_serving_error(call.view))
    return call.send_error("ERR Errors trying to SHUTDOWN: " + *error);
  if (!is_ready_to_save(call)) return;
  const std::uint64_t id = call.submitter.defer({.pauses_input = true});
  call.submitter.transform(
      id, [id, &client = call.client, &view = call.view, &queue = call.queue](kv::Reply reply) {
        if (reply.is_error()) return reply;
        queue.discard_from(id, kReplyNumberMask);
        client.close(CloseReason::kNodeStopping);
        view.request_stop();
        return reply;
      });
  call.view.save(id);
}

void run_save(const CommandCall& call) {
  if (!is_ready_to_save(call)) return;
  call.view.save(call.submitter.defer({.pauses_input = true}));
}

void run_bgsave(const CommandCall& call) {
  if (call.args.size() > 2 ||
      (call.args.size() == 2 && !equals_ignoring_case(call.args[1], "schedule"))) {
    return call.send_error("ERR syntax error");
  }
  if (!is_ready_to_save(call)) return;
  call.view.save(std::nullopt);
  call.send(kv::Reply::simple("Background saving started"));
}

// The options affect only the dump, because every acknowledged write is already durable.
void run_shutdown(const CommandCall& call) {
  const Args options = call.args.subspan(1);
  const auto count = [options](BytesView option) {
    return std::ranges::count_if(
        options, [option](BytesView word) { return equals_ignoring_case(word, option); });
  };
  if (options.size() == 1 && count("abort") == 1)
    return call.send_error("ERR No shutdown in progress.");
  if (count("save") + count("nosave") + count("now") + count("force") != std::ssize(options) ||
      (count("save") > 0 && count("nosave") > 0)) {
    return call.send_error("ERR syntax error");
  }
  // Behind a shared address, a client cannot know which member it would stop.
  if (call.view.status().members.size() > 1 || call.view.is_joining()) {
    return call.send_error(
        "ERR SHUTDOWN works only on a single node. Stop a member of a cluster with SIGTERM");
  }
  if (count("save") > 0 && !call.options.dump_file.empty()) return dump_and_stop(call);
  if (call.options.needs_final_dump()) {
    if (count("nosave") > 0) {
      settings::NodeOptions changed = call.options;
      changed.dump_at_stop = false;
      call.view.change_options(changed);
    } else if (count("force") == 0 && !not_serving_error(call.view)) {
      return dump_and_stop(call);  // scripts copy the file as soon as the connection closes
    }
  }
  call.client.close(CloseReason::kNodeStopping);  // as in Redis, success has no reply
  call.view.request_stop();
}

kv::Reply run_lastsave(const CommandCall& call) {
  const WallMillis saved_at = call.view.activity().saves.completed_at;
  return kv::Reply::integer(static_cast<std::int64_t>(saved_at / 1000));
}

kv::Reply run_replconf(const CommandCall& call) {
  if (call.args.size() % 2 == 0) return kv::Reply::error("ERR syntax error");
  for (std::size_t i = 1; i < call.args.size(); i += 2) {
    const BytesView option = call.args[i];
    const BytesView value = call.args[i + 1];
    if (equals_ignoring_case(option, "capa")) {
      call.client.rdb.accepts_delimiter |= equals_ignoring_case(value, "eof");
    } else if (equals_ignoring_case(option, "rdb-only")) {
      call.client.rdb.is_rdb_only = value == "1";
    } else if (equals_ignoring_case(option, "rdb-filter-only")) {
      return kv::Reply::error("ERR RDB filters are not supported. Use FUNCTION DUMP");
    } else {
      return kv::Reply::error(kNoReplicasError);
    }
  }
  return kv::Reply::ok();
}

kv::Reply run_psync(const CommandCall& /*call*/) { return kv::Reply::error(kNoReplicasError); }

void run_sync(const CommandCall& call, Listeners& listeners) {
  RdbRequest& request = call.client.rdb;
  if (!request.is_rdb_only || !request.accepts_delimiter) return call.send_error(kNoReplicasError);
  if (const auto error = not_serving_error(call.view)) return call.send_error(*error);
  if (!has_acknowledged_writes(call)) return;
  // Other replies and messages would end up inside the file.
  if (!call.queue.empty() || listeners.contains(call.client))
    return call.send_error("ERR SYNC and PSYNC are invalid with pending output");
  request.reply_id = call.submitter.defer({.pauses_input = true});
  request.source = call.view.begin_export();
}

}  // namespace

constexpr LocalFamily kSaveCommands = {
    {"bgsave", "[SCHEDULE]", kAdmin | kNoLoading, "server", "Like SAVE, but does not wait.",
     handler<run_bgsave>},
    {"lastsave", "", kFast | kAdmin, "server",
     "Returns the Unix time of this node's dump file, or else of its last checkpoint.",
     handler<run_lastsave>, kQueue},
    {"psync", "replicationid offset", kAdmin | kVariadic | kNoLoading, "server",
     "Returns an error, because Redis cannot be a replica of a node.", handler<run_psync>},
    {"replconf", "[option value [option value ...]]", kAdmin, "server",
     "Prepares the connection for SYNC.", handler<run_replconf>},
    {"save", "", kAdmin | kNoLoading, "server",
     "Writes a checkpoint, and this node's dump file if it has one.", handler<run_save>},
    {"shutdown", "[NOSAVE|SAVE] [NOW] [FORCE] [ABORT]", kAdmin, "server",
     "Stops this node if it is the only member. No option discards data.", handler<run_shutdown>},
    {"sync", "", kAdmin | kNoLoading, "server",
     "Sends all data as an RDB file for redis-cli, and closes the connection.", handler<run_sync>},
};

}  // namespace kvcluster::frontend
