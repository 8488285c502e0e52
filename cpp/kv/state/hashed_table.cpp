#include "kv/state/hashed_table.hpp"

#include "kv/state/old_versions.hpp"

namespace kvcluster::kv {

void HashedTable::count_added(Space space, BytesView key, BytesView value) {
  write_cost_ += record_cost(value.size());
  table_.count_added(space, key, value.size());
  hash_.add(space, key, value);
}

void HashedTable::count_removed(Space space, BytesView key, BytesView value) {
  table_.count_removed(space, key, value.size());
  hash_.remove(space, key, value);
}

void HashedTable::keep_old_version(Space space, BytesView key, std::optional<BytesView> old) {
  if (old_versions_ != nullptr && old_versions_->is_recording())
    old_versions_->add(space, key, old);
}

void HashedTable::put(Space space, BytesView key, BytesView value) {
  replace(space, key, table_.get(space, key), value);
}

void HashedTable::replace(Space space, BytesView key, std::optional<BytesView> old,
                          BytesView value) {
  keep_old_version(space, key, old);
  if (old) count_removed(space, key, *old);
  count_added(space, key, value);
  table_.put(space, key, value);
}

void HashedTable::edit(Space space, BytesView key, const Edit& change) {
  keep_old_version(space, key, change.old);
  count_removed(space, key, change.old);
  const auto write = [&](char* value) {
    change.write(value);
    count_added(space, key, {value, change.new_size});
  };
  if (table_.edit(space, key, {change.new_size, change.capacity, write})) return;
  Bytes copy(change.capacity, '\0');
  change.old.copy(copy.data(), copy.size());
  write(copy.data());
  table_.put(space, key, BytesView(copy).substr(0, change.new_size));
}

void HashedTable::erase(Space space, BytesView key) {
  if (const auto old = table_.get(space, key)) erase(space, key, *old);
}

void HashedTable::erase(Space space, BytesView key, BytesView old) {
  keep_old_version(space, key, old);
  count_removed(space, key, old);
  table_.erase(space, key);
}

void HashedTable::clear() {
  if (old_versions_ != nullptr) old_versions_->clear();
  table_.clear();
  hash_.clear();
}

}  // namespace kvcluster::kv
