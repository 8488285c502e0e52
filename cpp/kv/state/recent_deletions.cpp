#include "kv/state/recent_deletions.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <string>

#include "base/mutant.hpp"
#include "base/siphash.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::size_t kDeletionBytes = 2 * sizeof(std::uint64_t);

Bytes deletion_block_name(std::uint64_t number) {
  return "deletions/" + std::to_string(number % RecentDeletions::kRingBlocks);
}

}  // namespace

void RecentDeletions::Block::encode(Encoder& out) const {
  out.varint(number);
  out.varint(earlier_revision);
  out.bytes(deletions);
}

RecentDeletions::Block RecentDeletions::Block::decode(Decoder& in) {
  Block block{
      .number = in.varint(), .earlier_revision = in.varint(), .deletions = Bytes(in.bytes())};
  if (block.deletions.size() % kDeletionBytes != 0) in.mark_bad();
  return block;
}

std::uint64_t RecentDeletions::hash_of(Database database, BytesView key) const {
  if (mutated(Mutant::kUnrelatedDeletionAborts)) return 0;
  return siphash13(records_.name_key(), key) + database;
}

void RecentDeletions::add(Database database, BytesView key, std::uint64_t revision) {
  if (mutated(Mutant::kDeletionForgotten)) return;
  Encoder deletion(current_.deletions);
  deletion.u64(hash_of(database, key));
  deletion.u64(revision);
  if (current_.deletions.size() < kBlockDeletions * kDeletionBytes) return;

  Bytes stored;
  Encoder out(stored);
  current_.encode(out);
  NamedRecords(records_).put(Space::kDatabase, deletion_block_name(current_.number), stored);
  ++current_.number;
  for (Decoder in(current_.deletions); in.remaining() >= kDeletionBytes;) {
    in.u64();  // the hash
    current_.earlier_revision = std::max(current_.earlier_revision, in.u64());
  }
  current_.deletions.clear();
}

bool RecentDeletions::may_have_existed(std::span<const MissingKey> keys) const {
  if (keys.empty()) return false;
  absl::flat_hash_map<std::uint64_t, std::uint64_t> since_by_hash;
  std::uint64_t oldest = UINT64_MAX;
  for (const auto& [database, key, since] : keys) {
    std::uint64_t& earliest =
        since_by_hash.try_emplace(hash_of(database, key), since).first->second;
    earliest = std::min(earliest, since);
    oldest = std::min(oldest, since);
  }
  for (Block block = current_;;) {
    for (Decoder in(block.deletions); in.remaining() >= kDeletionBytes;) {
      const std::uint64_t hash = in.u64();
      const std::uint64_t revision = in.u64();
      if (revision <= oldest) continue;
      const auto found = since_by_hash.find(hash);
      if (found != since_by_hash.end() && revision > found->second) return true;
    }
    if (block.earlier_revision <= oldest) return false;
    const std::uint64_t previous = block.number - 1;
    const auto stored = NamedRecords(records_).get(Space::kDatabase, deletion_block_name(previous));
    if (!stored) return true;  // a flush cleared the table
    Decoder in(*stored);
    block = Block::decode(in);
    if (block.number != previous) return true;  // the ring has wrapped around
  }
}

}  // namespace kvcluster::kv
