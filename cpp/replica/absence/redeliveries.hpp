// On the leader, starts the redelivery (kv/commands/queue/redelivery.hpp) of the pending pops of a
// node that has been absent for 5 seconds in this term, or that is silent and no longer a member.
#pragma once

#include <vector>

#include "replica/absence/member_absences.hpp"
#include "replica/clock/timekeeper.hpp"
#include "replica/context/context.hpp"

namespace kvcluster::replica {

class Redeliveries {
 public:
  Redeliveries(const Context& context, Timekeeper& timekeeper, const MemberAbsences& absences)
      : context_(context), timekeeper_(timekeeper), absences_(absences) {}

  // Returns settlements that the caller must propose. Called in every iteration.
  [[nodiscard]] std::vector<raft::Propose::Item> due_redeliveries();

 private:
  const Context& context_;
  Timekeeper& timekeeper_;
  const MemberAbsences& absences_;
  Instant checked_at_{};
};

}  // namespace kvcluster::replica
