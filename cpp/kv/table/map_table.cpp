#include "kv/table/map_table.hpp"

#include <algorithm>

#include "base/check.hpp"

namespace kvcluster::kv {

namespace {

std::size_t space_index(Space space) {
  const auto number = static_cast<std::size_t>(space);
  KV_CHECK(number < kSpaceCount, "the space must be valid");
  return number;
}

}  // namespace

std::optional<BytesView> MapTable::get(Space space, BytesView key) const {
  const Records& records = spaces_[space_index(space)];
  const auto found = records.find(key);
  if (found == records.end()) return std::nullopt;
  return found->second;
}

void MapTable::put(Space space, BytesView key, BytesView value) {
  KV_CHECK(!key.empty() && key.size() <= kMaxKeyBytes, "a key must be 1 to 511 bytes long");
  spaces_[space_index(space)].insert_or_assign(Bytes(key), Bytes(value));
}

bool MapTable::edit(Space space, BytesView key, const Edit& edit) {
  Records& records = spaces_[space_index(space)];
  const auto found = records.find(key);
  if (found == records.end()) return false;
  Bytes& value = found->second;
  value.resize(std::max(value.size(), edit.new_size));
  edit.write(value.data());
  value.resize(edit.new_size);
  return true;
}

void MapTable::erase(Space space, BytesView key) {
  Records& records = spaces_[space_index(space)];
  const auto found = records.find(key);
  if (found != records.end()) records.erase(found);
}

void MapTable::scan(Space space, BytesView from, const Visitor& visitor) const {
  const Records& records = spaces_[space_index(space)];
  for (auto it = records.lower_bound(from); it != records.end(); ++it) {
    if (!visitor(it->first, it->second)) return;
  }
}

void MapTable::clear() {
  for (const SpaceSpec& spec : kSpaces) {
    if (!spec.survives_flush) spaces_[space_index(spec.space)].clear();
  }
}

}  // namespace kvcluster::kv
