// Connections that end early.
//
// All commands of a client that hangs up are run, unless its node has an outage or cannot run one
// of them. A wait without a timeout ends only with data, an error or the end of the connection.
#include "testing/sim/resp/workloads.hpp"
#include "testing/sim/workload/evaluated_calls.hpp"

namespace kvcluster::sim {

Task RespWorkloads::send_and_hang_up(RespClient& client) {
  Random& random = client.random();
  for (;;) {
    co_await client.sleep_up_to(std::chrono::seconds(3));
    client.connect();
    const Instant begin = now();
    const Bytes key = "sent." + unique_value();
    const auto increments = static_cast<std::int64_t>(random.between(1, 24));
    for (std::int64_t i = 0; i < increments; ++i) {
      if (random.chance(1, 2)) client.send(random.chance(1, 4) ? "WATCH" : "GET", key);
      if (random.chance(1, 4)) {
        client.send("EVAL", kIncrementScript, 1, key);
      } else {
        client.send("INCR", key);
      }
    }
    client.flush();
    client.disconnect();
    const auto stream = client.stream();
    while (stream->is_served()) co_await client.sleep(kSampleInterval);
    client.connect();
    const Response count = co_await client.call("GETDEL", key);
    // A write can still be pending after its connection has closed.
    Host& host = stream->host();
    const bool may_be_incomplete = stream->id() == 0 ||
                                   world_.outages.had_outage(host.id(), begin, now()) ||
                                   host.frontend().has_refused(stream->id(), begin);
    if (may_be_incomplete || !count.ok() || to_number(*count.reply) == increments) continue;
    client.report(Check::kHangUps, fmt::format("{} of {} increments of {} were run",
                                               to_number(*count.reply), increments, key));
  }
}

Task RespWorkloads::wait_without_timeout(RespClient& client) {
  const std::vector<std::vector<Bytes>> commands = {
      {"BLPOP", "empty", "0"},
      {"BLMOVE", "empty", "empty", "LEFT", "LEFT", "0"},
      {"BZPOPMIN", "empty", "0"},
      {"XREAD", "BLOCK", "0", "STREAMS", "empty", "$"},
      {"WAIT", "100", "0"}};
  for (;;) {
    co_await client.sleep_up_to(std::chrono::milliseconds(300));
    client.connect();
    const std::vector<Bytes>& command = commands[client.random().below(commands.size())];
    client.send(command);
    const Response response = co_await client.listen(std::chrono::seconds(5));
    if (response.ok()) client.report(Check::kReplies, command[0] + " ended without a timeout");
  }
}

}  // namespace kvcluster::sim
