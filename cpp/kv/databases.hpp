// The 16 databases, and where the table keeps the keys of each.
//
// A database points to a partition of the table. Partition 0 is the space kData; any other is the
// keys of kStream that begin with its number, as one byte. SWAPDB exchanges two pointers, and
// FLUSHDB points to an empty partition while the old one is erased little by little: neither takes
// longer for more keys.
#pragma once

#include <array>
#include <cstdint>
#include <numeric>
#include <optional>

#include "base/bytes.hpp"
#include "base/feature_level.hpp"
#include "kv/table.hpp"

namespace kvcluster::kv {

using Database = std::uint8_t;
inline constexpr Database kDatabases = 16;
[[nodiscard]] constexpr bool is_database(std::int64_t number) {
  return number >= 0 && number < kDatabases;
}
// Below this level there is only database 0.
inline constexpr FeatureLevel kDatabasesLevel = 4;

// In kStream, keys that begin with 0 or 1 are elements of streams, and with 0xFF pages.
enum class Partition : std::uint8_t { kData = 0, kFirstPrefix = 2, kLastPrefix = 0xFE };

// Where the table has a key of a partition. It borrows the key.
class TableKey {
 public:
  TableKey(Partition partition, BytesView key) : key_(key) {
    if (partition != Partition::kData)
      prefixed_.append(1, static_cast<char>(partition)).append(key);
  }
  [[nodiscard]] Space space() const { return prefixed_.empty() ? Space::kData : Space::kStream; }
  [[nodiscard]] BytesView bytes() const { return prefixed_.empty() ? key_ : BytesView(prefixed_); }

 private:
  BytesView key_;
  Bytes prefixed_;
};

using KeyCounts = std::array<std::uint64_t, kDatabases>;
[[nodiscard]] inline std::uint64_t total(const KeyCounts& counts) {
  return std::reduce(counts.begin(), counts.end());
}

struct Databases {
  // Database 0 in kData, the others in the first prefixes; all are empty.
  Databases();

  // nullopt: the partition is free, or is being erased.
  [[nodiscard]] std::optional<Database> owner_of(Partition partition) const;
  [[nodiscard]] std::size_t max_key_bytes(Database database) const {
    return partitions[database] == Partition::kData ? kMaxKeyBytes : kMaxKeyBytes - 1;
  }

  // For each database: u8 partition | varint replaced_at. The counts are kept with Meta.
  [[nodiscard]] Bytes encode() const;
  // Requires: bytes that encode() made.
  void decode(BytesView stored);

  std::array<Partition, kDatabases> partitions{};
  // The entry that last gave it another partition: for WATCH, all its keys changed then.
  std::array<std::uint64_t, kDatabases> replaced_at{};
  KeyCounts keys{};
};

}  // namespace kvcluster::kv
