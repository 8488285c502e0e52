// The KV.WATCH and CLIENT TRACKING state of all connections, and their cursors in the buffer of
// recent changes (node::ChangeRing). The revision of a change is the index of the log entry that
// made it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "frontend/listeners/change_index.hpp"
#include "kv/reply.hpp"

namespace kvcluster::frontend {

// The options of CLIENT TRACKING ON.
struct Tracking {
  enum class Mode : std::uint8_t {
    kReads,
    kOptIn,      // only the reads that follow CLIENT CACHING
    kOptOut,     // all reads except those that follow CLIENT CACHING
    kBroadcast,  // all keys with one of the prefixes, read or not
  };
  Mode mode = Mode::kReads;
  std::set<Bytes, std::less<>> prefixes{};  // Invariant: none starts with another
  std::size_t prefix_bytes = 0;
  std::int64_t redirect = 0;  // the ID of the receiving client, or 0 for this one
  std::optional<std::uint64_t> redirect_stream{};  // its number, if it has the same proxy
  bool no_loop = false;                            // skips the client's own writes

  // Returns the prefix that `key` starts with, or nullptr.
  [[nodiscard]] const Bytes* prefix_of(BytesView key) const;
};

// CLIENT TRACKING: the keys that a client may have cached.
struct TrackedKeys {
  // If the limit is exceeded by this many keys, all keys are invalidated at once.
  static constexpr std::size_t kMaxToEvict = 100'000;
  static constexpr std::size_t kEntryBytes = 192;  // overhead per key, here and in the index

  struct ReplyRange {  // reply numbers, inclusive
    std::uint64_t first = UINT64_MAX;
    std::uint64_t last = 0;
    std::optional<ChangeReader::Interest> interest;
  };

  explicit TrackedKeys(ChangeReader& changes) : reader(changes) {}

  // Tracks a key whose value may be in reply number `reply`.
  void track(BytesView key, std::uint64_t reply, std::size_t limit);
  // Replaces the tracked keys with one pending invalidation of all keys.
  void overflow();
  // Invalidates all keys before the reply number `next_reply`, without waiting for another change.
  void invalidate_before(std::uint64_t next_reply, const node::ChangeRing& ring);
  // Removes and returns up to `count` keys to invalidate. Skips keys with a pending reply.
  // Requires: count <= replies.size().
  [[nodiscard]] std::vector<Bytes> evict(std::size_t count, std::uint64_t first_unsent);
  // Records that this client wrote the entry at `revision`, for NOLOOP.
  void record_own_write(Index revision);
  // Stops tracking invalidated keys, unless the client has read them again.
  void untrack(BytesView key);
  void untrack_all();

  // Whether a change of `key` up to `due_through` requires an invalidation.
  [[nodiscard]] bool may_be_stale(BytesView key) const;
  [[nodiscard]] bool tracks_next_read() const;

  ChangeReader& reader;
  Tracking tracking{};
  bool caching = false;          // set by CLIENT CACHING
  bool redirect_broken = false;  // the redirect target has disconnected
  // Maps each tracked key to the replies that may contain its value, since its last invalidation.
  std::map<Bytes, ReplyRange, std::less<>> replies{};
  std::size_t key_bytes = 0;
  Bytes last_evicted{};             // round-robin eviction cursor
  std::set<Index> own_revisions{};  // NOLOOP
  bool invalidate_all = false;      // too many keys, or the permissions have changed
  // Changes up to `due_through` are sent only after all replies before `due_before_reply`.
  // Otherwise an old value could arrive after its invalidation. The other replies reflect them.
  Index due_through{};
  std::uint64_t due_before_reply = 0;
  // The reply after that of the latest KV.ONCE. A replayed reply can be older than earlier replies.
  std::uint64_t after_last_replay = 0;
};

struct KeyWatch {
  Bytes prefix;
  std::unique_ptr<ChangeReader> reader;
  Index reported;                          // the last revision reported to the client
  std::unique_ptr<TrackedKeys> tracked{};  // if set, `prefix` is unused
  kv::Database database = 0;
};

class KeyWatches {
 public:
  static constexpr std::size_t kMaxPerConnection = 64;

  // Requires: `from` is 1 or more.
  void add(std::uint64_t connection, const node::ChangeRing& ring, BytesView prefix, Index from,
           kv::Database database);
  [[nodiscard]] bool has(std::uint64_t connection, BytesView prefix) const;
  // Starts tracking, or changes its options.
  void track(std::uint64_t connection, const node::ChangeRing& ring, Tracking tracking);
  void stop_tracking(std::uint64_t connection);
  // Returns nullptr if tracking is off for the connection.
  [[nodiscard]] TrackedKeys* tracked(std::uint64_t connection);
  [[nodiscard]] bool has_tracking() const { return !tracking_.empty(); }
  void remove(std::uint64_t connection) {
    by_connection_.erase(connection);
    tracking_.erase(connection);
    index_.settle(connection);
  }
  // These leave tracking on, and return the number of watches removed.
  std::size_t remove(std::uint64_t connection, BytesView prefix);
  std::size_t remove_prefixes(std::uint64_t connection);

  // Queues an invalidation for the connection that CLIENT TRACKING REDIRECT named.
  void redirect(std::uint64_t connection, kv::Reply keys) {
    redirected_.emplace_back(connection, std::move(keys));
  }
  [[nodiscard]] auto take_redirected() { return std::exchange(redirected_, {}); }

  [[nodiscard]] bool empty() const { return by_connection_.empty(); }
  // Returns the total number of watches.
  [[nodiscard]] std::size_t size() const;
  struct TrackingTotals {
    std::size_t keys = 0;  // counted once per tracking connection
    std::size_t prefixes = 0;
  };
  [[nodiscard]] TrackingTotals tracking_totals() const;
  // Returns the memory used by the watches of one connection.
  [[nodiscard]] std::size_t memory_bytes(std::uint64_t connection) const;
  // Returns the connection's watches, which may be empty. Valid until the next modification.
  [[nodiscard]] std::vector<KeyWatch>& of(std::uint64_t connection);
  [[nodiscard]] std::vector<std::uint64_t> connections() const;
  [[nodiscard]] ChangeIndex& index() { return index_; }

  // Invalidations up to this revision may no longer wait for the budget of a later iteration.
  Index overdue;

 private:
  template <typename Predicate>
  std::size_t remove_if(std::uint64_t connection, const Predicate& predicate);

  ChangeIndex index_;  // outlives the watches
  std::map<std::uint64_t, std::vector<KeyWatch>> by_connection_;
  std::set<std::uint64_t> tracking_;  // the connections that have TrackedKeys
  std::vector<KeyWatch> no_watches_;
  std::vector<std::pair<std::uint64_t, kv::Reply>> redirected_;
};

// Returns the error for a watch whose next revision `from` is no longer in the buffer.
[[nodiscard]] std::string compacted_error(Index from, Index oldest);

}  // namespace kvcluster::frontend
