// Finds the Pub/Sub patterns that can match a channel, without visiting all of them.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "base/bytes.hpp"
#include "kv/meter.hpp"

namespace kvcluster::frontend {

// Returns the first entry from `next` on, in a map that is ordered by pattern, whose bytes before
// the first special character are a prefix of `channel`.
template <typename Map>
[[nodiscard]] typename Map::const_iterator next_candidate(const Map& patterns,
                                                          typename Map::const_iterator next,
                                                          BytesView channel, kv::Meter& meter) {
  while (next != patterns.end()) {
    const BytesView pattern = next->first;
    const auto common =
        static_cast<std::size_t>(std::ranges::mismatch(pattern, channel).in1 - pattern.begin());
    meter.tick_bytes(common);
    const BytesView head = pattern.substr(0, common + 1);
    if (common == pattern.size() || head.find_first_of("*?[\\") != BytesView::npos) break;
    // No pattern that starts with `head` can match.
    Bytes after(head);
    after.back() = static_cast<char>(static_cast<std::uint8_t>(after.back()) + 1);
    next = after.back() == '\0' ? std::next(next) : patterns.lower_bound(after);
  }
  return next;
}

}  // namespace kvcluster::frontend
