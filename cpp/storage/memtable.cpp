#include "storage/memtable.hpp"

#include <absl/hash/hash.h>
#include <absl/strings/string_view.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/check.hpp"
#include "base/prefetch.hpp"

namespace kvcluster::storage {
namespace {

// The allocator's head of a block, and a cell's share of the tree and of the hash.
constexpr std::size_t kEntryBytes = 80;
// A record begins with its revision, which takes a byte more now and then.
constexpr std::size_t kRevisionGrowth = 2;
// Of a cell's block, from its start: header, note, key and a usual value.
constexpr std::size_t kUsualBlockBytes = 4 * kCacheLine;
// With a page of a collection. In a longer value the processor reads ahead by itself.
constexpr std::size_t kMostPrefetchedBytes = 18 * kCacheLine;
// Of so many long cells all is asked for before the first is looked up.
constexpr std::size_t kTailsAhead = 2;
// Of the expected cells, in the search for one: some are not looked for after all.
constexpr std::size_t kMostPassedOver = 2;

// What points to a cell of the chain that begins with `first`.
Cell*& link_to(const Cell& cell, Cell*& first) {
  Cell** link = &first;
  while (*link != &cell) link = &(*link)->next;
  return *link;
}

// By absl's own view where that is another type than the standard's: only for it the hash is quick.
[[gnu::flatten]] std::uint64_t hash_of(BytesView key) {
  return absl::Hash<absl::string_view>{}(absl::string_view(key.data(), key.size()));
}

}  // namespace

Memtable::Memtable() : Memtable(hash_of) {}

Cell* Memtable::find(const Cells& cells, std::uint64_t hash, BytesView key, bool may_be_page) {
  if (may_be_page) prefetch_slot(cells.known(hash), hash);  // its two lines at once
  const auto found = cells.known(hash).find(hash);
  if (found == cells.known(hash).end()) return nullptr;
  Cell* cell = found->second;
  // Its lines come together with the first, and not one with each probe of a search.
  if (may_be_page) prefetch_lines(cell, kCacheLine, kMostPrefetchedBytes);
  while (cell != nullptr && !same_bytes(cell->key(), key)) cell = cell->next;
  return cell;
}

Cell* Memtable::Cells::take_expected(BytesView key) const {
  for (std::size_t at = expected.size(); at > 0 && expected.size() - at <= kMostPassedOver; --at) {
    Cell* const cell = expected[at - 1];
    if (!same_bytes(cell->key(), key)) continue;
    expected.resize(at - 1);
    return cell;
  }
  return nullptr;
}

[[gnu::flatten]] Cell* Memtable::look_up(kv::Space space, BytesView key) const {
  const Cells& cells = space_of(space);
  if (cells.was_last(key)) return cells.last;
  std::swap(cells.last, cells.last_but_one);
  if (cells.was_last(key)) return cells.last;
  prefetch_next_tail();
  if (Cell* const expected = cells.take_expected(key)) return cells.last = expected;
  return cells.last = find(cells, hash_(key), key, space == kv::Space::kPage);
}

const Cell* Memtable::find(kv::Space space, BytesView key) const { return look_up(space, key); }

void Memtable::put(kv::Space space, BytesView key, BytesView value) {
  cell_for(space, key, value.size()).assign(value);
}

void Memtable::put(kv::Space space, BytesView key, BytesView value, const kv::Table::Note& note) {
  cell_for(space, key, value.size()).assign(value, note);
}

void Memtable::note(kv::Space space, BytesView key, const kv::Table::Note& note) {
  Cell* const cell = look_up(space, key);
  if (cell != nullptr && !cell->erased()) cell->set_note(note);
}

bool Memtable::edit(kv::Space space, BytesView key, const kv::Table::Edit& edit) {
  Cell* cell = look_up(space, key);
  if (cell == nullptr || cell->note() == nullptr || *cell->note() != edit.note) return false;
  if (edit.bytes > cell->capacity()) {
    Cell::Owner larger = Cell::make(key, edit.room);
    larger->assign(cell->value(), edit.note);
    Cell& old = *std::exchange(cell, larger.get());
    relink(spaces_[static_cast<std::size_t>(space)], hash_(key), old, std::move(larger));
  }
  edit.write(cell->resize(edit.bytes));
  return true;
}

void Memtable::erase(kv::Space space, BytesView key) {
  if (hides_below_) return forget(space, key);
  cell_for(space, key, 0).erase();
}

void Memtable::forget(kv::Space space, BytesView key) {
  Cells& cells = spaces_[static_cast<std::size_t>(space)];
  const std::uint64_t hash = hash_(key);
  if (Cell* cell = find(cells, hash, key)) unlink(cells, hash, *cell);
}

Cell& Memtable::cell_for(kv::Space space, BytesView key, std::size_t value_bytes) {
  Cells& cells = spaces_[static_cast<std::size_t>(space)];
  if (cells.was_last(key) && cells.last->suits(value_bytes)) return *cells.last;
  const std::uint64_t hash = hash_(key);
  Cell* const old = find(cells, hash, key);
  if (old != nullptr && old->suits(value_bytes)) return *old;
  // What grew once will grow again.
  const bool grew = old != nullptr && value_bytes > old->value().size();
  const std::size_t more = grew ? value_bytes / 2 : kRevisionGrowth;
  Cell::Owner fresh = Cell::make(key, value_bytes + more);
  Cell& cell = *fresh;
  if (old != nullptr) {
    relink(cells, hash, *old, std::move(fresh));
  } else {
    link(cells, hash, std::move(fresh));
  }
  return cell;
}

void Memtable::link(Cells& cells, std::uint64_t hash, Cell::Owner cell) {
  ++entries_;
  memory_bytes_ += kEntryBytes + cell->block_bytes();
  cell->next = std::exchange(cells.known(hash)[hash], cell.get());
  cells.ordered.add(std::move(cell));
}

void Memtable::relink(Cells& cells, std::uint64_t hash, Cell& old, Cell::Owner cell) {
  memory_bytes_ = memory_bytes_ + cell->block_bytes() - old.block_bytes();
  cells.forget(old);
  cell->next = old.next;
  link_to(old, cells.known(hash)[hash]) = cell.get();
  cells.ordered.replace(std::move(cell));
}

void Memtable::unlink(Cells& cells, std::uint64_t hash, Cell& cell) {
  --entries_;
  cells.forget(cell);
  memory_bytes_ -= kEntryBytes + cell.block_bytes();
  const auto chain = cells.known(hash).find(hash);
  link_to(cell, chain->second) = cell.next;
  if (chain->second == nullptr) cells.known(hash).erase(chain);
  cells.ordered.erase(cell);
}

void Memtable::freeze() {
  for (const Cells& cells : spaces_) cells.ordered.sort_in();
}

void Memtable::clear(const Rest& rest) {
  for (Cells& cells : spaces_) {
    for (auto& part : cells.parts) part.clear();
    cells.ordered.clear(rest);
    cells.last = cells.last_but_one = nullptr;
    cells.expected.clear();
  }
  entries_ = 0;
  memory_bytes_ = 0;
  hides_below_ = true;
}

void Memtable::shrink_away(std::shared_ptr<const Memtable> memtable, const Rest& rest) {
  if (memtable.use_count() == 1)
    std::const_pointer_cast<Memtable>(std::move(memtable))->clear(rest);
}

void Memtable::merge(const Memtable& newer) {
  if (newer.hides_below()) clear();
  for (std::size_t i = 0; i < kv::kSpaceCount; ++i) {
    const auto space = static_cast<kv::Space>(i);
    for (const Cell& cell : newer.ordered(space)) {
      if (cell.erased()) {
        erase(space, cell.key());
      } else if (cell.note() != nullptr) {
        put(space, cell.key(), cell.value(), *cell.note());
      } else {
        put(space, cell.key(), cell.value());
      }
    }
  }
}

[[gnu::flatten]] void Memtable::prefetch(kv::Space space, std::span<const BytesView> keys,
                                         const Memtable* below) const {
  const Cells& cells = space_of(space);
  Hashes hashes;
  for (const BytesView key : keys) {
    hashes.push_back(hash_(key));
    prefetch_slot(cells.known(hashes.back()), hashes.back());
  }
  FoundCells found;
  prefetch_cells(cells, hashes, found);
  cells.expected.assign(found.rbegin(), found.rend());
  if (below != nullptr) {
    const Cells& others = below->space_of(space);
    for (const std::uint64_t hash : hashes) prefetch_slot(others.known(hash), hash);
    prefetch_cells(others, hashes, found);
  }
  tails_.clear();
  for (const Cell* const cell : std::views::reverse(found)) {
    const std::size_t bytes = sizeof(Cell) + cell->key().size() + cell->value().size();
    if (bytes > kUsualBlockBytes) tails_.emplace_back(cell, std::min(bytes, kMostPrefetchedBytes));
  }
  for (std::size_t i = 0; i < kTailsAhead; ++i) prefetch_next_tail();
}

void Memtable::prefetch_next_tail() const {
  if (tails_.empty()) return;
  prefetch_lines(tails_.back().first, kUsualBlockBytes, tails_.back().second);
  tails_.pop_back();
}

void Memtable::prefetch_cells(const Cells& cells, Hashes& hashes, FoundCells& found) {
  const auto bring = [&](std::uint64_t hash) {
    const auto known = cells.known(hash).find(hash);
    if (known == cells.known(hash).end()) return false;
    prefetch_lines(found.emplace_back(known->second), 0, kUsualBlockBytes);
    return true;
  };
  hashes.erase(std::remove_if(hashes.begin(), hashes.end(), bring), hashes.end());
}

}  // namespace kvcluster::storage
