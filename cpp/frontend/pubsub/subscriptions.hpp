// The channel and pattern subscriptions of this node's clients.
//
// Thread-safety: none.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "frontend/pubsub/subscriber_counts.hpp"

namespace kvcluster::frontend {

class NodeView;
struct ClientState;

// The subscriptions of one client. Modified only by Subscriptions.
struct ClientSubscriptions {
  using Names = std::set<Bytes, std::less<>>;

  [[nodiscard]] bool empty() const { return memory_bytes == 0; }
  [[nodiscard]] const Names& of(ChannelKind kind) const { return names[std::to_underlying(kind)]; }

  std::array<Names, kChannelKinds.size()> names;
  std::size_t memory_bytes = 0;
};

class Subscriptions {
 public:
  // Maps a connection id to the log index after which it receives messages.
  using Subscribers = std::map<std::uint64_t, Index>;
  using ByName = std::map<Bytes, Subscribers, std::less<>>;

  // These methods are idempotent.
  void add(ClientState& client, ChannelKind kind, BytesView name, Index after);
  void remove(ClientState& client, ChannelKind kind, BytesView name);
  void remove_all(ClientState& client);

  [[nodiscard]] const ByName& of(ChannelKind kind) const {
    return by_name_[std::to_underlying(kind)];
  }

  // Visits the subscribers of a channel, then those of each matching pattern. The visitor must not
  // change subscriptions. If matching exceeds the execution time limit, returns the subscribers of
  // the remaining patterns.
  using Visitor =
      std::function<void(ChannelKind kind, BytesView name, const Subscribers& subscribers)>;
  std::vector<std::uint64_t> match(NodeView& view, BytesView channel, bool is_sharded,
                                   const Visitor& visitor) const;

  // The counts also cover the other nodes.
  [[nodiscard]] SubscriberCounts& counts() { return counts_; }
  [[nodiscard]] const SubscriberCounts& counts() const { return counts_; }

 private:
  SubscriberCounts counts_;
  std::array<ByName, kChannelKinds.size()> by_name_;
};

}  // namespace kvcluster::frontend
