// Clients that compete for a lock with a TTL, and never release it.
//
// A holder may rely on the lock from the reply until the TTL has passed since its request. On the
// simulator's true clock, two such periods overlap by no more than the error of the nodes' clocks.
#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {

Task RespWorkloads::take_locks(RespClient& client) {
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(600));
    client.maybe_reconnect();
    const std::chrono::milliseconds ttl(client.random().between(200, 5000));
    const Duration sent = true_time();
    const Response response = co_await client.call("SET", "lock", 1, "NX", "PX", ttl.count());
    if (!response.ok() || response.is_nil()) continue;
    const Grant grant{sent, true_time(), sent + ttl};
    for (const Grant& other : grants_) {
      const Duration overlap = std::min(grant.held_until, other.held_until) - grant.received;
      const Duration first_sent = std::min(grant.sent, other.sent);
      if (overlap <= Duration{} ||
          overlap <= world_.invariants.time_check().expiry_allowance(first_sent, true_time())) {
        continue;
      }
      client.report(Check::kLocks, fmt::format("another client holds the lock for {} ms more",
                                               overlap.count() / 1000));
    }
    if (!grants_.empty()) world_.coverage.hit(Path::kLockExpired);
    grants_.push_back(grant);
  }
}

}  // namespace kvcluster::sim
