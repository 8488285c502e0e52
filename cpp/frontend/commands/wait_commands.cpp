// Parses WAIT and WAITAOF. BlockedWait does the waiting.
#include <cstdint>

#include "base/integer.hpp"
#include "frontend/commands/local_commands.hpp"
#include "frontend/request/routing.hpp"

namespace kvcluster::frontend {
namespace {

// The timeout is the last argument of both commands.
HandlerResult wait_for_copies(const CommandCall& call, ReplicaWait wait) {
  const NodeView& view = call.view;
  const auto timeout_ms = parse_integer(call.args.back());
  if (!timeout_ms) return kv::Reply::error("ERR timeout is not an integer or out of range");
  if (*timeout_ms < 0) return kv::Reply::error("ERR timeout is negative");
  if (*timeout_ms > INT64_MAX - static_cast<std::int64_t>(view.wall())) {
    return kv::Reply::error("ERR timeout is out of range");
  }
  if (const auto error = leader_error(call.view)) return kv::Reply::error(*error);
  if (call.client.transaction.active()) {  // a transaction never blocks
    return wait.reply(Copies::of(call.client.last_write, view.durable_indices()));
  }
  const StreamHooks* const stream = call.submitter.stream();
  wait.timeout_ms = stream == nullptr ? *timeout_ms : stream->remaining_ms(*timeout_ms);
  return wait;
}

HandlerResult run_wait(const CommandCall& call) {
  const auto replicas = parse_integer(call.args[1]);
  if (!replicas) return kv::Reply::error("ERR value is not an integer or out of range");
  return wait_for_copies(call, {.required = {.followers = *replicas}});
}

HandlerResult run_waitaof(const CommandCall& call) {
  const auto local = parse_integer(call.args[1]);
  if (!local) return kv::Reply::error("ERR value is not an integer or out of range");
  if (*local != 0 && *local != 1) {
    return kv::Reply::error("ERR value is out of range, value must between 0 and 1");
  }
  const auto replicas = parse_integer(call.args[2]);
  if (!replicas || *replicas < 0) {
    return kv::Reply::error("ERR value is out of range, must be positive");
  }
  return wait_for_copies(call, {.required = {*local, *replicas}, .reports_leader = true});
}

}  // namespace

constexpr LocalFamily kWaitCommands = {
    {"wait", "replicas milliseconds", kBlocking | kNoLoading, "generic",
     "Waits until the given number of followers have this connection's writes.", handler<run_wait>,
     kQueue},
    {"waitaof", "local replicas milliseconds", kBlocking | kNoLoading, "generic",
     "Waits until the leader and followers have synced this connection's writes.",
     handler<run_waitaof>, kQueue},
};

}  // namespace kvcluster::frontend
