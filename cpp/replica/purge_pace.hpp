// Which of a leader's entries purge what is due: keys that have expired, the pages of deleted
// collections, the keys of flushed databases (kv::Keyspace::purge_due).
//
// A purge takes as long as some fifty SETs. It is left to the entries of the clock, one at a time,
// which rest in between while much is due and clients ask. One in 64 of the other entries takes its
// share: it purges keys that have expired, or ends that rest. If that takes long and much is
// written meanwhile, more and more entries purge: a load cannot leave garbage faster than it goes,
// unless each single entry does.
//
// What was deleted has mostly to be read from the disk, to take it out of the state hash. The loop
// does not wait for that: the leader proposes a purge, and every member applies it, when its pages
// have come.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/functional/function_ref.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/time.hpp"

namespace kvcluster::replica {

class PurgePace {
 public:
  // What is due for longer is a part of much.
  static constexpr WallMillis kLateMs = 100;
  static constexpr std::size_t kLongestStride = 64;
  // Twice as many entries purge each time that something has waited for both of these.
  static constexpr WallMillis kPatienceMs = 5000;
  static constexpr std::uint64_t kPatienceBytes = 32U << 20U;
  // A rest is so many times as long as the entry before it took.
  static constexpr int kRestFactor = 3;
  static constexpr Duration kLongestRest = std::chrono::milliseconds(100);
  // Who asked so shortly before an entry will ask again: on a quick disk many entries would fit
  // between two requests, and keep a processor busy.
  static constexpr Duration kLately = std::chrono::milliseconds(10);

  // How often a purge looks whether its pages have come, and how long at most: the cluster's time
  // may stand still meanwhile.
  static constexpr Duration kBetweenFetches = std::chrono::microseconds(500);
  static constexpr Duration kLongestFetch = std::chrono::milliseconds(500);
  // If they have not come, none waits for so long: the file system may not fetch at all.
  static constexpr Duration kAfterFailedFetch = std::chrono::seconds(10);

  // `due`: kv::StateMachine::expiry_deadline(time), which is long ago for all but expired keys.
  // `written`: kv::Keyspace::changed_bytes().
  void look(WallMillis time, std::optional<WallMillis> due, std::uint64_t written);

  // The writes of clients: look(), begin_batch(), and then for each of them next_purges().
  // `has_clock`: entries of the clock can be proposed. `is_freeing`: as kv::Keyspace has it.
  void begin_batch(bool has_clock, bool is_freeing);
  [[nodiscard]] bool next_purges();

  void client_asks(Instant now) { asked_at_ = now; }
  void clock_proposed(Instant now) { proposed_at_ = now; }
  // With each turn in which no entry of the clock is under way: the first one after an entry begins
  // the rest. Not while it is applied, whose time is that from before the purge.
  void clock_is_idle(Instant now);
  // No entry of the clock is proposed before.
  [[nodiscard]] Instant rest_ends() const { return is_much_ ? rest_ends_ : Instant::min(); }

  // Before a purge is proposed or applied. `fetch`: kv::Keyspace::fetch_for_purge().
  [[nodiscard]] bool waits_for_disk(Instant now, absl::FunctionRef<bool()> fetch);
  // Until then it does.
  [[nodiscard]] Instant next_fetch() const { return next_fetch_; }
  void purge_applied() { may_purge_ = false; }

 private:
  bool is_due_ = false;  // anything
  bool is_much_ = false;
  std::optional<WallMillis> done_until_;  // what was due before this time is gone
  std::uint64_t written_before_ = 0;      // when it was not much yet
  std::size_t stride_ = kLongestStride;   // one in so many entries purges
  std::size_t since_purge_ = 0;
  bool takes_share_ = false;  // the present batch
  Instant asked_at_ = Instant::min();
  std::optional<Instant> proposed_at_;
  Instant rest_ends_ = Instant::min();
  bool may_purge_ = false;  // the next one waits no more
  Instant fetches_since_;
  Instant next_fetch_ = Instant::min();
  Instant waits_from_ = Instant::min();
};

}  // namespace kvcluster::replica
