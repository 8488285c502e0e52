// The channel and pattern subscriptions of this node's clients.
//
// Thread-safety: none.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "frontend/listeners/subscriber_counts.hpp"
#include "frontend/node_view.hpp"
#include "frontend/state/client_state.hpp"

namespace kvcluster::frontend {

// `command` is the lowercase name of a command such as PSUBSCRIBE or SUNSUBSCRIBE.
[[nodiscard]] inline ChannelKind channel_kind_of(BytesView command) {
  if (command.starts_with('p')) return ChannelKind::kPattern;
  const bool is_plain = command == "subscribe" || command == "unsubscribe";
  return is_plain ? ChannelKind::kChannel : ChannelKind::kShard;
}

class Subscriptions {
 public:
  // Maps a connection id to the log index after which it receives messages.
  using Subscribers = std::map<std::uint64_t, Index>;
  using ByName = std::map<Bytes, Subscribers, std::less<>>;

  // These methods are idempotent.
  void add(ClientState& client, ChannelKind kind, BytesView name, Index after);
  void remove(ClientState& client, ChannelKind kind, BytesView name);
  void remove_all(ClientState& client, ChannelKind kind);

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
