// The channels and patterns to which one client has subscribed.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <utility>

#include "base/bytes.hpp"

namespace kvcluster::frontend {

enum class ChannelKind : std::uint8_t { kChannel, kPattern, kShard };
inline constexpr std::array kChannelKinds = {ChannelKind::kChannel, ChannelKind::kPattern,
                                             ChannelKind::kShard};

// The subscriptions of one client. Modified only by Subscriptions.
struct ClientSubscriptions {
  using Names = std::set<Bytes, std::less<>>;

  [[nodiscard]] bool empty() const { return memory_bytes == 0; }
  [[nodiscard]] const Names& of(ChannelKind kind) const { return names[std::to_underlying(kind)]; }

  std::array<Names, kChannelKinds.size()> names;
  std::size_t memory_bytes = 0;
};

}  // namespace kvcluster::frontend
