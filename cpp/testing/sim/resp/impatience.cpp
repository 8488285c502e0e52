// Clients that give up on a write after a timeout, hang up, and write again on another node. Some
// of them are cut off together with their node, which then sees the write or the hang-up late.
//
// WriteOrder checks that an abandoned write does not overtake a later one.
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

// Measures for how long the cluster commits writes while `host` is paused or partitioned off. The
// time between two commits counts if they follow closely under one leader.
Task RespWorkloads::measure_absences(RespClient& timer, const Host& host) {
  const Invariants& cluster = world_.invariants;
  for (;;) {
    co_await timer.sleep(kSampleInterval);
    if (!host.is_cut_off()) continue;
    WriteOrder::Absence absence{.node = host.id(), .begin = now(), .end = now()};
    Index committed = cluster.committed();
    Instant committed_at{};
    std::uint64_t elections = 0;
    while (host.is_cut_off()) {
      absence.end = now();
      if (std::exchange(committed, cluster.committed()) != committed) {
        if (now() - committed_at < Outages::kMinOutage && cluster.elections() == elections)
          absence.served += now() - committed_at;
        committed_at = now();
        elections = cluster.elections();
      }
      // Messages can still arrive after a partition has begun.
      if (world_.outages.last_contact(host.id()) > absence.begin) break;
      co_await timer.sleep(kSampleInterval / 4);
    }
    write_order_.add(absence);
  }
}

}  // namespace kvcluster::sim
