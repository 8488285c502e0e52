// A Table that buffers all changes in memory and never writes to its base table. The buffered
// changes count against the memory limit of the current request.
//
// Thread-safety: none; one owner.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "kv/meter.hpp"
#include "kv/table/table.hpp"

namespace kvcluster::kv {

class OverlayTable final : public Table {
 public:
  // Requires: `base` does not change while the overlay is in use.
  OverlayTable(const Table& base, Meter& meter) : base_(base), meter_(meter) {}

  [[nodiscard]] std::optional<BytesView> get(Space space, BytesView key) const override;
  void put(Space space, BytesView key, BytesView value) override { set(space, key, value); }
  [[nodiscard]] bool edit(Space space, BytesView key, const Edit& edit) override;
  void erase(Space space, BytesView key) override { set(space, key, std::nullopt); }
  void scan(Space space, BytesView from, const Visitor& visitor) const override;
  void clear() override;

  using Changes = std::map<Bytes, std::optional<Bytes>, std::less<>>;  // nullopt is a tombstone
  [[nodiscard]] const Changes& changes(Space space) const {
    return changes_[std::to_underlying(space)];
  }

 private:
  void set(Space space, BytesView key, std::optional<BytesView> value);
  [[nodiscard]] bool hides_base(Space space) const {
    return is_cleared_ && !spec_of(space).survives_flush;
  }

  const Table& base_;
  Meter& meter_;
  std::array<Changes, kSpaceCount> changes_;
  bool is_cleared_ = false;
};

}  // namespace kvcluster::kv
