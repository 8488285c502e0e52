// Workers, a holder of locks and an impatient client behind the proxy.
//
// No job is lost unless the connection of its worker ends. A job arrives twice only if a node has
// failed or has failed a request, or if its stream has had five seconds to move. A job that arrives
// after a move has left its queue, and a job is no longer pending once its worker has written
// again. A lock that arrives after a move has not expired. A client that has hung up before a move
// runs nothing after it.
#include <algorithm>

#include "kv/machine/saved_replies.hpp"
#include "testing/sim/proxy/proxied_workloads.hpp"
#include "testing/sim/workload/requests.hpp"

namespace kvcluster::sim {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kProxiedSampleInterval(100);
// A stream has five seconds to move. Allow for clock drift.
constexpr milliseconds kMinMoveWait(4500);

// Returns true if any node may have returned the pop of a stream without a wait.
bool may_have_returned_at_once(const World& world, const Hosts& hosts, Instant since) {
  // A clone does not know the connections of the original node.
  return world.profile.clone_interval != Duration{} ||
         std::ranges::any_of(hosts, [&](const auto& host) {
           return host && (world.outages.has_failed(host->id(), since, Instant::max()) ||
                           world.outages.has_failed_request(host->id(), since, Instant::max()));
         });
}

bool is_pending_pop(const Host& host, const Bytes& job) {
  const kv::PendingPops& pending = host.state().keyspace().pending_pops();
  bool is_found = false;
  for (const auto& [owner, count] : pending.counts()) {
    pending.scan(owner, Index{}, [&](Index /*index*/, BytesView push) {
      is_found |= push.contains(job);
      return !is_found;
    });
  }
  return is_found;
}

kv::Reply peek_at(const Host& host, const std::vector<Bytes>& words) {
  return host.state().read(encode_words(words));
}

bool is_queued(const Host& host, const Bytes& queue, const Bytes& job) {
  return std::holds_alternative<std::int64_t>(peek_at(host, {"LPOS", queue, job}).value);
}

}  // namespace

Task ProxiedWorkloads::produce(RespClient& client) {
  for (;;) {
    co_await client.sleep(pause_(client.random(), std::chrono::seconds(2)));
    if (!client.is_open()) connect(client);
    for (const char* queue : {"proxied.0", "proxied.1"}) {
      const Bytes job = unique_value();
      client.send("RPUSH", queue, job);
      const Response response = co_await client.listen(kMaxPause);
      if (response.ok()) pushed_jobs_.emplace(job, queue);
      if (!response.reply) break;
    }
  }
}

Task ProxiedWorkloads::consume(RespClient& client, Bytes queue) {
  Random& random = client.random();
  for (std::shared_ptr<SimulatedProxy::Connection> connection;;) {
    co_await client.sleep_up_to(milliseconds(random.chance(1, 3) ? 3000 : 100));
    if (!client.is_open()) connection = connect(client);
    const Instant sent = now();
    const std::uint64_t timeout = random.between(2, 4);
    client.send("BLPOP", queue, timeout);
    ++unanswered_pops_[queue];
    Response response = co_await client.listen(kMaxPause);
    if (!response.reply) client.disconnect();
    if (!response.reply && connection->has_ended_without_doubt()) --unanswered_pops_[queue];
    if (!response.reply || response.is_error("APPLIED")) continue;
    --unanswered_pops_[queue];
    if (response.is_nil() && now() - sent < std::chrono::seconds(timeout) * 9 / 10)
      client.report(Check::kProxy, "BLPOP timed out early");
    if (response.items().empty()) continue;
    const Bytes job = to_text(response.items().back());
    if (const auto earlier = received_jobs_.find(job);
        earlier != received_jobs_.end() && earlier->second > now() - kMinMoveWait &&
        !may_have_returned_at_once(world_, hosts_, earlier->second))
      client.report(Check::kProxy, fmt::format("{} returned before its stream could move", job));
    received_jobs_[job] = connection->is_stream() ? sent : Instant::min();
    // A node may return a pop whose reply is still on its way, but only after an outage or a failed
    // request.
    const bool has_just_moved =
        connection->is_stream() && connection->attached_at() > sent &&
        connection->node() != nullptr &&
        connection->replier_attached_at() == connection->attached_at() &&
        now() - connection->attached_at() < Outages::kMinOutage &&
        connection->node()->host().is_serving() &&
        !world_.outages.has_failed_request(connection->node()->host().id(),
                                           connection->attached_at(), now());
    if (const Host* host = newest_host();
        host != nullptr && has_just_moved && is_queued(*host, queue, job))
      client.report(Check::kProxy, fmt::format("received {}, which is still in its queue", job));

    if (random.chance(1, 2)) co_await client.sleep_up_to(milliseconds(300));
    client.send("INCR", "proxied.done");
    response = co_await client.listen(kMaxPause);
    if (!response.reply) client.disconnect();
    const bool has_all_replies =
        world_.profile.saved_reply_bytes > (1U << 20U) && connection->node() != nullptr &&
        connection->node()->host().is_serving() &&
        connection->node()->host().state().saved_replies().is_complete({}, Index{});
    const Host* const host = newest_host();
    if (response.ok() && host != nullptr && has_all_replies && is_pending_pop(*host, job))
      client.report(Check::kProxy, fmt::format("{} may return after its worker's next write", job));
  }
}

Task ProxiedWorkloads::take_locks(RespClient& client) {
  constexpr milliseconds kTtl(1500);
  const SimulatedProxy* proxy = nullptr;
  for (std::shared_ptr<SimulatedProxy::Connection> connection;;) {
    co_await client.sleep(pause_(client.random(), std::chrono::seconds(2)));
    if (!client.is_open()) {
      connection = connect(client);
      proxy = &proxies_.back();
    }
    const Bytes key = unique_value();
    client.send("SET", key, "holder", "NX", "PX", kTtl.count());
    Response response;
    Instant created_by = Instant::max();
    for (const Instant end = now() + kMaxPause;
         !response.reply && client.is_open() && now() < end;) {
      const auto has_lock = [&](const auto& host) {
        return host && host->is_healthy() && to_number(peek_at(*host, {"EXISTS", key})) == 1;
      };
      if (created_by == Instant::max() && std::ranges::any_of(hosts_, has_lock)) created_by = now();
      response = co_await client.listen(kProxiedSampleInterval);
    }
    if (!response.reply) client.disconnect();
    if (response.is_nil()) client.report(Check::kProxy, "SET NX found its own key");
    // A stopping proxy holds the last reply, which may therefore come from before the move.
    if (proxy->decisions().is_stopping()) continue;
    // The cluster time may stand still during an election, so only an expired key is certain.
    const Host* const host = newest_host();
    if (response.ok() && connection->replier_attached_at() - kTtl > created_by && host != nullptr &&
        now() - connection->replier_attached_at() < Outages::kMinOutage &&
        to_number(peek_at(*host, {"EXISTS", key})) == 0)
      client.report(Check::kProxy, "got a lock that had expired before the move");
  }
}

// Only the node that had the write at the hang-up may still run it.
Task ProxiedWorkloads::give_up(RespClient& client) {
  for (;;) {
    co_await client.sleep_up_to(milliseconds(500));
    const auto connection = connect(client);
    int replies = -1;
    for (Response response{kv::Reply::ok()}; response.reply; ++replies) {
      co_await client.sleep_up_to(milliseconds(1000));
      client.send("INCR", "proxied.impatient");
      response = co_await client.listen(milliseconds(300));
    }
    client.disconnect();
    const Instant hung_up_at = now();
    co_await client.sleep(std::chrono::seconds(3));
    if (replies > 0 && connection->attached_at() > hung_up_at &&
        connection->sent_at() >= connection->attached_at())
      client.report(Check::kProxy, "a node got the input of a client that had hung up");
  }
}

void ProxiedWorkloads::check_jobs(const Host& host) const {
  std::map<Bytes, int> excused = unanswered_pops_;
  for (const auto& [job, queue] : pushed_jobs_) {
    if (received_jobs_.contains(job) || is_queued(host, queue, job) || is_pending_pop(host, job))
      continue;
    if (--excused[queue] < 0) world_.invariants.report(Check::kProxy, host.id(), job + " was lost");
  }
}

}  // namespace kvcluster::sim
