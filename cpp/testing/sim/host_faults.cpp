// Injects faults into a host's disk and memory.
#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "base/check.hpp"
#include "kv/machine/meta.hpp"
#include "testing/disk/flat_tree.hpp"
#include "testing/sim/host.hpp"

namespace kvcluster::sim {

void Host::wipe() {
  // A node that has not yet claimed its membership may still do so with a new disk.
  wiped_ = wiped_ || formed_;
  // With no configured peers, the node would otherwise bootstrap a new cluster.
  join_existing_ = join_existing_ || world_.profile.initial_members == 1;
  crash(CrashKind::kPowerCut);
  disk_.wipe();
  formed_ = false;
  repair_resumable_ = false;
  disk_corrupt_ = false;
  last_lost_entry_.reset();
  stored_hash_corrupt_ = false;
  for (auto& byte : incarnation_) byte = static_cast<std::uint8_t>(random_.between(1, 255));
  world_.invariants.on_wipe(id_);
  format(std::nullopt);
}

void Host::save_disk_copy() {
  if (!is_healthy()) return;
  saved_disk_ = disk_.clone();
  const raft::CoreStatus core = replica().core().status();
  saved_vote_ = {core.term, core.voted_for};
}

void Host::copy_disk_of(Host& original) {
  const auto snapshot = original.disk().clone();
  snapshot->crash(random_.next());
  disk_.crash_and_revert_to(*snapshot);
  formed_ = true;
  supported_levels_ = original.supported_levels_;
  if (world_.trace.with_timeline())
    trace_event("node", fmt::format("cloned from node {}", self_.value()));
}

bool Host::roll_back_disk() {
  const auto copy = std::exchange(saved_disk_, nullptr);
  if (!copy || !is_serving() || repairing_) return false;
  const raft::CoreStatus core = replica().core().status();
  if (saved_vote_ != std::pair(core.term, core.voted_for)) return false;
  last_lost_entry_ = world_.invariants.synced(id_);
  crash(CrashKind::kPowerCut);
  disk_.crash_and_revert_to(*copy);
  world_.invariants.on_disk_rollback(id_);
  world_.coverage.hit(Path::kSyncedWritesLost);
  return true;
}

void Host::corrupt_checkpoint(std::uint64_t position) {
  if (!storage::corrupt_checkpoint(disk_, position)) return;
  mark_disk_corrupt();
  if (position % 2 == 0) reads_until_corruption_ = 1 + position / 2 % 16;
}

// The node reads from a copy of the simulated checkpoint, so it would not see a bit that is flipped
// later. This function simulates the failed read, in a dry run, while applying, or while replying.
void Host::maybe_read_corrupt_record() {
  if (reads_until_corruption_ == 0) return;
  --reads_until_corruption_;
  if (reads_until_corruption_ > 0 || !disk_corrupt_) return;
  world_.coverage.hit(Path::kCorruptRecordRead);
  throw kv::CorruptRecord("record checksum mismatch");
}

// Simulates a misdirected write: the sector intended for offset `from` lands at offset `to`.
void Host::misdirect_write(const std::string& name, std::uint64_t size, std::uint64_t from,
                           std::uint64_t to) {
  constexpr std::uint64_t kSectorBytes = 512;
  from -= from % kSectorBytes;
  to -= to % kSectorBytes;
  const auto length = static_cast<std::size_t>(std::min(kSectorBytes, size - std::max(from, to)));
  const Bytes sector = disk_.contents(name).substr(static_cast<std::size_t>(from), length);
  disk_.overwrite(name, from, Bytes(length, '\0'));
  disk_.overwrite(name, to, sector);
}

bool Host::corrupt_state_hash() {
  if (!is_serving() || repairing_) return false;
  Bytes meta;
  state().encode_meta(meta);
  auto parts = kv::decode_meta(meta);
  KV_CHECK(parts, "cannot decode the state machine metadata");
  parts->hash.add(kv::Space::kData, "no record", "of the table");
  meta.clear();
  kv::encode(parts->meta, parts->counts, parts->hash, meta);
  // Bypass const to simulate a hardware memory error.
  KV_CHECK(const_cast<kv::StateMachine&>(state()).restore(meta),
           "cannot restore the state machine metadata");
  set_checksum_corrupt(true);
  return true;
}

void Host::check_stored_hash() {
  stored_hash_corrupt_ = state().recompute_state_digest() != state().digests().state;
  set_checksum_corrupt(stored_hash_corrupt_);
}

void Host::set_checksum_corrupt(bool corrupt) {
  checksum_corrupt_ = corrupt;
  world_.invariants.set_checksum_corrupt(id_, corrupt);
}

// Corrupts only data that the log has marked as durable. Corruption past the last mark would be
// indistinguishable from a torn write.
bool Host::corrupt_log(FaultKind kind, std::uint64_t position) {
  if (!running_ || !workers_.idle() || workers_.hung()) return false;
  storage::Wal& wal = node_->store()->wal();
  if (!wal.write_mark() || !wal.all_marked()) return false;
  const storage::WalPosition end = wal.durable_position();
  disk_.crash_without_loss();
  auto names = disk_.list("wal");
  KV_CHECK(names, "cannot list the WAL directory");
  std::erase_if(*names, [](const std::string& name) { return !name.starts_with("segment-"); });
  mark_disk_corrupt();
  const auto size_of = [&](const std::string& name) {
    return name == names->back() ? end.offset : disk_.contents("wal/" + name).size();
  };
  if (kind == FaultKind::kDestroyLog) {
    for (const std::string& name : *names) {
      const std::string path = "wal/" + name;
      const std::uint64_t size = disk_.contents(path).size();  // includes the last mark
      for (std::uint64_t i = 0; i < size; i += 16) disk_.flip_bit(path, i, 0);
    }
    return true;
  }
  const std::string& name = (*names)[static_cast<std::size_t>(position % names->size())];
  const std::uint64_t offset = (position / 1000) % size_of(name);
  if (kind == FaultKind::kMisdirectedWrite) {
    misdirect_write("wal/" + name, size_of(name), offset, position / 1'000'000'000 % size_of(name));
  } else {
    disk_.flip_bit("wal/" + name, offset, static_cast<unsigned>(position % 8));
  }
  return true;
}

}  // namespace kvcluster::sim
