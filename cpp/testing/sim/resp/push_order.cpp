// Clients that depend on Redis's order of replies and pushes.
//
// The invalidations of a client's own write arrive together with its reply, unless the write took
// about a second or its node received a snapshot. The reply to a read follows the invalidations of
// the writes that were acknowledged before it began. UNSUBSCRIBE succeeds, and is confirmed after
// the messages that were acknowledged before it, unless its node has been behind or without a
// leader for as long as an election takes.
#include "testing/sim/resp/pushes.hpp"
#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {

Task RespWorkloads::read_through_cache(RespClient& client, RespClient& writer) {
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(600));
    client.connect_to(client.choose_host(/*any_node=*/false), Link::kPrompt);
    co_await client.call("HELLO", 3);
    Response response = co_await client.call("CLIENT", "TRACKING", "ON");
    CachedCounters cache;
    for (int round = 0; round < 5 && response.ok(); ++round) {
      co_await client.sleep_up_to(std::chrono::milliseconds(600));
      response = co_await client.call("GET", "c");
      while (invalidate(cache, response)) response = co_await client.receive();
      if (!response.ok()) break;
      cache["c"] = to_number(*response.reply);

      const bool is_own_write = client.random().chance(1, 2);
      if (!is_own_write) {
        writer.maybe_reconnect();
        response = co_await writer.call("INCR", "c");
        if (!response.ok()) break;
      }
      const Instant sent = now();
      client.send(is_own_write ? "INCR" : "EXISTS", is_own_write ? "c" : "none");
      response = co_await client.receive();
      while (invalidate(cache, response)) response = co_await client.receive();
      if (!response.ok()) break;
      if (is_own_write) {
        invalidate(cache, co_await client.listen({}));
        if (!client.is_open() || may_delay_invalidation(world_, client.host(), sent)) continue;
      }
      if (cache.empty()) continue;
      client.report(Check::kPushOrder, is_own_write ? "still caches the key that it has written"
                                                    : "a read overtook an invalidation");
    }
  }
}

Task RespWorkloads::unsubscribe(RespClient& client, RespClient& publisher) {
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(1500));
    client.connect(/*any_node=*/true);
    const Instant sent = now();
    const bool is_pattern = client.random().chance(1, 3);
    Response response = co_await client.call(is_pattern ? "PSUBSCRIBE" : "SUBSCRIBE", "last");
    if (!response.ok()) continue;
    const Bytes message = unique_value();
    publisher.maybe_reconnect();
    response = co_await publisher.call("PUBLISH", "last", message);
    if (!response.ok()) continue;

    bool has_arrived = false;
    response = co_await client.call(is_pattern ? "PUNSUBSCRIBE" : "UNSUBSCRIBE");
    while (is_push(response, is_pattern ? "pmessage" : "message")) {
      has_arrived |= to_text(response.items().back()) == message;
      response = co_await client.receive();
    }
    if (!response.reply) continue;
    if (!response.ok())
      client.report(Check::kPushOrder, "UNSUBSCRIBE got " + to_text(*response.reply));
    if (!has_arrived && client.is_open() && !may_unsubscribe_early(world_, client.host(), sent))
      client.report(Check::kPushOrder, "UNSUBSCRIBE overtook the message " + message);
  }
}

}  // namespace kvcluster::sim
