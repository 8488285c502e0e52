// Tokens with a TTL, which one client issues and renews, and others read around their deadlines. A
// token is a key or a hash field.
//
// A read finds a token before its deadline, and does not find it if the read is sent after the
// deadline. A token that one client has seen expire never comes back. A leader that is idle does
// not keep a read of an expired token waiting.
#include <algorithm>

#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {
namespace {

using std::chrono::milliseconds;

// Returns the last log index of the client's node if it is a leader with nothing left to do, and
// could commit another entry. Otherwise returns 0.
Index index_of_idle_leader(const RespClient& client) {
  if (!client.is_idle() || !client.host().is_leader() || client.host().is_apply_blocked())
    return {};
  const raft::Core& core = client.host().replica().core();
  const bool is_idle = core.may_propose() && client.host().state().applied() == core.last_index();
  return is_idle ? core.last_index() : Index{};
}

}  // namespace

Task RespWorkloads::issue_expiring(RespClient& client) {
  Random& random = client.random();
  for (;;) {
    co_await client.sleep_up_to(milliseconds(1000));
    client.maybe_reconnect();
    const Bytes name = unique_value();
    const bool is_field = random.chance(1, 3);
    const milliseconds ttl(random.between(20, 1500));
    const Duration issued = true_time();
    if (is_field) client.send("HSETEX", "expiring", "PX", ttl.count(), "FIELDS", 1, name, 1);
    if (!is_field) client.send("SET", name, 1, "PX", ttl.count());
    Response response = co_await client.receive();
    if (!response.ok()) continue;
    Expiring& token = expiring_.emplace_back(
        is_field ? std::vector<Bytes>{"HGET", "expiring", name} : std::vector<Bytes>{"GET", name},
        issued, issued + ttl, true_time() + ttl);
    if (is_field || random.chance(2, 3)) continue;

    // The renewal races with the expiry.
    co_await client.sleep(
        ttl - random_duration(random, std::min<Duration>(ttl, 2 * (true_time() - issued))));
    const Duration deadline = std::exchange(token.latest_deadline, Expiring::kUnknown);
    response = co_await client.call("PEXPIRE", name, ttl.count());
    if (response.outcome() == check::Outcome::kUnknown) continue;
    const bool is_renewed = response.ok() && to_number(*response.reply) == 1;
    token.latest_deadline = is_renewed ? true_time() + ttl : deadline;
  }
}

Task RespWorkloads::read_expiring(RespClient& client) {
  Random& random = client.random();
  const TimeCheck& clocks = world_.invariants.time_check();
  for (;;) {
    co_await client.sleep_up_to(milliseconds(300));
    if (expiring_.empty()) continue;
    Expiring& token = expiring_.back();
    if (const Duration left = token.latest_deadline - true_time();
        left > Duration{} && token.latest_deadline != Expiring::kUnknown && random.chance(3, 4)) {
      co_await client.sleep(left + random_duration(random, milliseconds(10)));
    }
    client.maybe_reconnect();
    const bool was_gone = token.is_gone;
    const bool precedes_write = random.chance(1, 3);
    const Duration sent = true_time();
    const auto is_overdue = [&](Duration answered) {
      const auto delay = clocks.max_expiry_delay(token.issued, answered);
      return delay && sent - token.latest_deadline > *delay;
    };
    client.send(token.read);
    if (precedes_write) client.send("SET", "reader", 1);

    Response response;
    Index idle_at;
    for (int sample = 0; sample < 10 && !response.reply && client.is_open(); ++sample) {
      const Index index = index_of_idle_leader(client);
      if (std::exchange(idle_at, index) == index && index != Index{} && is_overdue(true_time()) &&
          !to_text(client.peek(token.read)).empty()) {
        client.report(Check::kExpiry,
                      "a read waits for an expiry that the idle leader does not log");
      }
      response = co_await client.listen(kSampleInterval / 2);
    }
    if (!response.reply) response = co_await client.receive();
    const Duration received = true_time();
    token.is_gone |= response.is_nil();
    if (precedes_write) co_await client.receive();
    if (!response.ok()) continue;

    const Bytes& name = token.read.back();
    if (response.is_nil()) {
      if (token.earliest_deadline - received > clocks.expiry_allowance(token.issued, received))
        client.report(Check::kExpiry, fmt::format("{} is gone before its deadline", name));
    } else if (was_gone) {
      client.report(Check::kExpiry, fmt::format("{} is back after it had expired", name));
    } else if (sent > token.latest_deadline) {
      // The delay that a failover has caused is known once the new leader has logged an entry.
      co_await client.sleep(std::chrono::seconds(1));
      if (!is_overdue(received)) continue;
      client.report(Check::kExpiry,
                    fmt::format("a read found {}, although it was sent {} ms after the deadline",
                                name, (sent - token.latest_deadline) / milliseconds(1)));
    }
  }
}

}  // namespace kvcluster::sim
