// Holds the keys of all databases, and owns the other state components that are stored in the
// table.
//
// Every key modification goes through this class, which keeps the state checksum, the expiry index,
// the scan anchors, the recent deletions and the key counts consistent.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/functional/function_ref.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "base/feature_level.hpp"
#include "base/time.hpp"
#include "kv/record/record.hpp"
#include "kv/state/databases.hpp"
#include "kv/state/deadlines.hpp"
#include "kv/state/events/change_events.hpp"
#include "kv/state/expiry_index.hpp"
#include "kv/state/garbage.hpp"
#include "kv/state/hashed_table.hpp"
#include "kv/state/import_state.hpp"
#include "kv/state/key_usage.hpp"
#include "kv/state/named_records.hpp"
#include "kv/state/pages.hpp"
#include "kv/state/pending_pops.hpp"
#include "kv/state/recent_deletions.hpp"
#include "kv/state/scan_anchors.hpp"
#include "kv/state/session_table.hpp"
#include "kv/table/metered_table.hpp"
#include "kv/table/table_key.hpp"

namespace kvcluster::kv {

// The result of a key lookup. Valid until the next change of the keyspace.
struct KeyLookup {
  BytesView key;                    // borrowed from the caller
  std::optional<BytesView> stored;  // also set if expired but not yet freed
  Record record;                    // decoded from `stored`
  bool live = false;                // stored and not expired
  Partition partition{};
};

// The views are valid during the visit only.
struct ScannedKey {
  BytesView position;  // the table key
  BytesView key;
  Record record;
};

// The result of freeing expired fields of a hash.
struct PurgedFields {
  Bytes value;  // the new value of the record
  std::uint64_t count = 0;
  std::uint64_t cost = 0;  // in record_cost() units
};

// Keyspace statistics that are saved instead of being recomputed from the table.
struct Counts {
  KeyCounts keys{};
  ExpiryCounts expiring{};
  std::uint64_t sessions = 0;
  RecentDeletions::Block deletions{};
  DataSizes sizes{};
  FeatureLevel level = kSupportedLevels.newest;
};

class Keyspace {
 public:
  // Up to these limits, a flush erases keys one by one and emits a change event for each.
  static constexpr std::size_t kSmallFlushRecords = 10'000;
  static constexpr std::uint64_t kSmallFlushBytes = 32U << 20U;

  Keyspace(Table& table, StateChecksum& hash, Meter& meter)
      : table_(table, meter), records_(table_, hash) {}
  // Forks `base` for a dry run (trial execution of a write). `overlay` must wrap the table of
  // `base`.
  Keyspace(const Keyspace& base, Table& overlay, StateChecksum& hash);
  Keyspace(const Keyspace&) = delete;
  Keyspace& operator=(const Keyspace&) = delete;

  // Called after the table was replaced. `counts` comes from the saved metadata.
  void restore(const Counts& counts);
  [[nodiscard]] Counts counts() const;
  // Reads the partitions of the databases from the table, and sets their key counts.
  void load_databases(const KeyCounts& keys);
  // Called after a cluster setting changed.
  void reconfigure();
  // The feature level at which entries are applied. It is the newest one until a genesis sets it.
  [[nodiscard]] FeatureLevel level() const { return level_; }
  void set_level(FeatureLevel level) { level_ = level; }

  // --- keys ---

  [[nodiscard]] KeyLookup find(Database database, BytesView key, WallMillis now) const;
  // Like find(), and counts a hit or a miss.
  [[nodiscard]] KeyLookup look_up(Database database, BytesView key, WallMillis now) const;
  // Returns false if find() would wait for the disk. See Table::request().
  [[nodiscard]] bool request(Database database, BytesView key) const {
    return table_.request(Space::kData, TableKey(databases_.partitions[database], key).view());
  }
  // Looks up a table key. The result is live even if the key has expired. Copies the client's key
  // into `key`, which must outlive the result.
  // Requires: the key exists.
  [[nodiscard]] KeyLookup find_at(BytesView position, Bytes& key) const;
  // Visits keys in table order (table_key.hpp), including expired ones, until the visitor returns
  // false. Starts at the position `from`, or at the first key if that is empty.
  using Visitor = absl::FunctionRef<bool(const ScannedKey&)>;
  void scan(Partition partition, BytesView from, Visitor visitor) const;
  // Returns the index of the entry that last wrote the record in `lookup` or replaced its database,
  // for WATCH. Returns 0 if there is no such entry.
  [[nodiscard]] std::uint64_t last_revision(const KeyLookup& lookup) const;

  // Like has_passed(), and notes a deadline that is due (read_time.hpp). A read must decide with
  // this function whether a key or field exists.
  [[nodiscard]] bool has_expired(WallMillis deadline, WallMillis now) const {
    if (now < deadline && deadline <= due_by_) met_due_deadline_ = true;
    return has_passed(deadline, now);
  }
  [[nodiscard]] bool has_expired(const Record& record, WallMillis now) const {
    return has_expired(record.final_expiry(), now);
  }
  // Calls `read`. If it meets a deadline that is due by `due_by`, returns false and does not count
  // its hits and misses.
  [[nodiscard]] bool try_read(WallMillis due_by, absl::FunctionRef<void()> read);
  // Calls `write`, and returns the expiry times that it has set, without their index and time.
  [[nodiscard]] Deadlines deadlines_set_by(absl::FunctionRef<void()> write);

  // Replaces the record in `lookup`. The new value may be a view into the old one. The old record's
  // pages become garbage, unless `record` is a new version of the same collection.
  void write(const KeyLookup& lookup, const Record& record, bool is_new_collection = false);
  // Like write(), but reports no change.
  void replace_record(const KeyLookup& lookup, const Record& record, bool is_new_collection);
  // Returns whether the key was live. Its pages become garbage. Pass `without_pages` if they are
  // already gone or now belong to another key.
  bool erase(const KeyLookup& lookup, bool without_pages = false);

  // --- whole databases; `revision` is the index of the current entry ---

  // Deletes the keys of all databases. Keeps the KV.ONCE sessions, because a retried command could
  // otherwise be applied twice.
  void flush_all(std::uint64_t revision);
  void flush(Database database, std::uint64_t revision);
  void swap_databases(Database first, Database second, std::uint64_t revision);

  // --- lazy freeing ---

  // Frees expired fields of the hash `stored`, until their cost reaches `budget`.
  using FieldPurger = PurgedFields (*)(Keyspace&, BytesView stored, WallMillis now,
                                       std::uint64_t budget);
  // Frees expired keys, fields and sessions, then garbage, until their record_cost() reaches
  // `budget`. A hash that loses fields keeps its revision, because readers see no change. An active
  // import suspends the expiry of keys and fields. Returns the cost.
  std::uint64_t reclaim(WallMillis now, std::uint64_t budget, FieldPurger purger);
  // Called when expired fields are removed from a live hash.
  void report_expired_fields(const KeyLookup& lookup, std::uint64_t count);
  // Returns the earliest expiry time, or nullopt if nothing will expire. A result after `now` is
  // only a lower bound. `cluster_time` matters only during an import.
  [[nodiscard]] std::optional<WallMillis> expiry_deadline(WallMillis now,
                                                          WallMillis cluster_time = 0) const;
  [[nodiscard]] bool is_freeing() const { return !garbage_.empty(); }
  [[nodiscard]] std::uint64_t garbage_count() const { return garbage_.size(); }

  // --- components ---

  [[nodiscard]] const Databases& databases() const { return databases_; }
  [[nodiscard]] const ScanAnchors& anchors() const { return anchors_; }
  [[nodiscard]] const ExpiryIndex& expiry_index() const { return expiry_; }
  [[nodiscard]] ExpiryIndex& expiry_index() { return expiry_; }
  [[nodiscard]] const RecentDeletions& deletions() const { return deletions_; }
  [[nodiscard]] const HashedTable& records() const { return records_; }
  [[nodiscard]] HashedTable& records() { return records_; }
  [[nodiscard]] const Pages& pages() const { return pages_; }
  [[nodiscard]] Pages& pages() { return pages_; }
  [[nodiscard]] const NamedRecords& named() const { return named_records_; }
  [[nodiscard]] NamedRecords& named() { return named_records_; }
  [[nodiscard]] const ImportState& import_state() const { return import_state_; }
  [[nodiscard]] ImportState& import_state() { return import_state_; }
  [[nodiscard]] ChangeEvents& events() { return events_; }
  [[nodiscard]] Garbage& garbage() { return garbage_; }
  [[nodiscard]] const SessionTable& sessions() const { return sessions_; }
  [[nodiscard]] SessionTable& sessions() { return sessions_; }
  [[nodiscard]] PendingPops& pending_pops() { return pending_pops_; }
  [[nodiscard]] const PendingPops& pending_pops() const { return pending_pops_; }
  [[nodiscard]] bool redelivers_pops() const { return redelivers_pops_; }
  // The quota that CONFIG SET has stored, if any.
  [[nodiscard]] std::optional<std::uint64_t> max_data_bytes() const { return max_data_bytes_; }
  // These two return the value that CONFIG SET has stored, or an empty string.
  [[nodiscard]] BytesView eviction_policy() const { return eviction_policy_; }
  [[nodiscard]] BytesView eviction_databases() const { return eviction_databases_; }
  // Not part of the replicated state. A fork shares it with its base.
  [[nodiscard]] KeyUsage& usage() const { return *usage_; }
  [[nodiscard]] Meter& meter() const { return table_.meter(); }

  // --- statistics ---

  // Increases with every table modification.
  [[nodiscard]] std::uint64_t writes() const { return table_.writes(); }
  [[nodiscard]] std::uint64_t key_count() const { return total(databases_.keys); }
  [[nodiscard]] const DataSizes& sizes() const { return table_.sizes(); }
  // Local to this node, and not part of the replicated state.
  struct Counters {
    std::uint64_t hits = 0;  // counted by look_up()
    std::uint64_t misses = 0;
    std::uint64_t expired = 0;
    std::uint64_t expired_fields = 0;
    std::uint64_t evicted = 0;
  };
  [[nodiscard]] const Counters& counters() const { return counters_; }
  void count_eviction() { ++counters_.evicted; }
  // Adds the hits and misses since `before` to the keyspace that this one was forked from, if any.
  void report_lookups_since(const Counters& before) const;

 private:
  void report_change(ChangeKind kind, const KeyLookup& lookup, BytesView value = {});
  void report_expired_key(const KeyLookup& lookup);
  // Each of these functions returns the bytes freed.
  std::size_t expire(const ExpiryIndex::Entry& due, WallMillis now, std::uint64_t budget,
                     FieldPurger purger);
  std::size_t erase_at(BytesView position);
  std::size_t free_garbage(const Garbage::Item& item);
  std::size_t free_first_key(Partition partition, BytesView from);
  std::size_t free_root(std::uint64_t number);

  void flush_keys(Database database);
  void sweep_tombstones(Partition partition);
  void flush_table(std::uint64_t revision);
  void mark_replaced(Database database, std::uint64_t revision);
  void reload_components();

  MeteredTable table_;
  HashedTable records_;
  ExpiryIndex expiry_{table_, Space::kExpiry};
  Garbage garbage_{table_};
  ScanAnchors anchors_{table_};
  Pages pages_{records_};
  SessionTable sessions_{records_, table_};
  PendingPops pending_pops_{records_};
  // Cached values of cluster settings.
  bool redelivers_pops_ = true;
  std::optional<std::uint64_t> max_data_bytes_;
  Bytes eviction_policy_;
  Bytes eviction_databases_;
  NamedRecords named_records_{records_};
  ImportState import_state_{named_records_};
  RecentDeletions deletions_{records_};
  ChangeEvents events_;
  Databases databases_;
  FeatureLevel level_ = kSupportedLevels.newest;
  WallMillis due_by_ = 0;  // of the last try_read()
  mutable bool met_due_deadline_ = false;
  struct WrittenKeys {
    std::vector<std::pair<Bytes, WallMillis Deadlines::*>> positions;
    bool has_ttl = false;
  };
  std::optional<WrittenKeys> written_;  // set in deadlines_set_by()
  mutable Counters counters_;
  Counters* base_counters_ = nullptr;
  std::shared_ptr<KeyUsage> usage_ = std::make_shared<KeyUsage>();
  Bytes buffer_;  // reused to avoid allocations
};

}  // namespace kvcluster::kv
