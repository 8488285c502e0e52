// The replicated state machine. It applies encoded requests in log order, serves reads, and
// maintains the history and state checksums. It is deterministic: the same entries produce the same
// table contents, replies and checksums on every node.
//
// Thread-safety: none; one owner. Returned views are valid until the next non-const call.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/acl/users.hpp"
#include "kv/codec/request.hpp"
#include "kv/reply.hpp"
#include "kv/state/deadlines.hpp"
#include "kv/state/events/change.hpp"
#include "kv/state/keyspace.hpp"
#include "kv/state/read_time.hpp"
#include "kv/table/table.hpp"

namespace kvcluster::kv {

class DryRun;
class OldVersions;
class Rehearsal;
class SavedReplies;
class ScriptEngine;

struct Digests {
  Index index;
  Digest history;  // checksum of all entries up to `index` (history_checksum.hpp)
  Digest state;    // state checksum at `index` (state_checksum.hpp)
  std::uint64_t keys = 0;
  friend bool operator==(const Digests&, const Digests&) = default;
};

class StateMachine {
 public:
  // Starts with an empty state. If `table` is not empty, call restore() with the metadata saved
  // with it. `table` must outlive the state machine.
  explicit StateMachine(Table& table);
  ~StateMachine();
  StateMachine(const StateMachine&) = delete;
  StateMachine& operator=(const StateMachine&) = delete;

  // Reports all subsequent changes to `observer`, which may be null. It must remain valid until it
  // is replaced or the state machine is destroyed.
  void set_observer(ChangeObserver* observer);
  // Sets the keyspace notifications that apply until CONFIG SET stores a value. Notifications are
  // not part of the state. Requires: the state is empty, and `classes` is normalized.
  void set_default_event_classes(BytesView classes);
  // Sets the callback for long-running work. The same lifetime rule applies.
  void set_progress(ProgressReporter* progress);
  // Calls the progress callback and returns the current time, or nullopt if no callback is set.
  [[nodiscard]] std::optional<Instant> report_progress() const;

  // Identifies a log entry. It is hashed into the history, and is the same on every node.
  struct LogPosition {
    Index index;
    Term term;
  };

  // Applies a genesis entry, the first log entry of a cluster. At index 1, it adds the hash key and
  // cluster ID to the state. At a later index, it starts a new cluster from the existing state,
  // keeping the hash key and discarding the old membership.
  void apply_genesis(LogPosition position, const HashKey& key, BytesView payload,
                     FeatureLevel level = kSupportedLevels.newest);
  // Stores a cluster setting without an entry. Requires: `value` is normalized, and the state is a
  // restored backup that no other node has yet.
  void store_setting(BytesView name, BytesView value);
  // Applies a no-op or configuration entry, which advances the index and history. A configuration
  // also replaces the previous one in the state checksum.
  void apply_empty(LogPosition position, BytesView payload, bool is_configuration);
  // Sets the feature level of the following entries. Called after a configuration entry. A new
  // level recomputes the state checksum, which is O(state) and reports progress.
  void set_level(FeatureLevel level);
  // Applies a command entry produced by encode_entry(). Payloads are validated before they are
  // proposed, so a decoding failure is fatal. Requires: position.index == applied().next().
  // Unless `needs_reply`, the result may be incomplete, so that a short entry never copies a long
  // stored value that no client receives.
  Reply apply(LogPosition position, BytesView payload, bool needs_reply = true);
  // Returns true if `index` is the last entry that was refused because of its proxy's epoch.
  [[nodiscard]] bool is_fenced(Index index) const;
  [[nodiscard]] const SavedReplies& saved_replies() const;
  void set_saved_reply_bytes(std::size_t bytes);
  [[nodiscard]] const OldVersions& old_versions() const;
  void set_old_version_bytes(std::size_t bytes);
  // Of the last entry, which must be a KV.ONCE. A duplicate has those of the original write.
  [[nodiscard]] const Deadlines& session_deadlines() const;
  // Calls `work`, which applies one entry that is not a KV.ONCE.
  [[nodiscard]] Deadlines deadlines_set_by(absl::FunctionRef<void()> work);

  // Prefetches the records that these command entries will access. Affects only performance.
  void prefetch_entries(std::span<const BytesView> payloads) const;
  // Like prefetch_entries(), for encoded read requests.
  void prefetch_reads(std::span<const BytesView> requests) const;
  // Recommended number of entries per prefetch call.
  static constexpr std::size_t kPrefetchBatchSize = Table::kPrefetchBatchSize;

  // Encodes a command entry without a sender (command_entry.hpp). The payload is the timestamp
  // followed by the unmodified request, so a leader can reserve the timestamp and fill it in later.
  static constexpr std::size_t kEntryTimeBytes = 8;
  static void encode_entry(WallMillis time, BytesView encoded_request, Bytes& out);
  // Encodes a purge entry (command_entry.hpp).
  static void encode_purge_entry(WallMillis time, Bytes& out);
  // Encodes an entry that sets wall_offset().
  static void encode_wall_offset_entry(WallMillis time, std::int64_t wall_offset, Bytes& out);
  // Returns the offset that the entry sets, or nullopt for any other kind of entry.
  [[nodiscard]] static std::optional<std::int64_t> decode_wall_offset_entry(BytesView payload);

  // Runs a read against the current state, unless it has a PastTag. `now` only makes reported TTLs
  // more accurate.
  // Requires: `encoded_request` is not a write, and `scripts` is set if it runs Lua.
  [[nodiscard]] Reply read(BytesView encoded_request, WallMillis now = 0, const Limits& limits = {},
                           ScriptEngine* scripts = nullptr) const;
  // Like read(), but returns nullopt if the read meets a key or field that is due.
  [[nodiscard]] std::optional<Reply> try_read(BytesView encoded_request, const ReadTime& time,
                                              const Limits& limits = {},
                                              ScriptEngine* scripts = nullptr) const;
  // Returns false if no read can meet a key or field that is due by `time`.
  [[nodiscard]] bool may_have_due_keys(WallMillis time) const;
  // Starts a dry run of the entries after applied(). It must end before the next non-const call.
  // Requires: `scripts` is set if any request runs Lua.
  [[nodiscard]] DryRun dry_run(ScriptEngine* scripts = nullptr) const;

  [[nodiscard]] Index applied() const;
  [[nodiscard]] Term applied_term() const;
  // The feature level as of the last applied entry, or the first level before the genesis.
  [[nodiscard]] FeatureLevel level() const;
  // The maximum timestamp of all applied entries.
  [[nodiscard]] WallMillis cluster_time() const;
  // Wall clock time minus cluster time, in milliseconds. Used by EXPIREAT and EXPIRETIME.
  [[nodiscard]] std::int64_t wall_offset() const;
  // Returns the earliest expiry time, or nullopt if nothing will expire.
  [[nodiscard]] std::optional<WallMillis> next_expiry() const;
  // Returns when a purge entry is due, for next_expiry() or for old tombstones. A result after
  // `now` is only a lower bound, which is cheap enough for every event loop iteration.
  [[nodiscard]] std::optional<WallMillis> expiry_deadline(WallMillis now) const;
  [[nodiscard]] const Keyspace& keyspace() const;
  [[nodiscard]] std::uint64_t key_count() const;
  [[nodiscard]] std::uint64_t session_count() const;
  // Returns a snapshot, which is replaced by every user change and every restore().
  [[nodiscard]] const std::shared_ptr<const UserMap>& users() const;
  // Total work since construction, in bytes processed (1 to 2 ns each). It can far exceed the
  // request sizes, because a small command may write a lot (SETBIT) or read many records.
  [[nodiscard]] std::uint64_t work() const;
  // The part of work() that applying entries took, which a replay would repeat.
  [[nodiscard]] std::uint64_t apply_work() const;
  // Local statistics, which are not part of the replicated state.
  [[nodiscard]] Keyspace::Counters counters() const;

  // Returns the checksums, in constant time.
  [[nodiscard]] Digests digests() const;
  // Returns the state hash, which is the canonical BLAKE2b-256 of the sorted records. O(state).
  [[nodiscard]] Digest full_digest() const;
  // Recomputes the state checksum from the table. The result equals digests().state. O(state).
  [[nodiscard]] Digest recompute_state_digest() const;

  // Encodes the state outside the table for a checkpoint: index, term, time, hashes, counts, hash
  // key, genesis and configuration. Must be called before the table is saved.
  void encode_meta(Bytes& out) const;
  // Restores the metadata of a checkpoint or snapshot. Errors: kCorruption, kVersionMismatch.
  [[nodiscard]] Status restore(BytesView meta);
  // The payloads of the most recently applied genesis and configuration entries.
  [[nodiscard]] BytesView genesis_payload() const;
  [[nodiscard]] BytesView configuration_payload() const;

 private:
  friend class Rehearsal;
  [[nodiscard]] const Table& table() const;
  // Starts a dry run that reads table() through `view`.
  [[nodiscard]] DryRun dry_run_on(Table& view, ScriptEngine* scripts) const;

  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvcluster::kv
