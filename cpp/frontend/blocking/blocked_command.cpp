#include "frontend/blocking/blocked_command.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "frontend/acl/access_text.hpp"
#include "frontend/local_limits.hpp"
#include "frontend/request/routing.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::frontend {
namespace {

// Longer timeouts are treated as infinite.
constexpr std::int64_t kMaxWaitMs = std::int64_t{10} * 365 * 24 * 3'600'000;

Instant deadline_after(Instant now, std::int64_t timeout_ms) {
  const bool has_timeout = timeout_ms > 0 && timeout_ms < kMaxWaitMs;
  return has_timeout ? now + std::chrono::milliseconds(timeout_ms) : Instant::max();
}

}  // namespace

BlockedCommand::BlockedCommand(const Context& context, Mode mode, std::int64_t timeout_ms,
                               Args args, Bytes request, bool is_pop)
    : context_(context),
      request_(std::move(request)),
      is_pop_(is_pop),
      mode_(mode),
      deadline_(deadline_after(context.view.now(), timeout_ms)),
      args_(args.begin(), args.end()) {}

void BlockedCommand::check_invariants() const {
  KV_CHECK(context_.key_waits.contains(context_.client.id) != is_finished(),
           "a command must be in KeyWaits exactly until it has finished");
  KV_CHECK(!has_claim() || mode_ == Mode::kWrite, "only a write may claim an element");
  KV_CHECK(!is_parked() || !unblock_reply_, "an unblocked command must not stay parked");
}

void BlockedCommand::start(std::vector<kv::AwaitedKey> keys, Mode mode, BytesView request,
                           std::uint16_t hash_slot) {
  context_.key_waits.add(context_.client.id, std::move(keys), deadline_);
  begin_request(mode, request);
  id_ = context_.submitter.submit(
      mode,
      {.kind = ReplyKind::kBlocking, .hash_slot = hash_slot, .is_write = mode_ == Mode::kWrite});
}

void BlockedCommand::complete(kv::Reply reply, Index index) {
  KV_CHECK(!is_parked() && !is_finished(), "a completion requires a request in flight");
  elapsed_ += context_.stats.replies_at - submitted_at_;
  // Release the claim, so that other waiters are offered the element.
  bool releases_claim = has_claim();
  if (mutated(Mutant::kClaimNotReleased)) releases_claim = false;
  if (releases_claim) context_.key_waits.mark_ready(context_.client.id, index);

  const State from = std::exchange(state_, State::kParked);
  perform(on_reply(from, std::move(reply), index));
  if (is_finished()) return;
  if (unblock_reply_ || deadline_ <= context_.view.now())
    return unblock(unblock_reply_.value_or(kv::Reply::nil()));
  perform(on_event(Event::kParked));
}

bool BlockedCommand::wake(bool may_take) {
  const bool takes = mode_ == Mode::kWrite;
  if (!is_parked()) {
    if (takes && may_take && state_ == State::kReading) state_ = State::kClaiming;
  } else if (const auto error = not_serving_error(context_.view)) {
    finish(kv::Reply::error(*error));
  } else if (may_take || !takes) {
    perform(on_event(Event::kWoken));
  }
  return may_take && has_claim();
}

void BlockedCommand::on_timer() {
  // A command without keys polls, and it does so once more at its deadline.
  if (is_parked() && !has_keys()) return perform(on_event(Event::kWoken));
  if (context_.view.now() >= deadline_) return unblock(kv::Reply::nil());
  // KeyWaits wakes the waiters of these keys in their order.
  context_.key_waits.set_deadline(context_.client.id, deadline_);
  context_.key_waits.mark_ready(context_.client.id);
}

void BlockedCommand::unblock(const kv::Reply& reply) {
  if (!unblock_reply_ || !unblock_reply_->is_error()) unblock_reply_ = reply;
  if (!is_parked()) return;
  return is_nil(reply) ? perform(on_event(Event::kTimeout)) : finish(reply);
}

void BlockedCommand::enforce_permissions() {
  if (!has_keys()) return;
  const std::vector<BytesView> args(args_.begin(), args_.end());
  kv::Meter meter = unlimited_meter(context_.view);
  const auto denial =
      context_.client.permissions->check(*kv::find_data_command(args[0]), args, meter);
  if (denial) unblock(kv::Reply::error(denial_message(*denial)));
}

void BlockedCommand::perform(const Action& action) {
  KV_CHECK(is_parked(), "only a parked command may act");
  if (const auto* const submit = std::get_if<Submit>(&action)) {
    submitted_at_ = context_.view.now();
    begin_request(mode_, submit->request);
    context_.submitter.commit(id_, mode_);
  } else if (const auto* const result = std::get_if<Finish>(&action)) {
    finish(result->reply);
  } else if (std::holds_alternative<Cancel>(action)) {
    cancel();
  } else if (const auto delay_ms = std::get<Park>(action).timer_ms) {
    const Instant due = deadline_after(context_.view.now(), *delay_ms);
    context_.key_waits.set_deadline(context_.client.id, std::min(deadline_, due));
  }
}

void BlockedCommand::begin_request(Mode mode, BytesView request) {
  state_ = mode == Mode::kWrite ? State::kWriting : State::kReading;
  context_.submitter.begin_request().append(request);
}

// Nil would claim that the timeout has passed. The error tells kvcluster's own clients that they
// can safely repeat the command.
void BlockedCommand::cancel() {
  KV_CHECK(context_.client.is_closing(), "only a closing connection may cancel its command");
  if (mutated(Mutant::kNilWithoutTimeout)) return finish(kv::Reply::nil());
  if (context_.client.understands_kv_errors && context_.pops.is_stopping())
    return finish(kv::Reply::error("LOADING this node is stopping; connect to another node"));
  context_.queue.discard_from(id_, kReplyNumberMask);
  finish(kv::Reply::nil());
}

void BlockedCommand::finish(const kv::Reply& reply) {
  KV_CHECK(is_parked(), "only a parked command may finish");
  state_ = State::kFinished;
  context_.key_waits.remove(context_.client.id);
  ReplyQueue::PendingReply waiting = *context_.queue.find(id_, kReplyNumberMask);
  waiting.started_at = context_.stats.replies_at - elapsed_;
  RequestSubmitter& submitter = context_.submitter;
  if (is_nil(reply)) return submitter.deliver(id_, waiting, kv::Reply::nil_array());
  if (reply.is_error())
    return submitter.deliver(id_, waiting, submitter.adapt_error(reply, waiting));
  submitter.deliver(id_, waiting, reply);
}

// The keys are stored three times in the command and twice in KeyWaits.
std::size_t BlockedCommand::memory_bytes() const {
  return kKeptArgumentCopies * request_.size() + kKeptArgumentBytes * args_.size();
}

}  // namespace kvcluster::frontend
