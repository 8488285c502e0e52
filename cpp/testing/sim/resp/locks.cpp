// Clients that compete for a lock with a TTL, and never release it.
//
// A holder may rely on the lock from the reply until the TTL has passed since its request. On the
// simulator's true clock, two such periods overlap by no more than the error of the nodes' clocks.
//
// A client is not told that it holds the lock if an outage has delayed the reply by over a second
// and by over half of the TTL.
#include <algorithm>

#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {

Task RespWorkloads::take_locks(RespClient& client) {
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(600));
    client.maybe_reconnect();
    const std::chrono::milliseconds ttl(client.random().between(200, 5000));
    const Duration sent = true_time();
    const Bytes token = unique_value();
    const auto has_token = [&](const auto& host) {
      return host && host->is_healthy() &&
             to_text(host->state().read(encode_words({"GET", "lock"}))) == token;
    };
    client.send("SET", "lock", token, "NX", "PX", ttl.count());
    Response response;
    std::optional<Instant> created_by;
    for (int sample = 0; sample < 20 && !created_by && !response.reply; ++sample) {
      if (std::ranges::any_of(hosts_, has_token)) created_by = now();
      response = co_await client.listen(kSampleInterval);
    }
    if (!response.reply) response = co_await client.receive();
    if (created_by && response.is_error("UNCERTAIN")) world_.coverage.hit(Path::kLockUncertain);
    if (!response.ok() || response.is_nil()) continue;
    if (created_by) check_grant_delay(client, *created_by, ttl);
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

// `created_by` is a time at which some node had applied the write.
void RespWorkloads::check_grant_delay(RespClient& client, Instant created_by, Duration ttl) const {
  // Allow for clock drift, for the time that a failover loses, and for a slow reader.
  const Duration limit = std::max<Duration>(std::chrono::seconds(1), ttl / 2) * 11 / 10 +
                         std::chrono::milliseconds(300);
  for (const Outages::Silence& silence : world_.outages.silences(client.host().id())) {
    const Duration delay = silence.end - std::max(silence.begin, created_by);
    if (delay <= limit) continue;
    client.report(
        Check::kLocks,
        fmt::format("got a lock with a TTL of {} ms, although an outage delayed the reply "
                    "by {} ms",
                    ttl.count() / 1000, delay.count() / 1000));
  }
}

}  // namespace kvcluster::sim
