#include "kv/unsettled_records.hpp"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <ranges>
#include <set>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::kv {

void UnsettledRecords::add(Space space, BytesView key) {
  hash_.add(kNoTerm);
  list(space, key, 1);
}

void UnsettledRecords::weigh(Space space, BytesView key, std::size_t bytes) {
  list(space, key, std::max<std::size_t>(bytes >> 10U, 1));
}

void UnsettledRecords::list(Space space, BytesView key, std::size_t weight) {
  keys_[std::to_underlying(space)].push_back({Bytes(key), weight});
  weight_ += weight;
}

// The newest first: they may still be in a processor cache.
void UnsettledRecords::settle(std::size_t left) {
  constexpr std::size_t kPrefetched = 32;
  for (const Space space : kHashedSpaces) {
    std::vector<Listed>& listed = keys_[std::to_underlying(space)];
    while (weight_ > left && !listed.empty()) {
      absl::InlinedVector<BytesView, kPrefetched> keys;
      for (const Listed& each : listed | std::views::reverse | std::views::take(kPrefetched)) {
        if (weight_ <= left) break;
        keys.emplace_back(each.key);
        weight_ -= each.weight;
      }
      settle(space, keys);
      listed.resize(listed.size() - keys.size());
    }
  }
}

void UnsettledRecords::settle(Space space, std::span<const BytesView> keys) {
  table_.prefetch(space, keys);
  for (const BytesView key : keys) {
    const auto stored = table_.get_noted(space, key);
    if (!stored || !contains(*stored)) continue;
    hash_.remove(kNoTerm);
    table_.note(space, key, hash_.add(space, key, stored->value));
  }
}

void UnsettledRecords::visit(const Visitor& visitor) const {
  for (const Space space : kHashedSpaces) {
    std::set<BytesView> seen;
    for (const Listed& each : keys_[std::to_underlying(space)]) {
      if (!seen.insert(each.key).second) continue;
      const auto stored = table_.get_noted(space, each.key);
      if (stored && contains(*stored)) visitor(space, each.key, stored->value);
    }
  }
}

void UnsettledRecords::forget() {
  keys_ = {};
  weight_ = 0;
}

}  // namespace kvcluster::kv
