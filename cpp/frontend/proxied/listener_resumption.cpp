#include "frontend/proxied/listener_resumption.hpp"

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "kv/state/events/notifications.hpp"

namespace kvcluster::frontend {
namespace {

bool may_get_keyspace_events(const ClientSubscriptions& subscribed) {
  static constexpr BytesView kPrefix = "__key";
  const auto is_event = [](BytesView channel) { return channel.starts_with(kPrefix); };
  const auto may_match = [](BytesView pattern) {
    return kPrefix.starts_with(
        pattern.substr(0, std::min(pattern.find_first_of("*?[\\"), kPrefix.size())));
  };
  return std::ranges::any_of(subscribed.of(ChannelKind::kChannel), is_event) ||
         std::ranges::any_of(subscribed.of(ChannelKind::kPattern), may_match);
}

}  // namespace

ListenerResumption::ListenerResumption(const StreamContext& context, const wire::StreamHello& hello,
                                       Framer& framer)
    : context_(context), hello_(hello), framer_(framer) {
  if (hello.place.listening) client_.subscribed.sent_through = hello.place.listening->cursor;
}

bool ListenerResumption::start(BytesView event_classes) {
  if (is_finished_ || !hello_.place.listening) return true;
  if (!client_.subscribed.empty() && !check_subscriptions(event_classes)) return false;
  if (!restore_watches(hello_.place.listening->watches, client_, context_.parts)) {
    framer_.give_up(wire::FrameKind::kEnd, "the next node refused its KV.WATCH");
    return false;
  }
  // The client's CLIENT CACHING may have been answered by the previous node.
  if (TrackedKeys* const tracked = listeners_.watches.tracked(client_.id))
    tracked->caching = tracked->tracking.mode == Tracking::Mode::kOptIn;
  // The invalidations for a target of REDIRECT were dropped until it had arrived.
  if (client_.stream.redirectors != StreamTraits::Redirectors::kNone)
    context_.queue.between_replies() += to_output(hello_.place.listening->invalidation);
  return true;
}

bool ListenerResumption::check_subscriptions(BytesView event_classes) {
  const NodeView& view = context_.parts.view;
  const Index cursor = client_.subscribed.sent_through;
  bool is_complete = listeners_.history.is_complete_after(cursor);
  if (mutated(Mutant::kShortHistoryTrusted)) is_complete = true;
  // Trying another node interrupts all streams, and cannot help a subscriber that merely lags.
  if (!is_complete) {
    const bool has_skipped = listeners_.history.has_skipped_after(cursor, view.now());
    framer_.give_up(has_skipped ? wire::FrameKind::kUndecided : wire::FrameKind::kEnd,
                    describe(CloseReason::kMessagesGone));
    return false;
  }
  if (event_classes == view.options().notify_keyspace_events ||
      view.state()->keyspace().named().get(kv::Space::kSetting, kv::kNotifySetting) ||
      !may_get_keyspace_events(client_.subscribed))
    return true;
  framer_.give_up(wire::FrameKind::kEnd, "the next node has another --notify-keyspace-events");
  return false;
}

void ListenerResumption::await_history(Index through) {
  ClientSubscriptions& subscribed = client_.subscribed;
  if (subscribed.empty()) subscribed.sent_through = through;
  subscribed.awaited = through;
  if (subscribed.sent_through < through) listeners_.due_streams.insert(client_.id);
}

void ListenerResumption::advance_to(Index write) {
  if (mutated(Mutant::kSubscribeAfterOwnWrite)) return await_history(ClientSubscriptions::kLive);
  await_history(write.prev());
}

// The replies in doubt may have old values. A cache may also have been filled through another
// connection, before this one was tracking again.
void ListenerResumption::finish() {
  if (std::exchange(is_finished_, true)) return;
  await_history(ClientSubscriptions::kLive);
  if (mutated(Mutant::kCacheKeptAfterReplies)) return;
  const node::ChangeRing* const ring = context_.parts.view.changes();
  TrackedKeys* const tracked = listeners_.watches.tracked(client_.id);
  if (tracked != nullptr && ring != nullptr)
    tracked->invalidate_before(context_.queue.next_number(), *ring);
}

}  // namespace kvcluster::frontend
