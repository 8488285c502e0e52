// Lets work wait for the disk without stopping the event loop.
//
// The checkpoint is a memory-mapped file, so a read of a cold record blocks the thread. Once that
// has happened, work is rehearsed before it runs (kv/machine/rehearsal.hpp). Work that meets a cold
// record keeps its place in its queue and is rehearsed again, because the kernel does not report
// the end of a read. Rehearsals stop when they have met no cold record for a while, so they cost
// nothing if the data fits into memory.
//
// This only delays work, for a bounded time, so no result depends on it.
#pragma once

#include <absl/functional/function_ref.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <set>

#include "replica/cold_wait.hpp"
#include "replica/context/origin.hpp"
#include "replica/options.hpp"
#include "script/lua_engine.hpp"

namespace kvcluster::replica {

class Rehearser {
 public:
  // After this time, work runs although it may block. Its records may not fit into memory together.
  static constexpr Duration kMaxWait = std::chrono::seconds(1);
  // The number of a connection's requests that are rehearsed while its first one waits.
  static constexpr std::size_t kLookahead = 32;

  Rehearser(const Options& options, const Instant& now, const kv::StateMachine& state)
      : options_(options), now_(now), state_(state) {}

  void begin_iteration();
  // Allows another few milliseconds of rehearsals, so that one queue cannot starve the next.
  void renew_budget() { iteration_work_ = 0; }
  [[nodiscard]] bool is_active() const { return work_left_ > 0; }

  // Return true if the work may run. Otherwise the caller must ask again at next_deadline().
  bool is_ready(ColdWait& wait, absl::FunctionRef<void(kv::Rehearsal&)> rehearse);
  bool is_request_ready(ColdWait& wait, BytesView request, const Origin& origin);

  [[nodiscard]] Instant next_deadline() const {
    return retries_.empty() ? Instant::max() : *retries_.begin();
  }
  [[nodiscard]] const ColdReads& counters() const { return counters_; }

 private:
  // Returns true if the work has met a cold record.
  bool is_cold(ColdWait& wait, absl::FunctionRef<void(kv::Rehearsal&)> rehearse);

  const Options& options_;
  const Instant& now_;
  const kv::StateMachine& state_;
  script::LuaEngine scripts_{options_.script_cache_bytes / 2, options_.subscribers};
  std::uint64_t work_left_ = 0;  // until rehearsals stop
  std::uint64_t iteration_work_ = 0;
  Instant next_fault_check_{};
  std::set<Instant> retries_;
  ColdReads counters_;
};

}  // namespace kvcluster::replica
