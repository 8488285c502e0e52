#include "kv/unsettled_records.hpp"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <span>
#include <utility>

#include "base/check.hpp"
#include "base/long_work.hpp"

namespace kvcluster::kv {

void UnsettledRecords::add(Space space, BytesView key) {
  hash_.add(kNoTerm);
  keys_[std::to_underlying(space)].emplace_back(key);
  ++listed_;
}

void UnsettledRecords::settle() {
  KV_CHECK(!table_.can_undo(), "an undone record would be unsettled again");
  constexpr std::size_t kPrefetched = 32;
  constexpr std::size_t kHashedUntold = 1024;
  std::size_t hashed = 0;
  for (const Space space : kHashedSpaces) {
    for (std::span<const Bytes> left = keys_[std::to_underlying(space)]; !left.empty();) {
      const auto next = left.first(std::min(left.size(), kPrefetched));
      left = left.subspan(next.size());
      const absl::InlinedVector<BytesView, kPrefetched> keys(next.begin(), next.end());
      table_.prefetch(space, keys);
      for (const BytesView key : keys) {
        const auto stored = table_.get_noted(space, key);
        if (!stored || !contains(*stored)) continue;
        if (++hashed % kHashedUntold == 0) LongWork::goes_on();
        hash_.remove(kNoTerm);
        table_.note(space, key, hash_.add(space, key, stored->value));
      }
    }
  }
  forget();
}

void UnsettledRecords::forget() {
  keys_ = {};
  listed_ = 0;
}

}  // namespace kvcluster::kv
