// The last phase of some runs: all disks fill up. What clients delete then must make room, and
// writes be taken again, without a person and without a restart.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/cluster.hpp"
#include "sim/cluster_run.hpp"

namespace kvcluster::sim {
namespace {

// On each disk, beside the reserve.
constexpr std::uint64_t kLeastLeft = 5000;
constexpr std::uint64_t kMostLeft = 20'000;
constexpr std::size_t kValueBytes = 900;
constexpr std::size_t kMostValues = 400;  // more than fit
constexpr int kRounds = 2;
constexpr std::chrono::seconds kUntilMeasured{1};  // each node knows how much is free
constexpr std::uint64_t kSegments = 8;             // of the log, as small as they can be
constexpr std::uint64_t kSmallestSegment = 2000;

}  // namespace

// False: refused, or not answered, until the patience is over.
bool Cluster::is_taken(const std::vector<Bytes>& words, Duration patience) {
  const Instant end = scheduler_.now() + patience;
  while (scheduler_.now() < end && !invariants_.violation()) {
    const std::uint64_t number = clients_.ask(words, end - scheduler_.now());
    const auto answered = [&] { return clients_.outcome_of(number).has_value(); };
    run_until(end, answered);
    if (clients_.outcome_of(number) == check::Outcome::kOk) return true;
  }
  return false;
}

void Cluster::room_phase(Duration timeout) {
  Random random = stream(options_.seed, Stream::kFaults, 5);
  // A node that is told to keep no reserve may end with a disk on which nothing fits.
  const bool keeps_reserve = profile_.min_free_disk_bytes >= kMostLeft;
  if (!keeps_reserve || quorum_.size() < profile_.nodes / 2U + 1) return;
  coverage_.hit(Path::kDisksFilled);
  heal_quorum();
  clients_.prefer(quorum_);
  const Duration patience = 20 * timeout + std::chrono::seconds(8);
  if (!is_taken({"SET", "before", "v"}, patience)) return;
  // Of one size: a node whose disk is full long before the others' cannot refuse what they log.
  std::uint64_t used = 0;
  for (const std::uint8_t id : quorum_)
    used = std::max(used, UINT64_MAX - node(id).disk().free_bytes());
  const std::uint64_t segment =
      std::min(profile_.wal.segment_bytes, profile_.wal.grow_bytes + kSmallestSegment);
  const std::uint64_t size = used + 2 * profile_.min_free_disk_bytes + kSegments * segment +
                             random.between(kLeastLeft, kMostLeft);
  for (const std::uint8_t id : quorum_) node(id).disk().set_capacity(size);
  const auto report = [&](std::string text) {
    for (const std::uint8_t id : quorum_) {
      if (!node(id).serves()) continue;
      const storage::TreeSpace file = node(id).checkpoint_space();
      text += fmt::format("; node {} has {} bytes free, {} of log and {} of checkpoint ({} used)",
                          id, node(id).disk().free_bytes(), node(id).wal().file_bytes(),
                          file.file_bytes, file.used_bytes);
    }
    invariants_.report(Check::kRoom, 0, std::move(text));
  };
  const auto must_take = [&](const std::vector<Bytes>& words, std::string_view why) {
    if (invariants_.violation() || is_taken(words, patience)) return;
    report(fmt::format("{} is not taken within {} ms, though {}", words.front(),
                       patience.count() / 1000, why));
  };
  // A node may want room for two more copies of its state, beside its reserve.
  const std::uint64_t reserve = std::max(profile_.min_free_disk_bytes, kSegments * segment);
  const bool has_much = std::ranges::any_of(quorum_, [&](std::uint8_t id) {
    return node(id).serves() && 3 * node(id).checkpoint_space().used_bytes + reserve > size;
  });
  if (has_much) run_until(scheduler_.now() + kUntilMeasured, [] { return false; });
  for (int round = 0; round < kRounds; ++round) {
    std::vector<Bytes> keys;
    do {
      keys.push_back(fmt::format("fill{}", keys.size()));
    } while (is_taken({"SET", keys.back(), Bytes(kValueBytes, 'x')}, timeout) &&
             keys.size() < kMostValues);
    // Writes are taken again a quarter of the reserve above where they ended. Where the run's own
    // data left less room than that, it has to go, too.
    const bool too_few = has_much && keys.size() * kValueBytes < profile_.min_free_disk_bytes / 4;
    if (random.chance(1, 2) || too_few) keys.clear();
    for (const Bytes& key : keys) must_take({"DEL", key}, "a full disk needs it");
    if (keys.empty()) must_take({"FLUSHALL"}, "a full disk needs it");
    must_take({"SET", "after", Bytes(kValueBytes, 'x')}, "the disks were emptied");
  }
  // No node is left behind: the cluster would be one loss from standing still.
  if (invariants_.violation()) return;
  if (!run_until(scheduler_.now() + 2 * patience, [this] { return healed_quorum_is_equal(); })) {
    report("a node does not catch up, though the disks were emptied:" + where_the_quorum_is());
  }
}

}  // namespace kvcluster::sim
