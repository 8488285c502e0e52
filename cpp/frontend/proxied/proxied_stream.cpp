#include "frontend/proxied/proxied_stream.hpp"

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "frontend/proxied/stream_state.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "kv/state/proxy_epochs.hpp"

namespace kvcluster::frontend {

using wire::FrameKind;

namespace {

constexpr BytesView kRefusedState = "the next node refused its login or state";
constexpr BytesView kRefusedCommand = "the next node refused a command that may have been applied";

}  // namespace

std::optional<wire::StreamOffer> stream_offer(const NodeView& view) {
  if (applied_level(view) < kSixthLevel) return std::nullopt;
  const auto genesis = replica::decode_genesis(view.state()->genesis_payload());
  if (!genesis) return std::nullopt;
  return wire::StreamOffer{replica::to_hex(genesis->cluster_id), view.activity().run_id,
                           view.state()->applied()};
}

ProxiedStream::ProxiedStream(const Context& context, wire::StreamHello hello)
    : context_(context), hello_(std::move(hello)) {
  client_.is_stream = true;
  context_.submitter.set_stream(*this);
  context_.submitter.set_muted(hello_.is_resumed);
  if (hello_.is_resumed) framer_.set_undecided_until(UINT64_MAX);
  const auto offer = stream_offer(view_);
  if (!offer) {
    give_up(FrameKind::kMoveOrEnd);
  } else if (offer->cluster != hello_.cluster) {
    give_up(FrameKind::kEnd, "the node belongs to another cluster");
  }
}

void ProxiedStream::give_up(FrameKind kind, BytesView reason) {
  framer_.end(kind == FrameKind::kEnd && has_said_move_ ? FrameKind::kMoveOrEnd : kind, reason);
  client_.close(CloseReason::kNotResumed);
}

// --- the input ---

void ProxiedStream::consume(std::size_t bytes) {
  if (is_input_) consumed_ += bytes;
  is_input_ = phase_ != Phase::kRestoring;
}

void ProxiedStream::begin_command(std::size_t bytes) {
  has_said_move_ = false;
  if (!is_input_) return;
  end_ = consumed_ + bytes;
  framer_.begin_command();
  context_.submitter.set_muted(is_replayed());
  if (is_first_unanswered() && hello_.place.has_failed_transaction)
    client_.transaction.mark_failed();
  if (!client_.transaction.active()) transaction_begin_ = begin_;
  may_change_state_ = client_.transaction.active() || client_.reply_mode != ReplyMode::kOn;
  understood_kv_errors_ = client_.understands_kv_errors;
}

auto ProxiedStream::admit(Args args) -> Admission {
  const bool is_own = !is_input_ && args[0] == wire::kStreamCommand;
  if (is_own && args.size() > 1) {
    if (!restore_stream_state(args[1], client_)) give_up(FrameKind::kEnd, kRefusedState);
    return Admission::kHandled;
  }
  if (is_own && phase_ == Phase::kRestoring) phase_ = Phase::kRestored;
  if (phase_ == Phase::kRestoring) return Admission::kAdmitted;
  if (phase_ != Phase::kRunning && client_.authenticated && !resume()) return Admission::kWaits;
  if (is_own) return Admission::kHandled;
  if (hello_.place.ends_at_move && phase_ == Phase::kRunning && end_ > doubt_.undecided_until()) {
    client_.close(CloseReason::kNotResumed);
    return Admission::kWaits;
  }
  return Admission::kAdmitted;
}

bool ProxiedStream::may_run(const CommandCall& call, const kv::Command* command) {
  command_ = command;
  args_ = call.args;
  if (command == nullptr) return true;
  may_change_state_ |= command->has(kv::Command::kNodeLocal);
  if (is_node_command(*command, call.args)) acted_until_ = end_;
  if (!is_input_ || is_replayed() || end_ > hello_.sent || client_.transaction.active())
    return true;
  // The reply of such a write is sent unchanged, so its handler need not run.
  if (command->has(kv::Command::kNodeLocal) && doubt_.has_reply(end_)) {
    if (doubt_.may_take_reply(end_)) call.send(doubt_.take_reply().reply);
    return false;
  }
  if (!is_node_command(*command, call.args)) return true;
  framer_.count_error();
  call.send_error(
      "UNCERTAIN the node failed during this command, and may have run it. Check its effect before "
      "you repeat it.");
  return false;
}

// A command that was refused here would be reported as not applied, whatever earlier nodes did.
void ProxiedStream::end_command(bool has_failed) {
  const bool was_refused =
      has_failed && (command_ == nullptr || !is_node_command(*command_, args_));
  command_ = nullptr;
  if (client_.is_closing() && is_outage(*client_.close_reason())) return;
  if (!is_input_) return has_failed ? give_up(FrameKind::kEnd, kRefusedState) : void();
  begin_ = end_;
  if (is_replayed())
    return client_.transaction.active() ? void() : give_up(FrameKind::kEnd, kRefusedState);
  if (doubt_.has_reply(end_)) return give_up(FrameKind::kEnd, kRefusedCommand);
  if (was_refused && end_ <= hello_.sent && !doubt_.is_decidable())
    return give_up(phase_ == Phase::kRunning ? FrameKind::kUndecided : FrameKind::kEnd,
                   kRefusedCommand);
  if (may_change_state_ && framer_.is_login_outdated()) login_rules_ = 0;
  framer_.end_command(
      client_.transaction.active() ? transaction_begin_ : end_, end_,
      may_change_state_ || has_failed || understood_kv_errors_ != client_.understands_kv_errors);
}

// --- resuming ---

std::uint64_t ProxiedStream::stored_epoch() const {
  const kv::StateMachine* const state = view_.state();
  return state == nullptr ? 0 : kv::proxy_epoch(state->keyspace().named(), hello_.proxy);
}

void ProxiedStream::commit_own_write() {
  batch_.commit(kUnawaitedRequestId, client_.id, Mode::kWrite, Index{}, /*has_short_reply=*/true);
}

// A read completes only after this node has applied the earlier writes of its connection.
void ProxiedStream::await_own_writes() {
  const std::uint64_t id = context_.submitter.reserve({.is_silent = true, .pauses_input = true});
  kv::encode_applied_index(batch_.begin());
  batch_.commit(id, client_.id, Mode::kRead);
  framer_.set_awaits_fence(true);
}

bool ProxiedStream::resume() {
  if (view_.state() == nullptr || !accepts_commands(view_.phase())) {
    give_up(FrameKind::kMoveOrEnd);
    return false;
  }
  bool is_fenced = stored_epoch() == hello_.epoch;
  if (mutated(Mutant::kResumeBeforeFence)) is_fenced = true;
  // A stream always waits once, so that its proxy learns when the commands begin to run.
  if (phase_ == Phase::kRestored) {
    phase_ = Phase::kFencing;
    if (!is_fenced) {
      kv::encode_proxy_fence(hello_.proxy, hello_.epoch, batch_.begin());
      commit_own_write();
    }
    await_own_writes();
    return false;
  }
  bool has_hung_up = context_.pops.has_hung_up();
  if (mutated(Mutant::kHungUpStreamResumed)) has_hung_up = false;
  std::vector<Index> pops = is_fenced ? doubt_.load() : std::vector<Index>();
  if (mutated(Mutant::kResumedPopUnconfirmed)) pops.clear();
  if (!is_fenced || has_hung_up || (phase_ == Phase::kConfirming && !pops.empty())) {
    give_up(FrameKind::kMoveOrEnd);
    return false;
  }
  if (pops.empty()) {
    phase_ = Phase::kRunning;
    framer_.set_undecided_until(doubt_.undecided_until());
    framer_.renew();
    return true;
  }
  // If the old owner returns a pop first, its saved reply is gone, and the command runs again.
  phase_ = Phase::kConfirming;
  for (const Index index : pops) {
    const kv::SettledPop pop{index};
    kv::encode_settlement(view_.state()->keyspace().pending_pops().owner_of(index), {&pop, 1},
                          batch_.begin());
    commit_own_write();
  }
  await_own_writes();
  return false;
}

// --- requests ---

bool ProxiedStream::may_block(bool is_write) const {
  if (end_ <= doubt_.undecided_until() && (doubt_.is_decidable() || is_write)) return false;
  return doubt_.fate(end_, is_write) == Fate::kRuns;
}

std::int64_t ProxiedStream::remaining_ms(std::int64_t timeout_ms) const {
  if (timeout_ms == 0 || !is_first_unanswered()) return timeout_ms;
  return std::max<std::int64_t>(1, timeout_ms - static_cast<std::int64_t>(hello_.waited_ms));
}

BytesView ProxiedStream::resolved() const {
  return is_first_unanswered() ? BytesView(hello_.place.wait) : BytesView();
}

bool ProxiedStream::prepare(std::uint64_t id, Mode mode) {
  const ReplyQueue::PendingReply& waiting = *context_.queue.find(id, kReplyNumberMask);
  const bool is_write = mode == Mode::kWrite;
  const bool reads_data = command_ != nullptr && waiting.kind != ReplyKind::kCatchUp &&
                          (!command_->has(kv::Command::kNodeLocal) || command_->name == "exec" ||
                           command_->name == "watch");
  const bool is_in_doubt = is_input_ && end_ <= hello_.sent && (is_write || reads_data) &&
                           waiting.kind != ReplyKind::kBlocking;
  Fate fate = is_in_doubt ? doubt_.fate(end_, is_write) : Fate::kRuns;
  // Only a client that has logged in may write, and no state includes a write.
  if (is_write && (phase_ != Phase::kRunning || !is_input_ || is_replayed()))
    fate = Fate::kUndecided;
  if (fate == Fate::kRuns) {
    if (is_in_doubt && !is_write) doubt_.on_read(id, *command_, args_);
    if (!is_write) return true;
    if (waiting.kind == ReplyKind::kBlocking) {
      attempt_ = id;
    } else {
      acted_until_ = end_;
    }
    tag_.clear();
    kv::encode(kv::StreamTag{hello_.proxy, hello_.epoch, hello_.stream, end_,
                             waiting.kind == ReplyKind::kBlocking,
                             client_.user == kv::kDefaultUser ? BytesView() : client_.user},
               tag_);
    batch_.prepend(tag_);
    return true;
  }
  batch_.cancel();
  kv::encode_applied_index(batch_.begin());
  batch_.commit(id, client_.id, Mode::kLocalRead);
  if (fate == Fate::kUndecided) {
    give_up(FrameKind::kUndecided);
  } else if (doubt_.has_reply(end_) && !doubt_.may_take_reply(end_)) {
    give_up(FrameKind::kEnd, kRefusedCommand);
  } else {
    doubt_.replace(id, end_);
  }
  return false;
}

// If this fence fails, the write is refused, and the stream moves.
void ProxiedStream::on_write() {
  if (std::exchange(has_checked_epoch_, true) || stored_epoch() >= hello_.epoch) return;
  kv::encode_proxy_fence(hello_.proxy, hello_.epoch, batch_.begin());
  commit_own_write();
  batch_.swap_last_two();
}

// --- the output ---

void ProxiedStream::on_completion(replica::Completion& completion) {
  framer_.set_awaits_fence(false);
  if (attempt_ == completion.id) {
    attempt_.reset();
    const bool found_nothing = completion.outcome == replica::Completion::Outcome::kReplied &&
                               std::holds_alternative<kv::Nil>(completion.reply.value);
    if (!found_nothing) acted_until_ = end_;
  }
  if (doubt_.on_completion(completion)) framer_.count_error();
}

// A command of this node alone, such as KV.TRANSFER, could not be repeated after a move.
void ProxiedStream::on_outage() {
  if (command_ != nullptr && is_node_command(*command_, args_)) return;
  has_said_move_ = true;
  framer_.signal(FrameKind::kMove);
}

// The stream stays logged in, as in Redis, but a move would repeat its login.
void ProxiedStream::check_login() {
  const AccessControl& access = context_.parts.access;
  if (std::exchange(login_rules_, access.login_rules()) == access.login_rules()) return;
  const bool is_valid = client_.password ? access.check_password(client_.user, *client_.password)
                                         : access.allows_anonymous();
  framer_.set_login_outdated(client_.authenticated && !is_valid);
}

void ProxiedStream::flush() {
  check_login();
  // A subscriber must learn of the move, even if it sends nothing more.
  if (hello_.place.ends_at_move && phase_ == Phase::kRunning && doubt_.undecided_until() <= begin_)
    client_.close(CloseReason::kNotResumed);
  framer_.flush();
}

void ProxiedStream::end(CloseReason reason) {
  // The input that this node has not parsed may include a command that an earlier node has run.
  if (begin_ < hello_.sent) acted_until_ = std::max(acted_until_, hello_.sent);
  BytesView text = reason == CloseReason::kNotResumed ? wire::kTiedToNode : describe(reason);
  if (reason == CloseReason::kQuit || reason == CloseReason::kHangUp) text = {};
  framer_.end(is_outage(reason) ? FrameKind::kMoveOrEnd : FrameKind::kEnd, text,
              std::max(acted_until_, attempt_ ? end_ : 0));
}

std::size_t ProxiedStream::memory_bytes() const {
  return sizeof(*this) + framer_.memory_bytes() + doubt_.memory_bytes();
}

}  // namespace kvcluster::frontend
