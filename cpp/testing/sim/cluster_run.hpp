// The event loop of a simulation.
#pragma once

#include <utility>

#include "testing/sim/cluster.hpp"

namespace kvcluster::sim {

template <typename Done>
bool Cluster::run_until(Instant end, Done&& done) {
  while (!scheduler_.empty() && scheduler_.next_at() < end) {
    const Event event = scheduler_.pop();
    invariants_.set_time(scheduler_.now() - kOrigin);
    dispatch(event);
    watch_elections();
    maybe_resume_leader();
    if (invariants_.violation()) return false;
    if (done()) return true;
  }
  scheduler_.advance_to(end);
  invariants_.set_time(scheduler_.now() - kOrigin);
  return done();
}

}  // namespace kvcluster::sim
