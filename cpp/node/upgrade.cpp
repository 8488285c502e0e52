// Whether the cluster may go on to the next feature level (base/feature_level.hpp).
#include <fmt/format.h>

#include <algorithm>

#include "node/peers.hpp"

namespace kvcluster::node {

Upgrade Peers::upgrade() const {
  Upgrade upgrade;
  if (replica_ == nullptr) return upgrade;
  upgrade.level = replica_->feature_level();
  upgrade.next = std::max(upgrade.level, options_.levels.newest);
  const std::vector<raft::Member>& members = replica_->core().configuration().members;
  for (const raft::Member& member : members) {
    const replica::Hello* const said = hello(member.id);
    if (said != nullptr) upgrade.next = std::max(upgrade.next, said->levels.newest);
  }
  if (upgrade.next == upgrade.level) return upgrade;
  const auto note = [&](NodeId id, FeatureLevel newest) {
    if (newest >= upgrade.next) return;
    upgrade.missing.push_back(fmt::format(
        "node {} runs an older program, which knows feature levels up to {}", id.value(), newest));
  };
  for (const raft::Member& member : members) {
    if (member.id == options_.self) {
      note(member.id, options_.levels.newest);
    } else if (connected(member.id)) {
      note(member.id, hello(member.id)->levels.newest);
    } else {
      upgrade.missing.push_back(fmt::format(
          "node {} is not connected: nobody knows which program it runs", member.id.value()));
    }
  }
  return upgrade;
}

}  // namespace kvcluster::node
