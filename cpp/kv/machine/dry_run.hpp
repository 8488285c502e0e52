// A throwaway copy of the state, on which the leader runs a batch of requests before logging them.
//
// Nothing enters the log until its cost is known. A "direct" write, such as SET, has a cost that
// follows from its size. Every other write (see needs_dry_run()) is first evaluated here, under the
// request limits. The copy is an overlay that buffers changes in memory. It is cheap to create,
// hashes nothing, has no observer and never changes the real state.
//
// An aborted request leaves partial changes in the overlay, so it is the last one of its batch.
//
// Thread-safety: none; one owner. The real state must not change during a dry run.
#pragma once

#include <cstdint>

#include "kv/acl/users.hpp"
#include "kv/machine/evaluation.hpp"
#include "kv/machine/executor.hpp"
#include "kv/machine/meta.hpp"
#include "kv/table/overlay_table.hpp"

namespace kvcluster::kv {

class DryRun {
 public:
  // Created by StateMachine::dry_run().
  DryRun(Table& table, const StateChecksum& hash, Keyspace& keyspace, const Users& users,
         ScriptEngine* scripts, const Meta& meta);
  DryRun(const DryRun&) = delete;
  DryRun& operator=(const DryRun&) = delete;

  // Each call simulates the next log entry. Requires: no request has been aborted.
  void run_direct(const CommandEntry& direct_write);
  [[nodiscard]] Evaluation evaluate(const CommandEntry& entry, const Limits& limits);

  [[nodiscard]] bool aborted() const { return aborted_; }
  [[nodiscard]] const Keyspace& keyspace() const { return keyspace_; }
  [[nodiscard]] const OverlayTable& overlay() const { return overlay_; }

 private:
  friend class Rehearsal;

  Index next_index();

  OverlayTable overlay_;
  StateChecksum hash_;
  Keyspace keyspace_;
  Bytes users_text_;
  Users users_{hash_, users_text_};
  Index index_;
  WallMillis time_;
  std::int64_t wall_offset_;
  Executor executor_;
  ScriptEngine* scripts_;
  bool aborted_ = false;
};

// Returns the payload that a leader would log for a single write. Intended for callers that drive a
// state machine without a replica. The entry must be the next one that `state` applies.
[[nodiscard]] Bytes prepare_entry(const StateMachine& state, WallMillis time, BytesView request,
                                  const Limits& limits = {}, ScriptEngine* scripts = nullptr);

}  // namespace kvcluster::kv
