#include "frontend/proxied/resumption.hpp"

#include <utility>
#include <vector>

#include "base/mutant.hpp"
#include "frontend/proxied/journal.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "kv/state/proxy_epochs.hpp"

namespace kvcluster::frontend {

using wire::FrameKind;

namespace {

constexpr BytesView kRefusedState = "the next node refused its login or state";
constexpr BytesView kRefusedCommand = "the next node refused a command that may have been applied";

// Adds the open request of the batch as a write without a reply.
void commit_own_write(const StreamContext& context) {
  context.parts.batch.commit(kUnawaitedRequestId, context.client.id, Mode::kWrite, Index{},
                             /*has_short_reply=*/true);
}

}  // namespace

std::uint64_t applied_epoch(const NodeView& view, BytesView proxy) {
  return view.state() == nullptr ? 0 : kv::proxy_epoch(view.state()->keyspace().named(), proxy);
}

void submit_fence(const StreamContext& context, const wire::StreamHello& hello) {
  kv::encode_proxy_fence(hello.proxy, hello.epoch, context.parts.batch.begin());
  commit_own_write(context);
}

// --- the state and the fence ---

Admission Resumption::admit(Args args) {
  const bool is_own = span_.origin() == Origin::kState && args[0] == wire::kStreamCommand;
  if (is_own && args.size() > 1) {
    auto classes = restore_stream_state(args[1], client_, context_.parts.listeners.watches);
    if (!classes) framer_.give_up(FrameKind::kEnd, kRefusedState);
    event_classes_ = std::move(classes).value_or("");
    return Admission::kHandled;
  }
  if (is_own && phase_ == Phase::kRestoring) phase_ = Phase::kRestored;
  if (phase_ == Phase::kRestoring) return Admission::kAdmitted;
  if (phase_ != Phase::kRunning && client_.authenticated && !advance()) return Admission::kWaits;
  if (is_own && hello_.place.listening && !client_.authenticated)
    framer_.give_up(FrameKind::kEnd, kRefusedState);
  if (is_own) return Admission::kHandled;
  close_if_tied(span_.end() - 1);
  return client_.is_closing() ? Admission::kWaits : Admission::kAdmitted;
}

void Resumption::close_if_tied(std::uint64_t position) {
  if (hello_.place.ends_at_move && phase_ == Phase::kRunning &&
      position >= doubt_.undecided_until())
    client_.close(CloseReason::kNotResumed);
}

// A read completes only after this node has applied the earlier writes of its connection.
void Resumption::await_own_writes() {
  const std::uint64_t id = context_.submitter.reserve({.is_silent = true, .pauses_input = true});
  kv::encode_applied_index(batch_.begin());
  batch_.commit(id, client_.id, Mode::kRead);
  is_waiting_ = true;
}

bool Resumption::advance() {
  if (view_.state() == nullptr || !accepts_commands(view_.phase())) {
    framer_.give_up(FrameKind::kMoveOrEnd);
    return false;
  }
  bool is_fenced = applied_epoch(view_, hello_.proxy) == hello_.epoch;
  if (mutated(Mutant::kResumeBeforeFence)) is_fenced = true;
  // A stream always waits once, so that its proxy learns when the commands begin to run.
  if (phase_ == Phase::kRestored) {
    phase_ = Phase::kFencing;
    if (!is_fenced) submit_fence(context_, hello_);
    await_own_writes();
    return false;
  }
  bool has_hung_up = context_.pops.has_hung_up();
  if (mutated(Mutant::kHungUpStreamResumed)) has_hung_up = false;
  std::vector<Index> pops = is_fenced ? doubt_.load() : std::vector<Index>();
  if (mutated(Mutant::kResumedPopUnconfirmed)) pops.clear();
  if (!is_fenced || has_hung_up || (phase_ == Phase::kConfirming && !pops.empty())) {
    framer_.give_up(FrameKind::kMoveOrEnd);
    return false;
  }
  if (pops.empty()) {
    if (!listeners_.start(event_classes_)) return false;
    phase_ = Phase::kRunning;
    undecided_until_ = doubt_.undecided_until();
    if (hello_.place.answered >= undecided_until_) listeners_.finish();
    framer_.renew();
    return true;
  }
  // If the old owner returns a pop first, its saved reply is gone, and the command runs again.
  phase_ = Phase::kConfirming;
  for (const Index index : pops) {
    const kv::SettledPop pop{index};
    kv::encode_settlement(view_.state()->keyspace().pending_pops().owner_of(index), {&pop, 1},
                          batch_.begin());
    commit_own_write(context_);
  }
  await_own_writes();
  return false;
}

// --- the commands in doubt ---

void Resumption::order_subscription() {
  if (phase_ != Phase::kRunning) return;
  if (doubt_.fate(span_.end(), /*is_write=*/false) == InputInDoubt::Fate::kUndecided)
    return framer_.give_up(FrameKind::kUndecided);
  next_write() ? listeners_.advance_to(*next_write()) : listeners_.finish();
}

bool Resumption::may_run(const CommandCall& call, const kv::Command* command, CommandKind kind) {
  if (span_.origin() == Origin::kState && kind == CommandKind::kSubscription) {
    if (command->name != "reset")
      Journal::replay(command->name, call.args, client_, context_.parts.listeners.subscriptions);
    // CLIENT REPLY SKIP is meant for the client's next command.
    if (client_.reply_mode == ReplyMode::kSkipThis) client_.reply_mode = ReplyMode::kSkipNext;
    return false;
  }
  if (span_.origin() != Origin::kInDoubt || kind <= CommandKind::kData ||
      client_.transaction.active())
    return true;
  // The reply of such a write is sent unchanged, so its handler need not run.
  if (doubt_.has_reply(span_.end())) {
    if (doubt_.may_take_reply(span_.end())) call.send(doubt_.take_reply().reply);
    return false;
  }
  if (kind != CommandKind::kNode) return true;
  ++framer_.header().errors;
  call.send_error(
      "UNCERTAIN the node failed during this command, and may have run it. Check its effect before "
      "you repeat it.");
  return false;
}

bool Resumption::may_block(bool is_write) const {
  if (span_.end() <= doubt_.undecided_until() && (doubt_.is_decidable() || is_write)) return false;
  return doubt_.fate(span_.end(), is_write) == InputInDoubt::Fate::kRuns;
}

bool Resumption::prepare(std::uint64_t id, Mode mode, const kv::Command* read, Args args) {
  using enum InputInDoubt::Fate;
  const std::uint64_t position = span_.end();
  const ReplyKind reply = context_.queue.find(id, kReplyNumberMask)->kind;
  const bool is_write = mode == Mode::kWrite;
  const bool is_in_doubt = span_.origin() != Origin::kState && span_.origin() != Origin::kNew &&
                           reply != ReplyKind::kBlocking &&
                           (is_write || (read != nullptr && reply != ReplyKind::kCatchUp));
  InputInDoubt::Fate fate = is_in_doubt ? doubt_.fate(position, is_write) : kRuns;
  // Only a client that has logged in may write, and no state includes a write.
  if (is_write && (phase_ != Phase::kRunning || span_.origin() < Origin::kInDoubt))
    fate = kUndecided;
  if (fate == kRuns) {
    if (is_in_doubt && !is_write) doubt_.on_read(id, *read, args, batch_);
    return true;
  }
  batch_.cancel();
  kv::encode_applied_index(batch_.begin());
  batch_.commit(id, client_.id, Mode::kLocalRead);
  if (fate == kUndecided) {
    framer_.give_up(FrameKind::kUndecided);
  } else if (doubt_.has_reply(position) && !doubt_.may_take_reply(position)) {
    framer_.give_up(FrameKind::kEnd, kRefusedCommand);
  } else {
    doubt_.replace(id, position);
  }
  return false;
}

// A command that was refused here would be reported as not applied, whatever earlier nodes did.
bool Resumption::end_command(CommandKind kind, bool has_failed) {
  const Origin origin = span_.origin();
  if (origin < Origin::kInDoubt) {
    if (origin == Origin::kState ? has_failed : !client_.transaction.active())
      framer_.give_up(FrameKind::kEnd, kRefusedState);
    return false;
  }
  const bool is_decided =
      !has_failed || kind == CommandKind::kNode || origin == Origin::kNew || doubt_.is_decidable();
  if (is_decided && !doubt_.has_reply(span_.end())) {
    if (span_.end() >= undecided_until_) listeners_.finish();
    return true;
  }
  const bool may_try_others = !is_decided && phase_ == Phase::kRunning;
  framer_.give_up(may_try_others ? FrameKind::kUndecided : FrameKind::kEnd, kRefusedCommand);
  return false;
}

void Resumption::on_completion(replica::Completion& completion) {
  is_waiting_ = false;
  if (doubt_.on_completion(completion)) ++framer_.header().errors;
}

}  // namespace kvcluster::frontend
