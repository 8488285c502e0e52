// The channels and patterns to which one client has subscribed.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <utility>

#include "base/bytes.hpp"
#include "base/ids.hpp"

namespace kvcluster::frontend {

enum class ChannelKind : std::uint8_t { kChannel, kPattern, kShard };
inline constexpr std::array kChannelKinds = {ChannelKind::kChannel, ChannelKind::kPattern,
                                             ChannelKind::kShard};

// The subscriptions of one client.
struct ClientSubscriptions {
  static constexpr Index kLive{UINT64_MAX};
  using Names = std::set<Bytes, std::less<>>;

  [[nodiscard]] bool empty() const { return memory_bytes == 0; }
  [[nodiscard]] bool is_behind() const { return sent_through < awaited; }
  [[nodiscard]] const Names& of(ChannelKind kind) const { return names[std::to_underlying(kind)]; }

  // Only Subscriptions modifies these two.
  std::array<Names, kChannelKinds.size()> names;
  std::size_t memory_bytes = 0;

  // A client that is resuming or closing has its messages through this entry, and gets no new ones.
  Index sent_through = kLive;
  // Subscribers sends it the history through this entry. kLive then also starts the new messages.
  Index awaited{};
};

}  // namespace kvcluster::frontend
