// Clients that give up on a write after a timeout, hang up, and write again on another node. Some
// of them are cut off together with their node, which then sees the write or the hang-up late.
//
// WriteOrder checks that an abandoned write does not overtake a later one.
#include <array>

#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {

// Returns the number of replies.
int RespWorkloads::send_ordered_writes(RespClient& client) {
  Random& random = client.random();
  const Bytes key = fmt::format("order.{}", client.number());
  const auto element = [&] { return write_order_.next_element(client, key); };
  int replies = 0;
  for (std::uint64_t left = random.chance(1, 3) ? random.between(2, 4) : 1; left > 0; --left) {
    if (random.chance(1, 4)) {
      client.send("LLEN", key);
      ++replies;
    }
    switch (random.below(6)) {
      case 0:
        client.send("EVAL", "return redis.call('RPUSH', KEYS[1], ARGV[1])", 1, key, element());
        break;
      case 1:
        client.send("MULTI");
        client.send("RPUSH", key, element());
        client.send("EXEC");
        replies += 2;
        break;
      default:
        client.send("RPUSH", key, element());
    }
    ++replies;
  }
  return replies;
}

Task RespWorkloads::write_impatiently(RespClient& client) {
  Random& random = client.random();
  const Duration timeout = std::chrono::milliseconds(random.between(600, 2000));
  for (std::uint8_t avoided = 0;;) {
    if (avoided == 0) co_await client.sleep_up_to(std::chrono::milliseconds(600));
    if (avoided != 0 || !client.is_open() || random.chance(1, 5)) {
      Host& host = client.choose_host(/*any_node=*/false, std::exchange(avoided, 0));
      const bool shares_faults = random.chance(1, 2) && !host.is_cut_off();
      client.connect_to(host, shares_faults ? Link::kSharesFaults : Link::kPrompt);
    }
    const Instant deadline = now() + timeout;
    bool has_failed = false;
    for (int replies = send_ordered_writes(client); replies > 0; --replies) {
      const Response response = co_await client.listen(deadline - now());
      has_failed |= !response.ok();
      if (response.reply) continue;
      if (!client.is_open()) break;
      write_order_.on_abandoned(client);
      world_.coverage.hit(Path::kWriteAbandoned);
      avoided = client.host().id();
      break;
    }
    if (has_failed) client.disconnect();
  }
}

// Tells Outages when the cluster commits without a node that is paused or partitioned off.
Task RespWorkloads::measure_absences(RespClient& timer) {
  const Invariants& cluster = world_.invariants;
  Index committed;
  std::uint64_t elections = 0;
  Instant committed_at{};
  std::array<bool, Network::kMaxNodes> is_cut_off{};  // at every sample since committed_at
  for (;;) {
    co_await timer.sleep(kSampleInterval / 2);
    const bool has_committed = std::exchange(committed, cluster.committed()) != committed;
    const bool has_served = has_committed && now() - committed_at < Outages::kMinOutage &&
                            cluster.elections() == elections;
    for (const auto& host : std::span(hosts_).subspan(1)) {
      is_cut_off[host->id()] &= host->is_cut_off();
      if (has_served && is_cut_off[host->id()])
        world_.outages.on_absent(host->id(), committed_at, now());
      if (has_committed) is_cut_off[host->id()] = host->is_cut_off();
    }
    if (!has_committed) continue;
    committed_at = now();
    elections = cluster.elections();
  }
}

}  // namespace kvcluster::sim
