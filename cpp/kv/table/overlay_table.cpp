#include "kv/table/overlay_table.hpp"

#include <algorithm>
#include <utility>

namespace kvcluster::kv {
namespace {

constexpr std::size_t kMapEntryBytes = 128;

}  // namespace

std::optional<BytesView> OverlayTable::get(Space space, BytesView key) const {
  const Changes& changes = changes_[std::to_underlying(space)];
  const auto change = changes.find(key);
  if (change == changes.end()) return hides_base(space) ? std::nullopt : base_.get(space, key);
  return change->second;
}

void OverlayTable::set(Space space, BytesView key, std::optional<BytesView> value) {
  Changes& changes = changes_[std::to_underlying(space)];
  auto change = changes.lower_bound(key);
  if (change == changes.end() || change->first != key) {
    meter_.retain(kMapEntryBytes + key.size());
    change = changes.emplace_hint(change, key, std::nullopt);
  }
  if (change->second) meter_.release_retained(change->second->size());
  if (value) meter_.retain(value->size());
  std::optional<Bytes>(value).swap(change->second);  // an assignment would keep the old capacity
}

bool OverlayTable::edit(Space space, BytesView key, const Edit& edit) {
  Changes& changes = changes_[std::to_underlying(space)];
  const auto change = changes.find(key);
  if (change == changes.end() || !change->second) return false;
  Bytes& value = *change->second;
  meter_.release_retained(value.size());
  meter_.retain(edit.new_size);
  Bytes old;  // the edit may still refer to the old buffer
  if (value.capacity() < edit.new_size) {
    old.reserve(edit.capacity);
    old.assign(value).swap(value);
  }
  value.resize(std::max(value.size(), edit.new_size));
  edit.write(value.data());
  value.resize(edit.new_size);
  return true;
}

void OverlayTable::scan(Space space, BytesView from, const Visitor& visitor) const {
  const Changes& changes = changes_[std::to_underlying(space)];
  auto next = changes.lower_bound(from);
  bool wants_more = true;
  const auto visit_next_change = [&] {
    meter_.tick();
    const auto& [key, value] = *next++;
    if (value) wants_more = visitor(key, *value);
  };
  if (!hides_base(space)) {
    base_.scan(space, from, [&](BytesView key, BytesView value) {
      bool is_shadowed = false;
      while (wants_more && next != changes.end() && next->first <= key) {
        is_shadowed = next->first == key;
        visit_next_change();
      }
      if (wants_more && !is_shadowed) wants_more = visitor(key, value);
      return wants_more;
    });
  }
  while (wants_more && next != changes.end()) visit_next_change();
}

void OverlayTable::clear() {
  is_cleared_ = true;
  for (const SpaceSpec& spec : kSpaces) {
    if (hides_base(spec.space)) changes_[std::to_underlying(spec.space)].clear();
  }
}

}  // namespace kvcluster::kv
