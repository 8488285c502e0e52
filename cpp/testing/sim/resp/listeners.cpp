// A counter whose every value is published, and clients that follow it with SUBSCRIBE, KV.WATCH or
// a client-side cache.
//
// A listener receives nothing from before its start, and then every value in order, unless it is
// notified of its end or its connection is closed. It never lags its node for long. A node
// without a leader closes its listeners.
#include <algorithm>

#include "testing/sim/resp/pushes.hpp"
#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {
namespace {

constexpr const char* kCounter = "news";  // also the channel
constexpr const char* kAnnounceScript =
    "local value = redis.call('INCR', KEYS[1]) redis.call('PUBLISH', KEYS[1], value) return value";

std::int64_t counter_on_node(const RespClient& client) {
  return to_number(client.peek({"GET", kCounter}));
}

// Reports a listener that still lacks a value that its node already had at the previous sample.
class LagCheck {
 public:
  void sample(const RespClient& client, std::int64_t known) {
    const std::int64_t value = client.is_idle() ? counter_on_node(client) : 0;
    if (known < missed_ && missed_ <= value)
      client.report(Check::kListeners, fmt::format("knows {}, but its node has {}", known, value));
    missed_ = value;
  }

 private:
  std::int64_t missed_ = 0;
};

}  // namespace

Task RespWorkloads::announce(RespClient& client) {
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(600));
    client.maybe_reconnect();
    const std::uint64_t count = client.random().between(1, 3);
    for (std::uint64_t i = 0; i < count; ++i) client.send("EVAL", kAnnounceScript, 1, kCounter);
    for (std::uint64_t i = 0; i < count; ++i) {
      const Response response = co_await client.receive();
      if (response.ok()) announced_ = std::max(announced_, to_number(*response.reply));
    }
  }
}

Task RespWorkloads::subscribe(RespClient& client) {
  Random& random = client.random();
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(300));
    client.connect(/*any_node=*/true);
    const bool watches = random.chance(1, 3);
    co_await client.call("HELLO", watches || random.chance(1, 2) ? 3 : 2);
    const std::int64_t before_start = announced_;
    const char* const command = watches               ? "KV.WATCH"
                                : random.chance(1, 3) ? "PSUBSCRIBE"
                                                      : "SUBSCRIBE";
    Response response = co_await client.call(command, kCounter);
    if (!response.ok() || !client.is_open() || !client.host().is_healthy()) continue;

    const Instant start = now();
    const Instant end = start + std::chrono::seconds(random.chance(1, 4) ? 20 : 1);
    CounterSequence values(before_start + 1, std::max(before_start, counter_on_node(client)) + 1);
    for (LagCheck lag; client.is_open() && now() < end;) {
      if (random.chance(1, 20)) client.send("PING");
      response = co_await client.listen(kSampleInterval);
      check_has_leader(client, start);
      if (!response.reply) lag.sample(client, values.known());
      if (is_push(response, "kv.unwatch")) break;
      if (response.items().empty() || is_push(response, "pong")) continue;
      values.receive(client, response);
      world_.coverage.hit(Path::kListenerNotified);
    }
  }
}

Task RespWorkloads::cache(RespClient& client) {
  Random& random = client.random();
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(300));
    client.connect();
    co_await client.call("HELLO", 3);
    Response response = co_await client.call("CLIENT", "TRACKING", "ON");
    const Instant start = now();
    const Instant end = start + std::chrono::seconds(random.between(1, 20));
    std::optional<std::int64_t> cached;
    bool is_reading = false;
    for (LagCheck lag; client.is_open() && now() < end;) {
      if (!cached && !std::exchange(is_reading, true)) {
        // SUBSCRIBE waits for the other nodes, so the value can change while its reply is queued.
        if (random.chance(1, 4)) client.send("SUBSCRIBE", "unused");
        client.send("GET", kCounter);
      }
      response = co_await client.listen(kSampleInterval);
      check_has_leader(client, start);
      if (!response.reply) {
        lag.sample(client, cached.value_or(INT64_MAX));
      } else if (!response.items().empty()) {  // an invalidation, or the reply to SUBSCRIBE
        cached.reset();
      } else if (response.ok()) {
        cached = to_number(*response.reply);
        is_reading = false;
      } else {
        break;
      }
    }
  }
}

void RespWorkloads::check_has_leader(RespClient& client, Instant since) const {
  // A node without a leader closes its listeners after 5 s. Allow for scheduling and clock drift.
  constexpr Duration kLimit = std::chrono::milliseconds(5500);
  Host& host = client.host();
  if (!host.running()) return;
  const Duration isolation = host.running_since(std::max(since, host.frontend().leader_seen_at()));
  if (!client.is_open() && isolation > kLimit / 2) world_.coverage.hit(Path::kListenerClosed);
  if (client.is_idle() && isolation > kLimit) {
    client.report(Check::kListeners, fmt::format("still listens, after {} ms without a leader",
                                                 isolation.count() / 1000));
  }
}

}  // namespace kvcluster::sim
