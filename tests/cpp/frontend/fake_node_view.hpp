// A NodeView that returns preset values and records calls.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "base/random.hpp"
#include "frontend/node_view.hpp"

namespace kvcluster::frontend {

class FakeNodeView : public NodeView, public kv::ProgressReporter {
 public:
  [[nodiscard]] const settings::NodeOptions& options() const override { return node_options; }
  [[nodiscard]] node::Phase phase() const override { return node_status.phase; }
  [[nodiscard]] NodeStatus status() const override { return node_status; }
  [[nodiscard]] NodeActivity activity() const override { return node_activity; }
  [[nodiscard]] ProcessUsage process_usage() const override {
    return {.memory = {3U << 20U, 2U << 20U, 1U << 20U},
            .cpu = {std::chrono::seconds(3), std::chrono::seconds(2)},
            .event_loop_cpu = {std::chrono::seconds(2) + running, std::chrono::seconds(1)},
            .event_loop_runnable = runnable,
            .system_memory_bytes = 1U << 30U,
            .process_id = 4242,
            .operating_system = "Linux 6.1.0 x86_64"};
  }
  [[nodiscard]] Bytes random_bytes(std::size_t count) override {
    Bytes bytes(count, '\0');
    for (char& byte : bytes) byte = static_cast<char>(random.next());
    return bytes;
  }
  [[nodiscard]] std::string why() const override { return reason; }
  [[nodiscard]] bool is_leader() const override {
    return node_status.core.leader == node_status.id;
  }
  [[nodiscard]] const replica::ServiceState& service() const override {
    service_state.limits = {node_options.election_wait(), node_options.effective_leader_wait()};
    service_state.set_has_leader(time, leader() != kNoNode);
    if (service_state.has_leader() && has_contact) service_state.on_contact(time);
    return service_state;
  }
  [[nodiscard]] NodeId leader() const override { return node_status.core.leader; }
  [[nodiscard]] std::string leader_client_address() const override {
    for (const MemberStatus& member : node_status.members) {
      if (member.id == node_status.core.leader) return member.client_address;
    }
    return removed_by;
  }
  [[nodiscard]] const std::string& client_address() const override { return address; }
  [[nodiscard]] const kv::StateMachine* state() const override { return machine; }
  [[nodiscard]] const node::ChangeRing* changes() const override { return ring; }
  [[nodiscard]] replica::DurableIndices durable_indices() const override { return durable; }
  [[nodiscard]] std::uint64_t next_time_us() override { return 1000 * estimated_time(); }
  [[nodiscard]] WallMillis estimated_time() const override {
    return wall() - static_cast<WallMillis>(machine->wall_offset());
  }
  [[nodiscard]] bool is_lagging() const override { return lagging; }
  [[nodiscard]] Instant now() const override { return time += clock_step; }
  [[nodiscard]] WallMillis wall() const override { return wall_time; }
  kv::ProgressReporter& progress() override { return *this; }
  Instant report_progress() override { return now(); }
  void announce_busy() override { ++long_work_announcements; }
  void change_options(const settings::NodeOptions& options) override { node_options = options; }
  void request_stop() override { stop_requested = true; }
  void transfer_leadership(NodeId to) override { transfers.push_back(to); }
  [[nodiscard]] std::optional<raft::Entry> committed_entry(Index index) const override {
    const auto found = std::ranges::find(log, index, &raft::Entry::index);
    return found == log.end() ? std::nullopt : std::optional(*found);
  }
  void save(std::optional<std::uint64_t> reply_id) override { saves.push_back(reply_id); }
  [[nodiscard]] std::shared_ptr<node::Export> begin_export() override {
    ++exports;
    return std::make_shared<node::Export>();
  }
  void back_up(const node::BackupRequest& request) override { backups.push_back(request); }
  [[nodiscard]] Result<raft::Configuration> change_members(const raft::MemberChange& change,
                                                           bool dry_run) override {
    raft::Configuration configuration;
    for (const MemberStatus& member : node_status.members) {
      configuration.members.push_back({member.id, member.role, {}, member.peer_address, {}});
    }
    if (learner) configuration.members.push_back(*learner);
    auto next = raft::begin_change(configuration, change);
    if (next && !dry_run) started_changes.push_back(*next);
    return next;
  }
  [[nodiscard]] node::Upgrade upgrade() const override { return upgrade_state; }
  [[nodiscard]] bool is_joining() const override { return joining; }
  [[nodiscard]] Status join(const std::string& addresses, NodeId replaces) override {
    join_requests.emplace_back(addresses, replaces);
    return join_result;
  }
  void connection_closed(std::uint64_t connection) override { closed.push_back(connection); }

  // Starts as node 1, the leader of a three-node cluster.
  FakeNodeView() {
    node_options.id = NodeId(1);
    node_status.id = NodeId(1);
    node_status.phase = node::Phase::kServing;
    node_status.core.self = NodeId(1);
    for (std::uint64_t id = 1; id <= 3; ++id) {
      MemberStatus member;
      member.id = NodeId(id);
      member.client_address = "127.0.0.1:900" + std::to_string(id);
      member.connected = true;
      node_status.members.push_back(member);
    }
    set_leader(1);
  }
  // An `id` of 0 means that there is no leader.
  void set_leader(std::uint64_t id) {
    node_status.core.leader = NodeId(id);
    node_status.core.role = id == 1 ? raft::Role::kLeader : raft::Role::kFollower;
    service_state.set_has_leader(time, id != 0);
  }

  Duration running{};  // added to the time of the event loop
  Duration runnable{};
  settings::NodeOptions node_options;
  NodeStatus node_status;
  NodeActivity node_activity;
  std::vector<std::optional<std::uint64_t>> saves;
  int exports = 0;
  node::Upgrade upgrade_state;
  std::string removed_by;  // client address of the leader that removed this node
  std::string reason = "the others cannot be reached";
  std::string address = "127.0.0.1:9001";
  WallMillis wall_time = 1'700'000'000'123;
  mutable Instant time{};
  Duration clock_step{};  // added to `time` on every call to now()
  const kv::StateMachine* machine = nullptr;
  const node::ChangeRing* ring = nullptr;
  replica::DurableIndices durable;
  mutable replica::ServiceState service_state;
  bool has_contact = true;  // with the leader, or as the leader with a majority
  bool lagging = false;
  bool joining = false;
  Status join_result;
  bool stop_requested = false;
  std::vector<NodeId> transfers;
  int long_work_announcements = 0;
  std::vector<node::BackupRequest> backups;
  std::vector<raft::Entry> log;
  std::optional<raft::Member> learner;  // an additional member for change_members()
  std::vector<raft::Configuration> started_changes;
  std::vector<std::pair<std::string, NodeId>> join_requests;
  std::vector<std::uint64_t> closed;
  Random random{1};
};

}  // namespace kvcluster::frontend
