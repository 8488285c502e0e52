// A table whose last changes can be taken back: a script that is cut off has changed nothing.
//
// Thread-safety: none; one owner.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/check.hpp"
#include "kv/table.hpp"

namespace kvcluster::kv {

class UndoableTable {
 public:
  explicit UndoableTable(Table& table) : table_(table) {}

  // From now on changes can be undone, until keep() or undo().
  void begin() { records_ = true; }
  void keep();
  // Everything is as it was at begin().
  void undo();
  [[nodiscard]] bool can_undo() const { return records_; }

  // As in Table.
  [[nodiscard]] auto get(Space space, BytesView key) const { return table_.get(space, key); }
  [[nodiscard]] auto get_noted(Space space, BytesView key) const {
    return table_.get_noted(space, key);
  }
  void scan(Space space, BytesView from, const Table::Visitor& visitor) const {
    table_.scan(space, from, visitor);
  }
  void prefetch(Space space, std::span<const BytesView> keys) const {
    table_.prefetch(space, keys);
  }
  [[nodiscard]] bool fetch(Space space, std::span<const BytesView> keys,
                           std::size_t records) const {
    return table_.fetch(space, keys, records);
  }
  [[nodiscard]] bool damaged() const { return table_.damaged(); }
  void put(Space space, BytesView key, BytesView value) {
    if (records_) record(space, key);
    table_.put(space, key, value);
  }
  void put_noted(Space space, BytesView key, BytesView value, const Table::Note& note) {
    if (records_) record(space, key);
    table_.put_noted(space, key, value, note);
  }
  [[nodiscard]] bool edit(Space space, BytesView key, const Table::Edit& edit) {
    return !records_ && table_.edit(space, key, edit);
  }
  void note(Space space, BytesView key, const Table::Note& note) { table_.note(space, key, note); }
  void erase(Space space, BytesView key) {
    if (records_) record(space, key);
    table_.erase(space, key);
  }
  // Requires: nothing that can be undone.
  void clear() {
    KV_CHECK(!records_, "what is cleared cannot be undone");
    table_.clear();
  }

 private:
  struct Old {
    Space space;
    std::size_t key_bytes;
    std::optional<std::size_t> value_bytes;  // nullopt: there was none
    std::optional<Table::Note> note;
  };
  void record(Space space, BytesView key);

  Table& table_;
  bool records_ = false;
  std::vector<Old> old_;
  Bytes bytes_;  // their keys and values, one after the other
};

}  // namespace kvcluster::kv
