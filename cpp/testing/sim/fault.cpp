#include "testing/sim/fault.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <numeric>
#include <utility>

#include "testing/sim/profile.hpp"

namespace kvcluster::sim {
namespace {

constexpr std::size_t kMaxFaults = 2000;

Duration millis_between(Random& random, std::uint64_t low, std::uint64_t high) {
  return std::chrono::milliseconds(static_cast<std::int64_t>(random.between(low, high)));
}

FaultKind random_kind(const Profile& profile, Random& random, std::uint64_t total) {
  std::uint64_t left = random.below(total);
  for (std::size_t kind = 0; kind < kFaultKinds; ++kind) {
    if (left < profile.weights[kind]) return static_cast<FaultKind>(kind);
    left -= profile.weights[kind];
  }
  return FaultKind::kKill;
}

// See FaultKind for the meaning of the amount.
std::uint64_t random_amount(FaultKind kind, Random& random) {
  switch (kind) {
    case FaultKind::kIsolate:
    case FaultKind::kCutPair:
    case FaultKind::kOneWay:
    case FaultKind::kRing:
      return random.below(3);
    case FaultKind::kLossy:
      return random.between(50, 300);
    case FaultKind::kSlowLink:
    case FaultKind::kOverload:
      return random.between(1000, 400'000);
    case FaultKind::kPowerCutInWrite:
    case FaultKind::kWriteError:
      return random.below(12);
    case FaultKind::kSlowDisk:
      return random.between(1000, 100'000);
    case FaultKind::kFullDisk:
      return random.below(6000);
    case FaultKind::kCorruptCheckpoint:
    case FaultKind::kCorruptLog:
    case FaultKind::kMisdirectedWrite:
      return random.next() >> 1U;
    case FaultKind::kClockJump: {
      constexpr std::uint64_t kTenYearsMs = 315'360'000'000;
      const std::uint64_t delta_ms = random.below(random.chance(1, 2) ? kTenYearsMs : 5000);
      return random.chance(1, 2) ? kClockJumpBias + delta_ms : kClockJumpBias - delta_ms;
    }
    case FaultKind::kLoadSpike:
      return random.between(4, 20);
    case FaultKind::kCrashNewLeaders:
      return random.between(100, 30'000);
    default:
      return 0;
  }
}

Duration random_duration(FaultKind kind, Random& random) {
  switch (kind) {
    case FaultKind::kKill:
    case FaultKind::kPowerCut:
    case FaultKind::kPowerCutInWrite:
    case FaultKind::kWriteError:
    case FaultKind::kWipe:
    case FaultKind::kCorruptLog:
    case FaultKind::kMisdirectedWrite:
    case FaultKind::kDestroyLog:
    case FaultKind::kUpgrade:
      return random.chance(1, 3) ? millis_between(random, 1, 50) : millis_between(random, 50, 5000);
    case FaultKind::kLoadSpike:
      return millis_between(random, 100, 800);
    case FaultKind::kPause:
      return millis_between(random, 10, 3000);
    case FaultKind::kClone:
      return millis_between(random, 50, 30'000);
    default:
      return random.chance(1, 3) ? millis_between(random, 10, 300)
                                 : millis_between(random, 300, 6000);
  }
}

// Generates faults of one kind from a separate random stream, so that enabling them does not change
// the seed's other faults.
std::vector<Fault> generate_independent(FaultKind kind, Duration interval, const Profile& profile,
                                        Random random, Duration time) {
  std::vector<Fault> faults;
  if (interval == Duration{}) return faults;
  const auto mean = static_cast<std::uint64_t>(interval.count());
  Duration at{};
  while (faults.size() < kMaxFaults) {
    at += Duration(static_cast<Duration::rep>(random.below(2 * mean)));
    if (at >= time) break;
    const auto node = static_cast<std::uint8_t>(random.between(1, profile.nodes));
    Fault fault{.at = at, .kind = kind, .node = node, .peer = node, .duration = {}};
    fault.duration = random_duration(kind, random);
    const bool has_variants = kind == FaultKind::kMembers || kind == FaultKind::kUpgrade;
    if (has_variants) fault.amount = random.below(3);
    faults.push_back(fault);
  }
  return faults;
}

// Generates the sequences of faults that make the nodes disagree about the cluster time. All nodes
// but one pause, and later read its messages late. That node is cut off until they have had time to
// elect a leader. Then either another node is cut off, or all nodes restart.
std::vector<Fault> generate_stalls(const Profile& profile, Random random, Duration time) {
  std::vector<Fault> faults;
  if (profile.stall_interval == Duration{}) return faults;
  const auto mean_ms = static_cast<std::uint64_t>(profile.stall_interval.count() / 1000);
  const auto random_node = [&] {
    return static_cast<std::uint8_t>(random.between(1, profile.nodes));
  };
  const auto add = [&](Duration at, FaultKind kind, std::uint8_t node, Duration duration) {
    const auto peer = static_cast<std::uint8_t>(node % profile.nodes + 1);
    if (at < time) faults.push_back({at, kind, node, peer, duration});
  };
  for (Duration at{}; at < time && faults.size() < kMaxFaults;) {
    at += millis_between(random, 0, 2 * mean_ms);
    const std::uint8_t sender = random_node();
    const Duration pause = millis_between(random, 1000, 4000);
    const Duration sending = millis_between(random, 100, 700);
    const Duration end = at + pause + millis_between(random, 500, 2000);
    for (std::uint8_t node = 1; node <= profile.nodes; ++node) {
      if (node != sender) add(at, FaultKind::kPause, node, pause);
    }
    add(at + sending, FaultKind::kIsolate, sender, end - at - sending);
    at = end;
    if (random.chance(2, 3)) {
      add(at, FaultKind::kIsolate, random_node(), pause);
      continue;
    }
    for (std::uint8_t node = 1; node <= profile.nodes; ++node) {
      add(at, FaultKind::kKill, node, random_duration(FaultKind::kKill, random));
    }
  }
  return faults;
}

// Generates outages that outlast the timeouts of clients, and sometimes the wait for a leader. One
// node is paused or partitioned off, or all other nodes are paused or killed.
std::vector<Fault> generate_outages(const Profile& profile, Random random, Duration time) {
  std::vector<Fault> faults;
  if (!profile.outages) return faults;
  for (Duration at{}; faults.size() < kMaxFaults;) {
    at += millis_between(random, 1000, 3000);
    if (at >= time) break;
    const auto chosen = static_cast<std::uint8_t>(random.between(1, profile.nodes));
    const bool hits_others = random.chance(1, 4);
    const FaultKind kind = random.chance(1, 2) ? FaultKind::kPause
                           : hits_others       ? FaultKind::kKill
                                               : FaultKind::kIsolate;
    Duration duration = millis_between(random, 700, random.chance(1, 2) ? 2000 : 5000);
    if (random.chance(1, hits_others ? 2 : 6)) duration += profile.replica.leader_wait;
    for (std::uint8_t node = 1; node <= profile.nodes; ++node) {
      if ((node == chosen) == hits_others) continue;
      const auto peer = static_cast<std::uint8_t>(node % profile.nodes + 1);
      faults.push_back({at, kind, node, peer, duration, random_amount(kind, random)});
    }
    at += duration;
  }
  return faults;
}

}  // namespace

std::string_view to_string(FaultKind kind) {
  switch (kind) {
    case FaultKind::kIsolate:
      return "isolate";
    case FaultKind::kCutPair:
      return "cut-pair";
    case FaultKind::kOneWay:
      return "one-way";
    case FaultKind::kRing:
      return "ring";
    case FaultKind::kLossy:
      return "lossy";
    case FaultKind::kSlowLink:
      return "slow-link";
    case FaultKind::kCorrupt:
      return "corrupt-frame";
    case FaultKind::kReset:
      return "reset";
    case FaultKind::kKill:
      return "kill";
    case FaultKind::kStop:
      return "stop";
    case FaultKind::kPowerCut:
      return "power-cut";
    case FaultKind::kPowerCutInWrite:
      return "power-cut-in-write";
    case FaultKind::kPause:
      return "pause";
    case FaultKind::kPauseLeader:
      return "outpace";
    case FaultKind::kOverload:
      return "overload";
    case FaultKind::kWipe:
      return "wipe";
    case FaultKind::kSlowDisk:
      return "slow-disk";
    case FaultKind::kHungDisk:
      return "hung-disk";
    case FaultKind::kFullDisk:
      return "full-disk";
    case FaultKind::kWriteError:
      return "disk-error";
    case FaultKind::kCorruptCheckpoint:
      return "damaged-checkpoint";
    case FaultKind::kCorruptLog:
      return "damaged-log";
    case FaultKind::kMisdirectedWrite:
      return "misdirected-write";
    case FaultKind::kDestroyLog:
      return "ruined-log";
    case FaultKind::kLyingDisk:
      return "lying-disk";
    case FaultKind::kMemory:
      return "memory";
    case FaultKind::kClockJump:
      return "clock-jump";
    case FaultKind::kTransfer:
      return "transfer";
    case FaultKind::kLoadSpike:
      return "burst";
    case FaultKind::kCheckpoint:
      return "checkpoint";
    case FaultKind::kCrashNewLeaders:
      return "unseat";
    case FaultKind::kClone:
      return "clone";
    case FaultKind::kMembers:
      return "members";
    case FaultKind::kUpgrade:
      return "upgrade";
  }
  return "?";
}

std::string describe(const Fault& fault) {
  return fmt::format("{} node {} peer {} for {} ms, {}", to_string(fault.kind), fault.node,
                     fault.peer, fault.duration.count() / 1000, fault.amount);
}

std::vector<Fault> generate_faults(const Profile& profile, std::uint64_t seed, Duration time) {
  const std::uint64_t total =
      std::accumulate(profile.weights.begin(), profile.weights.end(), std::uint64_t{0});
  std::vector<Fault> faults;
  if (total == 0) return faults;
  Random random = random_stream(seed, Stream::kFaults);
  const auto mean = static_cast<std::uint64_t>(profile.fault_interval.count());
  Duration at{};
  while (faults.size() < kMaxFaults) {
    at += Duration(static_cast<Duration::rep>(random.below(2 * mean)));
    if (at >= time) break;
    Fault fault;
    fault.at = at;
    fault.kind = random_kind(profile, random, total);
    fault.node = static_cast<std::uint8_t>(random.between(1, profile.nodes));
    fault.peer = fault.node;
    while (profile.nodes > 1 && fault.peer == fault.node) {
      fault.peer = static_cast<std::uint8_t>(random.between(1, profile.nodes));
    }
    fault.duration = random_duration(fault.kind, random);
    fault.amount = random_amount(fault.kind, random);
    faults.push_back(fault);
  }
  const auto add = [&faults](const std::vector<Fault>& extra) {
    std::vector<Fault> merged;
    merged.reserve(faults.size() + extra.size());
    std::ranges::merge(faults, extra, std::back_inserter(merged), {}, &Fault::at, &Fault::at);
    faults = std::move(merged);
  };
  add(generate_independent(FaultKind::kClone, profile.clone_interval, profile,
                           random_stream(seed, Stream::kFaults, 10), time));
  add(generate_independent(FaultKind::kMembers, profile.member_interval, profile,
                           random_stream(seed, Stream::kFaults, 11), time));
  add(generate_independent(FaultKind::kUpgrade, profile.upgrade_interval, profile,
                           random_stream(seed, Stream::kFaults, 12), time));
  add(generate_stalls(profile, random_stream(seed, Stream::kFaults, 50), time));
  add(generate_outages(profile, random_stream(seed, Stream::kFaults, 51), time));
  return faults;
}

}  // namespace kvcluster::sim
