#include "frontend/proxied/proxied_stream.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace kvcluster::frontend {
namespace {

constexpr Duration kRetryDelay = std::chrono::milliseconds(1);

}  // namespace

std::optional<wire::StreamOffer> stream_offer(const NodeView& view) {
  if (applied_level(view) < kSixthLevel) return std::nullopt;
  const auto genesis = replica::decode_genesis(view.state()->genesis_payload());
  if (!genesis) return std::nullopt;
  return wire::StreamOffer{replica::to_hex(genesis->cluster_id), view.activity().run_id,
                           view.state()->applied()};
}

ProxiedStream::ProxiedStream(const StreamContext& context, wire::StreamHello hello)
    : context_(context), hello_(std::move(hello)) {
  client_.is_stream = true;
  client_.stream = {hello_.proxy, hello_.stream, hello_.epoch};
  context_.parts.registry.add_stream(client_);
  check_level();
  context_.submitter.set_stream(*this);
  context_.submitter.set_muted(hello_.is_resumed);
  if (hello_.is_resumed)
    resumption_ = std::make_unique<Resumption>(context_, hello_, span_, framer_);
  const auto offer = stream_offer(context_.parts.view);
  if (!offer) {
    framer_.give_up(wire::FrameKind::kMoveOrEnd);
  } else if (offer->cluster != hello_.cluster) {
    framer_.give_up(wire::FrameKind::kEnd, "the node belongs to another cluster");
  }
}

// A node that lags may not have applied the level that the previous node has seen.
void ProxiedStream::check_level() {
  client_.stream.moves_listeners =
      hello_.moves_listeners &&
      (hello_.place.listening || applied_level(context_.parts.view) >= kSeventhLevel);
}

// --- the input ---

void ProxiedStream::begin_command(std::size_t bytes) {
  framer_.begin_command();
  span_.begin_command(bytes);
  if (span_.origin() == Origin::kState) return;
  recorder_.begin_command();
  context_.submitter.set_muted(span_.origin() == Origin::kReplayed);
  if (span_.is_first_unanswered() && hello_.place.has_failed_transaction)
    client_.transaction.mark_failed();
}

// A frame reports the current watches, so KV.WATCH must be answered as soon as it has run.
bool ProxiedStream::must_wait(const kv::Command& command, Args args) {
  const CommandKind kind = classify(&command, args);
  if (kind == CommandKind::kSubscription && resumption_) resumption_->order_subscription();
  const bool waits = kind == CommandKind::kSubscription
                         ? client_.subscribed.is_behind() || client_.is_closing()
                         : kind == CommandKind::kKeyWatch && !context_.queue.empty();
  if (waits)
    client_.paused_until = std::max(client_.paused_until, context_.parts.view.now() + kRetryDelay);
  return waits;
}

bool ProxiedStream::may_run(const CommandCall& call, const kv::Command* command) {
  current_ = {classify(command, call.args), command, call.args};
  if (current_.kind == CommandKind::kNode) acted_until_ = span_.end();
  return !resumption_ || resumption_->may_run(call, command, current_.kind);
}

void ProxiedStream::end_command(bool has_failed) {
  const Current ended = std::exchange(current_, {});
  if (client_.is_closing() && is_outage(*client_.close_reason())) return;
  if (!resumption_ || resumption_->end_command(ended.kind, has_failed))
    recorder_.end_command(ended.kind, ended.args, has_failed);
  span_.end_command();
}

// --- requests ---

std::int64_t ProxiedStream::remaining_ms(std::int64_t timeout_ms) const {
  if (timeout_ms == 0 || !span_.is_first_unanswered()) return timeout_ms;
  return std::max<std::int64_t>(1, timeout_ms - static_cast<std::int64_t>(hello_.waited_ms));
}

BytesView ProxiedStream::resolved() const {
  return span_.is_first_unanswered() ? BytesView(hello_.place.wait) : BytesView();
}

bool ProxiedStream::prepare(std::uint64_t id, Mode mode) {
  const bool uses_data =
      current_.kind == CommandKind::kData || current_.kind == CommandKind::kTransaction;
  if (resumption_ &&
      !resumption_->prepare(id, mode, uses_data ? current_.command : nullptr, current_.args))
    return false;
  if (mode != Mode::kWrite) return true;
  const bool is_blocking = context_.queue.find(id, kReplyNumberMask)->kind == ReplyKind::kBlocking;
  if (is_blocking) {
    attempt_ = id;
  } else {
    acted_until_ = span_.end();
  }
  tag_.clear();
  kv::encode(kv::StreamTag{hello_.proxy, hello_.epoch, hello_.stream, span_.end(), is_blocking,
                           client_.user == kv::kDefaultUser ? BytesView() : client_.user},
             tag_);
  context_.parts.batch.prepend(tag_);
  return true;
}

// If this fence fails, the write is refused, and the stream moves.
void ProxiedStream::on_write() {
  if (std::exchange(has_checked_epoch_, true) ||
      applied_epoch(context_.parts.view, hello_.proxy) >= hello_.epoch)
    return;
  submit_fence(context_, hello_);
  context_.parts.batch.swap_last_two();
}

// --- the output ---

void ProxiedStream::on_completion(replica::Completion& completion) {
  if (attempt_ == completion.id) {
    attempt_.reset();
    const bool found_nothing = completion.outcome == replica::Completion::Outcome::kReplied &&
                               std::holds_alternative<kv::Nil>(completion.reply.value);
    if (!found_nothing) acted_until_ = span_.end();
  }
  if (resumption_) resumption_->on_completion(completion);
}

// A command of this node alone, such as KV.TRANSFER, could not be repeated after a move.
void ProxiedStream::on_outage() {
  if (current_.kind == CommandKind::kNode) return;
  send_frame();
  framer_.announce_outage();
}

// This node may refuse a part of a transaction that an earlier node has applied. Only its EXEC
// shows whether the client may see that error.
void ProxiedStream::send_frame() {
  if (client_.transaction.active() && client_.transaction.failed() && span_.end() < hello_.sent &&
      !framer_.has_ended())
    return;
  if (!framer_.has_ended())
    recorder_.update_header(!resumption_ || resumption_->has_restored_state());
  wire::StreamFrame& header = framer_.header();
  header.is_waiting = recorder_.is_blocked() || (resumption_ && resumption_->is_waiting());
  header.place.since = is_decided() ? recorder_.since() : Index{};
  framer_.flush(/*follows_log=*/recorder_.is_blocked() || header.place.listening);
}

void ProxiedStream::flush() {
  if (context_.parts.listeners.history.is_being_sent) return;
  if (!client_.stream.moves_listeners && hello_.moves_listeners && recorder_.is_between_commands())
    check_level();
  // Its client must learn of the move, even if it sends nothing more.
  if (resumption_) resumption_->close_if_tied(span_.begin());
  send_frame();
  if (resumption_ && resumption_->is_done()) resumption_.reset();
}

void ProxiedStream::end(CloseReason reason) {
  // The input that this node has not parsed may include a command that an earlier node has run.
  const std::uint64_t acted_until = std::max(
      {acted_until_, span_.begin() < hello_.sent ? hello_.sent : 0, attempt_ ? span_.end() : 0});
  BytesView text = reason == CloseReason::kNotResumed ? wire::kTiedToNode : describe(reason);
  if (reason == CloseReason::kQuit || reason == CloseReason::kHangUp) text = {};
  framer_.end(is_outage(reason) ? wire::FrameKind::kMoveOrEnd : wire::FrameKind::kEnd, text,
              /*is_in_doubt=*/acted_until > framer_.header().place.answered || !is_decided());
}

std::size_t ProxiedStream::memory_bytes() const {
  return sizeof(*this) + framer_.memory_bytes() + recorder_.memory_bytes() +
         (resumption_ ? resumption_->memory_bytes() : 0);
}

}  // namespace kvcluster::frontend
