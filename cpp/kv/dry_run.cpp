#include "kv/dry_run.hpp"

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "kv/state_machine.hpp"

namespace kvcluster::kv {

DryRun::DryRun(Table& table, const StateHash& hash, Keyspace& keyspace, const Users& users,
               Scripts& scripts, const Meta& meta)
    : overlay_(table, keyspace.meter()),
      hash_(hash.counting_copy()),
      keyspace_(keyspace, overlay_, hash_),
      users_text_(meta.users),
      index_(meta.index),
      time_(meta.time),
      wall_ahead_(meta.wall_ahead),
      executor_(mutated(Mutant::kDryRunLeaks) ? keyspace : keyspace_, users_, scripts, time_,
                wall_ahead_) {
  users_.restore(users.all());
}

Index DryRun::next_index() {
  KV_CHECK(!aborted_, "an aborted request ends its dry run");
  return index_ = index_.next();
}

Reply DryRun::apply(const CommandEntry& direct_write) {
  return executor_.apply(next_index(), direct_write);
}

Evaluation DryRun::evaluate(const CommandEntry& entry, const Limits& limits) {
  Evaluation result = executor_.evaluate(next_index(), entry, limits);
  aborted_ = result.aborted;
  return result;
}

Bytes prepare_entry(const StateMachine& state, WallMillis time, BytesView request,
                    const Limits& limits) {
  CommandEntry entry{.time = time, .request = request};
  Bytes evaluated;
  if (needs_dry_run(request)) {
    evaluated = state.dry_run().evaluate(entry, limits).request;
    entry.request = evaluated;
  }
  Bytes payload;
  encode(entry, payload);
  return payload;
}

}  // namespace kvcluster::kv
