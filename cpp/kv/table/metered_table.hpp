// Forwards to a Table and ticks the Meter for every access. All commands reach the table through
// this class, so they need no time checks of their own.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <span>

#include "base/bytes.hpp"
#include "kv/meter.hpp"
#include "kv/table/table.hpp"

namespace kvcluster::kv {

class MeteredTable {
 public:
  MeteredTable(Table& table, Meter& meter, const DataSizes& sizes = {})
      : table_(table), meter_(meter), sizes_(sizes) {}

  [[nodiscard]] Meter& meter() const { return meter_; }
  // The number of modifications since construction.
  [[nodiscard]] std::uint64_t writes() const { return writes_; }

  // The callers maintain the sizes, because they already know the record that a write replaces.
  [[nodiscard]] const DataSizes& sizes() const { return sizes_; }
  void restore(const DataSizes& sizes) { sizes_ = sizes; }
  void count_added(Space space, BytesView key, std::size_t value_bytes) {
    if (const auto size = spec_of(space).size)
      sizes_.*size += DataSizes::kRecordOverhead + key.size() + value_bytes;
  }
  void count_removed(Space space, BytesView key, std::size_t value_bytes) {
    if (const auto size = spec_of(space).size)
      sizes_.*size -= DataSizes::kRecordOverhead + key.size() + value_bytes;
  }

  // These methods forward to the Table methods of the same name.
  [[nodiscard]] auto get(Space space, BytesView key) const {
    const auto found = table_.get(space, key);
    meter_.tick_bytes(found ? found->size() : 0);
    return found;
  }
  void scan(Space space, BytesView from, const Table::Visitor& visitor) const {
    meter_.tick();
    table_.scan(space, from, [&](BytesView key, BytesView value) {
      meter_.tick_bytes(value.size());
      return visitor(key, value);
    });
  }
  [[nodiscard]] bool request(Space space, BytesView key) const {
    return table_.request(space, key, Table::Access::kGet);
  }
  void put(Space space, BytesView key, BytesView value) {
    count_write(value.size());
    table_.put(space, key, value);
  }
  [[nodiscard]] bool edit(Space space, BytesView key, const Table::Edit& edit) {
    count_write(0);
    return table_.edit(space, key, edit);
  }
  void erase(Space space, BytesView key) {
    count_write(0);
    table_.erase(space, key);
  }
  void clear() {
    count_write(0);
    table_.clear();
    sizes_.keys = sizes_.pending_pops = 0;
  }

 private:
  void count_write(std::size_t bytes) {
    ++writes_;
    meter_.tick_bytes(bytes);
  }

  Table& table_;
  Meter& meter_;
  DataSizes sizes_;
  std::uint64_t writes_ = 0;
};

}  // namespace kvcluster::kv
