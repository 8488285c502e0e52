#include "frontend/clients/subscribers.hpp"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <set>
#include <tuple>
#include <utility>

#include "base/mutant.hpp"
#include "frontend/commands/subscriber.hpp"

namespace kvcluster::frontend {

namespace {

// Limits are checked whenever deliveries may have taken this much memory.
constexpr std::size_t kCheckIntervalBytes = std::size_t{4} << 20U;
// An idle stream needs a recent cursor, because the next node may have restarted.
constexpr Duration kCursorInterval = std::chrono::seconds(1);
// A proxy holds each incomplete frame, and thousands of streams may get the history at once.
constexpr std::size_t kHistoryFrameBytes = std::size_t{16} << 10U;

// A separately stored payload is shared between subscriptions and protocol versions, but costs each
// receiver two references. Returns true if those take less memory than the copies.
bool should_separate_payload(std::size_t bytes, std::size_t subscriptions, std::size_t receivers) {
  return bytes >= wire::SharedOutput::kBlockBytes ||
         bytes * (subscriptions - 1) > 2 * sizeof(wire::SharedOutput) * receivers;
}

}  // namespace

// The receivers of a message among the subscribers of one channel or pattern.
struct Subscribers::Delivery {
  ChannelKind kind;
  Bytes name;
  ConnectionIds connections{};
};

void Subscribers::publish(const node::AppliedEvents& events) {
  if (events.skipped_to != Index{}) skip_to(events.skipped_to);
  // A node that repairs its state applies old entries again, while its subscribers stay connected.
  const auto is_known = [this](const auto& message) { return message.index <= history_.through(); };
  const std::ranges::subrange messages(std::ranges::find_if_not(events.messages, is_known),
                                       events.messages.end());
  const Instant now = messages.empty() ? Instant{} : view_.now();
  const std::size_t max_bytes = view_.message_history_bytes();
  history_.is_being_sent = true;
  for (auto next = messages.begin(); next != messages.end(); ++next) {
    // An idle stream gets a new cursor at the latest when a quarter of the history is new.
    const std::size_t bytes = std::min(history_.add(*next, now, max_bytes), max_bytes);
    next_renewal_ -= kCursorInterval * static_cast<std::int64_t>(4 * bytes) /
                     static_cast<std::int64_t>(max_bytes + 1);
    auto sent = next;
    if (mutated(Mutant::kMessagesReordered)) sent = messages.begin() + (messages.end() - next - 1);
    deliver(*sent);
  }
  history_.is_being_sent = false;
  if (const kv::StateMachine* const state = view_.state()) {
    const Index last = messages.empty() ? Index{} : messages.back().index;
    history_.advance(std::max(last, state->applied()), state->users());
  }
  enforce_output_limits();
}

void Subscribers::poll(Instant now) {
  if (!listeners_.due_streams.empty()) send_history();
  history_.trim(now, view_.message_history_bytes());
  if (now < next_renewal_) return;
  next_renewal_ = now + kCursorInterval;
  for (const auto& [id, client] : registry_.all()) {
    if (client->is_stream && listeners_.contains(*client)) listeners_.due_streams.insert(id);
  }
}

// One pass serves all streams, which usually move together.
void Subscribers::send_history() {
  const Streams due = std::exchange(listeners_.due_streams, {});
  Streams behind;
  Index first = ClientSubscriptions::kLive;
  Index last;
  for (const std::uint64_t id : due) {
    if (host_.find(id) == nullptr || !state_of(id).subscribed.is_behind()) continue;
    const ClientSubscriptions& subscribed = state_of(id).subscribed;
    bool is_complete = history_.is_complete_after(subscribed.sent_through);
    if (mutated(Mutant::kShortHistoryTrusted)) is_complete = true;
    if (!is_complete) {
      host_.find(id)->connection.close(CloseReason::kMessagesGone);
      continue;
    }
    behind.insert(id);
    first = std::min(first, subscribed.sent_through);
    last = std::max(last, subscribed.awaited);
  }
  if (mutated(Mutant::kHistorySkipped)) first = ClientSubscriptions::kLive;
  Index previous;
  std::size_t frame_bytes = 0;
  for (const auto& [message, added_at] : history_.after(first)) {
    if (message.index > last) break;
    if (std::exchange(previous, message.index) != message.index &&
        frame_bytes >= kHistoryFrameBytes) {
      end_history_frames(behind, message.index.prev());
      frame_bytes = 0;
    }
    history_.is_being_sent = true;
    deliver(message, &behind);
    if (!receivers_.empty()) frame_bytes += sizeof(message) + message.publication.message.size();
  }
  end_history_frames(behind, last);
  for (const std::uint64_t id : due) flush(id);
}

void Subscribers::end_history_frames(const Streams& behind, Index index) {
  history_.is_being_sent = false;
  for (const std::uint64_t id : behind) {
    if (host_.find(id) == nullptr || state_of(id).is_closing()) continue;
    ClientSubscriptions& subscribed = state_of(id).subscribed;
    subscribed.sent_through =
        std::max(subscribed.sent_through, std::min(index, subscribed.awaited));
  }
  enforce_output_limits();
}

// Any client can claim a cursor, so it must not gain messages that it could not have received.
bool Subscribers::awaits(ConnectedClient& client, Index index) {
  const ClientState& state = client.connection.client();
  if (index <= state.subscribed.sent_through || index > state.subscribed.awaited) return false;
  if (!history_.had_same_permissions(state.user, index))
    client.connection.close(CloseReason::kAccessRevoked);
  return true;
}

void Subscribers::flush(std::uint64_t id) {
  ConnectedClient* const client = host_.find(id);
  if (client == nullptr) return;
  client->socket->schedule_flush();
  host_.after_progress(*client);
}

void Subscribers::deliver(const node::AppliedEvents::Message& message, const Streams* behind) {
  const kv::Publication& publication = message.publication;
  if (!publication.is_sharded && publication.channel == kSwitchChannel) return;
  std::vector<Delivery> deliveries;  // collected first, because sending can close subscribers
  ConnectionIds skipped = listeners_.subscriptions.match(
      view_, publication.channel, publication.is_sharded,
      [&](ChannelKind kind, BytesView name, const auto& subscribers) {
        Delivery& delivery = deliveries.emplace_back(kind, Bytes(name));
        const auto add = [&](const auto& subscriber) {
          if (subscriber.second < message.index) delivery.connections.push_back(subscriber.first);
        };
        if (behind == nullptr || subscribers.size() <= behind->size())
          return void(std::ranges::for_each(subscribers, add));
        for (const std::uint64_t id : *behind) {
          if (const auto found = subscribers.find(id); found != subscribers.end()) add(*found);
        }
      });
  if (behind != nullptr)
    std::erase_if(skipped, [&](std::uint64_t id) { return !behind->contains(id); });
  close(skipped, "closed the subscriber, whose patterns took too long to match",
        LimitKind::kExecutionTime);
  if (!deliveries.empty()) send(deliveries, message, /*is_history=*/behind != nullptr);
  if (added_bytes_ > kCheckIntervalBytes) enforce_output_limits();
}

void Subscribers::send(const std::vector<Delivery>& deliveries,
                       const node::AppliedEvents::Message& message, bool is_history) {
  const kv::Publication& publication = message.publication;
  std::size_t receivers = 0;
  for (const Delivery& delivery : deliveries) receivers += delivery.connections.size();
  const bool is_separate =
      should_separate_payload(publication.message.size(), deliveries.size(), receivers);
  wire::SharedOutput payload;
  if (is_separate) {
    Bytes encoded;
    wire::encode_bulk(publication.message, encoded);
    added_bytes_ += encoded.size();
    payload = {std::move(encoded), client_memory_};
  }
  for (const Delivery& delivery : deliveries) {
    wire::SharedOutput resp2;
    wire::SharedOutput resp3;
    for (const std::uint64_t id : delivery.connections) {
      ConnectedClient* const client = host_.find(id);
      if (client == nullptr) continue;
      const ClientState& state = client->connection.client();
      const bool is_live = state.subscribed.sent_through == ClientSubscriptions::kLive;
      if (is_history ? !awaits(*client, message.index) : !is_live) continue;
      wire::SharedOutput& head = state.version == wire::RespVersion::kResp3 ? resp3 : resp2;
      if (head.size() == 0) head = encode(delivery, state.version, publication, !is_separate);
      push(*client, head, message.index);
      if (is_separate) push(*client, payload, message.index);
    }
    // Evicting clients cannot free the payload yet, so the payload alone does not cause a check.
    if (added_bytes_ > kCheckIntervalBytes + payload.size()) enforce_output_limits();
  }
}

wire::SharedOutput Subscribers::encode(const Delivery& delivery, wire::RespVersion version,
                                       const kv::Publication& publication, bool with_payload) {
  constexpr BytesView kNames[] = {"message", "pmessage", "smessage"};
  const bool is_pattern = delivery.kind == ChannelKind::kPattern;
  Bytes encoded;
  encode_message_head(is_pattern ? 4 : 3, version, encoded);
  wire::encode_bulk(kNames[std::to_underlying(delivery.kind)], encoded);
  if (is_pattern) wire::encode_bulk(delivery.name, encoded);
  wire::encode_bulk(publication.channel, encoded);
  if (with_payload) wire::encode_bulk(publication.message, encoded);
  added_bytes_ += encoded.size();
  wire::SharedOutput& last = last_encoded_[std::tuple(delivery.kind, delivery.name, version)];
  last = last.store_next(encoded, client_memory_);
  return last;
}

// Each node generates this message locally. It is not delivered to pattern subscribers, so that a
// subscriber of `*` sees the same messages on every node.
void Subscribers::announce_leader() {
  for (const Bytes& text : listeners_.master_switch.poll(view_)) {
    const auto& channels = listeners_.subscriptions.of(ChannelKind::kChannel);
    const auto found = channels.find(kSwitchChannel);
    if (found == channels.end()) return;
    Delivery delivery{ChannelKind::kChannel, found->first};
    for (const auto& [connection, after] : found->second)
      delivery.connections.push_back(connection);
    send({delivery}, {Index{}, {.channel = delivery.name, .message = text}}, /*is_history=*/false);
    enforce_output_limits();
  }
}

void Subscribers::feed_monitors() {
  if (listeners_.monitors.unsent_lines.empty()) return;
  {
    const wire::SharedOutput lines(std::exchange(listeners_.monitors.unsent_lines, {}),
                                   client_memory_);
    for (const std::uint64_t id : listeners_.monitors.connections) push(*host_.find(id), lines);
  }
  enforce_output_limits();
}

void Subscribers::push(ConnectedClient& client, const wire::SharedOutput& bytes, Index index) {
  if (client.connection.client().is_closing()) {
    Index& cursor = state_of(client.connection.client().id).subscribed.sent_through;
    if (index != Index{}) cursor = std::min(cursor, index.prev());
    return;
  }
  if (!std::exchange(client.has_new_messages, true))
    receivers_.push_back(client.connection.client().id);
  client.socket->schedule_flush();
  client.connection.queue().add_message(bytes, index);
  added_bytes_ += sizeof(bytes);
}

void Subscribers::enforce_output_limits() {
  added_bytes_ = 0;
  last_encoded_.clear();  // so that closing the receivers frees their blocks
  for (const std::uint64_t id : std::exchange(receivers_, {})) {
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr) continue;
    // A stream can send its frame only after the last message of an entry.
    client->has_new_messages = history_.is_being_sent && client->connection.client().is_stream;
    if (client->has_new_messages) receivers_.push_back(id);
    if (!client->connection.flow().has_reply_backlog()) {
      host_.after_progress(*client);
      continue;
    }
    close({id}, "closed the client, whose unread messages exceed half of the limit",
          LimitKind::kUnreadMessages);
  }
}

void Subscribers::close_listeners() {
  if (mutated(Mutant::kListenersStay)) return;
  const bool invalidates = view_.now() >= next_invalidation_ && view_.changes() != nullptr;
  if (invalidates) next_invalidation_ = view_.now() + kCursorInterval;
  ConnectionIds listeners;
  for (const auto& [id, client] : registry_.all()) {
    if (!client->subscribed.empty() && !client->stream.moves_listeners) listeners.push_back(id);
  }
  for (const std::uint64_t id : listeners_.watches.connections()) {
    const bool waits = state_of(id).stream.moves_listeners;
    if (!waits) listeners.push_back(id);
    TrackedKeys* const tracked = listeners_.watches.tracked(id);
    if (tracked == nullptr) continue;
    if (waits && invalidates && !tracked->invalidate_all) {
      tracked->invalidate_before(host_.find(id)->connection.queue().first_unsent(),
                                 *view_.changes());
      listeners_.due_streams.insert(id);
    }
    // A client that redirects its invalidations flushes its cache when their connection closes.
    const ClientState* const target = registry_.find(tracked->tracking.redirect).value_or(nullptr);
    if (!waits && target != nullptr) listeners.push_back(target->id);
  }
  close(listeners, "this node has no leader, and receives no messages or changes");
}

void Subscribers::skip_to(Index index) {
  const Index delivered = history_.through();
  if (index > delivered) history_.restart(index, view_.now());
  if (mutated(Mutant::kSnapshotSkipsMessages)) return;
  for (const std::uint64_t id : subscribed_before(index)) {
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr) continue;
    ClientState& state = state_of(id);
    if (!state.stream.moves_listeners) {
      close({id}, describe(CloseReason::kMessagesSkipped));
      continue;
    }
    if (state.subscribed.sent_through == ClientSubscriptions::kLive)
      state.subscribed.sent_through = delivered;
    client->connection.close(CloseReason::kMessagesSkipped);
    listeners_.due_streams.insert(id);
  }
}

Subscribers::ConnectionIds Subscribers::subscribed_before(Index index) const {
  ConnectionIds connections;
  for (const ChannelKind kind : kChannelKinds) {
    for (const auto& [name, subscribers] : listeners_.subscriptions.of(kind)) {
      for (const auto& [connection, after] : subscribers) {
        if (after < index) connections.push_back(connection);
      }
    }
  }
  return connections;
}

void Subscribers::close(const ConnectionIds& connections, std::string_view reason,
                        LimitKind limit) {
  for (const std::uint64_t id : connections) {
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr) continue;
    const ClientState& state = client->connection.client();
    if (limit == LimitKind::kNone) {
      log_.subscriber_closed(view_.now(), state.address, state.name, reason);
    } else {
      parts_.stats.limit_hits.add(state.hit(limit, reason));
    }
    host_.close(*client);
  }
}

}  // namespace kvcluster::frontend
