#include "proxy/stream.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "wire/resp_encoder.hpp"

namespace kvcluster::proxy {
namespace {

// An idle stream keeps an input buffer of at most this size.
constexpr std::size_t kMaxIdleInputBytes = 1024;
// The longest refusal, that of protected mode, has under a kilobyte.
constexpr std::size_t kMaxRefusalBytes = 4096;

// Makes room for the rest of a frame in one step, once a part of it has arrived. The budget does
// not count spare capacity, but a proxy that is over its budget releases a reply before this size.
void reserve_rest(Bytes& held, std::uint64_t rest) {
  constexpr std::size_t kMinHeldBytes = std::size_t{256} << 10U;
  constexpr std::size_t kMaxGrowth = 32;
  if (held.size() > std::max<std::uint64_t>(kMinHeldBytes, rest / kMaxGrowth))
    held.reserve(held.size() + rest);
}

}  // namespace

bool Refusal::take(BytesView bytes) {
  if (std::exchange(has_input_, true) ? text_.empty() : !bytes.starts_with('-')) return false;
  text_ += bytes;
  return true;
}

bool Refusal::is_complete() const {
  return text_.contains('\n') || text_.size() >= kMaxRefusalBytes;
}

void Stream::add_input(BytesView bytes, Index known, Instant now) {
  if (!has_unanswered_input()) place_.since = std::max(place_.since, known);
  input_ += bytes;
  changed_at_ = now;
}

Bytes Stream::attach(wire::StreamHello hello, Instant now) {
  KV_CHECK(can_move(), "a stream that has passed its input or output on cannot move");
  hello.is_resumed = ++attachments_ > 1;
  hello.place = place_;
  hello.sent = std::exchange(is_in_doubt_, true) ? input_end() : place_.answered;
  hello.fatal = std::min(fatal_, hello.sent);
  if (has_unanswered_input())
    hello.waited_ms =
        static_cast<std::uint64_t>((now - changed_at_) / std::chrono::milliseconds(1));
  header_.clear();
  frame_.reset();
  Bytes().swap(held_output_);
  has_frame_ = false;
  is_waiting_ = is_resuming_ = hello.is_resumed;

  Bytes bytes;
  wire::encode_command(std::to_array<BytesView>({wire::kStreamCommand, encode(hello)}), bytes);
  if (!hello.is_resumed) return bytes;
  bytes.append(state_).append(journal_);
  wire::encode_command({&wire::kStreamCommand, 1}, bytes);
  return bytes.append(input_, place_.start - input_begin_);
}

void Stream::on_node_lost() {
  if (is_waiting_ || !has_unanswered_input()) return;
  fatal_ = std::max(fatal_, suspect_);
  suspect_ = input_end();
}

BytesView Stream::invalidation() const {
  if (mutated(Mutant::kCacheKeptAtMove)) return {};
  if (!is_listening() || is_frame_released_) return {};
  return to_output(place_.listening->invalidation);
}

Status Stream::read_header(BytesView& bytes) {
  const std::size_t earlier = header_.size();
  if (earlier > 0) header_ += bytes;
  wire::StreamFrame frame;
  const auto size = wire::decode_stream_frame(earlier > 0 ? header_ : bytes, frame);
  if (!size) return std::unexpected(size.error());
  if (*size == 0) {
    if (earlier == 0) header_ = bytes;
    bytes = {};
    return {};
  }
  if (frame.place.answered < place_.answered || frame.place.answered > input_end() ||
      frame.place.start < place_.start)
    return fail(ErrorCode::kCorruption, "a frame has an impossible position");
  bytes.remove_prefix(*size - earlier);
  Bytes().swap(header_);
  frame_ = std::move(frame);
  has_frame_ = true;
  return {};
}

Result<wire::FrameKind> Stream::receive(BytesView& bytes, Progress& progress, Instant now) {
  while (!bytes.empty()) {
    if (!frame_) KV_TRY(read_header(bytes));
    if (!frame_) break;
    if (frame_->kind == wire::FrameKind::kMoveOrEnd || frame_->kind == wire::FrameKind::kEnd) {
      is_in_doubt_ = !frame_->is_waiting;
      progress.reason = frame_->state.value_or("");
    }
    if (frame_->kind != wire::FrameKind::kOutput) return std::exchange(frame_, std::nullopt)->kind;
    const BytesView part = bytes.substr(0, frame_->output_bytes);
    reserve_rest(held_output_, frame_->output_bytes);
    bytes.remove_prefix(part.size());
    frame_->output_bytes -= part.size();
    if (frame_->output_bytes > 0) {
      (is_frame_released_ ? progress.output : held_output_) += part;
      if (mutated(Mutant::kPartialFramePassed)) progress.output += std::exchange(held_output_, {});
      break;
    }
    if (progress.output.empty()) progress.output.swap(held_output_);
    progress.output.append(held_output_).append(part);
    Bytes().swap(held_output_);
    apply(*frame_, progress, now);
    frame_.reset();
  }
  return wire::FrameKind::kOutput;
}

void Stream::apply(wire::StreamFrame& frame, Progress& progress, Instant now) {
  const bool has_advanced = frame.place.answered > place_.answered;
  const bool is_decided = frame.place.since != Index{};
  progress.since = std::max(progress.since, frame.place.since);
  progress.errors += frame.errors;
  frame.place.since = std::max(frame.place.since, place_.since);
  place_ = std::move(frame.place);
  if (frame.state) state_ = *std::move(frame.state);
  frame.replaces_journal ? journal_.swap(frame.journal) : void(journal_ += frame.journal);
  if (has_advanced) changed_at_ = now;
  is_resuming_ &= !has_advanced && !is_decided;
  is_waiting_ = frame.is_waiting;
  is_login_outdated_ = frame.is_login_outdated;
  is_frame_released_ = false;
  if (is_decided && is_waiting_) suspect_ = 0;
  progress.is_served |= has_advanced || (is_decided && (is_waiting_ || !has_unanswered_input()));

  // Moving the rest only when it is the smaller part keeps a long pipeline linear.
  if (place_.start <= input_begin_ || 2 * (place_.start - input_begin_) < input_.size()) return;
  input_.erase(0, place_.start - input_begin_);
  input_begin_ = place_.start;
  if (input_.capacity() > kMaxIdleInputBytes + 4 * input_.size()) input_.shrink_to_fit();
}

void Stream::release(Bytes& output) {
  input_begin_ = input_end();
  Bytes().swap(input_);
  is_frame_released_ |= !held_output_.empty();
  if (output.empty()) output.swap(held_output_);
  output += held_output_;
  Bytes().swap(held_output_);
}

}  // namespace kvcluster::proxy
