// A rehearsal runs work only to learn whether it would wait for the disk, and to start those reads.
//
// A record is *cold* if it is not in memory. The pages of a collection depend on each other, so
// only a command itself can find those that it needs. It therefore runs as a dry run (dry_run.hpp)
// that stops at the first cold record. The caller repeats the rehearsal until it meets none.
//
// A rehearsal changes no state, statistic or eviction rank.
//
// Thread-safety: none; one owner. The state must not change during a rehearsal.
#pragma once

#include <absl/container/flat_hash_set.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <utility>

#include "kv/machine/executor.hpp"
#include "kv/machine/state_machine.hpp"

namespace kvcluster::kv {

// Its dry runs read the state through its private Table interface.
class Rehearsal final : Table {
 public:
  // `scripts` must serve rehearsals only, because a function can change its library's variables.
  // Work that exceeds `limits`, or the lower ones of a rehearsal, is left out.
  Rehearsal(const StateMachine& state, const Limits& limits, ScriptEngine& scripts);
  ~Rehearsal() override;
  Rehearsal(const Rehearsal&) = delete;
  Rehearsal& operator=(const Rehearsal&) = delete;

  // Rehearses an encoded read or write. A read with the same ReadTime::random_seed draws the same
  // random numbers. Requires: `encoded` is empty, or inspect_request() accepts it.
  void run_request(BytesView encoded, std::uint64_t random_seed);
  // Rehearses the request of the entry at `index`, without the effects of the entries before it.
  void run_entry(Index index, const CommandEntry& entry);
  // Rehearses Keyspace::reclaim().
  void run_reclaim(WallMillis time, std::uint64_t budget);
  // Calls `work` with a new copy of the state, whose accesses may throw ColdRecord.
  void run(absl::FunctionRef<void(Keyspace&)> work);

  [[nodiscard]] bool met_cold_record() const { return met_cold_record_; }
  // Grows from one rehearsal of the same work to the next as its reads complete.
  [[nodiscard]] std::size_t records_in_memory() const { return records_in_memory_; }

 private:
  void within_limits(absl::FunctionRef<void()> work);
  void on_copy(absl::FunctionRef<void(Executor&)> work);
  void run_parts(BytesView encoded);
  void run_command(const Request& command);
  bool request_key(Database database, BytesView key) const;
  [[nodiscard]] bool request_keys(const Request& command) const;
  void reclaim(Keyspace& copy, WallMillis time, std::uint64_t budget) const;
  void request_oldest_sessions(std::uint64_t budget) const;
  void request_sibling_pages(std::uint64_t cold_page) const;

  bool request(Space space, BytesView key, Access access) const override;
  [[nodiscard]] std::optional<BytesView> get(Space space, BytesView key) const override;
  void scan(Space space, BytesView from, const Visitor& visitor) const override;
  // A dry run never writes to its base.
  void put(Space /*space*/, BytesView /*key*/, BytesView /*value*/) override {}
  bool edit(Space /*space*/, BytesView /*key*/, const Edit& /*edit*/) override { return false; }
  void erase(Space /*space*/, BytesView /*key*/) override {}
  void clear() override {}

  const StateMachine& state_;
  ScriptEngine& scripts_;
  Duration max_request_time_;
  Limits limits_;
  Index index_;  // these three describe the current request
  WallMillis time_ = 0;
  RandomDraws draws_;
  mutable bool met_cold_record_ = false;
  mutable std::size_t records_in_memory_ = 0;
  mutable absl::flat_hash_set<std::pair<Space, Bytes>> present_;  // asking again costs system calls
  // The pages of collections that the current command has read, by number.
  mutable std::map<std::uint64_t, BytesView> pages_;
};

}  // namespace kvcluster::kv
