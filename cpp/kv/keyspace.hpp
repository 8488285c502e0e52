// Records, sessions and their expiry over a Table: every change goes through here, and takes the
// state hash, the counts and the expiry index with it.
//
// Invariant: Space::kExpiry has exactly one entry for each key, session and timer that will expire.
// Invariant: after settle(), the state hash is the hash of the table's contents.
//
// Thread-safety: none; one owner.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "kv/change.hpp"
#include "kv/collection/name_hashes.hpp"
#include "kv/collection/pages.hpp"
#include "kv/databases.hpp"
#include "kv/metered_table.hpp"
#include "kv/queue/notifications.hpp"
#include "kv/record.hpp"
#include "kv/scan_marks.hpp"
#include "kv/state_hash.hpp"
#include "kv/table.hpp"
#include "kv/unsettled_records.hpp"

namespace kvcluster::kv {

// What is under a key now. Lives until the next change of the keyspace; the key is the caller's.
struct Slot {
  BytesView key;
  std::optional<Table::Noted> stored;  // also of a record that is due but not yet purged
  Record record;                       // decoded from `stored`
  bool live = false;                   // stored, and not due
  Partition partition{};
};

// The views are valid during the visit only.
struct ScannedKey {
  BytesView position;  // its table key
  BytesView key;
  Record record;
};

// Of the records that were erased, the newest revision, by the checksum of their keys: enough for
// WATCH to notice that a missing key came and went.
using ErasedRevisions = std::array<std::uint64_t, 1024>;

class Keyspace {
 public:
  // How many due records and pages one entry purges at most: the work of an
  // entry is bounded, what is left over counts as missing and goes with the next entries.
  static constexpr std::size_t kMaxPurge = 64;
  // Likewise in bytes, which are hashed once more: of what it purges and abandons. The record or
  // page that goes beyond is still taken.
  static constexpr std::uint64_t kMaxFreedBytes = 1U << 20U;
  static_assert(kMaxPurge * Pages::kLongBytes == kMaxFreedBytes);
  // So many, with so many bytes of values, are flushed one by one, and watchers are told of each.
  static constexpr std::size_t kFewRecords = 10'000;
  static constexpr std::uint64_t kFewBytes = 32U << 20U;

  Keyspace(Table& table, StateHash& hash, Meter& meter) : table_(table, meter), hash_(hash) {}
  // Forks `base` for a dry run. `overlay` lies over the table of `base`.
  // Requires: base.pages().write_back() was called.
  Keyspace(const Keyspace& base, Table& overlay, StateHash& hash);
  Keyspace(const Keyspace&) = delete;
  Keyspace& operator=(const Keyspace&) = delete;

  // nullptr: nobody. It must outlive the keyspace, or be taken back.
  void observe(ChangeObserver* observer) { observer_ = observer; }

  void begin_entry() {
    allow_to_free(kMaxFreedBytes);
    long_before_entry_ = long_bytes();
  }
  // Behind an entry's command: twice the bytes of the long values that it has written. Unless it
  // frees so much more, they could come faster than purges take them.
  [[nodiscard]] std::uint64_t owed_bytes() const { return 2 * (long_bytes() - long_before_entry_); }
  // From here on, in the place of what is left of kMaxFreedBytes.
  void allow_to_free(std::uint64_t bytes) { frees_until_ = freed_bytes_ + bytes; }

  [[nodiscard]] Slot find(Database database, BytesView key, WallMillis now) const {
    return find(partition_of(database), key, now);
  }
  // Puts `record` in place of what `slot` holds. Its value may be a part of slot.record.value.
  // A collection keeps the pages of the old record unless it is `another` one. Otherwise they are
  // abandoned.
  void write(const Slot& slot, const Record& record, bool another = false);
  // Returns whether the key was live. Its pages are freed lazily. Pass `without_pages` if they are
  // already gone or now belong to another key.
  bool erase(const Slot& slot, bool without_pages = false);

  [[nodiscard]] const Databases& databases() const { return databases_; }
  [[nodiscard]] Partition partition_of(Database database) const {
    return databases_.partitions[database];
  }
  // Erases the keys of all databases. Sessions stay: a flush must not let a command apply twice.
  // `revision`: of the entry that says so.
  void flush_all(std::uint64_t revision);
  void flush(Database database, std::uint64_t revision);
  void swap_databases(Database one, Database other, std::uint64_t revision);

  [[nodiscard]] const ScanMarks& marks() const { return marks_; }
  // The entry that last changed the key, for WATCH. For a missing key it is an upper bound.
  [[nodiscard]] std::uint64_t last_revision(const Slot& slot) const;

  // Visits keys in table order (table_key.hpp), including expired ones, until the visitor returns
  // false. Starts at the position `from`, or at the first key if that is empty.
  using Visitor = absl::FunctionRef<bool(const ScannedKey&)>;
  void scan(Partition partition, BytesView from, Visitor visitor) const;

  // Tells the observer of a message, after the record of its stream was written.
  void announce_message(BytesView key, StreamId id, BytesView fields);

  // What is too large for a record of its own: see Sequence.
  [[nodiscard]] const Pages& pages() const { return pages_; }
  [[nodiscard]] Pages& pages() { return pages_; }
  [[nodiscard]] NameHashes& name_hashes() const { return name_hashes_; }
  // The page, and all below it, go little by little, with this entry and later ones.
  void abandon(std::uint64_t page);
  // Of an item of a collection: see longest_value().
  void note_length(std::uint64_t bytes) { longest_value_ = std::max(longest_value_, bytes); }
  // To be called before anybody else looks at the state hash, or at the table. With `left` it does
  // a part of that work: until unsettled() is no more than that.
  void settle(std::size_t left = 0);
  // What the state hash will be after settle().
  [[nodiscard]] StateHash settled_hash() const;
  // See UnsettledRecords::weight().
  [[nodiscard]] std::size_t unsettled() const { return unsettled_.weight() + pages_.unwritten(); }

  // To the subscribers of this node.
  void publish(const Publication& publication);
  // Publishes the keyspace notifications for the changes that `cause` made; nullptr: time did.
  void notify(const Request* cause);
  // After a change of the cluster's settings.
  void reconfigure();

  // Records that do not belong to a key, such as scripts and settings. Names have any length.
  // Requires: a hashed space that is accessed only through these methods.
  [[nodiscard]] std::optional<BytesView> own_record(Space space, BytesView name) const;
  void write_own_record(Space space, BytesView name, BytesView value);
  void erase_own_record(Space space, BytesView name);
  using OwnVisitor = absl::FunctionRef<void(BytesView name, BytesView value)>;
  void scan_own_records(Space space, OwnVisitor visitor) const;

  [[nodiscard]] std::optional<Session> session(BytesView client) const;
  // The reply to a duplicate of the session's last command; APPLIED if it was evicted.
  [[nodiscard]] Reply saved_reply(BytesView client, const Session& session) const;
  struct SessionUpdate {
    BytesView client;
    BytesView user;  // see Request::user
    std::uint64_t sequence;
    std::uint64_t revision;
    WallMillis now;
    const Reply& reply;
  };
  void write_session(const SessionUpdate& update);
  // Evicts the long replies of these users.
  void erase_replies_of(std::span<const BytesView> users);

  // A request that is to be run at some time, unless it is cancelled before, or all is flushed.
  void set_timer(std::uint64_t id, WallMillis at, BytesView request);
  void cancel_timer(std::uint64_t id);

  // Erases up to kMaxPurge of what is due, in order of time. Returns the request of a timer among
  // that; empty: there was none.
  Bytes purge_due(WallMillis now);
  // See StateMachine::expiry_deadline().
  [[nodiscard]] std::optional<WallMillis> expiry_deadline(WallMillis now) const;
  // Pages of a collection, or keys of a flushed database, wait for a purge. Cheap: for every turn.
  [[nodiscard]] bool is_freeing() const;
  // Table::fetch() for as much of them as the next purge reads.
  [[nodiscard]] bool fetch_for_purge() const;

  [[nodiscard]] Meter& meter() const { return table_.meter(); }
  // Grows with every change of the table.
  [[nodiscard]] std::uint64_t writes() const { return table_.writes(); }

  [[nodiscard]] std::uint64_t key_count() const { return total(databases_.keys); }
  [[nodiscard]] std::uint64_t session_count() const { return session_count_; }
  // Of all records since the start: what time was spent on.
  [[nodiscard]] std::uint64_t hashed_bytes() const {
    return hashed_bytes_ + pages_.changed_bytes();
  }
  // Likewise, of what was changed and what is in its place: by the entries alone, on every node.
  [[nodiscard]] std::uint64_t changed_bytes() const {
    return changed_bytes_ + pages_.changed_bytes();
  }
  // Likewise, of what was purged or abandoned.
  [[nodiscard]] std::uint64_t freed_bytes() const { return freed_bytes_; }
  // No value is longer, and no item of a collection, nor was any that is gone.
  [[nodiscard]] std::uint64_t longest_value() const { return longest_value_; }
  // After a restore: what belongs to this table.
  void restore(const KeyCounts& keys, std::uint64_t sessions, std::uint64_t longest_value,
               const ErasedRevisions& erased);
  [[nodiscard]] const ErasedRevisions& erased() const { return erased_; }

  // Since this object was made; not a part of the state.
  struct Counters {
    std::uint64_t found = 0;  // keys that reads looked for
    std::uint64_t missed = 0;
    std::uint64_t expired = 0;
  };
  [[nodiscard]] const Counters& counters() const { return counters_; }
  // find(), for a read.
  [[nodiscard]] Slot look_up(Database database, BytesView key, WallMillis now) const;

 private:
  [[nodiscard]] Slot find(Partition partition, BytesView key, WallMillis now) const;
  // `is_busy`: it will probably change again before the state hash is asked for.
  void replace(Space space, BytesView key, const std::optional<Table::Noted>& old,
               WallMillis old_expiry, BytesView fresh, WallMillis fresh_expiry,
               bool is_busy = false);
  void remove(Space space, BytesView key, const Table::Noted& old, WallMillis old_expiry);
  void unhash(Space space, BytesView key, const Table::Noted& old);
  // Erases the key at `position`, as expired if it is due at `now`.
  void erase_at(BytesView position, const Table::Noted& stored, WallMillis now);
  [[nodiscard]] std::vector<Bytes> positions_from(Partition partition, BytesView from,
                                                  std::size_t max_count) const;
  void tell(ChangeKind kind, const Slot& slot, BytesView value = {});
  void note_erased(const Slot& slot);

  // keyspace_databases.cpp
  // Whether all data, or one database, is within kFewRecords and kFewBytes.
  [[nodiscard]] bool flushes_one_by_one() const;
  [[nodiscard]] bool is_small(Database database) const;
  void flush_one_by_one(Database database);
  void flush_at_once(std::uint64_t revision);
  void note_replaced(Database database, std::uint64_t revision);

  // keyspace_expiry.cpp
  [[nodiscard]] static Bytes expiry_key(WallMillis time, Space space, BytesView key);
  void index_expiry(WallMillis time, Space space, BytesView key);
  void unindex_expiry(WallMillis time, Space space, BytesView key);
  // Returns the first index entries that are due, and advances expiry_start_.
  std::vector<Bytes> next_due(WallMillis now, std::size_t max_count) const;
  void expire(Space space, BytesView key, WallMillis expected_expiry);
  Bytes take_timer(BytesView key);
  [[nodiscard]] std::vector<Bytes> timer_keys(std::size_t most) const;

  // keyspace_garbage.cpp. `key` is a key of Space::kGarbage. `work` is what is left of kMaxPurge.
  void add_garbage(const Bytes& key, BytesView value = "");
  void abandon_leaf(std::uint64_t page);
  void drop(Partition partition);
  // Returns the first keys, up to and including that of a partition, and advances garbage_start_.
  [[nodiscard]] std::vector<Bytes> next_garbage(std::size_t max_count) const;
  void purge_garbage(std::size_t& work);
  void purge_page(BytesView key, std::size_t& work);
  void purge_leaves(BytesView key, std::size_t& work);
  void purge_partition(BytesView key, std::size_t& work);
  // Requires: the pages themselves have been fetched.
  [[nodiscard]] bool fetch_children(std::span<const std::uint64_t> pages) const;
  [[nodiscard]] bool fetch_partition(Partition partition, BytesView from) const;
  [[nodiscard]] bool has_freed_enough() const { return freed_bytes_ >= frees_until_; }
  [[nodiscard]] std::uint64_t long_bytes() const { return long_bytes_ + pages_.long_bytes(); }

  struct ReplyUsage;
  [[nodiscard]] ReplyUsage reply_usage() const;
  void write_reply_usage(const ReplyUsage& usage);
  void save_long_reply(const SessionUpdate& update, BytesView reply);
  void erase_long_reply(BytesView key);
  void erase_long_reply_of(BytesView client);

  MeteredTable table_;
  StateHash& hash_;
  UnsettledRecords unsettled_{table_, hash_};
  Pages pages_{table_, hash_, unsettled_};
  mutable NameHashes name_hashes_{hash_};
  ChangeObserver* observer_ = nullptr;
  ScanMarks marks_{table_};
  Notifications notifications_;
  Databases databases_;
  std::uint64_t session_count_ = 0;
  WallMillis session_timeout_ms_ = kSessionIdleMs;
  std::uint64_t hashed_bytes_ = 0;
  std::uint64_t changed_bytes_ = 0;
  std::uint64_t freed_bytes_ = 0;
  std::uint64_t frees_until_ = kMaxFreedBytes;  // this entry
  std::uint64_t long_bytes_ = 0;                // of the long records that were written
  std::uint64_t long_before_entry_ = 0;
  std::uint64_t longest_value_ = 0;
  ErasedRevisions erased_{};
  mutable Counters counters_;
  // Where kExpiry begins. Invariant: nothing in it is before `key`, and nothing expires before
  // `time`. Spares most looks into it, and lets the others begin behind the traces that erased
  // entries leave in a layered table.
  struct ExpiryStart {
    WallMillis time = 0;
    Bytes key;
  };
  mutable ExpiryStart expiry_start_;
  mutable Bytes garbage_start_;  // likewise for Space::kGarbage
  Bytes fresh_;                  // kept for its memory
};

}  // namespace kvcluster::kv
