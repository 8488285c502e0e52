#include "proxy/distances.hpp"

#include <algorithm>
#include <chrono>

namespace kvcluster::proxy {
namespace {

// Exceeds the differences within one network, but not a round trip between two zones.
constexpr Duration kMargin = std::chrono::microseconds(250);
constexpr Duration kHealthBeforeReturn = std::chrono::minutes(1);
// A saturated node delays every probe, and would seem to be far away.
constexpr std::uint64_t kMinIdleRounds = 20;

}  // namespace

void Distances::on_result(std::size_t node, const CheckResult& result) {
  Node& known = nodes_[node];
  if (result.offer && result.offer->run_id != known.run_id) known = {result.offer->run_id};
  if (result.round_trip)
    known.distance = std::min(known.distance.value_or(Duration::max()), *result.round_trip);
}

void Distances::on_round(std::size_t node, bool is_healthy, bool is_idle, Instant now) {
  Node& known = nodes_[node];
  if (!is_healthy) return known.healthy_since.reset();
  known.healthy_since = known.healthy_since.value_or(now);
  if (is_idle) ++known.idle_rounds;
}

void Distances::on_left(std::size_t node, bool is_sick) {
  nodes_[node].healthy_since.reset();
  nodes_[node].was_left_as_sick |= is_sick;
}

bool Distances::is_nearer(std::size_t node, std::size_t other) const {
  const std::optional<Duration>& near = nodes_[node].distance;
  const std::optional<Duration>& far = nodes_[other].distance;
  return near && far && *far > *near * 3 / 2 + kMargin;
}

bool Distances::may_be_far(std::size_t node) const { return nodes_[node].distance > kMargin; }

bool Distances::may_return(std::size_t from, std::size_t to, Instant now) const {
  const Node& target = nodes_[to];
  return is_nearer(to, from) && nodes_[from].idle_rounds >= kMinIdleRounds &&
         !target.was_left_as_sick && target.healthy_since &&
         now - *target.healthy_since >= kHealthBeforeReturn;
}

}  // namespace kvcluster::proxy
