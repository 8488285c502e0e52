// A memtable entry. The header, key and value share one allocation to minimize cache misses per
// lookup.
//
// Thread-safety: concurrent reads are safe. Writes require exclusive access.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "base/bytes.hpp"
#include "kv/table/table.hpp"

namespace kvcluster::storage {

class MemtableEntry {
 public:
  struct Deleter {
    void operator()(MemtableEntry* entry) const;
  };
  using Ptr = std::unique_ptr<MemtableEntry, Deleter>;

  // Allocates an entry that can hold a value of at least `capacity` bytes.
  // Requires: `key` is 1 to 511 bytes long.
  [[nodiscard]] static Ptr make(BytesView key, std::size_t capacity);
  MemtableEntry(const MemtableEntry&) = delete;
  MemtableEntry& operator=(const MemtableEntry&) = delete;

  [[nodiscard]] BytesView key() const { return {bytes(), key_bytes_}; }
  [[nodiscard]] BytesView value() const { return {bytes() + key_bytes_, value_bytes_}; }
  // Returns true if the entry is a tombstone, which hides the key in lower layers.
  [[nodiscard]] bool is_tombstone() const { return tombstone_; }

  // Returns true if a value of this size fits without wasting most of the allocation.
  [[nodiscard]] bool is_good_fit(std::size_t value_bytes) const;
  [[nodiscard]] std::size_t capacity() const { return capacity_; }
  // Sets the value's size without changing its contents, and returns a pointer to the value.
  // Requires: value_bytes <= capacity().
  [[nodiscard]] char* resize(std::size_t value_bytes);
  // Replaces the value. Requires: value.size() <= capacity().
  void assign(BytesView value);
  void erase();

  [[nodiscard]] std::size_t allocated_bytes() const;

  // The next entry with the same hash. Maintained by Memtable.
  MemtableEntry* next = nullptr;

 private:
  MemtableEntry(std::size_t key_bytes, std::size_t capacity);
  [[nodiscard]] const char* bytes() const { return reinterpret_cast<const char*>(this + 1); }
  [[nodiscard]] char* bytes() { return reinterpret_cast<char*>(this + 1); }

  std::uint32_t capacity_;
  std::uint32_t value_bytes_ = 0;
  std::uint16_t key_bytes_;
  bool tombstone_ = false;
};

}  // namespace kvcluster::storage
