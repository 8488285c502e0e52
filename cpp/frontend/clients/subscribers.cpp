#include "frontend/clients/subscribers.hpp"

#include <algorithm>
#include <ranges>
#include <tuple>
#include <utility>

#include "base/mutant.hpp"
#include "frontend/commands/subscriber.hpp"

namespace kvcluster::frontend {

namespace {

// Limits are checked whenever deliveries may have taken this much memory.
constexpr std::size_t kCheckIntervalBytes = std::size_t{4} << 20U;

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
  if (events.skipped_to != Index{}) close_subscribed_before(events.skipped_to);
  if (mutated(Mutant::kMessagesReordered)) {
    for (const auto& message : std::views::reverse(events.messages)) deliver(message);
    return enforce_output_limits();
  }
  // A node that repairs its state applies old entries again, while its subscribers stay connected.
  const Index known = published_to_;
  for (const node::AppliedEvents::Message& message : events.messages) {
    if (message.index <= known) continue;
    published_to_ = message.index;
    deliver(message);
  }
  enforce_output_limits();
}

void Subscribers::deliver(const node::AppliedEvents::Message& message) {
  const kv::Publication& publication = message.publication;
  if (!publication.is_sharded && publication.channel == kSwitchChannel) return;
  std::vector<Delivery> deliveries;  // collected first, because sending can close subscribers
  const ConnectionIds skipped = listeners_.subscriptions.match(
      view_, publication.channel, publication.is_sharded,
      [&](ChannelKind kind, BytesView name, const auto& subscribers) {
        Delivery& delivery = deliveries.emplace_back(kind, Bytes(name));
        for (const auto& [connection, after] : subscribers) {
          if (after < message.index) delivery.connections.push_back(connection);
        }
      });
  close(skipped, "closed the subscriber, whose patterns took too long to match",
        LimitKind::kExecutionTime);
  if (!deliveries.empty()) send(deliveries, publication);
  if (added_bytes_ > kCheckIntervalBytes) enforce_output_limits();
}

void Subscribers::send(const std::vector<Delivery>& deliveries,
                       const kv::Publication& publication) {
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
      const wire::RespVersion version = client->connection.client().version;
      wire::SharedOutput& message = version == wire::RespVersion::kResp3 ? resp3 : resp2;
      if (message.size() == 0) message = encode(delivery, version, publication, !is_separate);
      push(*client, message);
      if (is_separate) push(*client, payload);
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
    send({delivery}, {.channel = delivery.name, .message = text});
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

void Subscribers::push(ConnectedClient& client, const wire::SharedOutput& bytes) {
  if (client.connection.client().is_closing()) return;
  if (!std::exchange(client.has_new_messages, true))
    receivers_.push_back(client.connection.client().id);
  client.socket->schedule_flush();
  client.connection.queue().add_message(bytes);
  added_bytes_ += sizeof(bytes);
}

void Subscribers::enforce_output_limits() {
  added_bytes_ = 0;
  last_encoded_.clear();  // so that closing the receivers frees their blocks
  for (const std::uint64_t id : std::exchange(receivers_, {})) {
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr) continue;
    client->has_new_messages = false;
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
  ConnectionIds listeners = subscribed_before(Index(UINT64_MAX));
  for (const std::uint64_t id : listeners_.watches.connections()) {
    listeners.push_back(id);
    // A client that redirects its invalidations flushes its cache when their connection closes.
    if (const TrackedKeys* const tracked = listeners_.watches.tracked(id))
      listeners.push_back(tracked->tracking.redirect);
  }
  close(listeners, "this node has no leader, and receives no messages or changes");
}

void Subscribers::close_subscribed_before(Index index) {
  if (mutated(Mutant::kSnapshotSkipsMessages)) return;
  close(subscribed_before(index), "this node installed a snapshot, and may have missed messages");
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
      limit_hits_.add(state.hit(limit, reason));
    }
    host_.close(*client);
  }
}

}  // namespace kvcluster::frontend
