// Logs evictions on the leader, so that the data stays below max-data-bytes.
//
// Eviction starts shortly before the data reaches the quota, so most writes never wait for it. A
// write that does not fit waits in the dry run queue (dry_run_queue.hpp) for as long as there is
// something to evict. Only one eviction is in the log at a time, because its effect on the size is
// not known until it has been applied.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "kv/commands/generic/eviction.hpp"
#include "replica/clock/timekeeper.hpp"
#include "replica/context/context.hpp"
#include "replica/writes/data_quota.hpp"

namespace kvcluster::replica {

class Evictor {
 public:
  Evictor(const Context& context, const DataQuota& quota, Timekeeper& timekeeper)
      : context_(context), quota_(quota), timekeeper_(timekeeper) {}

  // Accounts for an eviction that has been applied.
  void refresh();
  // Returns true if eviction can continue towards the quota, for a write that adds `growth` bytes.
  [[nodiscard]] bool can_free(std::uint64_t growth) const;
  // Returns false if `write` would not fit even after all other candidates were evicted. `after` is
  // the state in which its dry run, as the entry `index`, has ended.
  [[nodiscard]] bool may_make_room(const kv::Evaluation& write, bool is_direct,
                                   const kv::Keyspace& after, Index index) const;

  // After the quota was lowered, eviction can take minutes. Writes may meanwhile add half of what
  // it frees. has_credit() returns true if that allowance covers `growth`. use_credit() spends it.
  [[nodiscard]] bool has_credit(std::uint64_t growth) const { return growth <= credit_bytes_; }
  void use_credit(std::uint64_t growth) { credit_bytes_ -= growth; }

  // Returns the entry to append next, if any. `needed` is the growth of a waiting write, or 0.
  [[nodiscard]] std::vector<raft::Propose::Item> due_evictions(std::uint64_t needed);
  // True while due_evictions() waits for the records of its sample.
  [[nodiscard]] bool awaits_disk() const { return context_.now < sample_wait_.retry_at; }

 private:
  struct InFlight {
    Index index;
    std::uint64_t size_before = 0;
  };

  Context context_;
  const DataQuota& quota_;
  Timekeeper& timekeeper_;
  kv::EvictionSampler sampler_;
  ColdWait sample_wait_;
  std::optional<InFlight> in_flight_;
  std::uint64_t credit_bytes_ = 0;
};

}  // namespace kvcluster::replica
