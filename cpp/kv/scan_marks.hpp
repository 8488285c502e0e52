// The marks to which SCAN's cursors lead back (scan_cursor.hpp), for each partition. They stand at
// the end of kExpiry, at a time that never comes, and are not hashed.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "kv/databases.hpp"
#include "kv/metered_table.hpp"

namespace kvcluster::kv {

class ScanMarks {
 public:
  explicit ScanMarks(MeteredTable& table) : table_(table) {}

  // The key that has this number. The mark of a deleted key stays for a while: it still tells a
  // place.
  [[nodiscard]] std::optional<BytesView> find(Partition partition, std::uint32_t number) const;
  // The first existing key whose number is at least this one.
  [[nodiscard]] std::optional<Bytes> first_from(Partition partition, std::uint32_t number) const;

  void key_added(Partition partition, BytesView key);
  void key_deleted(Partition partition, BytesView key);

 private:
  MeteredTable& table_;
};

}  // namespace kvcluster::kv
