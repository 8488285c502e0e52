#include "kv/scan_marks.hpp"

#include <utility>
#include <vector>

#include "kv/big_endian.hpp"
#include "kv/scan_cursor.hpp"

namespace kvcluster::kv {
namespace {

// How many marks of deleted keys go for each new one: so there are not many more than keys.
constexpr std::size_t kMarksPushedOut = 2;

// Marks of deleted keys stand apart: to look for their keys would read all over the disk.
enum class MarkList : std::uint8_t { kOfKeys, kOfDeletedKeys };

// 8 x 0xFF | 10 x 0 | u8 partition | u8 list
Bytes list_prefix(Partition partition, MarkList list) {
  Bytes prefix = Bytes(8, '\xFF').append(10, '\0');
  prefix += static_cast<char>(partition);
  prefix += static_cast<char>(list);
  return prefix;
}

Bytes mark_key(Partition partition, std::uint32_t number, MarkList list = MarkList::kOfKeys) {
  Bytes key = list_prefix(partition, list);
  append_big_endian(number, sizeof(number), key);
  return key;
}

}  // namespace

std::optional<BytesView> ScanMarks::find(Partition partition, std::uint32_t number) const {
  if (const auto found = table_.get(Space::kExpiry, mark_key(partition, number))) return found;
  return table_.get(Space::kExpiry, mark_key(partition, number, MarkList::kOfDeletedKeys));
}

std::optional<Bytes> ScanMarks::first_from(Partition partition, std::uint32_t number) const {
  std::optional<Bytes> found;
  table_.scan(Space::kExpiry, mark_key(partition, number), [&](BytesView place, BytesView key) {
    if (place.starts_with(list_prefix(partition, MarkList::kOfKeys))) found = Bytes(key);
    return false;
  });
  return found;
}

// A number that is taken stays with its key, so that cursors keep their meaning.
void ScanMarks::key_added(Partition partition, BytesView key) {
  const std::uint32_t number = mark_number(key);
  if (number == 0) return;
  const auto known = find(partition, number);
  if (known && *known != key) return;
  const Bytes as_deleted = mark_key(partition, number, MarkList::kOfDeletedKeys);
  table_.erase(Space::kExpiry, as_deleted);
  table_.put(Space::kExpiry, mark_key(partition, number), key);
  std::vector<Bytes> pushed_out;
  table_.scan(Space::kExpiry, as_deleted, [&](BytesView place, BytesView) {
    if (!place.starts_with(list_prefix(partition, MarkList::kOfDeletedKeys))) return false;
    pushed_out.emplace_back(place);
    return pushed_out.size() < kMarksPushedOut;
  });
  for (const Bytes& place : pushed_out) table_.erase(Space::kExpiry, place);
}

void ScanMarks::key_deleted(Partition partition, BytesView key) {
  const std::uint32_t number = mark_number(key);
  if (number == 0 || table_.get(Space::kExpiry, mark_key(partition, number)) != key) return;
  table_.erase(Space::kExpiry, mark_key(partition, number));
  table_.put(Space::kExpiry, mark_key(partition, number, MarkList::kOfDeletedKeys), key);
}

}  // namespace kvcluster::kv
