#include "storage/table/memtable_entry.hpp"

#include <limits>
#include <new>

#include "base/check.hpp"

namespace kvcluster::storage {
namespace {

// The allocator rounds sizes up to this multiple, so the padding is used as extra capacity.
constexpr std::size_t kAllocationUnit = 16;
// An entry is reused only if capacity <= kSlackBytes + kSlackFactor * value size.
constexpr std::size_t kSlackBytes = 128;
constexpr std::size_t kSlackFactor = 2;

}  // namespace

MemtableEntry::Ptr MemtableEntry::make(BytesView key, std::size_t capacity) {
  KV_CHECK(!key.empty() && key.size() <= kv::kMaxKeyBytes, "key size must be 1 to 511 bytes");
  const std::size_t needed = sizeof(MemtableEntry) + key.size() + capacity;
  const std::size_t block = (needed + kAllocationUnit - 1) / kAllocationUnit * kAllocationUnit;
  capacity += block - needed;
  KV_CHECK(capacity <= std::numeric_limits<std::uint32_t>::max(),
           "value size must be less than 4 GiB");
  Ptr entry(new (::operator new(block)) MemtableEntry(key.size(), capacity));
  key.copy(entry->bytes(), key.size());
  return entry;
}

MemtableEntry::MemtableEntry(std::size_t key_bytes, std::size_t capacity)
    : capacity_(static_cast<std::uint32_t>(capacity)),
      key_bytes_(static_cast<std::uint16_t>(key_bytes)) {}

void MemtableEntry::Deleter::operator()(MemtableEntry* entry) const {
  entry->~MemtableEntry();
  ::operator delete(entry);
}

bool MemtableEntry::is_good_fit(std::size_t value_bytes) const {
  return value_bytes <= capacity_ && capacity_ <= kSlackBytes + kSlackFactor * value_bytes;
}

char* MemtableEntry::resize(std::size_t value_bytes) {
  KV_CHECK(value_bytes <= capacity_, "value exceeds the entry's capacity");
  value_bytes_ = static_cast<std::uint32_t>(value_bytes);
  return bytes() + key_bytes_;
}

void MemtableEntry::assign(BytesView value) {
  value.copy(resize(value.size()), value.size());
  tombstone_ = false;
}

void MemtableEntry::erase() {
  assign({});
  tombstone_ = true;
}

std::size_t MemtableEntry::allocated_bytes() const {
  return sizeof(MemtableEntry) + key_bytes_ + capacity_;
}

}  // namespace kvcluster::storage
