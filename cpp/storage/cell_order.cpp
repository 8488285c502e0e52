#include "storage/cell_order.hpp"

#include <bit>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::storage {
namespace {

static_assert(std::endian::native == std::endian::little);

// As numbers, heads are in the order of the bytes: the first one counts most.
CellOrder::Head head_of(BytesView key) {
  std::uint64_t parts[2] = {};
  key.copy(reinterpret_cast<char*>(parts), sizeof(parts));
  return {.first = __builtin_bswap64(parts[0]), .second = __builtin_bswap64(parts[1])};
}

CellOrder::Sought sought(BytesView key) { return {.head = head_of(key), .bytes = key}; }

}  // namespace

void CellOrder::add(Cell::Owner cell) {
  const Head head = head_of(cell->key());
  const bool added = places_.insert(Place{.head = head, .cell = std::move(cell)}).second;
  KV_CHECK(added, "a key has one cell");
}

void CellOrder::replace(Cell::Owner cell) {
  const auto place = places_.find(sought(cell->key()));
  KV_CHECK(place != places_.end(), "the cell to replace is there");
  place->cell = std::move(cell);
}

void CellOrder::erase(const Cell& cell) { places_.erase(places_.find(sought(cell.key()))); }

CellOrder::Iterator CellOrder::from(BytesView key) const {
  return Iterator(places_.lower_bound(sought(key)));
}

}  // namespace kvcluster::storage
