// Lazy freeing. Deleting a collection or flushing a database only queues it in Space::kGarbage, and
// later entries erase it in bounded steps.
#include <algorithm>
#include <array>
#include <bit>
#include <iterator>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "kv/big_endian.hpp"
#include "kv/collection/collection.hpp"
#include "kv/collection/overflow.hpp"
#include "kv/keyspace.hpp"

namespace kvcluster::kv {
namespace {

// A key of Space::kGarbage is `u8 kind | u64 id, big-endian`. Kinds are purged in this order.
enum class Garbage : std::uint8_t {
  kTree,       // a page and all pages below it
  kPartition,  // the keys of a flushed database
  kLeaves,     // the value is a bitmap of the leaves from the id on
};
constexpr BytesView kAfterAllGarbage = "\xFF";

// The leaves of a set are scattered over the checkpoint. Erasing them branch by branch would read
// them in random order and make each checkpoint rewrite the whole file. So they are first collected
// in runs of consecutive numbers.
constexpr std::uint64_t kLeavesPerRun = 64;
constexpr std::size_t kFewLeaves = 16;  // erased together with their branch
// The cost of collecting a leaf and of queuing a page, relative to erasing.
constexpr std::size_t kCollectedLeavesPerStep = 4;
constexpr std::uint64_t kQueuedPageBytes = 512;

Bytes garbage_key(Garbage kind, std::uint64_t id) {
  Bytes key(1, static_cast<char>(kind));
  append_big_endian(id, sizeof(id), key);
  return key;
}

Garbage garbage_kind(BytesView key) { return static_cast<Garbage>(key.front()); }
std::uint64_t garbage_id(BytesView key) { return big_endian(key.substr(1)); }

std::vector<std::uint64_t> pages_owned_by(const Page& page) {
  std::vector<std::uint64_t> owned;
  append_owned_pages(page, 0, page.size(), owned);
  return owned;
}

void append_leaves(std::uint64_t first, BytesView bitmap, std::vector<std::uint64_t>& out) {
  for (std::uint64_t bits = big_endian(bitmap); bits != 0; bits &= bits - 1) {
    out.push_back(first + static_cast<std::uint64_t>(std::countr_zero(bits)));
  }
}

bool collects_leaves(const Page& page) { return page.level() == 1 && page.size() > kFewLeaves; }

std::size_t work_to_purge(const Page& page) {
  return 1 + pages_owned_by(page).size() / (collects_leaves(page) ? kCollectedLeavesPerStep : 1);
}

}  // namespace

// --- queuing ---

void Keyspace::add_garbage(const Bytes& key, BytesView value) {
  table_.put(Space::kGarbage, key, value);
  if (key < garbage_start_) garbage_start_ = key;
}

void Keyspace::abandon(std::uint64_t page) {
  if (!has_freed_enough()) {
    const Page content = pages_.get(page);
    if (content.bytes().empty()) return;  // damaged
    freed_bytes_ += content.bytes().size();
    if (pages_owned_by(content).empty()) return pages_.erase(page);
  }
  freed_bytes_ += kQueuedPageBytes;
  add_garbage(garbage_key(Garbage::kTree, page));
}

void Keyspace::abandon_leaf(std::uint64_t page) {
  const Bytes key = garbage_key(Garbage::kLeaves, page - page % kLeavesPerRun);
  const std::uint64_t others = big_endian(table_.get(Space::kGarbage, key).value_or(BytesView()));
  Bytes bitmap;
  append_big_endian(others | std::uint64_t{1} << (page % kLeavesPerRun), sizeof(others), bitmap);
  add_garbage(key, bitmap);
}

void Keyspace::drop(Partition partition) {
  add_garbage(garbage_key(Garbage::kPartition, std::to_underlying(partition)));
}

// --- purging ---

std::vector<Bytes> Keyspace::next_garbage(std::size_t max_count) const {
  std::vector<Bytes> keys;
  if (garbage_start_ == kAfterAllGarbage) return keys;
  table_.scan(Space::kGarbage, garbage_start_, [&](BytesView key, BytesView) {
    keys.emplace_back(key);
    return keys.size() < max_count && garbage_kind(key) != Garbage::kPartition;
  });
  garbage_start_ = keys.empty() ? kAfterAllGarbage : BytesView(keys.front());
  return keys;
}

bool Keyspace::is_freeing() const { return !next_garbage(1).empty(); }

void Keyspace::purge_garbage(std::size_t& work) {
  for (const Bytes& key : next_garbage(work)) {
    if (work == 0 || has_freed_enough()) return;
    switch (garbage_kind(key)) {
      case Garbage::kTree:
        purge_page(key, work);
        break;
      case Garbage::kPartition:
        purge_partition(key, work);
        break;
      case Garbage::kLeaves:
        purge_leaves(key, work);
        break;
    }
  }
}

void Keyspace::purge_page(BytesView key, std::size_t& work) {
  const std::uint64_t number = garbage_id(key);
  table_.erase(Space::kGarbage, key);
  const Page page = pages_.get(number);
  const bool collects = collects_leaves(page);
  const std::vector<std::uint64_t> children = pages_owned_by(page);
  work -= std::min(work, work_to_purge(page));
  freed_bytes_ += page.bytes().size();
  pages_.erase(number);
  for (const std::uint64_t child : children) collects ? abandon_leaf(child) : abandon(child);
}

void Keyspace::purge_leaves(BytesView key, std::size_t& work) {
  const auto bitmap = table_.get(Space::kGarbage, key);
  if (table_.damaged()) return;
  KV_CHECK(bitmap, "a run of leaves is purged once");
  std::vector<std::uint64_t> leaves;
  append_leaves(garbage_id(key), *bitmap, leaves);
  table_.erase(Space::kGarbage, key);
  work -= std::min(work, leaves.size());
  for (const std::uint64_t leaf : leaves) abandon(leaf);
}

// The value under `key` is the position at which the purge resumes.
void Keyspace::purge_partition(BytesView key, std::size_t& work) {
  const BytesView from = table_.get(Space::kGarbage, key).value_or(BytesView());
  const std::vector<Bytes> positions = positions_from(Partition{garbage_id(key)}, from, work + 1);
  for (const Bytes& position : positions) {
    if (work == 0 || has_freed_enough()) return table_.put(Space::kGarbage, key, position);
    const auto stored = table_.get_noted(Space::kData, position);
    if (!stored) return;  // damaged
    freed_bytes_ += stored->value.size();
    erase_at(position, *stored, 0);
    --work;
  }
  table_.erase(Space::kGarbage, key);
}

// --- reading ahead ---

bool Keyspace::fetch_for_purge() const {
  if (garbage_start_ == kAfterAllGarbage) return true;
  const BytesView start = garbage_start_;
  if (!table_.fetch(Space::kGarbage, std::array{start}, kMaxPurge + 1)) return false;
  std::vector<std::uint64_t> pages;
  std::size_t trees = 0;  // their roots come first in `pages`
  std::optional<std::pair<Partition, Bytes>> dropped;
  table_.scan(Space::kGarbage, start, [&](BytesView key, BytesView value) {
    switch (garbage_kind(key)) {
      case Garbage::kTree:
        pages.push_back(garbage_id(key));
        ++trees;
        break;
      case Garbage::kPartition:
        dropped.emplace(Partition{garbage_id(key)}, value);
        break;
      case Garbage::kLeaves:
        append_leaves(garbage_id(key), value, pages);
        break;
    }
    return !dropped && pages.size() < kMaxPurge;
  });
  return pages_.fetch(pages) && fetch_children(std::span(pages).first(trees)) &&
         (!dropped || fetch_partition(dropped->first, dropped->second));
}

bool Keyspace::fetch_children(std::span<const std::uint64_t> pages) const {
  std::vector<std::uint64_t> children;
  std::size_t work = 0;
  std::uint64_t bytes = 0;
  for (const std::uint64_t number : pages) {
    if (work >= kMaxPurge || bytes >= kMaxFreedBytes) break;
    const Page page = pages_.get(number);
    work += work_to_purge(page);
    bytes += page.bytes().size();
    if (!collects_leaves(page)) append_owned_pages(page, 0, page.size(), children);
  }
  return pages_.fetch(children);
}

bool Keyspace::fetch_partition(Partition partition, BytesView from) const {
  const TableKey first(partition, {});
  const std::array start = {std::max(from, first.view())};
  if (!table_.fetch(Space::kData, start, kMaxPurge + 1)) return false;
  std::vector<Bytes> expiries;
  std::vector<std::uint64_t> roots;
  std::size_t records = 0;
  std::uint64_t bytes = 0;
  scan(partition, from, [&](const ScannedKey& each) {
    const Record& record = each.record;
    if (record.expire_at_ms != 0) {
      expiries.push_back(expiry_key(record.expire_at_ms, Space::kData, each.position));
    }
    std::ranges::copy(pages_of(record), std::back_inserter(roots));
    bytes += each.key.size() + record.value.size();
    return ++records < kMaxPurge && bytes < kMaxFreedBytes;
  });
  const std::vector<BytesView> in_index(expiries.begin(), expiries.end());
  return table_.fetch(Space::kExpiry, in_index, 1) && pages_.fetch(roots);
}

}  // namespace kvcluster::kv
