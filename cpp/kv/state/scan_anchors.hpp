// Numeric IDs for positions in the keyspace. SCAN builds its cursors from them.
//
// Redis clients expect a cursor to be a number, and any node must be able to continue a scan. So
// one key in 16, chosen by its checksum, is an anchor: the table maps a 32-bit hash of that key to
// its position. Indexing every key would double the cost of creating one.
//
// Deleting an anchor's key leaves a tombstone, because a cursor may still refer to the anchor.
// A ring holds the last 131,072 tombstones, so each survives about a million key deletions.
//
// A tombstone holds the name of its key, so a restore omits it. From feature level 6, a *sweep*
// also deletes it after a flush, or once it is old. A sweep is an item of Garbage.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "kv/state/expiry_index.hpp"
#include "kv/state/garbage.hpp"
#include "kv/table/metered_table.hpp"
#include "kv/table/table_key.hpp"

namespace kvcluster::kv {

// A position is a table key of Space::kData.
class ScanAnchors {
 public:
  static constexpr std::uint64_t kKeysPerAnchor = 16;
  static constexpr std::uint64_t kMaxTombstones = 1U << 17U;
  // A tombstone lasts for one or two periods. A scan may pause for one period between two calls.
  static constexpr WallMillis kSweepPeriodMs = WallMillis{30} * 60 * 1000;

  explicit ScanAnchors(MeteredTable& table, std::uint64_t max_tombstones = kMaxTombstones)
      : table_(table), max_tombstones_(max_tombstones) {}
  // Forks `base` for a dry run.
  ScanAnchors(const ScanAnchors& base, MeteredTable& table)
      : table_(table), max_tombstones_(base.max_tombstones_), next_sweep_(base.next_sweep_) {}

  [[nodiscard]] static bool is_tombstone(Space space, BytesView key);

  struct Anchor {
    std::uint32_t number;   // never 0
    std::uint64_t created;  // log index of the write that created the key
  };
  // Returns the anchor of an existing key, if it has one.
  [[nodiscard]] std::optional<Anchor> at(Partition partition, BytesView position) const;
  // Returns the position of a live anchor or a tombstone.
  [[nodiscard]] std::optional<Bytes> position_of(Partition partition, std::uint32_t number) const;
  // Returns the position of the first existing key whose anchor number is at least `number`.
  [[nodiscard]] std::optional<Bytes> first_from(Partition partition, std::uint32_t number) const;

  void key_added(Partition partition, BytesView position, std::uint64_t revision);
  void key_deleted(Partition partition, BytesView position, bool leaves_tombstone);

  // Starts a sweep of all tombstones of `partition`.
  void sweep_partition(Partition partition, Garbage& garbage);
  // Starts a sweep of the old tombstones if sweep_deadline() has passed, and schedules the next.
  void sweep_if_due(WallMillis now, Garbage& garbage);
  [[nodiscard]] WallMillis sweep_deadline() const { return next_sweep_.deadline; }
  // Examines one tombstone, and returns its size.
  std::size_t continue_sweep(const Garbage::Item& sweep, Garbage& garbage);

  // Called after the table was replaced or cleared.
  void reload();

 private:
  struct Schedule {
    WallMillis deadline = kNoDeadline;
    std::uint64_t before = 0;  // the sweep deletes the tombstones with lower sequence numbers
  };
  // The schedule while there are tombstones, but no stored schedule.
  static constexpr Schedule kUnscheduled = {.deadline = 1, .before = 0};

  void add_tombstone(BytesView key, BytesView position);
  [[nodiscard]] std::uint64_t next_sequence() const;
  void start_sweep(BytesView prefix, std::uint64_t before, Garbage& garbage);

  MeteredTable& table_;
  std::uint64_t max_tombstones_;
  Schedule next_sweep_;  // a function of the table
};

}  // namespace kvcluster::kv
