// The hosts, network and clock of a simulation, and its event loop. The workloads and faults come
// from a subclass: Cluster generates them from the seed, and ScriptedCluster takes them from a
// test.
//
// Not thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <vector>

#include "testing/sim/host.hpp"
#include "testing/sim/network.hpp"

namespace kvcluster::sim {

class ClusterCore : CompletionSink {
 public:
  ClusterCore(const ClusterCore&) = delete;
  ClusterCore& operator=(const ClusterCore&) = delete;
  virtual ~ClusterCore() = default;

 protected:
  ClusterCore(Profile profile, std::uint64_t seed, bool with_timeline);

  // Writes the cluster's first log entry (the genesis entry) to the initial members' disks, and
  // schedules the start of the first `count` nodes. If `may_lack_member`, one member may start with
  // an empty disk, as if --bootstrap had formed the cluster in its absence.
  void start_formed_cluster(std::uint8_t count, bool may_lack_member);
  void schedule_start(std::uint8_t id, Duration delay);
  void resume(std::uint8_t id);
  // Delivers the events that were queued while the node was paused.
  void deliver_backlog(std::uint8_t id);

  // Processes events until time `end`, a violation, or `done()` returns true. Returns true in the
  // last case.
  template <typename Done>
  bool run_until(Instant end, Done&& done) {
    while (!scheduler_.empty() && scheduler_.next_at() < end) {
      const Event event = scheduler_.pop();
      invariants_.set_time(scheduler_.now() - kOrigin);
      dispatch(event);
      after_event();
      if (invariants_.violation()) return false;
      if (done()) return true;
    }
    scheduler_.advance_to(end);
    invariants_.set_time(scheduler_.now() - kOrigin);
    return done();
  }

  [[nodiscard]] virtual Host& node(std::uint8_t id) { return *nodes_[id]; }
  // Handles the events of typed clients, faults and clones.
  virtual void on_event(const Event& /*event*/) {}
  virtual void after_event() {}
  void completed(std::uint8_t /*node*/, replica::Completion /*completion*/) override {}
  void connections_lost(std::uint8_t /*node*/) override {}

  Profile profile_;
  Scheduler scheduler_;
  Trace trace_;
  Coverage coverage_;
  Invariants invariants_;
  Network network_;
  World world_;
  std::vector<std::unique_ptr<Host>> nodes_;  // indexed by node id, excludes clones
  std::uint64_t events_ = 0;

 private:
  void dispatch(const Event& event);

  std::array<std::vector<Event>, Network::kMaxNodes> backlog_;
  Random resume_random_;
};

}  // namespace kvcluster::sim
