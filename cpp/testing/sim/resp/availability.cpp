// Plain Redis clients that stay on one node through its outages.
//
// A node that cannot serve closes their connections within 2 s, and does not answer PING with PONG.
// A command that Redis accepts while it loads never fails with LOADING. A node closes an idle
// connection only if it stops, cannot serve or was away.
#include <algorithm>

#include "testing/sim/resp/workloads.hpp"

namespace kvcluster::sim {
namespace {

// Returns for how long the client's node has been unable to serve since `begin`, without a pause.
Duration time_unavailable(const RespClient& client, Instant begin) {
  if (!client.is_open()) return {};
  const std::optional<Instant> since = client.host().frontend().unavailable_since();
  return since ? client.host().running_since(std::max(begin, *since)) : Duration{};
}

void check_not_kept(const RespClient& client, Instant connected_at, Duration lateness) {
  const Duration time = time_unavailable(client, connected_at);
  // The simulator delivers both the connection and its end that late.
  if (time <= std::chrono::seconds(2) + 2 * lateness) return;
  client.report(Check::kAvailability,
                fmt::format("still connected to a node that has been unable to serve for {} ms",
                            time.count() / 1000));
}

}  // namespace

Task RespWorkloads::probe_node(RespClient& client) {
  const std::vector<std::vector<Bytes>> commands = {
      {"PING"},          {"PING"},       {"SUBSCRIBE", "probes"},        {"PSUBSCRIBE", "probe?"},
      {"SELECT", "1"},   {"HELLO", "3"}, {"CLIENT", "SETNAME", "probe"}, {"TIME"},
      {"AUTH", "a", "b"}};
  Random& random = client.random();
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(300));
    client.connect_to(client.choose_host(/*any_node=*/true), Link::kPrompt);
    const Instant connected_at = now();
    Duration lateness = world_.scheduler.lateness();
    for (int i = 0; i < 3 && client.is_open(); ++i) {
      const std::vector<Bytes>& command = commands[random.below(commands.size())];
      const Instant sent = now();
      client.send(command);
      Response response;
      while (!response.reply && client.is_open()) {
        response = co_await client.listen(kSampleInterval);
        lateness = std::max(lateness, world_.scheduler.lateness());
        check_not_kept(client, connected_at, lateness);
      }
      if (command[0] != "PING") {
        if (response.is_error("LOADING") || response.is_error("TRYAGAIN"))
          client.report(Check::kAvailability, command[0] + " got " + to_text(*response.reply));
      } else if (response.ok() && time_unavailable(client, sent) == now() - sent) {
        client.report(Check::kAvailability, "a node that cannot serve answered PING with PONG");
      }
      if (command[0].ends_with("SUBSCRIBE")) break;
      co_await client.sleep_up_to(std::chrono::milliseconds(300));
    }
  }
}

Task RespWorkloads::stay_connected(RespClient& client, Host& host) {
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(300));
    client.connect_to(host, Link::kPrompt);
    const Instant connected_at = now();
    Duration lateness = world_.scheduler.lateness();
    co_await client.call("SELECT", 0);
    // A client that is blocked, or whose command fails, can be closed for other reasons.
    const bool is_idle = client.is_open() && client.random().chance(2, 3);
    if (!is_idle) client.send("BLPOP", "empty", 0);
    while (client.is_open() && now() - connected_at < std::chrono::seconds(20)) {
      co_await client.listen(kSampleInterval);
      lateness = std::max(lateness, world_.scheduler.lateness());
      check_not_kept(client, connected_at, lateness);
    }
    if (!is_idle || client.is_open() || client.stream()->has_exited()) continue;
    // A node that its leader does not hear counts as having no leader.
    const Duration wait = world_.profile.replica.leader_wait;
    const bool was_unavailable = host.frontend().may_have_been_unavailable(connected_at) ||
                                 world_.outages.had_outage(host.id(), connected_at, now(), wait);
    if (world_.outages.had_long_absence(host.id(), connected_at, now())) {
      world_.coverage.hit(Path::kClosedAfterAbsence);
    } else if (!was_unavailable) {
      client.report(Check::kAvailability, "a node that could serve closed an idle connection");
    }
  }
}

}  // namespace kvcluster::sim
