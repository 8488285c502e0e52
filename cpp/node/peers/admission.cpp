#include "node/peers/admission.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "base/mutant.hpp"

namespace kvcluster::node {
namespace {

// The release that added each feature level, from the first one.
constexpr std::array kReleases = {"0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0"};
static_assert(kReleases.size() + 1 >= kSupportedLevels.newest);

// Only consecutive releases run in one cluster, so a message needs a gate only until the release
// after its own. The newer node enforces this.
Status check_release_gap(const LocalMember& local, const replica::Hello& hello) {
  const FeatureLevel theirs = hello.levels.newest;
  if (theirs + 1 >= local.options().levels.newest) return {};
  return fail(ErrorCode::kWrongIdentity,
              fmt::format("a rolling upgrade cannot skip a release: node {} runs version {}. First "
                          "run version {} on all nodes, including node {}. See "
                          "docs/runbooks/upgrades.md#compatibility-policy",
                          hello.from.value(), kReleases.at(theirs - 1U), kReleases.at(theirs),
                          local.id().value()));
}

}  // namespace

Admission decide_admission(const LocalMember& local, const replica::Hello& hello) {
  using enum Admission::Verdict;
  const raft::Core& core = local.replica()->core();
  // Check the feature level first, because an incompatible peer may misinterpret everything else.
  if (const Status supported = check_level(local, hello); !supported) {
    return {kRefuse, supported.error().context};
  }
  if (core.configuration().find(hello.from) == nullptr && claims_membership(local, hello)) {
    const Status member = check_not_removed(local, hello.from);
    if (member) return {kAccept, {}};
    return {kRefuse, member.error().context};
  }
  auto admission = admit(hello, local.id(), local.cluster_id(), core.configuration());
  // Any process can claim to be a member that has no data directory yet, or has lost it.
  if ((admission.verdict == kBind || admission.verdict == kReplace) &&
      hello.cluster_id == replica::kNoCluster && local.options().needs_peer_secret())
    return {kRefuse, kMembersNeedSecret};
  if (admission.verdict == kBind) {
    // This node's configuration records no data directory for the peer, but may be out of date.
    // This node may have lost its log, or have been down when the directory was recorded. Accept
    // the peer in those cases. Otherwise there may be too few votes to elect a leader that could
    // update this node.
    const bool lost = local.initial_members() == nullptr && hello.cluster_id == local.cluster_id();
    if (lost || hello.bound) admission.verdict = kAccept;
  } else if (admission.verdict == kRefuse) {
    // The peer's data directory may have been replaced while this node was down.
    if (claims_membership(local, hello) && hello.committed > core.status().last_log) {
      admission.verdict = kAccept;
    }
  } else if (admission.verdict == kReplace) {
    if (local.options().replace_lost_disk_after == Duration::zero()) admission.verdict = kRefuse;
  }
  if (admission.verdict != kAccept || !core.is_missing_committed(hello.term, hello.committed))
    return admission;
  return {kRefuse,
          fmt::format("node {} holds committed entry {} of term {}, but node {} was elected "
                      "without it. Their data directories are from different points in time and "
                      "were left unchanged. Some writes may exist in only one of them. See "
                      "docs/runbooks/lost-quorum.md#directories-that-contradict-each-other",
                      hello.from.value(), hello.committed.index.value(),
                      hello.committed.term.value(), local.id().value())};
}

Status check_level(const LocalMember& local, const replica::Hello& hello) {
  const FeatureLevel level = local.replica()->core().configuration().level;
  if (hello.levels.contains(level)) return check_release_gap(local, hello);
  return fail(ErrorCode::kWrongIdentity,
              fmt::format("the cluster is at feature level {}, but node {} supports levels {} to "
                          "{}. Run {} version there",
                          level, hello.from.value(), hello.levels.oldest, hello.levels.newest,
                          level > hello.levels.newest ? "a newer" : "an older"));
}

Status check_not_removed(const LocalMember& local, NodeId peer) {
  const raft::Core& core = local.replica()->core();
  const bool authoritative = core.ready() && core.configuration_index() <= core.commit_index();
  if (!authoritative || core.configuration().find(peer) != nullptr) return {};
  return fail(ErrorCode::kNotFound,
              fmt::format("node {} was removed from the cluster", peer.value()));
}

Status check_not_fenced(const LocalMember& local) {
  if (!local.fenced_by()) return {};
  return fail(ErrorCode::kWrongIdentity,
              fmt::format("node {} has {}", local.id().value(),
                          local.is_alone() ? "formed a second cluster and stopped serving. Start "
                                             "it with --join and an empty data directory"
                                           : "stopped serving, because 'kvcluster recover' has "
                                             "replaced its cluster"));
}

bool claims_membership(const LocalMember& local, const replica::Hello& hello) {
  return hello.to == local.id() && hello.from != local.id() &&
         hello.cluster_id == local.cluster_id() && hello.bound;
}

bool has_lost_disk(const LocalMember& local, const replica::Hello& hello) {
  const raft::Configuration& members = local.replica()->core().configuration();
  return admit(hello, local.id(), local.cluster_id(), members).verdict ==
         Admission::Verdict::kReplace;
}

bool is_second_cluster(const LocalMember& local, const replica::Hello& hello) {
  if (mutated(Mutant::kSecondClusterServes)) return false;
  // A restored cluster replaces its predecessor on purpose, and old members may still dial it.
  return local.is_alone() && !local.is_restored() && hello.to == local.id() &&
         hello.cluster_id != replica::kNoCluster && hello.cluster_id != local.cluster_id();
}

std::string explain_lost_quorum(const LocalMember& local, const PeerTable& peers) {
  if (local.replica() == nullptr || local.replica()->core().leader() != kNoNode) return {};
  const raft::Configuration& configuration = local.replica()->core().configuration();
  std::vector<std::uint64_t> wiped;
  for (const raft::Member& member : configuration.members) {
    if (peers[member.id].lost_disk) wiped.push_back(member.id.value());
  }
  const auto may_have_data = [&peers](NodeId id) { return !peers[id].lost_disk; };
  if (wiped.empty() || raft::quorum_value(configuration, may_have_data)) return {};
  return fmt::format(
      "the quorum is lost: node(s) {} came back with an empty data directory, and the other "
      "members are not a majority. Put the original directories back, or stop this node and run "
      "'kvcluster recover' (see docs/runbooks/lost-quorum.md#a-lost-quorum)",
      fmt::join(wiped, ","));
}

}  // namespace kvcluster::node
