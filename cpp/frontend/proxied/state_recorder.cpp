#include "frontend/proxied/state_recorder.hpp"

#include <utility>

#include "base/mutant.hpp"
#include "frontend/proxied/stream_state.hpp"

namespace kvcluster::frontend {

Index StateRecorder::applied() const {
  const kv::StateMachine* const state = context_.parts.view.state();
  return state == nullptr ? Index{} : state->applied();
}

Index StateRecorder::delivered() const {
  const Index cursor = client_.subscribed.sent_through;
  return cursor == ClientSubscriptions::kLive ? context_.parts.listeners.history.through() : cursor;
}

void StateRecorder::record(const auto& modify) {
  std::unique_ptr<Change>& change = unanswered_.back().change;
  change_bytes_ -= change ? change->bytes() : 0;
  if (!change) change = std::make_unique<Change>();
  modify(*change);
  change_bytes_ += change->bytes();
}

// A command that changes the state at its reply, as WATCH does, also holds back the next command.
void StateRecorder::begin_command() {
  if (is_state_outdated_) capture_state();
  if (!client_.transaction.active()) transaction_begin_ = span_.begin();
  ends_a_mode_ = client_.transaction.active() || client_.reply_mode != ReplyMode::kOn;
  understood_kv_errors_ = client_.understands_kv_errors;
  as_target_ = invalidation_as_target(client_);
}

void StateRecorder::end_command(CommandKind kind, Args args, bool has_failed) {
  const bool is_open = client_.transaction.active();
  unanswered_.push_back({context_.queue.next_number(), is_open ? transaction_begin_ : span_.end(),
                         span_.end(), applied(), client_.transaction.failed(), as_target_});
  const bool is_local = ends_a_mode_ || kind > CommandKind::kData;
  if (is_local && header_.is_login_outdated) login_rules_ = 0;
  is_state_outdated_ = !is_open && (is_local || has_failed ||
                                    understood_kv_errors_ != client_.understands_kv_errors);
  if (!is_state_outdated_) return;
  Listeners& listeners = context_.parts.listeners;
  header_.place.ends_at_move |= is_tied_to_node(client_, listeners);
  may_listen_ |= is_listening(client_, listeners);
  if (kind != CommandKind::kSubscription || has_failed || !may_listen_) return;
  context_.queue.hold_cursor(delivered());
  if (client_.stream.moves_listeners)
    record([&](Change& change) { change.journal = journal_.append(args, client_.subscribed); });
}

void StateRecorder::capture_state() {
  is_state_outdated_ = false;
  Listeners& listeners = context_.parts.listeners;
  std::optional<Bytes> state = encode_stream_state(client_, context_.parts);
  is_tied_ = was_tied_ || !state || is_tied_to_node(client_, listeners);
  header_.place.ends_at_move |= is_tied_;
  if (may_listen_)
    record([&](Change& change) { change.invalidation = invalidation_of(client_, listeners); });
  if (!state || state == state_) return;
  record([&](Change& change) { state_ = change.state = std::move(state); });
  if (mutated(Mutant::kStateAheadOfReplies)) header_.state = state_;
}

// Such a change is recorded like a command without input. A revoked permission requires a new
// journal, because the old one may subscribe to a channel that the client has left since.
void StateRecorder::capture_surroundings() {
  const StreamTraits& stream = client_.stream;
  if (!may_listen_ && stream.redirectors == StreamTraits::Redirectors::kNone) return;
  const auto surroundings =
      std::tie(client_.permissions, stream.redirectors, stream.moves_listeners);
  if (surroundings == surroundings_ || !is_between_commands()) return;
  surroundings_ = surroundings;
  unanswered_.push_back({0, header_.place.start, header_.place.answered, applied()});
  may_listen_ = is_state_outdated_ = true;
  if (stream.moves_listeners)
    record([&](Change& change) { change.journal = journal_.rewrite(client_.subscribed); });
}

bool StateRecorder::is_between_commands() const {
  return unanswered_.empty() && span_.origin() != Origin::kState &&
         span_.end() == header_.place.answered && header_.place.start == header_.place.answered;
}

// The stream stays logged in, as in Redis, but a move would repeat its login.
void StateRecorder::check_login() {
  const AccessControl& access = context_.parts.access;
  if (std::exchange(login_rules_, access.login_rules()) == access.login_rules()) return;
  const bool is_valid = client_.password ? access.check_password(client_.user, *client_.password)
                                         : access.allows_anonymous();
  header_.is_login_outdated = client_.authenticated && !is_valid;
}

void StateRecorder::answer(Command& command) {
  wire::StreamPlace& place = header_.place;
  place.start = command.start;
  place.answered = command.end;
  place.has_failed_transaction = command.has_failed_transaction;
  place.wait.clear();
  if (!command.change) return;
  Change& change = *command.change;
  change_bytes_ -= change.bytes();
  if (change.state) header_.state = std::move(change.state);
  if (change.journal.replaces) header_.journal.clear();
  header_.replaces_journal |= change.journal.replaces;
  header_.journal += change.journal.commands;
  if (!change.invalidation || !client_.stream.moves_listeners) return;
  if (!place.listening) place.listening.emplace();
  place.listening->invalidation = *change.invalidation;
}

// A cache may be filled as soon as its target has been named. The proxy must therefore learn of it
// at once, even if the target is resuming or waits for a reply.
void StateRecorder::report_redirect_target() {
  if (client_.stream.redirectors == StreamTraits::Redirectors::kNone) return;
  wire::StreamPlace& place = header_.place;
  place.ends_at_move |= is_tied_to_node(client_, context_.parts.listeners);
  if (!client_.stream.moves_listeners) return;
  may_listen_ = true;
  if (!place.listening) place.listening.emplace();
  place.listening->invalidation =
      unanswered_.empty() ? invalidation_as_target(client_) : unanswered_.front().as_target;
}

// Until the input begins, the header keeps what the previous node has reported.
void StateRecorder::update_listening() {
  if (span_.origin() == Origin::kState) return;
  std::optional<wire::Listening>& listening = header_.place.listening;
  const Index cursor = context_.queue.cursor(delivered());
  if (unanswered_.empty()) may_listen_ = is_listening(client_, context_.parts.listeners);
  if (!may_listen_) listening.reset();
  if (!listening) return;
  listening->cursor = cursor;
  listening->watches = encode_watches(client_, context_.parts.listeners.watches);
  if (listening->watches.size() <= wire::kMaxStreamWatchesBytes) return;
  listening->watches.clear();
  header_.place.ends_at_move = true;
}

void StateRecorder::update_header(bool has_restored_state) {
  check_login();
  wire::StreamPlace& place = header_.place;
  const auto answer_sent_commands = [this] {
    for (; !unanswered_.empty() && unanswered_.front().next_reply <= context_.queue.first_unsent();
         unanswered_.pop_front()) {
      if (is_state_outdated_ && unanswered_.size() == 1) capture_state();
      answer(unanswered_.front());
    }
  };
  answer_sent_commands();
  capture_surroundings();  // a busy stream is between commands only now
  answer_sent_commands();
  if (unanswered_.empty()) place.ends_at_move = is_tied_;
  if (has_restored_state) report_redirect_target();
  if (may_listen_) update_listening();
  if (!is_blocked()) return;
  const BytesView wait = context_.blocker.resolved();
  const bool fits = wait.size() <= wire::kMaxStreamWaitBytes;
  place.wait = fits ? wait : BytesView();
  place.ends_at_move |= !fits;
}

std::size_t StateRecorder::memory_bytes() const {
  return unanswered_.size() * sizeof(Command) + change_bytes_ + (state_ ? state_->size() : 0);
}

}  // namespace kvcluster::frontend
