// A table whose records can be evicted from memory. It counts the reads that would have blocked.
#pragma once

#include <set>
#include <utility>

#include "kv/table/map_table.hpp"

namespace kvcluster::kv {

class ColdTable : public MapTable {
 public:
  // Evicts all existing records but the settings, which a node reads all the time.
  void evict() {
    blocking_reads = 0;
    for (const SpaceSpec& spec : kSpaces) {
      if (spec.space == Space::kSetting) continue;
      MapTable::scan(spec.space, {}, [&](BytesView key, BytesView) {
        cold_.emplace(spec.space, key);
        return true;
      });
    }
  }
  // Completes the reads in flight, and returns their number. A page of an index has many records,
  // so one read brings in the whole index.
  std::size_t complete_reads() {
    for (const RecordId& record : requested_) {
      cold_.erase(record);
      if (spec_of(record.first).is_hashed) continue;
      std::erase_if(cold_, [&](const RecordId& other) { return other.first == record.first; });
    }
    return std::exchange(requested_, {}).size();
  }

  [[nodiscard]] bool request(Space space, BytesView key, Access /*access*/) const override {
    if (!cold_.contains(RecordId(space, key))) return true;
    requested_.emplace(space, key);
    return false;
  }
  [[nodiscard]] bool try_scan(Space space, BytesView from, const Visitor& visitor) const override {
    bool is_present = true;
    MapTable::scan(space, from, [&](BytesView key, BytesView value) {
      is_present = request(space, key, Access::kGet);
      return is_present && visitor(key, value);
    });
    return is_present;
  }
  [[nodiscard]] std::optional<BytesView> get(Space space, BytesView key) const override {
    read(space, key);
    return MapTable::get(space, key);
  }
  void scan(Space space, BytesView from, const Visitor& visitor) const override {
    MapTable::scan(space, from, [&](BytesView key, BytesView value) {
      read(space, key);
      return visitor(key, value);
    });
  }
  void erase(Space space, BytesView key) override {
    read(space, key);
    MapTable::erase(space, key);
  }

  mutable std::size_t blocking_reads = 0;

 private:
  using RecordId = std::pair<Space, Bytes>;

  void read(Space space, BytesView key) const {
    if (!cold_.empty()) blocking_reads += cold_.erase(RecordId(space, key));
  }

  mutable std::set<RecordId> cold_;
  mutable std::set<RecordId> requested_;
};

}  // namespace kvcluster::kv
