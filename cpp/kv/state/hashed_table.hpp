// Writes records to the hashed spaces of a table, and keeps the state checksum up to date.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "kv/state/state_checksum.hpp"
#include "kv/table/metered_table.hpp"

namespace kvcluster::kv {

class OldVersions;

// The cost of writing or freeing a record, in bytes. The constant accounts for table accesses.
[[nodiscard]] constexpr std::uint64_t record_cost(std::size_t value_bytes) {
  return 512 + value_bytes;
}

class HashedTable {
 public:
  HashedTable(MeteredTable& table, StateChecksum& hash) : table_(table), hash_(hash) {}

  [[nodiscard]] const MeteredTable& table() const { return table_; }
  // Reports the records that later writes replace to `versions`, which must outlive those writes.
  void set_old_versions(OldVersions* versions) { old_versions_ = versions; }

  void put(Space space, BytesView key, BytesView value);
  // Does nothing if the record is missing.
  void erase(Space space, BytesView key);
  // Like put() and erase(), for a caller that has already looked up the `old` record.
  void replace(Space space, BytesView key, std::optional<BytesView> old, BytesView value);
  void erase(Space space, BytesView key, BytesView old);

  // An in-place update of a short record. See Table::Edit.
  struct Edit {
    BytesView old;
    std::size_t new_size;
    std::size_t capacity;
    absl::FunctionRef<void(char* value)> write;
  };
  // Edits the record in place if the table allows it, or else writes a copy.
  void edit(Space space, BytesView key, const Edit& change);

  // Erases the spaces that do not survive a flush, including those that are not hashed.
  void clear();

  [[nodiscard]] const SipKey& name_key() const { return hash_.name_key(); }

  // The record_cost() of all writes so far. An entry adds the same amount on every node.
  [[nodiscard]] std::uint64_t write_cost() const { return write_cost_; }

 private:
  // These two update the checksum, the sizes and the cost, but not the records.
  void count_added(Space space, BytesView key, BytesView value);
  void count_removed(Space space, BytesView key, BytesView value);
  void keep_old_version(Space space, BytesView key, std::optional<BytesView> old);

  MeteredTable& table_;
  StateChecksum& hash_;
  OldVersions* old_versions_ = nullptr;
  std::uint64_t write_cost_ = 0;
};

}  // namespace kvcluster::kv
