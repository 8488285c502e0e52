// The number of subscribers that each channel and pattern has on each reachable node.
//
// Nodes exchange their counts as updates (presence/presence.hpp). An update is a list of records:
//   1 byte ChannelKind | bytes name | varint count
//
// Thread-safety: none.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "base/ids.hpp"
#include "frontend/state/client_subscriptions.hpp"
#include "kv/commands/command.hpp"
#include "kv/subscriber_view.hpp"

namespace kvcluster::frontend {

inline constexpr kv::Subcommand kPubsubSubcommands[] = {
    {"channels", "[<pattern>]", "List the channels that have subscribers."},
    {"numpat", "", "Count the patterns that have subscribers."},
    {"numsub", "[<channel> ...]", "Count the subscribers of channels."},
    {"shardchannels", "[<pattern>]", "List the shard channels that have subscribers."},
    {"shardnumsub", "[<channel> ...]", "Count the subscribers of shard channels."},
};

class SubscriberCounts final : public kv::SubscriberView {
 public:
  // An update exceeds this size only if it has a single record.
  static constexpr std::size_t kMaxUpdateBytes = 64U << 10U;

  void set_local(ChannelKind kind, BytesView name, std::uint64_t count);
  [[nodiscard]] bool has_changes() const { return !changes_.empty(); }
  // Returns updates with the local counts that differ from those at the last call.
  [[nodiscard]] std::vector<Bytes> take_changes(kv::Meter& meter);
  // Returns updates with all local counts as of the last take_changes().
  [[nodiscard]] std::vector<Bytes> snapshot(kv::Meter& meter) const;

  // Returns false if the update is malformed. Part of it may have been applied.
  [[nodiscard]] bool apply(NodeId peer, BytesView update, kv::Meter& meter);
  void remove(NodeId peer, kv::Meter& meter);

  [[nodiscard]] std::int64_t total(ChannelKind kind, BytesView name) const;
  [[nodiscard]] std::int64_t count_receivers(BytesView channel, bool is_sharded,
                                             kv::Meter& meter) const override;
  [[nodiscard]] kv::Reply run_pubsub(std::span<const BytesView> args,
                                     kv::Meter& meter) const override;

 private:
  // Invariant: a ByNode is not empty and has no count of 0. kNoNode stands for this node.
  using ByNode = std::map<NodeId, std::uint64_t>;
  using ByName = std::map<Bytes, ByNode, std::less<>>;
  struct Change {
    std::uint64_t before = 0;  // at the last take_changes()
    std::uint64_t now = 0;
  };

  [[nodiscard]] const ByName& of(ChannelKind kind) const {
    return by_name_[std::to_underlying(kind)];
  }
  // Returns the previous count.
  std::uint64_t set(NodeId node, ChannelKind kind, BytesView name, std::uint64_t count);
  [[nodiscard]] kv::Reply channels(ChannelKind kind, BytesView pattern, kv::Meter& meter) const;
  [[nodiscard]] kv::Reply totals(ChannelKind kind, std::span<const BytesView> names,
                                 kv::Meter& meter) const;

  std::array<ByName, kChannelKinds.size()> by_name_;
  // Invariant: `before` differs from `now`. A subscription that ends before its change is taken
  // therefore leaves no entry.
  std::map<std::pair<ChannelKind, Bytes>, Change> changes_;
};

}  // namespace kvcluster::frontend
