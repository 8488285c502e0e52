#include "replica/absence/voter_probes.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/mutant.hpp"

namespace kvcluster::replica {
namespace {

// The verdicts of several voters must overlap, although each one sees other delays.
constexpr Duration kVerdictTime = std::chrono::seconds(10);
constexpr std::uint64_t kLoadedLinkBytes = 256U << 10U;
// A request that needs this much processor time makes any node late.
constexpr Duration kLongWork = kProbeInterval / 2;
// On a shared host, it may get less than half a core. Below an eighth, the node is throttled.
constexpr int kMaxSlowdown = 8;
// The shortest round trip rises by about 1 ms per second, so a longer route becomes distance.
constexpr Duration kRoundTripRise = std::chrono::microseconds(100);

// An election timeout above the chart's 500 ms says that the hosts pause for longer than usual.
Duration tolerated_delay(const raft::Config& config) {
  return std::max(config.election_timeout_min - std::chrono::milliseconds(500), Duration{}) / 20;
}

}  // namespace

void VoterProbes::on_connected(const Hello& hello) {
  Peer& peer = peers_[hello.from];
  if (peer.run_id != hello.run_id) peer = {};
  peer.run_id = hello.run_id;
}

void VoterProbes::on_probe(NodeId from, const DelayProbe& probe) const {
  context_.outbox.send(from, DelayReply{probe.round, context_.options.load(), is_slow(from)});
}

void VoterProbes::on_reply(NodeId from, const DelayReply& reply) {
  Peer& peer = peers_[from];
  if (peer.round_trip || reply.round != peer.round) return;
  const Instant now = context_.now;
  peer.round_trip = now - peer.sent_at;
  peer.shortest_round_trip = std::min(peer.shortest_round_trip + kRoundTripRise, *peer.round_trip);
  if (mutated(Mutant::kDistantVoterIsSlow)) peer.shortest_round_trip = {};

  const Load before = std::exchange(peer.reply, reply).load;
  const Duration elapsed = now - std::exchange(peer.replied_at, now);
  if (mutated(Mutant::kBusyVoterIsSlow)) return;
  const Duration used(reply.load.processor_us - before.processor_us);
  const bool was_long_request = now < peer.busy_until && used >= kLongWork &&
                                used * kMaxSlowdown >= std::max(elapsed, peer.busy_for);
  if (!was_long_request && used < elapsed / 2 &&
      reply.load.peer_bytes - before.peer_bytes < kLoadedLinkBytes)
    return;
  // Long work is known only after its rounds have counted, so it excuses the following ones.
  const bool was_long = was_long_request || *peer.round_trip > kProbeInterval;
  peer.loaded_until = std::max(peer.loaded_until, now + (was_long ? kDelayWindow : kProbeInterval));
}

void VoterProbes::on_busy(NodeId from, Duration elapsed) {
  Peer& peer = peers_[from];
  peer.busy_until = context_.now + kDelayWindow;
  peer.busy_for = elapsed;
}

void VoterProbes::compare_delays() {
  const Instant now = context_.now;
  const raft::Configuration& configuration = context_.core.configuration();
  if (configuration.level < kSeventhLevel || !configuration.is_voter(context_.options.raft.self))
    return;
  DelayComparison::Round samples;
  ++round_;
  for (auto& [id, peer] : peers_) {
    if (!configuration.is_voter(id)) continue;
    const Duration delay = peer.round_trip.value_or(now - peer.sent_at) - peer.shortest_round_trip -
                           tolerated_delay(context_.options.raft);
    if (peer.reply.round != 0) samples[id.value()] = {delay, now < peer.loaded_until};
    if (peer.round_trip || peer.round == 0) {
      peer.round = round_;
      peer.sent_at = now;
      peer.round_trip.reset();
    }
    // An unanswered probe is repeated, because a broken connection may have lost it.
    context_.outbox.send(id, DelayProbe{peer.round});
  }
  comparison_.add(samples);
}

std::optional<raft::SlowNodes> VoterProbes::advance() {
  const Instant now = context_.now;
  if (now < next_round_) return std::nullopt;
  // A processor quota never stops a node for this long, so load is not what slows it.
  if (now - next_round_ > kStallDelay) load_ = {};
  next_round_ = now + kProbeInterval;
  compare_delays();
  raft::SlowNodes result;
  for (auto& [id, peer] : peers_) {
    if (comparison_.is_slow(id.value())) peer.slow_until = now + kVerdictTime;
    if (is_slow(id)) result.peers.push_back(id);
  }
  if (const NodeId leader = context_.core.leader(); leader != kNoNode && leader != last_leader_) {
    if (is_slow(std::exchange(last_leader_, leader))) load_.on_left(now);
  }
  if (mutated(Mutant::kLeaderFleesLoad)) load_ = {};
  if (context_.is_leader()) result.successors = witnesses();
  if (!result.successors.empty() && !load_.on_slow(now)) result.successors.clear();
  return result;
}

bool VoterProbes::is_slow(NodeId id) const {
  const auto found = peers_.find(id);
  return found != peers_.end() && context_.now < found->second.slow_until;
}

std::vector<NodeId> VoterProbes::witnesses() const {
  std::vector<NodeId> ids;
  for (const auto& [id, peer] : peers_) {
    if (peer.reply.finds_slow && context_.now < peer.replied_at + kVerdictTime) ids.push_back(id);
  }
  if (mutated(Mutant::kOneVoterMovesLeader)) return ids;
  const auto is_witness = [&](NodeId id) { return std::ranges::binary_search(ids, id); };
  if (!raft::quorum_value(context_.core.configuration(), is_witness)) ids.clear();
  return ids;
}

std::string VoterProbes::describe() const {
  std::vector<std::uint64_t> ids;
  for (const NodeId id : witnesses()) ids.push_back(id.value());
  if (ids.empty()) return {};
  const char* action = "It is a follower, and its priority is ignored";
  if (context_.is_leader()) {
    action = load_.has_followed(context_.now)
                 ? "It stays the leader, because the load has also slowed the previous one"
                 : "It is transferring leadership";
  }
  return fmt::format("Node {} is slow. Nodes {} wait much longer for it than for each other. {}.",
                     context_.options.raft.self.value(), fmt::join(ids, ", "), action);
}

}  // namespace kvcluster::replica
