// Runs the workloads and phases of one simulation, and injects the faults of its seed.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "testing/sim/clones.hpp"
#include "testing/sim/cluster_core.hpp"
#include "testing/sim/resp/workloads.hpp"
#include "testing/sim/simulation.hpp"
#include "testing/sim/workload/clients.hpp"

namespace kvcluster::sim {

class Cluster final : ClusterCore {
 public:
  explicit Cluster(const SimulationOptions& options);

  [[nodiscard]] SimulationResult run();

 private:
  // cluster.cpp
  void start_nodes();
  void on_event(const Event& event) override;
  void after_event() override;
  void completed(std::uint8_t id, replica::Completion completion) override {
    clients_.completed(id, std::move(completion));
  }
  void connections_lost(std::uint8_t id) override { clients_.connections_lost(id); }
  void notify(std::uint8_t id, const node::AppliedEvents& events) override {
    clients_.notify(id, events);
  }
  void safety_phase();
  void formation_phase();
  void sick_node_phase();
  void adopt(const std::optional<Violation>& violation, Trace& trace);
  [[nodiscard]] bool is_fault_enabled(std::uint64_t number) const;
  [[nodiscard]] Host& node(std::uint8_t id) override {
    if (id == 1 && second_cluster_ != nullptr) return *second_cluster_;
    return id <= profile_.nodes ? *nodes_[id] : clones_.node(id);
  }

  // liveness.cpp
  [[nodiscard]] bool is_member(std::uint8_t id) const {
    return invariants_.members().find(NodeId(id)) != nullptr;
  }
  [[nodiscard]] bool has_membership_changes() const {
    return profile_.member_interval > Duration{};
  }
  void liveness_phase();
  [[nodiscard]] bool is_bootstrapping() const;
  void choose_quorum();
  void heal_quorum();
  void fail_nodes_outside_quorum();
  [[nodiscard]] bool quorum_converged();
  [[nodiscard]] std::string describe_quorum();
  [[nodiscard]] Duration unbatched_catch_up_time();
  [[nodiscard]] bool leader_outside_quorum() const;
  void heal_leader();
  void check_pops_settled(Duration timeout);
  void check_resources_released();
  void repair_phase(Duration timeout);
  // second_cluster.cpp
  void second_cluster_phase(Duration timeout);
  // fill_disks.cpp
  void fill_disks_phase(Duration timeout);
  [[nodiscard]] bool try_write(const std::vector<Bytes>& words, Duration limit);
  void check_history(SimulationResult& result);

  // inject.cpp
  void begin_fault(std::uint64_t number);
  void schedule_fault_end(std::uint64_t number);
  void end_fault(std::uint64_t number);
  void block(const Fault& fault, bool enable);
  void block_pair(const Fault& fault, std::uint8_t from, std::uint8_t to, bool enable);
  void crash_process(const Fault& fault);
  // Arranges a crash for each newly elected leader while a kCrashNewLeaders fault is active.
  void watch_elections();
  void crash_leader(const Event& event);
  // Pauses the leader until the other nodes have elected a new one and committed more entries.
  void pause_leader(std::uint64_t number);
  void maybe_resume_leader();
  // Delays all messages to the leader. The leader later transfers leadership under that delay.
  void overload_leader(std::uint64_t number);
  void advance_overload();
  void delay_inbound(std::uint8_t id, Duration extra);
  // Returns true if a healthy quorum would remain after node `id` loses data.
  [[nodiscard]] bool may_impair(std::uint8_t id) const;
  void change_members(const Fault& fault);
  [[nodiscard]] bool upgrade(const Fault& fault);
  void jump_clock(std::uint8_t id, std::int64_t delta_ms);

  SimulationOptions options_;
  std::vector<Fault> faults_;
  Clients clients_;
  Clones clones_;
  Host* second_cluster_ = nullptr;  // replaces node 1 during second_cluster_phase()
  RespWorkloads resp_{world_, nodes_};
  std::array<std::uint64_t, 8> full_disks_{};  // number of active kFullDisk faults per node
  std::vector<bool> active_;                   // indexed by fault number
  std::uint64_t max_crash_delay_us_ = 0;       // 0 unless a kCrashNewLeaders fault is active
  std::uint64_t elections_seen_ = 0;
  static constexpr Index kNever{UINT64_MAX};
  // The newest leader crashes once the commit index exceeds this.
  Index crash_after_index_ = kNever;
  Event leader_crash_;
  struct PausedLeader {
    std::uint64_t fault = UINT64_MAX;
    std::uint8_t node = 0;  // 0 if none
    Index resume_index;     // commit index at which the node resumes
    std::uint64_t elections = 0;
  };
  Instant last_downgrade_{};
  PausedLeader paused_leader_;
  struct OverloadedLeader {
    std::uint64_t fault = UINT64_MAX;
    std::uint8_t node = 0;  // 0 if none
    bool transfer_started = false;
  };
  OverloadedLeader overloaded_;
  Random crash_random_;
  std::vector<std::uint8_t> quorum_;  // nodes healed in the liveness phase
  bool healing_ = false;
  SimulationResult result_;
};

}  // namespace kvcluster::sim
