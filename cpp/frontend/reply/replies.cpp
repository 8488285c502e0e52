#include "frontend/reply/replies.hpp"

#include <utility>

#include "frontend/reply/client_errors.hpp"

namespace kvcluster::frontend {
namespace {

// Each reply lowers the value size estimate by 1/16, down to a third of the default. The minimum
// keeps unexpectedly large replies below the limit that closes a connection.
constexpr std::size_t kEstimateDecay = 16;
constexpr std::size_t kMinValueBytes = Replies::kDefaultValueBytes / 3;

}  // namespace

void Replies::send(const kv::Reply& reply) {
  if (const auto* error = std::get_if<kv::ErrorReply>(&reply.value)) return send_error(error->text);
  recorder_.count_errors(reply);
  if (!is_silent()) wire::encode_reply(reply, client_.version, queue_.add_ready());
}

void Replies::send_error(BytesView text) {
  recorder_.record_failure(text);
  if (!is_silent()) wire::encode_error(text, queue_.add_ready());
}

std::uint64_t Replies::reserve(const ReplyQueue::PendingReply& waiting) {
  if (waiting.pauses_input) is_paused_ = true;
  return (client_.id << kReplyNumberBits) | (queue_.add_pending(waiting) & kReplyNumberMask);
}

std::uint64_t Replies::defer(ReplyQueue::PendingReply waiting) {
  // All requests in a batch may complete before the client reads any reply.
  const std::size_t expected = waiting.expected_values == kv::RequestInfo::kUnboundedValues
                                   ? context_.options.client_limits.max_output_buffer
                                   : waiting.expected_values * value_bytes_;
  waiting.version = client_.version;
  waiting.is_silent = is_silent();
  waiting.bytes = waiting.request_bytes + expected;
  request_bytes_ += waiting.request_bytes;
  reserved_bytes_ += waiting.bytes;
  if (waiting.in_window) window_.on_request();
  return reserve(waiting);
}

std::uint64_t Replies::submit(Mode mode, ReplyQueue::PendingReply waiting) {
  switch (mode) {
    case Mode::kWrite:
      waiting.is_write = true;
      ++writes_in_burst_;
      ++context_.counters.writes;
      break;
    case Mode::kRead:
      if (waiting.kind != ReplyKind::kCatchUp) ++context_.counters.reads;
      break;
    case Mode::kLocalRead:
      ++context_.counters.local_reads;
      break;
  }
  waiting.request_bytes += context_.batch.request_bytes();
  const std::uint64_t id = defer(waiting);
  // A later command may read the value that this one writes.
  expect_value(context_.batch.request_bytes());
  context_.batch.commit(id, client_.id, mode,
                        mode == Mode::kLocalRead ? client_.min_index : Index{});
  return id;
}

void Replies::transform(std::uint64_t id, Transform function) {
  queue_.pending_at(queue_.full_number(id, kReplyNumberMask))->kind = ReplyKind::kTransformed;
  transforms_.emplace(id, std::move(function));
}

kv::Reply Replies::resolve(replica::Completion&& completion,
                           const ReplyQueue::PendingReply& waiting) {
  const std::uint64_t id = completion.id;
  const bool replied = completion.outcome == replica::Completion::Outcome::kReplied;
  if (waiting.in_window && replied) {
    window_.on_reply(waiting.is_write, context_.replies_at - waiting.started_at);
  } else if (waiting.in_window) {
    window_.on_failure();
  }
  kv::Reply reply =
      replied
          ? std::move(completion.reply)
          : adapt_error(completion_reply(context_.view, std::move(completion), waiting.hash_slot),
                        waiting);
  if (waiting.kind == ReplyKind::kTransformed) {
    reply = transforms_.extract(id).mapped()(std::move(reply));
  } else if (waiting.kind == ReplyKind::kPublish && !reply.is_error()) {
    reply = kv::Reply::integer(waiting.receivers);
  }
  return reply;
}

// On LOADING, clients resend their whole pipeline, including writes that were already applied. The
// error is therefore rewritten only if that cannot repeat a write. Cluster clients understand the
// original errors.
kv::Reply Replies::adapt_error(kv::Reply error, const ReplyQueue::PendingReply& waiting) const {
  const bool has_other_writes = is_throttled_ || writes_in_burst_ > (waiting.is_write ? 1 : 0);
  const bool redirects = context_.options.follower_mode == settings::FollowerMode::kRedirect;
  if (client_.understands_kv_errors || has_other_writes || redirects) return error;
  return as_loading(std::move(error));
}

void Replies::deliver(std::uint64_t id, const ReplyQueue::PendingReply& waiting,
                      const kv::Reply& reply) {
  recorder_.count_errors(reply);
  if (waiting.pauses_input) is_paused_ = false;
  if (waiting.stats != nullptr) recorder_.record_reply(id, waiting, reply.is_error());
  if (memory_of(reply) >= kv::kLongWorkBytes) context_.view.progress().announce_busy();
  Bytes& out = queue_.fill(id, kReplyNumberMask);
  const std::size_t before = out.size();
  if (!waiting.is_silent) wire::encode_reply(reply, waiting.version, out);
  request_bytes_ -= waiting.request_bytes;
  reserved_bytes_ -= waiting.bytes;
  if (waiting.expected_values > 0 && waiting.expected_values != kv::RequestInfo::kUnboundedValues) {
    value_bytes_ = std::max({(out.size() - before) / waiting.expected_values,
                             value_bytes_ - value_bytes_ / kEstimateDecay, kMinValueBytes});
  }
  queue_.flush_ready();
}

}  // namespace kvcluster::frontend
