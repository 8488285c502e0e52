// The latest events of one kind, for the status page.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "base/time.hpp"

namespace kvcluster::proxy {

class History {
 public:
  // A series of events with the same text.
  struct Entry {
    std::string text;
    Instant first{};
    Instant last{};
    std::uint64_t count = 0;
  };

  // `count` is 0 for a condition that has been observed again. Returns true for a new entry.
  bool add(std::string_view text, Instant now, std::uint64_t count = 1) {
    auto found = std::ranges::find(entries_, text, &Entry::text);
    const bool is_new = found == entries_.end() || now - found->last > kMaxGap;
    if (is_new) {
      if (entries_.size() == kMaxEntries) entries_.pop_back();
      found = entries_.insert(entries_.begin(), {std::string(text), now});
    }
    found->last = now;
    found->count += count;
    return is_new;
  }

  // The newest entry comes first.
  [[nodiscard]] const std::deque<Entry>& entries() const { return entries_; }

 private:
  static constexpr std::size_t kMaxEntries = 10;
  static constexpr Duration kMaxGap = std::chrono::seconds(2);

  std::deque<Entry> entries_;
};

}  // namespace kvcluster::proxy
