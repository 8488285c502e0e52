#include "kv/machine/dry_run.hpp"

#include <memory>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "kv/machine/state_machine.hpp"

namespace kvcluster::kv {

DryRun::DryRun(Table& table, const StateChecksum& hash, Keyspace& keyspace, const Users& users,
               ScriptEngine* scripts, const Meta& meta)
    : overlay_(table, keyspace.meter()),
      hash_(hash.counting_copy()),
      keyspace_(keyspace, overlay_, hash_),
      index_(meta.index),
      time_(meta.time),
      wall_offset_(meta.wall_offset),
      executor_(keyspace_, users_, time_, wall_offset_),
      scripts_(scripts) {
  if (mutated(Mutant::kDryRunLeaks)) {
    std::destroy_at(&executor_);
    std::construct_at(&executor_, keyspace, users_, time_, wall_offset_);
  }
  users_.restore(users.all());
}

Index DryRun::next_index() {
  KV_CHECK(!aborted_, "a dry run must not continue after an aborted request");
  return index_ = index_.next();
}

void DryRun::run_direct(const CommandEntry& direct_write) {
  executor_.run_entry(next_index(), direct_write, /*needs_reply=*/false);
}

Evaluation DryRun::evaluate(const CommandEntry& entry, const Limits& limits) {
  Evaluation result = evaluate_entry(executor_, next_index(), entry, limits, scripts_);
  aborted_ = result.aborted;
  return result;
}

Bytes prepare_entry(const StateMachine& state, WallMillis time, BytesView request,
                    const Limits& limits, ScriptEngine* scripts) {
  CommandEntry entry{.time = time, .request = request};
  Bytes evaluated;
  if (needs_dry_run(request)) {
    evaluated = state.dry_run(scripts).evaluate(entry, limits).request;
    entry.request = evaluated;
  }
  Bytes payload;
  encode(entry, payload);
  return payload;
}

}  // namespace kvcluster::kv
