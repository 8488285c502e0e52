// The part of NodeView that node::Node alone can implement. The server and the simulator derive
// from it, and add their settings, clocks and addresses.
#pragma once

#include "frontend/node_view.hpp"
#include "node/node.hpp"

namespace kvcluster::frontend {

class LocalNode : public NodeView {
 public:
  [[nodiscard]] node::Phase phase() const override { return node().phase(); }
  [[nodiscard]] NodeStatus status() const override;
  [[nodiscard]] NodeActivity activity() const override;
  [[nodiscard]] bool is_leader() const override {
    return node::accepts_commands(phase()) && node().replica()->is_leader();
  }
  [[nodiscard]] const replica::ServiceState& service() const override {
    return node().replica() != nullptr ? node().replica()->service() : no_service_;
  }
  [[nodiscard]] NodeId leader() const override;
  [[nodiscard]] std::string leader_client_address() const override;
  [[nodiscard]] const kv::StateMachine* state() const override {
    return node().replica() != nullptr ? &node().replica()->state() : nullptr;
  }
  [[nodiscard]] const node::ChangeRing* changes() const override { return node().changes(); }
  [[nodiscard]] replica::DurableIndices durable_indices() const override {
    const replica::Replica* const replica = node().replica();
    return replica == nullptr ? replica::DurableIndices{} : replica->durable_indices();
  }
  [[nodiscard]] WallMillis estimated_time() const override {
    return node().replica()->estimated_time();
  }
  [[nodiscard]] std::uint64_t next_time_us() override {
    return node().replica()->next_time_us(now());
  }
  [[nodiscard]] bool is_lagging() const override { return node().replica()->is_lagging(); }
  [[nodiscard]] kv::ProgressReporter& progress() override { return node().progress(); }
  void transfer_leadership(NodeId to) override { node().transfer_leadership(to); }
  [[nodiscard]] std::optional<raft::Entry> committed_entry(Index index) const override;
  void save(std::optional<std::uint64_t> reply_id) override {
    node().checkpoints()->saves().request(state()->applied(), reply_id);
  }
  [[nodiscard]] std::shared_ptr<node::Export> begin_export() override {
    return node().checkpoints()->exports().begin(node::ExportTarget::kClient);
  }
  void back_up(const node::BackupRequest& request) override {
    node().checkpoints()->backups().submit(request);
  }
  [[nodiscard]] Result<raft::Configuration> change_members(const raft::MemberChange& change,
                                                           bool dry_run) override {
    return node().change_members(change, dry_run);
  }
  [[nodiscard]] node::Upgrade upgrade() const override { return node::plan_upgrade(peers()); }
  [[nodiscard]] bool is_joining() const override {
    return peers().local().options().join_existing && node().replica() == nullptr;
  }
  void connection_closed(std::uint64_t connection) override {
    node().connection_closed(connection);
  }

 protected:
  explicit LocalNode(Instant started) : started_(started) {}

  [[nodiscard]] Duration uptime() const { return now() - started_; }
  [[nodiscard]] virtual node::Node& node() = 0;
  [[nodiscard]] virtual const node::Node& node() const = 0;
  [[nodiscard]] virtual const node::Peers& peers() const = 0;
  [[nodiscard]] virtual std::string peer_address() const = 0;

 private:
  [[nodiscard]] std::vector<MemberStatus> member_statuses() const;
  [[nodiscard]] StorageStatus storage_status() const;

  Instant started_;
  replica::ServiceState no_service_{{}, started_};  // while there is no replica
};

}  // namespace kvcluster::frontend
