#include "node/peers/bootstrap.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "base/check.hpp"
#include "base/mutant.hpp"

namespace kvcluster::node {
namespace {

constexpr const char* kEmptyVolumeAdvice =
    "Under redis-server, also move an emptied node's dump away, or it is loaded again";

std::vector<NodeId> ids_of(const std::vector<raft::Member>& members) {
  std::vector<NodeId> ids;
  ids.reserve(members.size());
  for (const auto& member : members) ids.push_back(member.id);
  return ids;
}

std::string format_ids(const std::vector<NodeId>& ids) {
  std::vector<std::uint64_t> numbers;
  numbers.reserve(ids.size());
  for (const NodeId id : ids) numbers.push_back(id.value());
  return fmt::format("{}", fmt::join(numbers, ","));
}

Status check_same_members(const Bootstrap::Options& options, const replica::Hello& hello) {
  const std::vector<NodeId> members = ids_of(options.members);
  if (std::ranges::find(members, hello.from) == members.end()) {
    return fail(ErrorCode::kWrongIdentity,
                fmt::format("node {} is not among the members {} configured on node {}; check --id "
                            "and --peers on both nodes",
                            hello.from.value(), format_ids(members), options.self.value()));
  }
  if (hello.members == members) return {};
  return fail(ErrorCode::kWrongIdentity,
              fmt::format("node {} was started with members {}, but node {} with {}; start all "
                          "nodes with the same --peers",
                          hello.from.value(), format_ids(hello.members), options.self.value(),
                          format_ids(members)));
}

}  // namespace

Bootstrap::Bootstrap(Options options) : options_(std::move(options)) {
  KV_CHECK(std::ranges::is_sorted(options_.members, {}, &raft::Member::id),
           "initial members must be sorted by ID");
  maybe_create_genesis();
}

Status Bootstrap::on_hello(const replica::Hello& hello) {
  outside_cluster_of_.erase(hello.from);
  // The members of an existing cluster may have changed, so only forming needs equal lists.
  if (!options_.join_existing && hello.cluster_id == replica::kNoCluster)
    KV_TRY(check_same_members(options_, hello));
  const auto known = peers_.find(hello.from);
  if (known != peers_.end() && is_outdated(hello, known->second)) return {};
  peers_.insert_or_assign(hello.from, hello);
  if (options_.predecessor && restored_nodes().size() > 1)
    status_ = fail(ErrorCode::kWrongIdentity, wait_reason());
  maybe_create_genesis();
  return {};
}

void Bootstrap::force() {
  const bool was_forced = std::exchange(options_.force, true);
  maybe_create_genesis();
  options_.force = was_forced;
}

void Bootstrap::on_peer_lost(NodeId peer) { peers_.erase(peer); }

bool Bootstrap::may_offer(NodeId peer) const {
  const auto known = peers_.find(peer);
  return known != peers_.end() && known->second.cluster_id != replica::kNoCluster;
}

NodeId Bootstrap::peer_with_cluster() const {
  for (const auto& [id, hello] : peers_) {
    if (hello.cluster_id != replica::kNoCluster) return id;
  }
  return outside_cluster_of_.empty() ? kNoNode : *outside_cluster_of_.begin();
}

Status Bootstrap::on_offer(const replica::GenesisOffer& offer) {
  if (genesis_) return {};  // the first genesis wins, and may already be persisted
  const replica::Genesis& genesis = offer.genesis;
  if (options_.predecessor) {
    return fail(
        ErrorCode::kWrongIdentity,
        fmt::format("node {} was restored from a backup, but the other nodes have formed cluster "
                    "{} without it. To use the backup, restart the other nodes with empty data "
                    "directories. To discard it, restart this node with an empty data directory",
                    options_.self.value(), replica::to_hex(genesis.cluster_id)));
  }
  // Reject a wrong --peers list now instead of at the next restart. Skip the check if the
  // membership has changed since the genesis, because the list is then out of date.
  const auto offered_ids = ids_of(offer.configuration.members);
  const bool has_initial_members = offered_ids == ids_of(genesis.configuration.members);
  if (!options_.join_existing && has_initial_members && offered_ids != ids_of(options_.members)) {
    return fail(ErrorCode::kWrongIdentity,
                fmt::format("cluster {} has members {}, but node {} was started with {}; start it "
                            "with the same --peers as the other nodes",
                            replica::to_hex(genesis.cluster_id), format_ids(offered_ids),
                            options_.self.value(), format_ids(ids_of(options_.members))));
  }
  const raft::Member* self = offer.configuration.find(options_.self);
  // A zero incarnation means that the cluster formed without this member and has bound it since.
  bool is_known = self != nullptr && (self->incarnation == options_.incarnation ||
                                      self->incarnation == raft::Incarnation{});
  if (mutated(Mutant::kWipedMemberAdmitted)) is_known = self != nullptr;
  if (!is_known) {
    return fail(ErrorCode::kWrongIdentity,
                fmt::format("cluster {} does not recognize this data directory as node {}. It may "
                            "have been wiped; see docs/runbooks/members.md#a-dead-node",
                            replica::to_hex(genesis.cluster_id), options_.self.value()));
  }
  genesis_ = genesis;
  if (offer.floor.index > Index{}) replacement_offer_ = offer;
  return {};
}

// The node with the lowest ID creates the genesis once all other initial members report that they
// are empty. This keeps a member of an existing cluster from joining a second one. A forced genesis
// must still bind a majority, or no leader could be elected to bind the remaining members.
void Bootstrap::maybe_create_genesis() {
  if (genesis_ || options_.join_existing) return;
  // A restored cluster replaces its predecessor on purpose, whose unlisted members may still run.
  if (!options_.predecessor && peer_with_cluster() != kNoNode) return;
  const std::vector<NodeId> restored = restored_nodes();
  const NodeId creator = restored.empty() ? options_.members.front().id : restored.front();
  const bool forced = options_.force && restored.empty();
  if (restored.size() > 1 || (!forced && creator != options_.self)) return;
  replica::Genesis genesis{.cluster_id = options_.new_cluster_id,
                           .hash_key = options_.new_hash_key,
                           .configuration = {options_.members},
                           .predecessor = options_.predecessor};
  FeatureLevel level = options_.levels.newest;
  std::size_t absent = 0;
  for (raft::Member& member : genesis.configuration.members) {
    if (member.id == options_.self) {
      member.incarnation = options_.incarnation;
      continue;
    }
    if (may_offer(member.id) || outside_cluster_of_.contains(member.id)) return;
    if (const auto peer = peers_.find(member.id); peer != peers_.end()) {
      member.incarnation = peer->second.incarnation;
      level = std::min(level, peer->second.levels.newest);
    } else {
      member.incarnation = {};
      ++absent;
    }
  }
  bool needs_all = !options_.force;
  if (mutated(Mutant::kMajorityForms)) needs_all = false;
  if (needs_all ? absent > 0 : 2 * absent >= options_.members.size()) return;
  genesis.configuration.level = std::max(level, options_.min_level);
  genesis_ = std::move(genesis);
}

std::vector<NodeId> Bootstrap::restored_nodes() const {
  std::vector<NodeId> restored;
  if (options_.predecessor) restored.push_back(options_.self);
  for (const auto& [id, hello] : peers_) {
    if (hello.cluster_id == replica::kNoCluster && hello.log_end > Index{}) restored.push_back(id);
  }
  std::ranges::sort(restored);
  return restored;
}

std::string Bootstrap::wait_reason() const {
  const std::vector<NodeId> restored = restored_nodes();
  if (restored.size() > 1) {
    return fmt::format(
        "the cluster is not formed: nodes {} were each restored from a backup or loaded from "
        "Redis's files. Keep the data of one node, and start the others with empty data "
        "directories. {}",
        format_ids(restored), kEmptyVolumeAdvice);
  }
  if (const NodeId member = peer_with_cluster(); member != kNoNode) {
    if (options_.predecessor) {
      return fmt::format(
          "this node was restored from a backup or loaded from Redis's files, but node {} still "
          "has the data of another cluster. To use this node's data, start all other nodes with "
          "empty data directories. To join that cluster, start this node with an empty one. {}. "
          "See docs/runbooks/backup.md#start-the-new-cluster",
          member.value(), kEmptyVolumeAdvice);
    }
    return fmt::format(
        "this node has an empty data directory and is waiting to join the cluster of node {}. Use "
        "another node meanwhile. If that cluster has a quorum, it admits a new member at once, and "
        "a member that has lost its disk after replace-lost-disk-seconds (60 by default)",
        member.value());
  }
  if (options_.join_existing) {
    return "this node is empty and is waiting to join a cluster (if the cluster is new or "
           "restored, set 'peers' instead of 'join')";
  }
  std::vector<NodeId> missing;
  for (const auto& member : options_.members) {
    if (member.id != options_.self && !peers_.contains(member.id)) missing.push_back(member.id);
  }
  if (!missing.empty()) {
    return fmt::format(
        "the cluster is not formed yet: all {} initial members are required, but node(s) {} cannot "
        "be reached{}",
        options_.members.size(), format_ids(missing),
        options_.predecessor ? ". They need empty data directories"
                             : ". If they already have a cluster, this node will join it");
  }
  const NodeId creator = restored.empty() ? options_.members.front().id : restored.front();
  if (creator != options_.self) {
    return fmt::format("the cluster is not formed yet: waiting for node {} to form it",
                       creator.value());
  }
  return "this node is forming the cluster";
}

Admission admit(const replica::Hello& hello, NodeId self, const replica::ClusterId& cluster_id,
                const raft::Configuration& configuration) {
  using Verdict = Admission::Verdict;
  const auto refuse = [](std::string message) {
    return Admission{Verdict::kRefuse, std::move(message)};
  };
  if (hello.to != self) {
    return refuse(
        fmt::format("this is node {}, not node {}; check --peers", self.value(), hello.to.value()));
  }
  if (hello.from == self) {
    return refuse(fmt::format("two nodes run as node {}; check --id", self.value()));
  }
  const raft::Member* member = configuration.find(hello.from);
  if (member == nullptr) {
    return refuse(fmt::format("node {} is not a member of cluster {}", hello.from.value(),
                              replica::to_hex(cluster_id)));
  }
  const bool empty = hello.cluster_id == replica::kNoCluster;
  if (!empty && hello.cluster_id != cluster_id) {
    return refuse(fmt::format(
        "node {} belongs to cluster {}, but this is cluster {}; check --data-dir and --peers",
        hello.from.value(), replica::to_hex(hello.cluster_id), replica::to_hex(cluster_id)));
  }
  if (member->incarnation == raft::Incarnation{}) {
    return {Verdict::kBind, fmt::format("node {} is joining for the first time; waiting for the "
                                        "leader to register its data directory",
                                        hello.from.value())};
  }
  bool is_wiped = member->incarnation != hello.incarnation;
  if (mutated(Mutant::kWipedMemberAdmitted)) is_wiped = false;
  if (is_wiped) {
    // A node that was restored from a backup is about to form its own cluster.
    if (empty && hello.log_end != Index{}) {
      return refuse(fmt::format(
          "node {} was restored from a backup and cannot join the old cluster. To use the backup, "
          "restart all other nodes with empty data directories. To keep the cluster's data, empty "
          "only the restored node",
          hello.from.value()));
    }
    return {
        empty ? Verdict::kReplace : Verdict::kRefuse,
        fmt::format("node {} cannot rejoin with a different data directory, which lacks its votes "
                    "and acknowledged entries. Start it with its original directory (never an "
                    "older copy) or with an empty one; see docs/runbooks/members.md#a-dead-node",
                    hello.from.value())};
  }
  return {empty ? Verdict::kOfferGenesis : Verdict::kAccept, {}};
}

bool has_leader_message(std::span<const replica::PeerMessage> messages) {
  return std::ranges::any_of(messages, [](const replica::PeerMessage& message) {
    const auto* const raft_message = std::get_if<raft::Message>(&message);
    return raft_message != nullptr &&
           (std::holds_alternative<raft::AppendEntries>(raft_message->body) ||
            std::holds_alternative<raft::InstallSnapshot>(raft_message->body));
  });
}

}  // namespace kvcluster::node
