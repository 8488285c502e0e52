#include "frontend/request/catch_up.hpp"

#include "kv/commands/acl/user_commands.hpp"

namespace kvcluster::frontend {

bool CatchUp::start() {
  if ((state_ != State::kIdle && !was_skipped()) || !accepts_commands(view_.phase()))
    return pending();
  kv::encode_applied_index(batch_.begin());
  submitter_.submit(Mode::kRead, {.kind = ReplyKind::kCatchUp, .pauses_input = true});
  state_ = State::kPending;
  return true;
}

bool CatchUp::start_optional() {
  if (state_ == State::kIdle && start()) state_ = State::kOptional;
  return pending();
}

bool CatchUp::start_brief() {
  if (state_ == State::kIdle && start_optional()) batch_.mark_last_brief();
  return pending();
}

bool CatchUp::start_if_stale() {
  const NodeView& view = view_;
  const kv::StateMachine* const state = view.state();
  const bool is_current = view.is_leader() && queue_.empty() &&
                          (state == nullptr || state->applied() >= view.status().core.commit_index);
  return !is_current && start_optional();
}

void CatchUp::complete(std::uint64_t id, ReplyQueue::PendingReply waiting, const kv::Reply& reply) {
  const State failure =
      is_optional() && view_.leader() == kNoNode ? State::kSkipped : State::kFailed;
  state_ = std::holds_alternative<std::int64_t>(reply.value) ? State::kSucceeded : failure;
  error_ = failed() ? reply : kv::Reply::nil();
  waiting.is_silent = true;  // the command replies when it runs again
  submitter_.deliver(id, waiting, kv::Reply::nil());
}

}  // namespace kvcluster::frontend
