// Clients that stay on one node, and wait for each reply however long it takes.
//
// A write that has committed gets its reply, also after a long absence of its node. The exceptions
// are a node that fails, cannot serve or needs a snapshot, a write that times out, and a node that
// has not applied the write within two seconds of its return.
#include <algorithm>

#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {
namespace {

// Returns true if the node may have learned of an absence between `begin` and `end`.
bool has_returned(const Outages& outages, std::uint8_t node, Instant begin, Instant end) {
  return std::ranges::any_of(outages.silences(node), [&](const Outages::Silence& silence) {
    return silence.end - silence.begin > Outages::kMinOutage &&
           silence.end + Outages::kLearningTime >= begin && silence.end <= end;
  });
}

}  // namespace

Task RespWorkloads::write_patiently(RespClient& client, Host& host) {
  constexpr int kWritesInARow = 4;  // so that one is likely to be in flight when a fault begins
  const Bytes key = fmt::format("patient.{}", host.id());
  const Duration timeout = world_.profile.replica.request_timeout * 9 / 10;
  for (;;) {
    co_await client.sleep(pause_before_fault(client.random(), std::chrono::seconds(4), {}));
    if (!client.is_open()) client.connect_to(host, Link::kPrompt);
    Bytes value;
    Instant sent;
    Response response;
    for (int i = 0; i < kWritesInARow && (i == 0 || client.is_open()); ++i) {
      value = unique_value();
      sent = now();
      response = co_await client.call("SET", key, value);
    }
    const Instant ended = now();
    if (response.ok() && !client.is_open()) world_.coverage.hit(Path::kRepliedAfterAbsence);
    if (response.reply || ended - sent > timeout ||
        has_returned(world_.outages, host.id(), sent, ended - std::chrono::seconds(1)))
      continue;

    co_await client.sleep(std::chrono::milliseconds(500));
    if (client.stream()->has_exited() || !host.is_healthy() ||
        host.frontend().may_have_been_unavailable(sent) ||
        host.frontend().snapshot_seen_at() >= sent || to_text(client.peek({"GET", key})) != value)
      continue;
    client.report(Check::kReplies,
                  fmt::format("the node closed the connection after {} ms, and then applied {}",
                              (ended - sent).count() / 1000, value));
  }
}

}  // namespace kvcluster::sim
