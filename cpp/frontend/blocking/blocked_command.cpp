#include "frontend/blocking/blocked_command.hpp"

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "frontend/acl/access_text.hpp"
#include "frontend/local_limits.hpp"
#include "frontend/routing.hpp"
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
                               Args args, Bytes request)
    : context_(context),
      request_(std::move(request)),
      deadline_(deadline_after(context.view.now(), timeout_ms)),
      mode_(mode),
      args_(args.begin(), args.end()) {}

void BlockedCommand::start(std::vector<kv::AwaitedKey> keys, Mode mode, BytesView request,
                           std::uint16_t hash_slot) {
  context_.key_waits.add(context_.client.id, std::move(keys), deadline_);
  in_flight_ = mode;
  context_.submitter.begin_request().append(request);
  id_ = context_.submitter.submit(
      mode,
      {.kind = ReplyKind::kBlocking, .hash_slot = hash_slot, .is_write = mode_ == Mode::kWrite});
}

void BlockedCommand::submit(Mode mode, BytesView request) {
  in_flight_ = mode;
  submitted_at_ = context_.view.now();
  context_.submitter.begin_request().append(request);
  context_.submitter.commit(id_, mode);
}

void BlockedCommand::complete(const kv::Reply& reply, Index index) {
  elapsed_ += context_.stats.replies_at - submitted_at_;
  on_reply(*std::exchange(in_flight_, std::nullopt), reply, index);
  if (is_finished_) return;
  if (unblock_reply_ || deadline_ <= context_.view.now())
    return unblock(unblock_reply_.value_or(kv::Reply::nil()));
  on_parked();
}

bool BlockedCommand::wake(bool may_take) {
  if (!is_parked()) return claim(may_take);
  if (const auto error = not_serving_error(context_.view)) {
    finish(kv::Reply::error(*error));
  } else {
    on_key_changed(may_take);
  }
  return is_writing();
}

void BlockedCommand::set_timer(std::int64_t delay_ms) {
  const Instant due = deadline_after(context_.view.now(), delay_ms);
  context_.key_waits.set_deadline(context_.client.id, std::min(deadline_, due));
}

void BlockedCommand::unblock(const kv::Reply& reply) {
  if (!unblock_reply_ || !unblock_reply_->is_error()) unblock_reply_ = reply;
  if (!is_parked()) return;
  return is_nil(reply) ? on_timeout() : finish(reply);
}

void BlockedCommand::enforce_permissions() {
  if (args_.empty()) return;
  const std::vector<BytesView> args(args_.begin(), args_.end());
  kv::Meter meter = unlimited_meter(context_.view);
  const auto denial =
      context_.client.permissions->check(*kv::find_data_command(args[0]), args, meter);
  if (denial) unblock(kv::Reply::error(denial_message(*denial)));
}

// Nil would claim that the timeout has passed. The error tells kvcluster's own clients that they
// can safely repeat the command.
void BlockedCommand::abandon() {
  if (mutated(Mutant::kNilWithoutTimeout)) return finish(kv::Reply::nil());
  if (context_.client.understands_kv_errors && context_.pops.is_stopping())
    return finish(kv::Reply::error("LOADING this node is stopping; connect to another node"));
  context_.queue.discard_from(id_, kReplyNumberMask);
  finish(kv::Reply::nil());
}

void BlockedCommand::finish(const kv::Reply& reply) {
  is_finished_ = true;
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
