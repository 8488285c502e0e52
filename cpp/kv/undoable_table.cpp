#include "kv/undoable_table.hpp"

#include <ranges>

namespace kvcluster::kv {

void UndoableTable::record(Space space, BytesView key) {
  Old& old = old_.emplace_back(space, key.size());
  bytes_.append(key);
  const auto stored = table_.get_noted(space, key);
  if (!stored) return;
  bytes_.append(stored->value);
  old.value_bytes = stored->value.size();
  if (stored->note != nullptr) old.note = *stored->note;
}

void UndoableTable::keep() {
  constexpr std::size_t kKeptBytes = std::size_t{64} << 10U;
  old_.clear();
  bytes_.clear();
  if (bytes_.capacity() > kKeptBytes) bytes_.shrink_to_fit();
  records_ = false;
}

void UndoableTable::undo() {
  BytesView left = bytes_;
  const auto take_last = [&left](std::size_t bytes) {
    const BytesView last = left.substr(left.size() - bytes);
    left.remove_suffix(bytes);
    return last;
  };
  for (const Old& old : std::views::reverse(old_)) {
    const BytesView value = take_last(old.value_bytes.value_or(0));
    const BytesView key = take_last(old.key_bytes);
    if (!old.value_bytes) {
      table_.erase(old.space, key);
    } else if (old.note) {
      table_.put_noted(old.space, key, value, *old.note);
    } else {
      table_.put(old.space, key, value);
    }
  }
  old_.clear();
  bytes_.clear();
}

}  // namespace kvcluster::kv
