// A simulated machine. It runs the production node::Node and frontend::Clients with a simulated
// clock, network and disk.
//
// host.cpp implements the process lifecycle and event handling, host_ports.cpp the interfaces that
// the node calls, and host_faults.cpp disk and memory corruption. Not thread-safe.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "kv/machine/state_machine.hpp"
#include "node/election_log.hpp"
#include "node/node.hpp"
#include "node/peers/peers.hpp"
#include "replica/replica.hpp"
#include "testing/disk/memory_disk.hpp"
#include "testing/sim/checks/invariants.hpp"
#include "testing/sim/checks/prediction.hpp"
#include "testing/sim/coverage.hpp"
#include "testing/sim/network.hpp"
#include "testing/sim/profile.hpp"
#include "testing/sim/resp/host_frontend.hpp"
#include "testing/sim/resp/outages.hpp"
#include "testing/sim/scheduler.hpp"
#include "testing/sim/trace.hpp"
#include "testing/sim/workers.hpp"

namespace kvcluster::sim {

// Receives the replies and notifications that nodes send to clients.
class CompletionSink {
 public:
  virtual void completed(std::uint8_t node, replica::Completion completion) = 0;
  // Called when all client connections to the node have closed.
  virtual void connections_lost(std::uint8_t node) = 0;
  virtual void notify(std::uint8_t /*node*/, const node::AppliedEvents& /*events*/) {}

 protected:
  ~CompletionSink() = default;
};

struct NoTypedClients final : CompletionSink {
  void completed(std::uint8_t /*node*/, replica::Completion /*completion*/) override {}
  void connections_lost(std::uint8_t /*node*/) override {}
};

// Objects shared by all hosts of a simulation. They must outlive the hosts.
struct World {
  const Profile& profile;
  std::uint64_t seed;
  Scheduler& scheduler;
  Network& network;
  Trace& trace;
  Coverage& coverage;
  Invariants& invariants;
  CompletionSink& clients;
  Outages outages{profile};
  // These observe each message between nodes. They receive its sender or its receiver.
  std::function<void(std::uint8_t, const replica::PeerMessage&)> on_sent{};
  std::function<void(std::uint8_t, const replica::PeerMessage&)> on_delivered{};
  // Observes the messages that each node applies, and those that it skips.
  std::function<void(std::uint8_t, const node::AppliedEvents&)> on_notified{};
  // Receives what the nodes log, except for debug messages.
  std::function<void(std::uint8_t, node::LogLevel, std::string_view,
                     std::initializer_list<node::LogField>)>
      on_logged{};
};

// The faults between a host and all of its clients.
struct ClientPath {
  Duration latency{};
  std::uint32_t loss_percent = 0;
  // A firewall has forgotten the connections that are older, and drops their packets.
  Instant flows_lost_at = Instant::min();
};

class Host final : public PeerHandler,
                   node::Machine,
                   node::Clients,
                   node::Network,
                   node::EventLog,
                   node::Observer,
                   replica::EntryObserver {
 public:
  // `id` identifies the machine on the network and `self` is its node id. They differ only for
  // clones.
  Host(std::uint8_t id, NodeId self, World& world);
  ~Host();

  // From its next start, the node uses these settings instead of the profile's.
  void configure(settings::NodeOptions settings) { settings_ = std::move(settings); }
  // Initializes the disk before the first start. `genesis` is the cluster's first log entry.
  // Without it, the store is left empty.
  void format(const std::optional<replica::Genesis>& genesis);
  // Initializes the disk with a backup of another cluster.
  void format_with_backup();
  // Initializes the disk of a single node that has written the same records as the backup holds.
  void format_with_own_records();
  [[nodiscard]] bool has_backup_records() const;
  [[nodiscard]] const raft::Incarnation& incarnation() const { return incarnation_; }

  // --- Process lifecycle ---
  void start();
  // If true, the next start has neither --peers nor --join.
  void set_alone(bool alone) { alone_ = alone; }
  enum class CrashKind : std::uint8_t { kKilled, kPowerCut };
  // Up to `surviving_operations` disk operations of the work in progress still complete.
  void crash(CrashKind kind, std::uint64_t surviving_operations = 0);
  void kill_permanently() {
    crash(CrashKind::kKilled);
    dead_ = true;
  }

  // --- Events. Each runs one iteration of the node's event loop. ---
  void on_event(const Event& event);
  // Only queues the request, so that the caller can batch several into one iteration.
  void request(BytesView encoded, std::uint64_t id, std::uint64_t connection,
               replica::RequestBatch::Mode mode, Index min_index);
  void transfer_leadership(NodeId to);
  void request_checkpoint() {
    if (is_serving()) node_->checkpoints()->request();
  }
  void stop();
  void iterate();

  // Delivers a join request from `joiner`. `replaces` is the member to replace, or kNoNode.
  void handle_join(const Host& joiner, NodeId replaces);
  void change_members(const raft::MemberChange& change);
  // Simulates installing another release. From its next start, the node supports feature levels
  // (versions of the replicated commands and formats) up to `level`.
  void set_max_level(FeatureLevel level) { supported_levels_.newest = level; }
  [[nodiscard]] FeatureLevel max_level() const { return supported_levels_.newest; }
  // Returns true if the data directory is still at `level`.
  [[nodiscard]] bool can_downgrade_to(FeatureLevel level) const {
    return is_serving() && node_->store()->identity().level <= level;
  }

  // --- Fault injection (host_faults.cpp) ---
  void wipe();
  void corrupt_checkpoint(std::uint64_t position);
  // Saves a copy of the disk for roll_back_disk().
  void save_disk_copy();
  // Replaces the disk with a crash-consistent copy of the disk of `original`.
  void copy_disk_of(Host& original);
  // Simulates a disk that ignores syncs: crashes and reverts to the copy from save_disk_copy().
  // Returns false if there is no copy or if the rollback would erase a vote.
  [[nodiscard]] bool roll_back_disk();
  // Returns false if there is no synced data to corrupt.
  bool corrupt_log(FaultKind kind, std::uint64_t position);
  // Corrupts the state checksum but not the records. Returns false if there is no state checksum
  // yet.
  bool corrupt_state_hash();
  void set_clock_skew_ms(std::int64_t ms) {
    clock_skew_ms_ = ms;
    world_.invariants.time_check().on_clock_skew(ms);
  }
  void set_paused(bool paused) {
    paused_ = paused;
    resumed_at_ = world_.scheduler.now();
    world_.outages.set_paused(id_, paused, resumed_at_);
  }
  void resume_disk();  // call when a hung disk recovers
  [[nodiscard]] ClientPath& client_path() { return client_path_; }
  // Work takes no processor time in the simulator, unless it is added here.
  void add_processor_time(Duration time) { processor_time_ += time; }
  [[nodiscard]] Duration processor_time() const override { return processor_time_; }

  // --- Accessors ---
  [[nodiscard]] std::uint8_t id() const { return id_; }
  [[nodiscard]] std::uint32_t generation() const { return generation_; }
  [[nodiscard]] bool running() const { return running_; }
  // True if the node is running a replica as a cluster member.
  [[nodiscard]] bool is_serving() const { return running_ && node_->replica() != nullptr; }
  [[nodiscard]] node::Phase phase() const {
    return running_ ? node_->phase() : node::Phase::kStopped;
  }
  // True if the disk holds the cluster's log, whether or not the process is running.
  [[nodiscard]] bool formed() const { return formed_; }
  [[nodiscard]] Term term() const { return is_serving() ? replica().core().term() : Term{}; }
  [[nodiscard]] bool is_leader() const { return is_serving() && replica().is_leader(); }
  // True if the node may lack data that it acknowledged, temporarily or permanently.
  [[nodiscard]] bool impaired() const { return !intact() || repairing_ || !formed_; }
  // True if none of the node's data is lost or corrupt.
  [[nodiscard]] bool intact() const {
    return !wiped_ && !dead_ && !disk_corrupt_ && !checksum_corrupt_ && !last_lost_entry_;
  }
  // True if the node is not impaired and would not be after a restart.
  [[nodiscard]] bool has_valid_data() const { return !impaired() && !stored_hash_corrupt_; }
  [[nodiscard]] bool is_healthy() const { return is_serving() && has_valid_data(); }
  // True if the node has accepted a connected process as member `peer`.
  [[nodiscard]] bool is_connected(NodeId peer) const {
    return running_ && peers_->table()[peer].connected;
  }
  // Requires: running().
  [[nodiscard]] HostFrontend& frontend() { return *frontend_; }
  [[nodiscard]] const replica::ClusterId& cluster_id() const {
    return peers_->local().cluster_id();
  }
  [[nodiscard]] bool checksum_corrupt() const { return checksum_corrupt_; }
  [[nodiscard]] bool disk_corrupt() const { return disk_corrupt_; }
  [[nodiscard]] bool wiped() const { return wiped_; }
  [[nodiscard]] bool repairing() const { return repairing_; }
  [[nodiscard]] const replica::Replica& replica() const { return *node_->replica(); }
  [[nodiscard]] const kv::StateMachine& state() const { return replica().state(); }
  [[nodiscard]] storage::MemoryDisk& disk() { return disk_; }
  [[nodiscard]] Workers& workers() { return workers_; }
  [[nodiscard]] storage::Wal& wal() { return node_->store()->wal(); }
  [[nodiscard]] storage::TreeUsage checkpoint_space() { return node_->store()->table().usage(); }
  [[nodiscard]] Index checkpoint_index() const {
    return is_serving() ? node_->checkpoints()->counters().checkpoint_index : Index{};
  }
  // True if the process has exited and needs manual recovery.
  [[nodiscard]] bool is_dead() const { return dead_; }
  // The error with which the latest process has exited, if any.
  [[nodiscard]] const std::optional<Error>& exit_error() const { return exit_error_; }
  [[nodiscard]] const node::Quota& quota() const { return node_->quota(); }
  [[nodiscard]] bool is_apply_blocked() const { return node_->checkpoints()->apply_must_wait(); }
  [[nodiscard]] bool paused() const { return paused_; }
  // True if the node is paused, or if partitions separate it from most other nodes.
  [[nodiscard]] bool is_cut_off() const { return paused_ || world_.network.is_isolated(id_); }
  // Converts the true time to that of the node's monotonic clock.
  [[nodiscard]] Instant to_local(Instant global) const;
  // Returns how long the process has run without a pause since `start`.
  [[nodiscard]] Duration running_since(Instant start) const {
    return paused_ ? Duration{} : world_.scheduler.now() - std::max(start, resumed_at_);
  }
  [[nodiscard]] std::int64_t clock_skew_ms() const { return clock_skew_ms_; }

  // PeerHandler
  [[nodiscard]] bool process_up() const override { return running_; }
  [[nodiscard]] bool machine_up() const override { return machine_up_; }
  [[nodiscard]] bool knows_peer(std::uint8_t peer) const override {
    return running_ && peers_->table().contains(NodeId(peer));
  }
  [[nodiscard]] replica::Hello hello_for(std::uint8_t peer) override;
  void on_link_up(std::uint8_t peer, const replica::Hello& peer_hello) override;
  void on_link_lost(std::uint8_t peer) override;
  void on_link_replaced(std::uint8_t peer) override;
  void on_dial_failed(std::uint8_t peer) override {
    if (running_) peers_->probe().on_answer(NodeId(peer), /*has_other_cluster=*/false);
  }
  [[nodiscard]] Status on_hello(std::uint8_t peer, const replica::Hello& peer_hello) override;
  void on_link_refused(std::uint8_t peer, const Error& error) override;
  void on_inbound_lost(std::uint8_t peer) override;
  [[nodiscard]] bool on_messages(std::uint8_t peer,
                                 std::vector<replica::PeerMessage> messages) override;

 private:
  friend class HostFrontend;
  // This bit is set in the request and connection IDs of the clients that bypass the frontend.
  static constexpr std::uint64_t kTypedClient = std::uint64_t{1} << 63U;

  // host.cpp
  [[nodiscard]] Instant next_iteration() const;
  [[nodiscard]] Instant to_global(Instant local) const;
  [[nodiscard]] storage::StoreOptions store_options();
  void make_peers();
  void add_members();
  void on_removed_from_cluster();
  [[nodiscard]] node::Options profile_options() const;
  void make_node();
  void on_failure(const Error& error);
  void schedule_restart();
  void maybe_read_corrupt_record();
  void mark_disk_corrupt() {
    disk_corrupt_ = true;
    repair_resumable_ = false;
  }
  void schedule(EventKind kind, std::optional<Duration> delay);
  void schedule_wake();
  void trace_event(std::string_view kind, std::string text);
  [[nodiscard]] bool sends_snapshot_to(std::uint8_t peer) const;
  void check_snapshot_continues(std::uint8_t peer);

  // host_ports.cpp: node::Machine
  [[nodiscard]] Instant now() const override { return to_local(world_.scheduler.now()); }
  [[nodiscard]] WallMillis wall() const override;
  [[nodiscard]] std::uint64_t take_page_faults() override {
    return world_.profile.cold_interval != 0 && random_.chance(1, 20) ? 1 : 0;
  }
  [[nodiscard]] Result<std::uint64_t> free_disk_bytes() const override {
    return disk_.free_bytes();
  }
  // node::Clients, shared by the frontend and the clients that bypass it
  [[nodiscard]] replica::RequestBatch& batch() override { return frontend_->clients().batch(); }
  void complete(replica::Completion&& completion) override;
  [[nodiscard]] bool has_unread_replies(std::uint64_t connection) const override {
    return frontend_->clients().has_unread_replies(connection);
  }
  [[nodiscard]] replica::ClientWait client_wait(std::uint64_t connection) const override {
    if (connection >= kTypedClient) return replica::ClientWait::kElection;
    return frontend_->clients().client_wait(connection);
  }
  [[nodiscard]] bool wants_reply(std::uint64_t request, bool is_optional) const override {
    return request >= kTypedClient || frontend_->clients().wants_reply(request, is_optional);
  }
  [[nodiscard]] std::optional<kv::QuotaSettings> quota_of(NodeId member) const override {
    return frontend_->clients().quota_of(member);
  }
  [[nodiscard]] bool is_bound(BytesView name) const override {
    return frontend_->clients().is_bound(name);
  }
  [[nodiscard]] bool has_tracking_clients() const override {
    return frontend_->clients().has_tracking_clients();
  }
  void on_entries_applied() override { frontend_->clients().on_entries_applied(); }
  [[nodiscard]] bool has_blocked_clients() const override {
    return frontend_->clients().has_blocked_clients();
  }
  void notify(const node::AppliedEvents& events) override;
  [[nodiscard]] bool stop_reading() override { return frontend_->clients().stop_reading(); }
  [[nodiscard]] std::size_t pending_replies() const override {
    return pending_replies_ + frontend_->clients().pending_replies();
  }
  void close_all() override;
  // node::Network
  void flush_to_peers();
  [[nodiscard]] bool send(NodeId to, replica::PeerMessage&& message) override;
  void send_immediately(NodeId to, const replica::PeerMessage& message) override;
  void flush() override;
  void joined(const replica::Replica& replica, const std::vector<NodeId>& refused) override;
  void left() override {}
  void maintain(Instant now) override;
  void send_genesis(NodeId to, const replica::GenesisOffer& offer) override;
  void send_join_request(NodeId leader, const replica::JoinRequest& request) override;
  void on_member_found(NodeId peer, const std::string& address) override;
  void on_member_removed(NodeId peer) override;
  void on_introduced(NodeId peer) override;
  void on_lost(NodeId peer, const std::string& reason) override;
  void on_refused(NodeId peer, std::string_view rejected_by, const std::string& message) override;
  void on_hello_changed() override;
  void on_stale_link(NodeId peer) override;
  void on_message(NodeId from, const replica::PeerMessage& message) override;
  // node::EventLog
  [[nodiscard]] bool is_enabled(node::LogLevel level) const override;
  void write(node::LogLevel level, std::string_view message,
             std::initializer_list<node::LogField> fields) override;
  // node::Observer
  void on_replica_start(const raft::Restored& restored) override;
  void on_iteration(const replica::Replica& replica) override;
  void on_trace(const std::vector<raft::Trace>& trace, const raft::Core& core) override;
  void on_progress() override;
  void on_busy() override {
    world_.coverage.hit(Path::kBusyAnnounced);
    frontend_->clients().announce_busy();
  }
  // replica::EntryObserver
  void on_evaluated(raft::EntryId entry, const kv::DryRun& dry_run,
                    const kv::Reply& reply) override;
  void on_applied(raft::EntryId entry, const kv::Reply* reply) override;

  // host_faults.cpp
  void set_checksum_corrupt(bool corrupt);
  // Records whether the checkpoint that was just loaded has an incorrect state checksum.
  void check_stored_hash();
  void misdirect_write(const std::string& name, std::uint64_t size, std::uint64_t from,
                       std::uint64_t to);

  std::uint8_t id_;
  NodeId self_;
  World& world_;
  Random random_;

  // State that survives a restart.
  std::optional<settings::NodeOptions> settings_;
  storage::MemoryDisk disk_;
  raft::Incarnation incarnation_{};
  bool formed_ = false;
  bool wiped_ = false;          // the disk was wiped while the node was a member
  bool join_existing_ = false;  // configured to join a cluster instead of bootstrapping one
  bool alone_ = false;
  FeatureLevels supported_levels_ = kSupportedLevels;
  // Injected faults, which the node may not have detected yet.
  bool disk_corrupt_ = false;         // the log or checkpoint has unrepaired corruption
  int repairs_ = 0;                   // repairs since the process started
  bool checksum_corrupt_ = false;     // in memory
  bool stored_hash_corrupt_ = false;  // in the checkpoint

  // Process state.
  std::uint64_t reads_until_corruption_ = 0;  // 0: no read will fail
  std::uint32_t generation_ = 0;
  bool running_ = false;
  bool machine_up_ = true;
  bool dead_ = false;  // exited and will not be restarted
  std::optional<Error> exit_error_;
  bool repairing_ = false;
  bool repair_resumable_ = false;  // a repair is in progress and no new fault has invalidated it
  bool paused_ = false;
  bool listening_ = false;
  Workers workers_;
  std::optional<node::Peers> peers_;
  std::optional<HostFrontend> frontend_;
  std::optional<node::Node> node_;
  std::optional<node::ElectionLog> election_log_;
  Instant started_at_{};
  std::array<std::vector<replica::PeerMessage>, sim::Network::kMaxNodes> outbox_;
  std::size_t pending_replies_ = 0;  // of the clients that bypass the frontend
  Instant resumed_at_{};
  std::map<raft::EntryId, Prediction> predictions_;
  Instant wake_at_ = Instant::max();
  std::int64_t clock_skew_ms_ = 0;
  ClientPath client_path_;
  Duration processor_time_{};

  std::unique_ptr<storage::MemoryDisk> saved_disk_;
  std::pair<Term, NodeId> saved_vote_;
  // Last entry lost in a disk rollback, until it is synced again.
  std::optional<raft::EntryId> last_lost_entry_;
};

}  // namespace kvcluster::sim
