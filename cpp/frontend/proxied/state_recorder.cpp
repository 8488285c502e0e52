#include "frontend/proxied/state_recorder.hpp"

#include <utility>

#include "base/mutant.hpp"
#include "frontend/proxied/stream_state.hpp"

namespace kvcluster::frontend {

Index StateRecorder::applied() const {
  const kv::StateMachine* const state = context_.parts.view.state();
  return state == nullptr ? Index{} : state->applied();
}

// A command that changes the state at its reply, as WATCH does, also holds back the next command.
void StateRecorder::begin_command() {
  if (is_state_outdated_) capture_state();
  if (!client_.transaction.active()) transaction_begin_ = span_.begin();
  ends_a_mode_ = client_.transaction.active() || client_.reply_mode != ReplyMode::kOn;
  understood_kv_errors_ = client_.understands_kv_errors;
}

void StateRecorder::end_command(CommandKind kind, bool has_failed) {
  const bool is_open = client_.transaction.active();
  unanswered_.push_back({context_.queue.next_number(), is_open ? transaction_begin_ : span_.end(),
                         span_.end(), applied(), client_.transaction.failed()});
  const bool is_local = ends_a_mode_ || kind > CommandKind::kData;
  if (is_local && header_.is_login_outdated) login_rules_ = 0;
  is_state_outdated_ = !is_open && (is_local || has_failed ||
                                    understood_kv_errors_ != client_.understands_kv_errors);
  if (is_state_outdated_)
    header_.place.ends_at_move |= is_tied_to_node(client_, context_.parts.listeners);
}

void StateRecorder::capture_state() {
  is_state_outdated_ = false;
  std::optional<Bytes> state = encode_stream_state(client_);
  is_tied_ = !state || is_tied_to_node(client_, context_.parts.listeners);
  header_.place.ends_at_move |= is_tied_;
  if (!state || state == state_) return;
  state_bytes_ += state->size();
  state_ = unanswered_.back().state = std::move(state);
  if (mutated(Mutant::kStateAheadOfReplies)) header_.state = state_;
}

// The stream stays logged in, as in Redis, but a move would repeat its login.
void StateRecorder::check_login() {
  const AccessControl& access = context_.parts.access;
  if (std::exchange(login_rules_, access.login_rules()) == access.login_rules()) return;
  const bool is_valid = client_.password ? access.check_password(client_.user, *client_.password)
                                         : access.allows_anonymous();
  header_.is_login_outdated = client_.authenticated && !is_valid;
}

void StateRecorder::update_header() {
  check_login();
  wire::StreamPlace& place = header_.place;
  for (; !unanswered_.empty() && unanswered_.front().next_reply <= context_.queue.first_unsent();
       unanswered_.pop_front()) {
    if (is_state_outdated_ && unanswered_.size() == 1) capture_state();
    Command& command = unanswered_.front();
    place.start = command.start;
    place.answered = command.end;
    place.has_failed_transaction = command.has_failed_transaction;
    place.wait.clear();
    if (!command.state) continue;
    state_bytes_ -= command.state->size();
    header_.state = std::move(command.state);
  }
  if (unanswered_.empty()) place.ends_at_move = is_tied_;
  if (!is_blocked()) return;
  const BytesView wait = context_.blocker.resolved();
  const bool fits = wait.size() <= wire::kMaxStreamWaitBytes;
  place.wait = fits ? wait : BytesView();
  place.ends_at_move |= !fits;
}

std::size_t StateRecorder::memory_bytes() const {
  return unanswered_.size() * sizeof(Command) + state_bytes_ + (state_ ? state_->size() : 0);
}

}  // namespace kvcluster::frontend
