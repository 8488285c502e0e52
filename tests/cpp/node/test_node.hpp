// A whole Node on a memory disk. The test controls its clock, workers, clients and network.
#pragma once

#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "node/fake_clients.hpp"
#include "node/node.hpp"
#include "testing/disk/memory_disk.hpp"

namespace kvcluster::node {

class RecordingLog final : public EventLog {
 public:
  bool is_enabled(LogLevel /*level*/) const override { return true; }
  void write(LogLevel /*level*/, std::string_view message,
             std::initializer_list<LogField> fields) override {
    events[std::string(std::get<std::string_view>(fields.begin()->value))].emplace_back(message);
  }

  std::map<std::string, std::vector<std::string>> events;  // the messages of each kind of event
};

// Reports the progress that the test assigns.
class FakeExportWorker final : public ExportWorker {
 public:
  explicit FakeExportWorker(Export& progress) : progress_(progress) {}
  Bytes take_chunk() override { return std::exchange(progress_.chunk, {}); }
  void cancel(Error reason) override { progress_.result = std::unexpected(std::move(reason)); }
  std::optional<Result<Exported>> result() override { return progress_.result; }

 private:
  Export& progress_;
};

class TestNode final : Machine, Workers, Network, Observer {
 public:
  TestNode(std::uint8_t id, std::uint8_t cluster_size, const Instant& clock) : clock_(clock) {
    options.replica.raft.self = options.store.node = peer_options.self = NodeId(id);
    options.store.path = "data";
    options.store.disk = &disk;
    options.store.new_incarnation = {id};
    options.store.wal = {.segment_bytes = 256U << 10U, .grow_bytes = 4096};
    options.checkpoints.idle = Duration::max();
    options.quota.min_free_bytes = 64U << 10U;
    options.seed = id;
    for (std::uint8_t member = 1; member <= cluster_size; ++member)
      peer_options.initial_members.push_back(
          {NodeId(member), raft::MemberRole::kVoter, {}, "node:1"});
    options.store.configured_members.members = peer_options.initial_members;
    peer_options.new_cluster_id = {1};
  }
  ~TestNode() { node.reset(); }

  // Kills the node if it is running, and starts it again.
  Status start() {
    node.reset();
    links_.clear();
    ++peer_options.run_id;
    peers.emplace(peer_options, static_cast<PeersHandler&>(*this));
    node.emplace(options, Ports{*this, *this, clients, *this, *peers, log, *this});
    if (Status opened = node->open(); !opened) {
      node.reset();
      return opened;
    }
    peers->open(now(), "node:1", "node:2");
    for (const raft::Member& member : peer_options.initial_members) {
      if (member.id != peer_options.self) peers->add(member.id);
    }
    return {};
  }
  [[nodiscard]] bool is_running() const { return node && node->phase() != Phase::kStopped; }
  Node* operator->() { return &*node; }

  // Runs the queued jobs and one iteration.
  void step() {
    node->guard([this] {
      std::vector<raft::PersistBatch> synced;
      if (!log_jobs_.empty())
        node->on_log_written(
            write_jobs(node->store()->wal(), log_jobs_, [] { return Instant(); }, synced));
      for (; !holds_jobs && !jobs.empty() && is_running(); jobs.pop_front()) {
        auto report = worker_->perform(std::move(jobs.front()));
        if (!report) continue;
        edit_report(*report);
        node->on_checkpointer_report(std::move(*report));
      }
      node->iterate();
    });
  }
  // Dials `other` if necessary, and delivers the queued messages.
  void send_to(TestNode& other) {
    const NodeId self = peer_options.self;
    const NodeId to = other.peer_options.self;
    auto messages = std::exchange(outbox_[to], {});
    if (links_[to] == other.peer_options.run_id) {
      other->guard([&] { EXPECT_TRUE(other.peers->received(now(), self, std::move(messages))); });
    } else if (other.peers->inbound_up(now(), peers->local().hello_for(to))) {
      links_[to] = other.peer_options.run_id;
      peers->link_up(now(), other.peers->local().hello_for(self));
    }
  }

  storage::MemoryDisk disk;
  Options options;
  PeerOptions peer_options;
  FakeClients clients;
  RecordingLog log;
  std::uint64_t free_bytes = 1ULL << 40U;
  std::deque<CheckpointerJob> jobs;
  bool holds_jobs = false;
  std::function<void(CheckpointerReport&)> edit_report = [](CheckpointerReport&) {};
  Status export_start;
  std::deque<Export> exports;  // one for each FakeExportWorker
  std::optional<WallMillis> dumped_at;
  bool dump_is_foreign = false;
  int dump_links = 0;
  std::vector<replica::Busy> busy_messages;
  std::optional<Peers> peers;
  std::optional<Node> node;

 private:
  Instant now() const override { return clock_; }
  WallMillis wall() const override {
    return static_cast<WallMillis>(clock_.time_since_epoch() / std::chrono::milliseconds(1));
  }
  Result<std::uint64_t> free_disk_bytes() const override { return free_bytes; }

  void attach_store(storage::Store& store) override { worker_.emplace(store, 1U << 20U); }
  void detach_store() override {
    log_jobs_.clear();
    jobs.clear();
    worker_.reset();
  }
  Status write_log(storage::WriterJob job) override {
    log_jobs_.push_back(std::move(job));
    return {};
  }
  Status submit_job(CheckpointerJob job) override {
    jobs.push_back(std::move(job));
    return {};
  }
  Result<std::unique_ptr<ExportWorker>> start_export(const ExportJob& /*job*/) override {
    KV_TRY(export_start);
    return std::make_unique<FakeExportWorker>(exports.emplace_back());
  }
  std::optional<WallMillis> dump_time() const override { return dumped_at; }
  bool has_foreign_dump() const override { return dump_is_foreign; }
  Status link_dump() override {
    ++dump_links;
    return {};
  }
  void before_log_write(const std::vector<raft::PersistBatch>& /*batches*/) override {}

  bool send(NodeId to, replica::PeerMessage&& message) override {
    outbox_[to].push_back(std::move(message));
    return true;
  }
  void send_immediately(NodeId /*to*/, const replica::PeerMessage& message) override {
    busy_messages.push_back(std::get<replica::Busy>(message));
  }
  void send_genesis(NodeId to, const replica::GenesisOffer& offer) override {
    outbox_[to].emplace_back(offer);
  }
  void joined(const replica::Replica& /*replica*/,
              const std::vector<NodeId>& /*refused*/) override {
    links_.clear();
  }
  void on_hello_changed() override { links_.clear(); }
  void on_stale_link(NodeId peer) override { links_.erase(peer); }
  void flush() override {}
  void left() override {}
  void maintain(Instant /*now*/) override {}
  void send_join_request(NodeId /*leader*/, const replica::JoinRequest& /*request*/) override {}
  void on_member_found(NodeId /*peer*/, const std::string& /*address*/) override {}
  void on_member_removed(NodeId /*peer*/) override {}
  void on_introduced(NodeId /*peer*/) override {}
  void on_lost(NodeId /*peer*/, const std::string& /*reason*/) override {}
  void on_refused(NodeId /*peer*/, std::string_view /*by*/,
                  const std::string& /*reason*/) override {}
  void on_trace(const std::vector<raft::Trace>& /*trace*/, const raft::Core& /*core*/) override {}

  const Instant& clock_;
  std::deque<storage::WriterJob> log_jobs_;
  std::optional<CheckpointWorker> worker_;
  std::map<NodeId, std::uint64_t> links_;  // the run ID of the process that each link leads to
  std::map<NodeId, std::vector<replica::PeerMessage>> outbox_;
};

}  // namespace kvcluster::node
