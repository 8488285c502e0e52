#include "base/delay_comparison.hpp"

#include <algorithm>

namespace kvcluster {
namespace {

// Exceeds the scheduling delays of a healthy host.
constexpr Duration kLateMargin = std::chrono::milliseconds(25);
constexpr std::size_t kSlowRounds = 8;
constexpr std::size_t kRoundsPerDelay = kSlowRounds / 2;
constexpr Duration kLoadFollowsWithin = std::chrono::minutes(1);
constexpr Duration kStayWithLoad = std::chrono::minutes(10);

}  // namespace

void DelayComparison::add(const Round& round) {
  std::erase_if(nodes_, [&](const auto& node) { return !round.contains(node.first); });
  Duration shortest = Duration::max();
  for (const auto& [key, sample] : round) shortest = std::min(shortest, sample.delay);
  for (const auto& [key, sample] : round) {
    Node& node = nodes_[key];
    const bool is_late = sample.delay > 2 * std::max(shortest, Duration{}) + kLateMargin;
    if (!is_late || sample.delay <= node.last.delay) node.growing = 0;
    if (is_late) ++node.growing;
    node.last = sample;
    node.late <<= 1;
    node.late[0] = is_late;
    node.counted <<= 1;
    node.counted[0] = is_late && !sample.is_loaded && node.growing <= kRoundsPerDelay;
  }
}

bool DelayComparison::is_stalled(Key node) const {
  const Node found = find(node);
  return found.last.delay > kStallDelay && !found.last.is_working && found.late[0] &&
         found.late[1] && found.late[2];
}

// All late rounds of the other node count, because a node that is excused is no better.
bool DelayComparison::is_slow(Key node) const {
  const std::size_t rounds = find(node).counted.count();
  return std::ranges::any_of(
      nodes_, [&](const auto& other) { return rounds >= other.second.late.count() + kSlowRounds; });
}

DelayComparison::Node DelayComparison::find(Key node) const {
  const auto found = nodes_.find(node);
  return found == nodes_.end() ? Node{} : found->second;
}

bool FollowingLoad::on_slow(Instant now) {
  if (left_at_ && now - *left_at_ < kLoadFollowsWithin) stays_until_ = now + kStayWithLoad;
  left_at_.reset();
  return !has_followed(now);
}

}  // namespace kvcluster
