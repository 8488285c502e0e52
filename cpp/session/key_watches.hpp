// Who watches which keys: the clients that sent KV.WATCH or CLIENT TRACKING, and how far each has
// been told.
//
// Thread-safety: none; the reactor thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "replica/change_ring.hpp"

namespace kvcluster::session {

// The options of CLIENT TRACKING ON.
struct Tracking {
  enum class Mode : std::uint8_t {
    kReads,
    kOptIn,      // only the reads that follow CLIENT CACHING
    kOptOut,     // all others
    kBroadcast,  // all keys with one of the prefixes, read or not
  };
  Mode mode = Mode::kReads;
  std::set<Bytes, std::less<>> prefixes{};  // Invariant: none starts with another
  std::size_t prefix_bytes = 0;
  std::uint64_t redirect = 0;  // the connection that is told; 0: this one
  bool no_loop = false;        // it is not told of its own writes

  // Returns the prefix that `key` starts with, or nullptr.
  [[nodiscard]] const Bytes* prefix_of(BytesView key) const;
};

// CLIENT TRACKING: the keys whose values a client may hold in its own memory.
struct HeldKeys {
  // So many more than the limit may wait for evict(); then the client must forget all.
  static constexpr std::size_t kMostToEvict = 100'000;
  static constexpr std::size_t kPlaceBytes = 128;  // of one in the map, beside a long key

  // It may be told by the reply of this number.
  void hold(BytesView key, std::uint64_t reply, std::size_t limit);
  // Takes out up to so many keys, of which the client is to be told; none that a reply from
  // `first_waiting` on may tell.
  [[nodiscard]] std::vector<Bytes> evict(std::size_t count, std::uint64_t first_waiting);
  // The entry at this index is a write of this client.
  void wrote(Index revision);
  // The client was told to forget them; but what it asked since stays.
  void forget(BytesView key);
  void forget_all();

  [[nodiscard]] bool may_hold(BytesView key) const;

  Tracking tracking;
  bool caching = false;    // CLIENT CACHING came
  bool is_broken = false;  // the connection that it redirects to has gone
  // By key, the number of the newest reply that may tell its value.
  std::map<Bytes, std::uint64_t, std::less<>> replies{};
  std::size_t key_bytes = 0;
  Bytes last_evicted{};             // keys take turns
  std::set<Index> own_revisions{};  // NOLOOP
  bool all = false;  // too many keys, or changes that are no longer kept: it must forget all
  // Up to this revision the client may be told of changes once all replies before this number have
  // left: whatever it asked later was answered with them. Earlier it would hold an old value that
  // it is told after.
  Index told_by{};
  std::uint64_t asked = 0;
};

struct KeyWatch {
  Bytes prefix;
  replica::ChangeRing::Cursor cursor;
  Index told;                        // the client knows that it knows everything up to here
  std::unique_ptr<HeldKeys> held{};  // then `prefix` has no meaning
  kv::Database database = 0;
};

class KeyWatches {
 public:
  static constexpr std::size_t kMaxOfConnection = 64;

  // Requires: `from` is 1 or more.
  void add(std::uint64_t connection, BytesView prefix, Index from, kv::Database database = 0);
  [[nodiscard]] bool has(std::uint64_t connection, BytesView prefix) const;
  // Begins, or goes on in another mode.
  void track(std::uint64_t connection, Index from, Tracking tracking);
  void stop_tracking(std::uint64_t connection);
  // nullptr: this connection does not track keys.
  [[nodiscard]] HeldKeys* held(std::uint64_t connection);
  // Of all kinds; or of KV.WATCH, one or all. How many there were.
  std::size_t remove(std::uint64_t connection);
  std::size_t remove(std::uint64_t connection, BytesView prefix);
  std::size_t remove_prefixes(std::uint64_t connection);

  [[nodiscard]] bool empty() const { return by_connection_.empty(); }
  // Of all connections.
  [[nodiscard]] std::size_t size() const;
  struct TrackingTotals {
    std::size_t clients = 0;
    std::size_t keys = 0;  // each as often as it is held
    std::size_t prefixes = 0;
  };
  [[nodiscard]] TrackingTotals tracking_totals() const;
  // What the watches of one connection take.
  [[nodiscard]] std::size_t memory_bytes(std::uint64_t connection) const;
  // Watches of KV.WATCH, since the start: they may begin in the past.
  [[nodiscard]] std::uint64_t added() const { return added_; }
  // Of one connection; empty when it watches nothing. Valid until the next change.
  [[nodiscard]] std::vector<KeyWatch>& of(std::uint64_t connection);
  [[nodiscard]] std::vector<std::uint64_t> connections() const;

 private:
  template <typename Chosen>
  std::size_t remove_if(std::uint64_t connection, const Chosen& chosen);

  std::map<std::uint64_t, std::vector<KeyWatch>> by_connection_;
  std::vector<KeyWatch> none_;
  std::uint64_t added_ = 0;
};

}  // namespace kvcluster::session
