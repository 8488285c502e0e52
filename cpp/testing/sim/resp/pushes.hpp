// What listeners expect of push messages, whether they connect to a node or to a proxy.
#pragma once

#include <cstdint>
#include <map>

#include "testing/sim/resp/resp_client.hpp"

namespace kvcluster::sim {

[[nodiscard]] bool is_push(const Response& response, BytesView kind);

// A client-side cache of counters.
using CachedCounters = std::map<Bytes, std::int64_t>;
// Returns false unless `response` is an invalidation.
bool invalidate(CachedCounters& cache, const Response& response);

// Returns true if `host` may have answered a write that it received at `sent`, without the
// invalidations of that write.
[[nodiscard]] bool may_delay_invalidation(const World& world, Host& host, Instant sent);
// Returns true if `host` may have confirmed an UNSUBSCRIBE that it received at `sent`, without
// waiting for the earlier messages.
[[nodiscard]] bool may_unsubscribe_early(const World& world, Host& host, Instant sent);

// Checks that a listener receives every value of a counter, once and in order.
class CounterSequence {
 public:
  // The first value may be anywhere between these bounds, and each later one is determined.
  CounterSequence(std::int64_t min_first, std::int64_t max_first)
      : min_next_(min_first), max_next_(max_first) {}

  // `push` is a message or a push of KV.WATCH.
  void receive(const RespClient& client, const Response& push);
  // The listener must be told of every higher value.
  [[nodiscard]] std::int64_t known() const { return max_next_ - 1; }

 private:
  std::int64_t min_next_;
  std::int64_t max_next_;
};

}  // namespace kvcluster::sim
