#include "node/peers/upgrade.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "base/mutant.hpp"
#include "node/peers/peers.hpp"

namespace kvcluster::node {

Upgrade plan_upgrade(const Peers& peers) {
  const LocalMember& local = peers.local();
  Upgrade upgrade;
  if (local.replica() == nullptr) return upgrade;
  upgrade.level = local.replica()->state().level();
  upgrade.next = std::max(upgrade.level, local.options().levels.newest);
  const std::vector<raft::Member>& members = local.replica()->core().configuration().members;
  for (const raft::Member& member : members) {
    const auto& hello = peers.table()[member.id].hello;
    if (hello) upgrade.next = std::max(upgrade.next, hello->levels.newest);
  }
  if (upgrade.next == upgrade.level) return upgrade;
  for (const raft::Member& member : members) {
    const Peer& peer = peers.table()[member.id];
    const bool is_self = member.id == local.id();
    if (!is_self && !peer.connected) {
      upgrade.missing.push_back(
          fmt::format("node {} is not connected, so its version is unknown", member.id.value()));
      continue;
    }
    const FeatureLevel newest = (is_self ? local.options().levels : peer.hello->levels).newest;
    if (newest >= upgrade.next) continue;
    upgrade.missing.push_back(
        fmt::format("node {} runs an older version that supports feature levels up to {}",
                    member.id.value(), newest));
  }
  return upgrade;
}

Status check_upgrade(const Peers& peers, FeatureLevel level) {
  if (mutated(Mutant::kUpgradeTooEarly)) return {};
  const Upgrade upgrade = plan_upgrade(peers);
  if (!upgrade.missing.empty()) {
    return fail(ErrorCode::kInvalidArgument, fmt::format("{}", fmt::join(upgrade.missing, "; ")));
  }
  if (level <= upgrade.next) return {};
  return fail(ErrorCode::kInvalidArgument,
              fmt::format("no member supports feature level {}", level));
}

}  // namespace kvcluster::node
