#include "frontend/proxied/framer.hpp"

#include <chrono>
#include <utility>

namespace kvcluster::frontend {
namespace {

constexpr Duration kRenewalInterval = std::chrono::milliseconds(500);
// A busy cluster displaces the messages after a cursor sooner than the saved replies.
constexpr Duration kCursorRenewalInterval = std::chrono::milliseconds(50);

}  // namespace

Framer::Framer(const StreamContext& context, const wire::StreamPlace& place)
    : context_(context), header_{.place = place} {}

void Framer::flush(bool follows_log) {
  if (has_ended_) return staged_.consume(staged_.size());
  const wire::StreamPlace& place = header_.place;
  const Sent news{place.answered,
                  header_.is_waiting,
                  header_.is_login_outdated,
                  place.ends_at_move,
                  place.listening.has_value(),
                  place.listening ? place.listening->invalidation : wire::Invalidation::kNone};
  const std::pair indexes(place.since, place.listening ? place.listening->cursor : Index{});
  const Instant now = follows_log ? context_.parts.view.now() : Instant{};
  const Duration interval = place.listening ? kCursorRenewalInterval : kRenewalInterval;
  const bool is_renewal_due =
      follows_log && indexes != sent_indexes_ && now >= renewed_at_ + interval;
  const bool has_changes = header_.state || header_.replaces_journal || !header_.journal.empty();
  if (staged_.size() == 0 && news == sent_ && !has_changes && !is_renewal_due) return;
  sent_ = news;
  sent_indexes_ = indexes;
  if (follows_log) renewed_at_ = now;
  send(wire::FrameKind::kOutput);
}

void Framer::send(wire::FrameKind kind) {
  const bool has_output = kind == wire::FrameKind::kOutput;
  header_.kind = kind;
  header_.output_bytes = has_output ? staged_.size() : 0;
  wire::encode(header_, socket_.tail());
  if (has_output) staged_.move_to(socket_);
  header_.errors = 0;
  header_.state.reset();
  header_.replaces_journal = false;
  if (!header_.journal.empty()) Bytes().swap(header_.journal);
}

void Framer::announce_outage() {
  has_announced_outage_ = true;
  if (!has_ended_) send(wire::FrameKind::kMove);
}

void Framer::end(wire::FrameKind kind, BytesView reason, bool is_in_doubt) {
  header_.is_waiting = !is_in_doubt;
  header_.state = reason.empty() ? std::nullopt : std::optional<Bytes>(reason);
  if (!std::exchange(has_ended_, true)) send(kind);
  staged_.consume(staged_.size());
}

// A command that has failed because of an outage may succeed on another node.
void Framer::give_up(wire::FrameKind kind, BytesView reason) {
  using enum wire::FrameKind;
  end(kind == kEnd && has_announced_outage_ ? kMoveOrEnd : kind, reason);
  context_.client.close(CloseReason::kNotResumed);
}

}  // namespace kvcluster::frontend
