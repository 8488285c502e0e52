// On the leader, starts the redelivery (kv/commands/queue/redelivery.hpp) of the pending pops of a
// node that is not a member, or that has been away for at least 5 seconds in this term.
#pragma once

#include <vector>

#include "replica/absence_tracker.hpp"
#include "replica/clock/timekeeper.hpp"
#include "replica/context.hpp"

namespace kvcluster::replica {

class AbandonedPops {
 public:
  AbandonedPops(const Context& context, Timekeeper& timekeeper, const AbsenceTracker& absences)
      : context_(context), timekeeper_(timekeeper), absences_(absences) {}

  // Returns settlements that the caller must propose. Called in every iteration.
  [[nodiscard]] std::vector<raft::Propose::Item> due_redeliveries();

 private:
  const Context& context_;
  Timekeeper& timekeeper_;
  const AbsenceTracker& absences_;
  Instant checked_at_{};
};

}  // namespace kvcluster::replica
