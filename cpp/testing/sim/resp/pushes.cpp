#include "testing/sim/resp/pushes.hpp"

#include <algorithm>
#include <chrono>
#include <vector>

namespace kvcluster::sim {
namespace {

std::vector<std::int64_t> announced_values(const Response& push) {
  if (!is_push(push, "kv.watch")) return {to_number(push.items().back())};
  std::vector<std::int64_t> values;
  for (const kv::Reply& change : std::get<kv::Array>(push.items().back().value).items)
    values.push_back(to_number(std::get<kv::Array>(change.value).items.back()));
  return values;
}

}  // namespace

bool is_push(const Response& response, BytesView kind) {
  return !response.items().empty() && to_text(response.items().front()) == kind;
}

bool invalidate(CachedCounters& cache, const Response& response) {
  const bool is_redirected =
      is_push(response, "message") && to_text(response.items()[1]) == "__redis__:invalidate";
  if (!is_redirected && !is_push(response, "invalidate")) return false;
  const Response keys{response.items().back()};
  if (keys.is_nil()) cache.clear();
  for (const kv::Reply& key : keys.items()) cache.erase(to_text(key));
  return true;
}

bool may_delay_invalidation(const World& world, Host& host, Instant sent) {
  // A fifth allows for timers and clock drift.
  const Duration max_hold =
      std::min<Duration>(std::chrono::seconds(1), world.profile.replica.request_timeout) * 4 / 5;
  return world.scheduler.now() - sent > max_hold || host.frontend().snapshot_seen_at() >= sent;
}

bool may_unsubscribe_early(const World& world, Host& host, Instant sent) {
  const replica::Options& options = world.profile.replica;
  const Duration max_wait = std::min(options.election_wait, options.request_timeout) * 9 / 10;
  const frontend::NodeView& view = host.frontend().clients().parts().view;
  const bool has_waited = view.now() >= view.service().election_deadline();
  return has_waited || world.profile.short_leader_wait[host.id()] ||
         world.scheduler.now() - sent >= max_wait ||
         host.frontend().may_have_been_unavailable(sent);
}

void CounterSequence::receive(const RespClient& client, const Response& push) {
  for (const std::int64_t value : announced_values(push)) {
    if (value < min_next_ || value > max_next_) {
      client.report(Check::kListeners,
                    fmt::format("a {} push has the value {}, but {} to {} was expected",
                                to_text(push.items().front()), value, min_next_, max_next_));
    }
    min_next_ = max_next_ = value + 1;
  }
}

}  // namespace kvcluster::sim
