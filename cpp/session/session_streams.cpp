// XREAD BLOCK. The read itself is an ordinary one, and linearizable. When it finds nothing, the
// client waits on this node, for as long as it asked, and is answered from this node's own state:
// what is newer there than the positions of the read is newer everywhere, as soon as this node is
// as far as the one that answered the read. Before, it may hold a stream that was deleted since.
#include <span>
#include <utility>
#include <vector>

#include "session/access_text.hpp"
#include "session/client_errors.hpp"
#include "session/session.hpp"

namespace kvcluster::session {
namespace {

// Beyond, a time to wait is as good as none.
constexpr std::int64_t kLongestWaitMs = std::int64_t{10} * 365 * 24 * 3'600'000;

std::vector<std::uint64_t> integers_of(const kv::Array& reply) {
  std::vector<std::uint64_t> integers;
  for (const kv::Reply& item : reply.items) {
    const auto* integer = std::get_if<std::int64_t>(&item.value);
    integers.push_back(integer == nullptr ? 0 : static_cast<std::uint64_t>(*integer));
  }
  return integers;
}

}  // namespace

void Session::begin_stream_read(BytesView encoded, std::int64_t block_ms, bool local) {
  const bool bounded = block_ms > 0 && block_ms < kLongestWaitMs;
  stream_read_ =
      StreamRead{.request = Bytes(encoded),
                 .local = local,
                 .deadline = bounded ? context_.view.now() + std::chrono::milliseconds(block_ms)
                                     : Instant::max()};
}

bool Session::wait_for_stream(std::uint64_t id, const kv::Reply& answer) {
  const auto* nothing_new = std::get_if<kv::Array>(&answer.value);
  if (nothing_new == nullptr || !stream_read_) {  // messages, or an error
    stream_read_.reset();
    return false;
  }
  StreamRead& read = *stream_read_;
  read.id = id;
  read.parked = true;
  const std::vector<std::uint64_t> found = integers_of(*nothing_new);
  const std::vector<BytesView> streams = kv::streams_of_read(read.request);
  if (found.empty() ||
      !kv::encode_resumed_read(read.request, std::span(found).subspan(1), read.resumed)) {
    end_stream_read(kv::Reply::error("ERR a reply was malformed"));  // a peer made it
    return true;
  }
  read.read_at = Index(found.front());
  if (const auto refusal = judge_stream_read()) {  // since then
    end_stream_read(kv::Reply::error(refusal_text(*refusal)));
    return true;
  }
  if (read.ending || read.deadline <= context_.view.now()) {
    end_stream_read(kv::Reply::nil());
    return true;
  }
  if (!context_.stream_waits.add(client_.id, streams, read.deadline)) {
    end_stream_read(kv::Reply::error(
        "TRYAGAIN so many clients wait in XREAD BLOCK on this node that one more may not"));
    return true;
  }
  retry_stream_read();  // a message may have come between the read and now
  return true;
}

void Session::retry_stream_read() {
  if (!stream_read_ || !stream_read_->parked) return;
  if (const auto error = not_serving_error(context_.view)) {
    return end_stream_read(kv::Reply::error(*error));
  }
  const kv::StateMachine* const state = context_.view.state();
  if (state == nullptr || state->applied() < stream_read_->read_at) return;
  const kv::Reply reply = state->read(stream_read_->resumed, context_.view.wall());
  if (!std::holds_alternative<kv::Nil>(reply.value)) end_stream_read(reply);
}

void Session::end_stream_read(const kv::Reply& answer) {
  if (!stream_read_) return;
  if (!stream_read_->parked) {
    stream_read_->ending = true;  // the read itself is under way, and will be answered
    return;
  }
  context_.stream_waits.remove(client_.id);
  const std::uint64_t id = stream_read_->id;
  stream_read_.reset();
  const ReplyQueue::Waiting* const waiting = replies_.find(id, kNumberMask);
  if (waiting == nullptr) return;
  const bool nothing = std::holds_alternative<kv::Nil>(answer.value);
  this->answer(id, ReplyQueue::Waiting(*waiting), nothing ? kv::Reply::nil_array() : answer);
}

void Session::stop() {
  client_.closing = true;
  end_stream_read(kv::Reply::nil());
}

}  // namespace kvcluster::session
