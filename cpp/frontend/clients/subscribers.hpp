// Delivers messages to subscribers and monitors, and closes those that fall behind or miss one.
//
// Receivers share the encoded bytes. The messages of one iteration are stored consecutively for
// each subscription and protocol version, so they cost a subscriber only one reference per block.
//
// Thread-safety: none.
#pragma once

#include <absl/container/flat_hash_map.h>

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
  Subscribers(ClientHost& host, NodeView& view, Listeners& listeners, LimitHits& limit_hits,
              const MemoryShare::Total& client_memory, ClientLog& log)
      : host_(host),
        view_(view),
        listeners_(listeners),
        limit_hits_(limit_hits),
        client_memory_(client_memory),
        log_(log) {}

  void publish(const node::AppliedEvents& events);
  // Sends Sentinel's +switch-master if the leader has changed.
  void announce_leader();
  void feed_monitors();
  // A node without a leader applies no entries, which its clients cannot distinguish from an idle
  // cluster. This closes the subscribers, watchers and tracking connections, so that they reconnect
  // to another node.
  void close_listeners();

 private:
  using ConnectionIds = std::vector<std::uint64_t>;
  struct Delivery;

  void deliver(const node::AppliedEvents::Message& message);
  void send(const std::vector<Delivery>& deliveries, const kv::Publication& publication);
  // Encodes a message, without its payload if that is stored separately.
  [[nodiscard]] wire::SharedOutput encode(const Delivery& delivery, wire::RespVersion version,
                                          const kv::Publication& publication, bool with_payload);
  void push(ConnectedClient& client, const wire::SharedOutput& bytes);
  void enforce_output_limits();
  void close_subscribed_before(Index index);
  [[nodiscard]] ConnectionIds subscribed_before(Index index) const;
  // `limit` names the limit that the connections have hit, if any.
  void close(const ConnectionIds& connections, std::string_view reason,
             LimitKind limit = LimitKind::kNone);

  ClientHost& host_;
  NodeView& view_;
  Listeners& listeners_;
  LimitHits& limit_hits_;
  const MemoryShare::Total& client_memory_;
  ClientLog& log_;
  Index published_to_;  // the log index of the latest message

  // These members are reset by enforce_output_limits().
  ConnectionIds receivers_;
  std::size_t added_bytes_ = 0;  // an upper bound for new blocks and references
  absl::flat_hash_map<std::tuple<ChannelKind, Bytes, wire::RespVersion>, wire::SharedOutput>
      last_encoded_;
};

}  // namespace kvcluster::frontend
