// The optional last phase of a run: clients fill all disks. The quota must stop them before any
// node hits ENOSPC, accept their deletes, and then accept writes again.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "testing/sim/cluster.hpp"

namespace kvcluster::sim {
namespace {

// The free space on each disk beyond what the quota requires.
constexpr std::uint64_t kMinHeadroom = 10'000;
constexpr std::uint64_t kMaxHeadroom = 60'000;
constexpr std::size_t kValueBytes = 900;
constexpr std::size_t kMaxValues = 2000;  // exceeds the disk capacity
constexpr int kFillCycles = 2;
constexpr std::chrono::seconds kQuotaRefreshDelay{1};

}  // namespace

// Retries the command until it succeeds or `limit` has passed.
bool Cluster::try_write(const std::vector<Bytes>& words, Duration limit) {
  const Instant end = scheduler_.now() + limit;
  while (scheduler_.now() < end && !invariants_.violation()) {
    const std::uint64_t request_id = clients_.submit(words, end - scheduler_.now());
    const auto has_outcome = [&] { return clients_.outcome_of(request_id).has_value(); };
    run_until(end, has_outcome);
    if (clients_.outcome_of(request_id) == check::Outcome::kOk) return true;
  }
  return false;
}

void Cluster::fill_disks_phase(Duration timeout) {
  Random random = random_stream(options_.seed, Stream::kFaults, 5);
  // The log file grows in steps. Skip this phase unless --min-free-disk-bytes is large enough for
  // several steps, as it is with the default settings.
  const std::uint64_t step = std::max<std::uint64_t>(profile_.wal.grow_bytes, kValueBytes);
  if (profile_.min_free_disk_bytes < 4 * step || quorum_.size() < profile_.nodes / 2U + 1) return;
  if (profile_.eviction) return;  // max-data-bytes would stop the writes first
  heal_quorum();
  clients_.prefer(quorum_);
  const Duration limit = 20 * timeout + std::chrono::seconds(8);
  if (!try_write({"SET", "before", "v"}, limit))
    return invariants_.report(Check::kLiveness, 0, "the healed quorum acknowledged no write");
  coverage_.hit(Path::kDisksFilled);
  run_until(scheduler_.now() + kQuotaRefreshDelay, [] { return false; });
  // All disks get the same size, because a minority with smaller disks cannot stop the writes.
  std::uint64_t size = 0;
  for (const std::uint8_t id : quorum_) {
    const std::uint64_t used = UINT64_MAX - node(id).disk().free_bytes();
    size = std::max(size, used + (node(id).is_serving() ? node(id).quota().required_bytes() : 0));
  }
  // The extra space covers the hysteresis and the part of the log that is never released.
  size += profile_.min_free_disk_bytes / 8 + 2 * step + random.between(kMinHeadroom, kMaxHeadroom);
  for (const std::uint8_t id : quorum_) node(id).disk().set_capacity(size);
  const std::uint64_t earlier_stops = coverage_.count(Path::kDiskFull);
  const auto report = [&](std::string text) {
    for (const std::uint8_t id : quorum_) {
      if (!node(id).is_serving()) continue;
      const storage::TreeUsage file = node(id).checkpoint_space();
      text += fmt::format("; node {} has {} bytes free, {} of log and {} of checkpoint ({} used)",
                          id, node(id).disk().free_bytes(), node(id).wal().file_bytes(),
                          file.file_bytes, file.used_bytes);
    }
    invariants_.report(Check::kQuota, 0, std::move(text));
  };
  const auto must_accept = [&](const std::vector<Bytes>& words, std::string_view reason) {
    if (invariants_.violation() || try_write(words, limit)) return;
    report(fmt::format("{} was not accepted within {} ms although {}", words.front(),
                       limit.count() / 1000, reason));
  };
  run_until(scheduler_.now() + kQuotaRefreshDelay, [] { return false; });
  for (int cycle = 0; cycle < kFillCycles; ++cycle) {
    std::vector<Bytes> keys;
    do {
      keys.push_back(fmt::format("fill{}", keys.size()));
    } while (try_write({"SET", keys.back(), Bytes(kValueBytes, 'x')}, timeout) &&
             keys.size() < kMaxValues);
    if (random.chance(1, 2)) keys.clear();
    for (const Bytes& key : keys) must_accept({"DEL", key}, "deletes must work on a full disk");
    if (keys.empty()) must_accept({"FLUSHALL"}, "deletes must work on a full disk");
    must_accept({"SET", "after", Bytes(kValueBytes, 'x')}, "disk space was freed");
  }
  if (coverage_.count(Path::kDiskFull) > earlier_stops) report("a node stopped with ENOSPC");
  if (invariants_.violation()) return;
  if (!run_until(scheduler_.now() + 2 * limit, [this] { return quorum_converged(); })) {
    report("a node did not catch up after disk space was freed:" + describe_quorum());
  }
}

}  // namespace kvcluster::sim
