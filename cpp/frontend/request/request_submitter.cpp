#include "frontend/request/request_submitter.hpp"

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "frontend/reply/client_errors.hpp"
#include "kv/codec/request_format.hpp"

namespace kvcluster::frontend {
namespace {

// The command that waited for CatchUp decides whether to send its error.
bool is_visible(const ReplyQueue::PendingReply& waiting) {
  return !waiting.is_silent && waiting.kind != ReplyKind::kCatchUp;
}

}  // namespace

void RequestSubmitter::begin_command(const kv::Command* command) {
  must_not_fail_ = command != nullptr && command->has(kv::Command::kLoading) &&
                   client_.is_plain_redis() && !client_.transaction.active();
  if (mutated(Mutant::kSubscribeGetsLoading)) must_not_fail_ = false;
}

void RequestSubmitter::send(const kv::Reply& reply) {
  if (const auto* error = std::get_if<kv::ErrorReply>(&reply.value))
    return send_error(error->text, reply.limit);
  recorder_.count_errors(reply);
  if (!is_silent()) wire::encode_reply(reply, client_.version, queue_.add_ready());
}

// Neither an overload nor a client's KV.MININDEX is a reason for all streams to leave this node.
// A node that redirects without having a leader has been removed from the cluster.
void RequestSubmitter::report_outage(BytesView error, LimitKind limit) {
  if (stream_ == nullptr || limit != LimitKind::kNone) return;
  if (!is_retryable(error) && !(error.starts_with("MOVED ") && view_.leader() == kNoNode)) return;
  const kv::StateMachine* const state = view_.state();
  if (state == nullptr || client_.min_index <= state->applied()) stream_->on_outage();
}

void RequestSubmitter::send_error(BytesView text, LimitKind limit) {
  report_outage(text, limit);
  if (must_not_fail_ && is_retryable(text)) {
    client_.close(CloseReason::kNodeUnavailable);
    client_.paused_until = std::max(client_.paused_until, client_.connected_at + kUnavailableGrace);
    return;
  }
  Bytes error(text);
  if (!is_silent()) check_loading(error, /*is_write=*/false);
  recorder_.record_failure(error, limit);
  if (!is_silent()) wire::encode_error(error, queue_.add_ready());
}

Bytes& RequestSubmitter::begin_request() {
  Bytes& buffer = batch_.begin();
  const bool is_default = client_.user == kv::kDefaultUser;
  if (is_default && options_.unlock_default_user) return buffer;
  kv::encode(kv::AclCheck{.user = is_default ? BytesView() : BytesView(client_.user),
                          .revision = client_.user_revision,
                          .with_credentials = !client_.login_confirmed},
             buffer);
  return buffer;
}

std::uint64_t RequestSubmitter::reserve(const ReplyQueue::PendingReply& waiting) {
  if (waiting.pauses_input) awaits_reply_ = true;
  ++requests_;
  return (client_.id << kReplyNumberBits) | (queue_.add_pending(waiting) & kReplyNumberMask);
}

std::uint64_t RequestSubmitter::defer(ReplyQueue::PendingReply waiting) {
  waiting.version = client_.version;
  waiting.is_silent = is_silent();
  waiting.must_not_fail = must_not_fail_ && waiting.kind != ReplyKind::kCatchUp;
  request_bytes_ += waiting.request_bytes;
  return reserve(waiting);
}

std::uint64_t RequestSubmitter::submit(Mode mode, ReplyQueue::PendingReply waiting) {
  switch (mode) {
    case Mode::kWrite:
      waiting.is_write = true;
      ++stats_.counters.writes;
      break;
    case Mode::kRead:
      if (waiting.kind != ReplyKind::kCatchUp) ++stats_.counters.reads;
      break;
    case Mode::kLocalRead:
      ++stats_.counters.local_reads;
      break;
  }
  if (waiting.is_write) ++writes_in_pipeline_;
  has_written_ |= waiting.is_write;
  waiting.is_linearizable = mode != Mode::kLocalRead;
  waiting.request_bytes += batch_.request_bytes();
  const std::uint64_t id = defer(waiting);
  commit(id, mode, waiting.has_short_reply);
  return id;
}

void RequestSubmitter::commit(std::uint64_t id, Mode mode, bool has_short_reply) {
  if (stream_ != nullptr && !stream_->prepare(id, mode)) return;
  batch_.commit(id, client_.id, mode, mode == Mode::kLocalRead ? client_.min_index : Index{},
                has_short_reply);
  if (mode != Mode::kWrite) return;
  batch_.mark_last_throttled(client_.input_pending_since(client_.last_used));
  if (stream_ != nullptr) stream_->on_write();
  pops_.on_write();
}

void RequestSubmitter::transform(std::uint64_t id, Transform function) {
  queue_.pending_at(queue_.full_number(id, kReplyNumberMask))->kind = ReplyKind::kTransformed;
  transforms_.insert_or_assign(id, std::move(function));
}

kv::Reply RequestSubmitter::resolve(replica::Completion&& completion,
                                    ReplyQueue::PendingReply& waiting) {
  const std::uint64_t id = completion.id;
  const bool replied = completion.outcome == replica::Completion::Outcome::kReplied;
  kv::Reply reply =
      replied
          ? std::move(completion.reply)
          : adapt_error(completion_reply(view_, std::move(completion), waiting.hash_slot), waiting);
  // A read returns LOADING on a node that needs repair. From a write, it is a script's own error.
  if (auto* const error = std::get_if<kv::ErrorReply>(&reply.value);
      error != nullptr && replied && !waiting.is_write && is_visible(waiting)) {
    // Any other error, such as that of an expired backup, concerns only this client.
    if (!waiting.is_script && is_retryable(error->text) && view_.status().hash_status.diverged)
      report_outage(error->text, reply.limit);
    check_loading(error->text, /*is_write=*/false);
  }
  if (waiting.kind == ReplyKind::kTransformed) {
    const Instant begin = view_.now();
    reply = transforms_.extract(id).mapped()(std::move(reply));
    waiting.execution_time += view_.now() - begin;
  } else if (waiting.kind == ReplyKind::kPublish && !reply.is_error()) {
    reply = kv::Reply::integer(waiting.receivers);
  }
  return reply;
}

kv::Reply RequestSubmitter::adapt_error(kv::Reply error, const ReplyQueue::PendingReply& waiting) {
  if (waiting.kind != ReplyKind::kCatchUp)
    report_outage(std::get<kv::ErrorReply>(error.value).text, error.limit);
  if (!client_.understands_kv_errors && may_resend_pipeline(waiting.is_write))
    error = as_loading(std::move(error));
  if (is_visible(waiting))
    check_loading(std::get<kv::ErrorReply>(error.value).text, waiting.is_write);
  return error;
}

// Every error passes through here before it is sent.
void RequestSubmitter::check_loading(Bytes& error, bool is_write) {
  constexpr BytesView kLoading = "LOADING ";
  if (!error.starts_with(kLoading)) return;
  if (!may_resend_pipeline(is_write)) {
    error.replace(0, kLoading.size(), "TRYAGAIN ");
    return;
  }
  writes_in_pipeline_ = 0;
  loading_error_ = error;
  if (mutated(Mutant::kLoadingBeforeWrite)) loading_error_.reset();
}

bool RequestSubmitter::may_resend_pipeline(bool is_write) const {
  if (mutated(Mutant::kLoadingAfterWrite)) return true;
  return !is_throttled_ && writes_in_pipeline_ <= (is_write ? 1 : 0);
}

void RequestSubmitter::deliver(std::uint64_t id, const ReplyQueue::PendingReply& waiting,
                               const kv::Reply& reply, absl::FunctionRef<void()> on_filled) {
  recorder_.count_errors(reply, id);
  if (waiting.pauses_input) awaits_reply_ = false;
  if (waiting.stats != nullptr) recorder_.record_reply(id, waiting, reply.is_error());
  pops_.before_reply();
  Bytes& out = queue_.fill(id, kReplyNumberMask);
  const bool is_sent = !waiting.is_silent && !queue_.is_output_closed();
  if (const std::size_t bytes = is_sent ? memory_of(reply) : 0; bytes >= kv::kLongWorkBytes) {
    view_.progress().announce_busy();
    out.reserve(out.size() + bytes);  // a growing buffer would briefly hold the reply twice
  }
  if (is_sent) wire::encode_reply(reply, waiting.version, out);
  request_bytes_ -= waiting.request_bytes;
  --requests_;
  on_filled();
  pops_.after_reply();
  queue_.flush_ready();
}

}  // namespace kvcluster::frontend
