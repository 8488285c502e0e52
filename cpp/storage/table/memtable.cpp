#include "storage/table/memtable.hpp"

#include <absl/container/inlined_vector.h>
#include <absl/hash/hash.h>
#include <absl/strings/string_view.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/prefetch.hpp"

namespace kvcluster::storage {
namespace {

// Covers the allocator's header and an entry's share of the B-tree and the hash table.
constexpr std::size_t kEntryOverheadBytes = 80;
// Spare capacity for the varint revision at the start of a record, which occasionally grows by a
// byte.
constexpr std::size_t kRevisionGrowth = 2;
// Enough for a memtable entry's header, key and a typical value.
constexpr std::size_t kPrefetchedBytes = 192;

// Returns the pointer to `entry` in the list that starts at `first`.
MemtableEntry*& link_to(const MemtableEntry& entry, MemtableEntry*& first) {
  MemtableEntry** link = &first;
  while (*link != &entry) link = &(*link)->next;
  return *link;
}

// absl::string_view may be distinct from std::string_view, and only the former hashes quickly.
std::uint64_t hash_of(BytesView key) {
  return absl::Hash<absl::string_view>{}(absl::string_view(key.data(), key.size()));
}

}  // namespace

Memtable::Memtable() : Memtable(hash_of) {}

MemtableEntry* Memtable::find(const Entries& entries, std::uint64_t hash, BytesView key) {
  const auto found = entries.shard_for(hash).find(hash);
  if (found == entries.shard_for(hash).end()) return nullptr;
  MemtableEntry* entry = found->second;
  while (entry != nullptr && entry->key() != key) entry = entry->next;
  return entry;
}

MemtableEntry* Memtable::lookup(kv::Space space, BytesView key) const {
  const Entries& entries = space_of(space);
  if (entries.is_cached(key)) return entries.cached;
  return entries.cached = find(entries, hash_(key), key);
}

const MemtableEntry* Memtable::find(kv::Space space, BytesView key) const {
  return lookup(space, key);
}

void Memtable::put(kv::Space space, BytesView key, BytesView value) {
  entry_for(space, key, value.size()).assign(value);
}

bool Memtable::edit(kv::Space space, BytesView key, const kv::Table::Edit& edit) {
  MemtableEntry* entry = lookup(space, key);
  if (entry == nullptr || entry->is_tombstone()) return false;
  if (edit.new_size > entry->capacity()) {
    MemtableEntry::Ptr larger = MemtableEntry::make(key, edit.capacity);
    larger->assign(entry->value());
    MemtableEntry& old = *std::exchange(entry, larger.get());
    relink(spaces_[static_cast<std::size_t>(space)], hash_(key), old, std::move(larger));
  }
  edit.write(entry->resize(edit.new_size));
  return true;
}

void Memtable::erase(kv::Space space, BytesView key) {
  if (hides_lower_layers(space)) return remove_entry(space, key);
  entry_for(space, key, 0).erase();
}

void Memtable::remove_entry(kv::Space space, BytesView key) {
  Entries& entries = spaces_[static_cast<std::size_t>(space)];
  const std::uint64_t hash = hash_(key);
  if (MemtableEntry* entry = find(entries, hash, key)) unlink(entries, hash, *entry);
}

MemtableEntry& Memtable::entry_for(kv::Space space, BytesView key, std::size_t value_bytes) {
  Entries& entries = spaces_[static_cast<std::size_t>(space)];
  if (entries.is_cached(key) && entries.cached->is_good_fit(value_bytes)) return *entries.cached;
  const std::uint64_t hash = hash_(key);
  MemtableEntry* const old = find(entries, hash, key);
  if (old != nullptr && old->is_good_fit(value_bytes)) return *old;
  // A value that has grown is likely to grow again.
  const bool grew = old != nullptr && value_bytes > old->value().size();
  const std::size_t extra = grew ? value_bytes / 2 : kRevisionGrowth;
  MemtableEntry::Ptr new_entry = MemtableEntry::make(key, value_bytes + extra);
  MemtableEntry& entry = *new_entry;
  if (old != nullptr) {
    relink(entries, hash, *old, std::move(new_entry));
  } else {
    link(entries, hash, std::move(new_entry));
  }
  return entry;
}

void Memtable::link(Entries& entries, std::uint64_t hash, MemtableEntry::Ptr entry) {
  ++entries_;
  memory_bytes_ += kEntryOverheadBytes + entry->allocated_bytes();
  entry->next = std::exchange(entries.shard_for(hash)[hash], entry.get());
  entries.ordered.add(std::move(entry));
}

void Memtable::relink(Entries& entries, std::uint64_t hash, MemtableEntry& old,
                      MemtableEntry::Ptr entry) {
  memory_bytes_ = memory_bytes_ + entry->allocated_bytes() - old.allocated_bytes();
  entries.cached = nullptr;
  entry->next = old.next;
  link_to(old, entries.shard_for(hash)[hash]) = entry.get();
  entries.ordered.replace(std::move(entry));
}

void Memtable::unlink(Entries& entries, std::uint64_t hash, MemtableEntry& entry) {
  --entries_;
  entries.cached = nullptr;
  memory_bytes_ -= kEntryOverheadBytes + entry.allocated_bytes();
  const auto chain = entries.shard_for(hash).find(hash);
  link_to(entry, chain->second) = entry.next;
  if (chain->second == nullptr) entries.shard_for(hash).erase(chain);
  entries.ordered.erase(entry);
}

void Memtable::freeze() {
  for (const Entries& entries : spaces_) entries.ordered.merge_pending();
}

void Memtable::clear() {
  is_cleared_ = true;
  for (const kv::SpaceSpec& spec : kv::kSpaces) {
    if (spec.survives_flush) continue;
    Entries& entries = spaces_[std::to_underlying(spec.space)];
    for (const MemtableEntry& entry : entries.ordered) {
      --entries_;
      memory_bytes_ -= kEntryOverheadBytes + entry.allocated_bytes();
    }
    for (auto& shard : entries.shards) shard.clear();
    entries.ordered.clear();
    entries.cached = nullptr;
  }
}

void Memtable::prefetch(kv::Space space, std::span<const BytesView> keys) const {
  const Entries& entries = space_of(space);
  absl::InlinedVector<std::uint64_t, kv::Table::kPrefetchBatchSize> hashes;
  for (const BytesView key : keys) {
    hashes.push_back(hash_(key));
    prefetch_key(entries.shard_for(hashes.back()), hashes.back());
  }
  for (const std::uint64_t hash : hashes) {
    const auto found = entries.shard_for(hash).find(hash);
    if (found != entries.shard_for(hash).end()) prefetch_bytes(found->second, kPrefetchedBytes);
  }
}

}  // namespace kvcluster::storage
