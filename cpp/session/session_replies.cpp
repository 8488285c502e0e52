// From a request to its reply: its place in the queue, the memory that it may take, its completion.
#include <algorithm>
#include <utility>

#include "session/client_errors.hpp"
#include "session/session.hpp"

namespace kvcluster::session {
namespace {

using Mode = replica::RequestBatch::Mode;

// A large value is expected again for about so many smaller ones.
constexpr std::size_t kForgetting = 16;
// Whatever the last ones were, the next ones may be larger: each is taken for this part of a usual
// one at least, so that all that are on their way stay below what closes a connection
// (server/clients.cpp).
constexpr std::size_t kLeastShare = 3;

}  // namespace

std::uint64_t Session::commit(Mode mode, ReplyQueue::Waiting waiting) {
  switch (mode) {
    case Mode::kWrite:
      waiting.is_write = true;
      ++writes_in_row_;
      ++context_.counters.writes;
      break;
    case Mode::kRead:
      ++context_.counters.reads;
      break;
    case Mode::kLocalRead:
      ++context_.counters.local_reads;
      break;
  }
  // All that came in one turn is answered at once, before the client takes any of it.
  const std::size_t expected = waiting.values == kv::RequestInfo::kWholeReply
                                   ? context_.options.client_limits.max_output_buffer
                                   : waiting.values * large_value_bytes_;
  waiting.version = client_.version;
  waiting.is_silent = is_silent();
  waiting.request_bytes += context_.batch.open_bytes();
  waiting.bytes = waiting.request_bytes + expected;
  request_bytes_ += waiting.request_bytes;
  // What is written now may be read next.
  large_value_bytes_ = std::max(large_value_bytes_, context_.batch.open_bytes());
  under_way_bytes_ += waiting.bytes;
  if (waiting.in_window) script_window_.asked();
  const std::uint64_t number = replies_.add_waiting(waiting);
  const std::uint64_t id = (client_.id << kNumberBits) | (number & kNumberMask);
  context_.batch.commit(id, client_.id, mode,
                        mode == Mode::kLocalRead ? client_.min_index : Index{});
  return id;
}

void Session::complete(replica::Completion&& completion) {
  if (connection_of(completion.id) != client_.id) return;
  const ReplyQueue::Waiting* const found = replies_.find(completion.id, kNumberMask);
  if (found == nullptr) return;
  const ReplyQueue::Waiting waiting = *found;
  const std::uint64_t id = completion.id;
  const bool replied = completion.outcome == replica::Completion::Outcome::kReplied;
  if (completion.outcome == replica::Completion::Outcome::kUncertain) {
    ++context_.counters.uncertain;
    if (!client_.knows_outcomes) {
      replies_.cut_off(id, kNumberMask);
      hang_up();
    }
  }
  if (waiting.in_window && replied) {
    script_window_.answered(waiting.is_write, context_.replies_at - waiting.since);
  } else if (waiting.in_window) {
    script_window_.failed();
  }
  if (replied && waiting.returns_pop) note_pop(completion);
  if (replied && client_.tracks) note_own_write(completion.index);
  const Index index = replied ? completion.index : Index{};
  if (replied && waiting.kind == ReplyKind::kPlain) {
    // Its memory is free as soon as it is written out: there may be many large ones.
    const kv::Reply taken = std::move(completion.reply);
    return answer(id, waiting, taken);
  }
  kv::Reply reply = completion_reply(context_.view, std::move(completion), waiting.hash_slot);
  if (!replied) reply = told_of(std::move(reply), waiting);
  if (waiting.kind == ReplyKind::kBlocking) return complete_blocked(reply, index);
  if (waiting.kind == ReplyKind::kCatchUp) return caught_up(id, waiting, std::move(reply));
  if (waiting.kind != ReplyKind::kPlain) reply = finish(waiting, id, std::move(reply));
  answer(id, waiting, reply);
}

// Clients answer LOADING by sending their whole pipeline again, with the writes that were applied.
// Those of Redis Cluster know the other errors.
kv::Reply Session::told_of(kv::Reply refusal, const ReplyQueue::Waiting& waiting) const {
  const bool beside_writes = is_throttled_ || writes_in_row_ > (waiting.is_write ? 1 : 0);
  const bool redirects = context_.options.follower_mode == settings::FollowerMode::kRedirect;
  if (client_.knows_outcomes || beside_writes || redirects) return refusal;
  return as_loading(std::move(refusal));
}

void Session::answer(std::uint64_t id, const ReplyQueue::Waiting& waiting, const kv::Reply& reply) {
  count_error(reply);
  if (waiting.figures != nullptr) note_answer(id, waiting, reply.is_error());
  if (memory_of(reply) >= kv::kLongWorkBytes) context_.view.progress().announce_busy();
  Bytes& out = replies_.fill(id, kNumberMask);
  const std::size_t before = out.size();
  if (!waiting.is_silent) wire::encode_reply(reply, waiting.version, out);
  request_bytes_ -= waiting.request_bytes;
  under_way_bytes_ -= waiting.bytes;
  if (waiting.values > 0 && waiting.values != kv::RequestInfo::kWholeReply) {
    large_value_bytes_ = std::max({(out.size() - before) / waiting.values,
                                   large_value_bytes_ - large_value_bytes_ / kForgetting,
                                   kUsualValue / kLeastShare});
  }
  replies_.filled();
}

void Session::reply(const kv::Reply& reply) {
  count_error(reply);
  if (!is_silent()) wire::encode_reply(reply, client_.version, replies_.add_ready());
}

void Session::reply_ok() {
  if (!is_silent()) wire::encode_ok(replies_.add_ready());
}

void Session::reply_error(BytesView text) {
  ++context_.counters.errors;
  if (!is_silent()) wire::encode_error(text, replies_.add_ready());
}

void Session::count_error(const kv::Reply& reply) {
  if (reply.is_error()) ++context_.counters.errors;
}

}  // namespace kvcluster::session
