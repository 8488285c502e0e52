#include "frontend/proxied/framer.hpp"

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "frontend/proxied/stream_state.hpp"

namespace kvcluster::frontend {
namespace {

// A blocked stream gets a new StreamPlace::since this often, at most.
constexpr Duration kRenewalInterval = std::chrono::milliseconds(500);

}  // namespace

Framer::Framer(Parts& parts, const ClientState& client, ReplyQueue& queue, const Blocker& blocker,
               const wire::StreamPlace& place)
    : parts_(parts), client_(client), queue_(queue), blocker_(blocker), place_(place) {
  is_tied_ = place.ends_at_move;
}

Index Framer::applied() const {
  return parts_.view.state() == nullptr ? Index{} : parts_.view.state()->applied();
}

// A command that changes the state at its reply, as WATCH does, also holds back the next command.
void Framer::begin_command() {
  if (is_state_outdated_) capture_state();
}

void Framer::end_command(std::uint64_t start, std::uint64_t end, bool may_have_changed_state) {
  unanswered_.push_back(
      {queue_.next_number(), start, end, applied(), client_.transaction.failed()});
  is_state_outdated_ = may_have_changed_state && !client_.transaction.active();
  if (is_state_outdated_) place_.ends_at_move |= is_tied_to_node(client_, parts_.listeners);
}

void Framer::capture_state() {
  is_state_outdated_ = false;
  std::optional<Bytes> state = encode_stream_state(client_);
  is_tied_ = !state || is_tied_to_node(client_, parts_.listeners);
  place_.ends_at_move |= is_tied_;
  if (!state || state == state_) return;
  state_bytes_ += state->size();
  state_ = unanswered_.back().state = std::move(state);
  if (mutated(Mutant::kStateAheadOfReplies))
    wire::encode({.place = place_, .state = state_}, socket_.tail());
}

void Framer::flush() {
  if (has_ended_) return end(wire::FrameKind::kEnd);
  const std::uint64_t answered = place_.answered;
  std::optional<Bytes> state;
  for (; !unanswered_.empty() && unanswered_.front().next_reply <= queue_.first_unsent();
       unanswered_.pop_front()) {
    if (is_state_outdated_ && unanswered_.size() == 1) capture_state();
    Command& command = unanswered_.front();
    place_.start = command.start;
    place_.answered = command.end;
    place_.has_failed_transaction = command.has_failed_transaction;
    place_.wait.clear();
    if (!command.state) continue;
    state_bytes_ -= command.state->size();
    state = std::move(command.state);
  }
  if (unanswered_.empty()) place_.ends_at_move = is_tied_;

  const bool is_blocked = unanswered_.size() == 1 && blocker_.is_parked();
  const bool is_waiting = is_blocked || awaits_fence_;
  const Index since = unanswered_.empty() || is_blocked ? applied() : unanswered_.front().parsed_at;
  const bool is_renewal_due =
      is_blocked && since > place_.since && parts_.view.now() >= renewed_at_ + kRenewalInterval;
  if (place_.answered == answered && staged_.size() == 0 && is_waiting == was_waiting_ &&
      !is_renewal_due && !is_frame_due_)
    return;
  place_.since = place_.answered < undecided_until_ ? Index{} : since;
  if (is_blocked) {
    const bool fits = blocker_.resolved().size() <= wire::kMaxStreamWaitBytes;
    place_.wait = fits ? blocker_.resolved() : BytesView();
    place_.ends_at_move |= !fits;
    renewed_at_ = parts_.view.now();
  }
  is_frame_due_ = false;
  was_waiting_ = is_waiting;
  send(wire::FrameKind::kOutput, std::move(state));
}

void Framer::send(wire::FrameKind kind, std::optional<Bytes> state) {
  const bool has_output = kind == wire::FrameKind::kOutput;
  wire::encode({kind, has_output ? staged_.size() : 0, place_, was_waiting_,
                std::exchange(errors_, 0), std::move(state), is_login_outdated_},
               socket_.tail());
  if (has_output) staged_.move_to(socket_);
}

void Framer::signal(wire::FrameKind kind) {
  flush();
  if (!has_ended_) send(kind);
}

void Framer::end(wire::FrameKind kind, BytesView reason, std::uint64_t acted_until) {
  was_waiting_ = std::max(acted_until, undecided_until_) <= place_.answered;
  if (!std::exchange(has_ended_, true))
    send(kind, reason.empty() ? std::nullopt : std::optional<Bytes>(reason));
  staged_.consume(staged_.size());
}

std::size_t Framer::memory_bytes() const {
  return staged_.private_bytes() + unanswered_.size() * sizeof(Command) + state_bytes_ +
         (state_ ? state_->size() : 0);
}

}  // namespace kvcluster::frontend
