// SAVE, BGSAVE and LASTSAVE. A save is a checkpoint of this node's state.
#include "frontend/commands/handlers.hpp"
#include "frontend/reply/client_errors.hpp"

namespace kvcluster::frontend {
namespace {

// Returns false if an error was sent or the command waits for CatchUp. The checkpoint should
// include all acknowledged writes, but a node that cannot reach the leader saves the state that it
// has.
bool is_ready_to_save(const CommandCall& call) {
  if (const auto error = not_serving_error(call.view)) {
    call.replies.send_error(*error);
    return false;
  }
  if (call.view.activity().saves.pending >= node::Saves::kMaxPending) {
    call.replies.send_error("ERR Background save already in progress");
    return false;
  }
  return !call.catch_up.start_if_stale();
}

}  // namespace

void run_save(const CommandCall& call) {
  if (!is_ready_to_save(call)) return;
  call.view.save(call.replies.defer({.pauses_input = true}));
}

void run_bgsave(const CommandCall& call) {
  if (call.args.size() > 2 ||
      (call.args.size() == 2 && !equals_ignoring_case(call.args[1], "schedule"))) {
    return call.replies.send_error("ERR syntax error");
  }
  if (!is_ready_to_save(call)) return;
  call.view.save(std::nullopt);
  call.replies.send(kv::Reply::simple("Background saving started"));
}

kv::Reply run_lastsave(const CommandCall& call) {
  const WallMillis saved_at = call.view.activity().saves.completed_at;
  return kv::Reply::integer(static_cast<std::int64_t>(saved_at / 1000));
}

}  // namespace kvcluster::frontend
