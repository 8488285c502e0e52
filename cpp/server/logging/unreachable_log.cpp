#include "server/logging/unreachable_log.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

namespace kvcluster::server {
namespace {

constexpr Duration kInitialLogInterval = std::chrono::seconds(10);
constexpr Duration kMaxLogInterval = std::chrono::minutes(10);
// Shorter outages are not logged. They are normal when nodes start, join or restart.
constexpr Duration kFormingGracePeriod = std::chrono::milliseconds(200);
constexpr Duration kGracePeriod = std::chrono::seconds(3);

}  // namespace

std::string describe_unreachable(const PeerNetwork::PeerConnectionState& peer) {
  return fmt::format(
      "node {} at {} ({})", peer.id.value(), peer.address.text(),
      peer.last_error.empty() ? "no inbound connection from the peer" : peer.last_error);
}

void UnreachableLog::reset() {
  unreachable_since_.clear();
  next_log_time_ = Instant::max();
}

void UnreachableLog::update(Instant now, const std::vector<PeerNetwork::PeerConnectionState>& peers,
                            bool forming) {
  const Duration grace = forming ? kFormingGracePeriod : kGracePeriod;
  std::erase_if(unreachable_since_, [&peers](const auto& entry) {
    return std::ranges::count(peers, entry.first, &PeerNetwork::PeerConnectionState::id) == 0;
  });
  Instant next_grace_end = Instant::max();
  std::string unreachable;
  for (const PeerNetwork::PeerConnectionState& peer : peers) {
    // A refusal is logged separately, and only once.
    if (peer.connected || (forming && peer.refused)) {
      unreachable_since_.erase(peer.id);
      continue;
    }
    const auto [it, is_new] = unreachable_since_.emplace(peer.id, now);
    if (is_new) {
      next_log_time_ = std::min(next_log_time_, now + grace);
      interval_ = kInitialLogInterval;
    }
    if (now < it->second + grace) {
      next_grace_end = std::min(next_grace_end, it->second + grace);
      continue;
    }
    const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(now - it->second).count();
    unreachable += fmt::format("{}{}", unreachable.empty() ? "" : ", ", describe_unreachable(peer));
    if (seconds > 0) unreachable += fmt::format(" for {} s", seconds);
  }
  if (unreachable.empty()) next_log_time_ = next_grace_end;
  if (now < next_log_time_) return;
  next_log_time_ = std::min(now + interval_, next_grace_end);
  interval_ = std::min(2 * interval_, kMaxLogInterval);
  if (forming) {
    log_.info(
        fmt::format("waiting for {}: all initial members must be reachable to form a new cluster",
                    unreachable),
        {{"event", "waiting"}});
  } else {
    log_.warn("cannot reach " + unreachable, {{"event", "unreachable"}});
  }
}

}  // namespace kvcluster::server
