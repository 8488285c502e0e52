// An in-memory Table. It is the reference implementation, used by tests and the simulator.
#pragma once

#include <array>
#include <functional>
#include <optional>

#include "absl/container/btree_map.h"
#include "base/bytes.hpp"
#include "kv/table/table.hpp"

namespace kvcluster::kv {

// Thread-safety: none; one owner.
class MapTable : public Table {
 public:
  [[nodiscard]] std::optional<BytesView> get(Space space, BytesView key) const override;
  void put(Space space, BytesView key, BytesView value) override;
  [[nodiscard]] bool edit(Space space, BytesView key, const Edit& edit) override;
  void erase(Space space, BytesView key) override;
  void scan(Space space, BytesView from, const Visitor& visitor) const override;
  void clear() override;

  friend bool operator==(const MapTable& a, const MapTable& b) { return a.spaces_ == b.spaces_; }

 private:
  using Records = absl::btree_map<Bytes, Bytes, std::less<>>;

  std::array<Records, kSpaceCount> spaces_;
};

}  // namespace kvcluster::kv
