// Delivers messages to subscribers and monitors, and closes those that fall behind or miss one.
// A stream that has moved to this node first gets the messages that it has missed.
//
// Receivers share the encoded bytes. The messages of one iteration are stored consecutively for
// each subscription and protocol version, so they cost a subscriber only one reference per block.
//
// Thread-safety: none.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <set>
#include <string_view>
#include <tuple>
#include <vector>

#include "frontend/clients/client_log.hpp"
#include "frontend/clients/connected_client.hpp"
#include "node/applied_events.hpp"
#include "wire/output_buffer.hpp"

namespace kvcluster::frontend {

class Subscribers {
 public:
  Subscribers(ClientHost& host, Parts& parts, ClientLog& log)
      : host_(host), parts_(parts), log_(log) {}

  void publish(const node::AppliedEvents& events);
  // Serves Listeners::due_streams, and renews the cursors of idle streams.
  void poll(Instant now);
  // Sends Sentinel's +switch-master if the leader has changed.
  void announce_leader();
  void feed_monitors();
  // A node without a leader applies no entries, which its clients cannot distinguish from an idle
  // cluster. This closes the subscribers, watchers and tracking connections, so that they reconnect
  // to another node. A stream that can move waits instead, but its cache is emptied.
  void close_listeners();

 private:
  using ConnectionIds = std::vector<std::uint64_t>;
  struct Delivery;

  using Streams = std::set<std::uint64_t>;

  void send_history();
  // Lets the streams send a frame, whose output has their messages through the entry `index`.
  void end_history_frames(const Streams& behind, Index index);
  // A message goes to the live subscribers as it is applied, and later to streams that are
  // `behind`.
  void deliver(const node::AppliedEvents::Message& message, const Streams* behind = nullptr);
  void send(const std::vector<Delivery>& deliveries, const node::AppliedEvents::Message& message,
            bool is_history);
  [[nodiscard]] bool awaits(ConnectedClient& client, Index index);
  // Encodes a message, without its payload if that is stored separately.
  [[nodiscard]] wire::SharedOutput encode(const Delivery& delivery, wire::RespVersion version,
                                          const kv::Publication& publication, bool with_payload);
  void push(ConnectedClient& client, const wire::SharedOutput& bytes, Index index = {});
  void flush(std::uint64_t id);
  void enforce_output_limits();
  void skip_to(Index index);
  [[nodiscard]] ClientState& state_of(std::uint64_t id) { return *registry_.all().at(id); }
  [[nodiscard]] ConnectionIds subscribed_before(Index index) const;
  // `limit` names the limit that the connections have hit, if any.
  void close(const ConnectionIds& connections, std::string_view reason,
             LimitKind limit = LimitKind::kNone);

  ClientHost& host_;
  Parts& parts_;
  NodeView& view_ = parts_.view;
  ClientRegistry& registry_ = parts_.registry;
  Listeners& listeners_ = parts_.listeners;
  MessageHistory& history_ = listeners_.history;
  const MemoryShare::Total& client_memory_ = registry_.memory();
  ClientLog& log_;
  Instant next_renewal_{};
  Instant next_invalidation_{};

  // These members are reset by enforce_output_limits().
  ConnectionIds receivers_;
  std::size_t added_bytes_ = 0;  // an upper bound for new blocks and references
  absl::flat_hash_map<std::tuple<ChannelKind, Bytes, wire::RespVersion>, wire::SharedOutput>
      last_encoded_;
};

}  // namespace kvcluster::frontend
