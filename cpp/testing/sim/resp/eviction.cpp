// A cache that keeps overflowing the quota, in the only database from which keys may be evicted.
// The checks of the other workloads show that their databases lose nothing.
//
// The keys stay within the quota and its margin, a write fails with OOM only if the cache is too
// small to make room for it, and the policy volatile-lru never evicts a key that has no TTL.
#include <algorithm>
#include <numeric>
#include <string>
#include <vector>

#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {
namespace {

// Returns the size that the data would have had after the refused write.
std::int64_t size_in_oom_error(const Bytes& error) {
  return std::stoll(error.substr(error.find_first_of("0123456789", error.find("the data "))));
}

}  // namespace

Task RespWorkloads::fill_cache(RespClient& client) {
  const Profile& profile = world_.profile;
  const std::uint64_t quota = profile.replica.max_data_bytes;
  Random& random = client.random();
  Bytes last_deleted;  // an earlier DEL of this key may still take effect
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(100));
    client.maybe_reconnect();
    Response response = co_await client.call("SELECT", kCacheDatabase);
    if (response.ok()) response = co_await client.call("KEYS", "*");
    if (!response.ok()) continue;
    const std::size_t keys = response.items().size();
    const Bytes oldest = keys == 0 || random.chance(3, 4) ? "" : to_text(response.items().front());

    // PERSIST races with the eviction that SET causes, which is likely to choose the oldest key.
    client.send("SET", fmt::format("{:08}", ++last_value_), Bytes(random.below(quota / 8), 'c'),
                "EX", 3600);
    co_await client.sleep_up_to(2 * (profile.latency_max + profile.sync_max));
    client.send("PERSIST", oldest);
    response = co_await client.receive();
    const Response persisted = co_await client.receive();

    if (response.ok() && client.is_idle()) {
      const kv::Keyspace& keyspace = client.host().state().keyspace();
      if (keyspace.counters().evicted > 0) world_.coverage.hit(Path::kKeyEvicted);
      if (const auto size = keyspace.sizes().keys;
          size > quota + quota / replica::kQuotaMarginDivisor)
        client.report(Check::kEviction, fmt::format("the keys take {} bytes", size));
    }
    if (response.is_error("OOM") && to_text(*response.reply).contains("max-data-bytes")) {
      const std::int64_t excess =
          size_in_oom_error(to_text(*response.reply)) - static_cast<std::int64_t>(quota);
      const Response cached = co_await client.call("KEYS", "*");
      std::vector<std::int64_t> sizes;
      for (const kv::Reply& key : cached.items()) {
        const Bytes name = to_text(key);
        response = co_await client.call("STRLEN", name);
        if (response.ok()) sizes.push_back(to_number(*response.reply));
      }
      // One key may have lost its TTL, and one earlier SET may have taken effect since.
      std::ranges::sort(sizes);
      if (sizes.size() > 2 && std::reduce(sizes.begin(), sizes.end() - 2) >= excess)
        client.report(Check::kEviction, "a write failed with OOM although keys could be evicted");
    }
    if (oldest.empty()) continue;
    const bool must_exist =
        persisted.ok() && to_number(*persisted.reply) == 1 && oldest != last_deleted;
    last_deleted = oldest;
    response = co_await client.call("DEL", oldest);
    if (must_exist && response.ok() && to_number(*response.reply) == 0)
      client.report(Check::kEviction, fmt::format("the key {} was evicted without a TTL", oldest));
  }
}

// Under a stable leader, a key that is read constantly on any node outlives a key that is not read,
// even if that key was written a little later.
Task RespWorkloads::read_cache(RespClient& client) {
  constexpr int kReadsBeforeCheck = 6;  // the network may lose the reports of a few reads
  const replica::Options& options = world_.profile.replica;
  const Bytes value(options.max_data_bytes / 16, 'c');
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(100));
    client.connect();
    Response response = co_await client.call("SELECT", kCacheDatabase);
    if (response.ok()) response = co_await client.call("FLUSHDB");
    if (!response.ok() || !client.is_idle()) continue;
    const Term term = client.host().term();
    const Bytes used = fmt::format("used.{}", ++last_value_);
    const Bytes unused = "un" + used;
    response = co_await client.call("SET", used, value, "EX", 3600);
    if (response.ok()) response = co_await client.call("SET", unused, value, "EX", 3600);

    for (int reads = 0; response.ok(); ++reads) {
      response = co_await client.call("STRLEN", used);
      if (!response.ok()) break;
      const bool is_evicted = to_number(*response.reply) == 0;
      response = co_await client.call("TTL", unused);
      if (!response.ok() || to_number(*response.reply) < 0) break;
      if (is_evicted) {
        if (reads > kReadsBeforeCheck && client.is_idle() && client.host().term() == term)
          client.report(Check::kEviction, fmt::format("{} was evicted before {}", used, unused));
        break;
      }
      co_await client.sleep(options.raft.heartbeat_interval);
      response = co_await client.call("SET", ++last_value_, value, "EX", 3600);
    }
  }
}

}  // namespace kvcluster::sim
