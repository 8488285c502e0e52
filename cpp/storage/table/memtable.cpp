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

// Covers the allocator's header and a cell's share of the B-tree and the hash table.
constexpr std::size_t kCellOverheadBytes = 80;
// Spare capacity for the varint revision at the start of a record, which occasionally grows by a
// byte.
constexpr std::size_t kRevisionGrowth = 2;
// Covers a cell's header, note, key and a typical value.
constexpr std::size_t kPrefetchedBytes = 256;

// Returns the pointer to `cell` in the list that starts at `first`.
Cell*& link_to(const Cell& cell, Cell*& first) {
  Cell** link = &first;
  while (*link != &cell) link = &(*link)->next;
  return *link;
}

// absl::string_view may be distinct from std::string_view, and only the former hashes quickly.
std::uint64_t hash_of(BytesView key) {
  return absl::Hash<absl::string_view>{}(absl::string_view(key.data(), key.size()));
}

}  // namespace

Memtable::Memtable() : Memtable(hash_of) {}

Cell* Memtable::find(const Cells& cells, std::uint64_t hash, BytesView key) {
  const auto found = cells.shard_for(hash).find(hash);
  if (found == cells.shard_for(hash).end()) return nullptr;
  Cell* cell = found->second;
  while (cell != nullptr && cell->key() != key) cell = cell->next;
  return cell;
}

Cell* Memtable::lookup(kv::Space space, BytesView key) const {
  const Cells& cells = space_of(space);
  if (cells.is_cached(key)) return cells.cached;
  return cells.cached = find(cells, hash_(key), key);
}

const Cell* Memtable::find(kv::Space space, BytesView key) const { return lookup(space, key); }

void Memtable::put(kv::Space space, BytesView key, BytesView value) {
  cell_for(space, key, value.size()).assign(value);
}

void Memtable::put(kv::Space space, BytesView key, BytesView value, const kv::Table::Note& note) {
  cell_for(space, key, value.size()).assign(value, note);
}

void Memtable::note(kv::Space space, BytesView key, const kv::Table::Note& note) {
  Cell* const cell = lookup(space, key);
  if (cell != nullptr && !cell->is_tombstone()) cell->set_note(note);
}

bool Memtable::edit(kv::Space space, BytesView key, const kv::Table::Edit& edit) {
  Cell* cell = lookup(space, key);
  if (cell == nullptr || cell->note() == nullptr || *cell->note() != edit.note) return false;
  if (edit.new_size > cell->capacity()) {
    Cell::Ptr larger = Cell::make(key, edit.capacity);
    larger->assign(cell->value(), edit.note);
    Cell& old = *std::exchange(cell, larger.get());
    relink(spaces_[static_cast<std::size_t>(space)], hash_(key), old, std::move(larger));
  }
  edit.write(cell->resize(edit.new_size));
  return true;
}

void Memtable::erase(kv::Space space, BytesView key) {
  if (hides_lower_layers(space)) return remove_cell(space, key);
  cell_for(space, key, 0).erase();
}

void Memtable::remove_cell(kv::Space space, BytesView key) {
  Cells& cells = spaces_[static_cast<std::size_t>(space)];
  const std::uint64_t hash = hash_(key);
  if (Cell* cell = find(cells, hash, key)) unlink(cells, hash, *cell);
}

Cell& Memtable::cell_for(kv::Space space, BytesView key, std::size_t value_bytes) {
  Cells& cells = spaces_[static_cast<std::size_t>(space)];
  if (cells.is_cached(key) && cells.cached->is_good_fit(value_bytes)) return *cells.cached;
  const std::uint64_t hash = hash_(key);
  Cell* const old = find(cells, hash, key);
  if (old != nullptr && old->is_good_fit(value_bytes)) return *old;
  // A value that has grown is likely to grow again.
  const bool grew = old != nullptr && value_bytes > old->value().size();
  const std::size_t extra = grew ? value_bytes / 2 : kRevisionGrowth;
  Cell::Ptr new_cell = Cell::make(key, value_bytes + extra);
  Cell& cell = *new_cell;
  if (old != nullptr) {
    relink(cells, hash, *old, std::move(new_cell));
  } else {
    link(cells, hash, std::move(new_cell));
  }
  return cell;
}

void Memtable::link(Cells& cells, std::uint64_t hash, Cell::Ptr cell) {
  ++entries_;
  memory_bytes_ += kCellOverheadBytes + cell->allocated_bytes();
  cell->next = std::exchange(cells.shard_for(hash)[hash], cell.get());
  cells.ordered.add(std::move(cell));
}

void Memtable::relink(Cells& cells, std::uint64_t hash, Cell& old, Cell::Ptr cell) {
  memory_bytes_ = memory_bytes_ + cell->allocated_bytes() - old.allocated_bytes();
  cells.cached = nullptr;
  cell->next = old.next;
  link_to(old, cells.shard_for(hash)[hash]) = cell.get();
  cells.ordered.replace(std::move(cell));
}

void Memtable::unlink(Cells& cells, std::uint64_t hash, Cell& cell) {
  --entries_;
  cells.cached = nullptr;
  memory_bytes_ -= kCellOverheadBytes + cell.allocated_bytes();
  const auto chain = cells.shard_for(hash).find(hash);
  link_to(cell, chain->second) = cell.next;
  if (chain->second == nullptr) cells.shard_for(hash).erase(chain);
  cells.ordered.erase(cell);
}

void Memtable::freeze() {
  for (const Cells& cells : spaces_) cells.ordered.merge_pending();
}

void Memtable::clear() {
  is_cleared_ = true;
  for (const kv::SpaceSpec& spec : kv::kSpaces) {
    if (spec.survives_flush) continue;
    Cells& cells = spaces_[std::to_underlying(spec.space)];
    for (const Cell& cell : cells.ordered) {
      --entries_;
      memory_bytes_ -= kCellOverheadBytes + cell.allocated_bytes();
    }
    for (auto& shard : cells.shards) shard.clear();
    cells.ordered.clear();
    cells.cached = nullptr;
  }
}

void Memtable::prefetch(kv::Space space, std::span<const BytesView> keys) const {
  const Cells& cells = space_of(space);
  absl::InlinedVector<std::uint64_t, kv::Table::kPrefetchBatchSize> hashes;
  for (const BytesView key : keys) {
    hashes.push_back(hash_(key));
    prefetch_slot(cells.shard_for(hashes.back()), hashes.back());
  }
  for (const std::uint64_t hash : hashes) {
    const auto found = cells.shard_for(hash).find(hash);
    if (found != cells.shard_for(hash).end()) prefetch_bytes(found->second, kPrefetchedBytes);
  }
}

}  // namespace kvcluster::storage
