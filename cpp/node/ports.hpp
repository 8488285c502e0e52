// The interfaces through which a node accesses the outside world. The server implements them with
// threads, sockets and the system clock. The simulator implements them deterministically.
//
// Errors: all are fatal for the node.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "node/applied_events.hpp"
#include "node/checkpoint/checkpoint_worker.hpp"
#include "node/checkpoint/export_job.hpp"
#include "node/event_log.hpp"
#include "node/peers/peers.hpp"
#include "replica/replica.hpp"
#include "storage/store.hpp"
#include "storage/wal/persist_order.hpp"

namespace kvcluster::node {

class Machine {
 public:
  [[nodiscard]] virtual Instant now() const = 0;
  [[nodiscard]] virtual WallMillis wall() const = 0;
  // Returns the free space on the file system that holds the data directory.
  [[nodiscard]] virtual Result<std::uint64_t> free_disk_bytes() const = 0;
  // Returns the number of members that share that file system, including this one.
  [[nodiscard]] virtual std::size_t nodes_on_disk() const { return 1; }
  // Returns the number of major page faults of the event loop's thread since the last call.
  [[nodiscard]] virtual std::uint64_t take_page_faults() { return 0; }
  // These two are totals: the event loop's processor time, and the traffic with all peers.
  [[nodiscard]] virtual Duration processor_time() const { return {}; }
  [[nodiscard]] virtual std::uint64_t peer_bytes() const { return 0; }

 protected:
  ~Machine() = default;
};

// The background storage workers: the WAL writer and the checkpointer. Each runs its jobs
// sequentially.
class Workers {
 public:
  // Starts the workers on `store`, which must remain valid until detach_store(). Pending reports
  // for a previous store are dropped.
  virtual void attach_store(storage::Store& store) = 0;
  virtual void detach_store() = 0;

  // Queues a job for the WAL writer. The result is delivered to Node::on_log_written().
  [[nodiscard]] virtual Status write_log(storage::WriterJob job) = 0;
  // Queues a job for the checkpointer. The result is delivered to Node::on_checkpointer_report().
  [[nodiscard]] virtual Status submit_job(CheckpointerJob job) = 0;
  // Starts an additional worker, which must be destroyed before detach_store(). An error fails only
  // the export.
  [[nodiscard]] virtual Result<std::unique_ptr<ExportWorker>> start_export(
      const ExportJob& /*job*/) {
    return fail(ErrorCode::kUnavailable, "a node without threads cannot export its data");
  }
  // Returns the time of the dump file, if it exists and this node wrote it.
  [[nodiscard]] virtual std::optional<WallMillis> dump_time() const { return std::nullopt; }
  // Returns true if the dump file exists and this node did not write it.
  [[nodiscard]] virtual bool has_foreign_dump() const { return false; }
  // Creates --dump-link. An error is not fatal. Requires: no write will follow the dump.
  [[nodiscard]] virtual Status link_dump() { return {}; }

  // Called before `batches` are written. Interrupts the preallocation of a spare segment.
  virtual void before_log_write(const std::vector<raft::PersistBatch>& batches) = 0;
  // Returns false if the log's disk is known to be hung.
  [[nodiscard]] virtual bool is_log_responsive() const { return true; }
  // Called after the event loop has written and synced batches inline.
  virtual void on_inline_sync(std::span<const raft::PersistBatch> /*batches*/) {}

 protected:
  ~Workers() = default;
};

class Clients {
 public:
  // Returns the requests received since the last event loop iteration.
  [[nodiscard]] virtual replica::RequestBatch& batch() = 0;
  virtual void complete(replica::Completion&& completion) = 0;
  // See replica::Options for these six.
  [[nodiscard]] virtual std::optional<kv::QuotaSettings> quota_of(NodeId member) const = 0;
  [[nodiscard]] virtual bool is_bound(BytesView name) const = 0;
  [[nodiscard]] virtual bool wants_reply(std::uint64_t request, bool is_optional) const = 0;
  [[nodiscard]] virtual bool has_unread_replies(std::uint64_t connection) const = 0;
  [[nodiscard]] virtual replica::ClientWait client_wait(std::uint64_t connection) const = 0;
  [[nodiscard]] virtual bool has_tracking_clients() const = 0;

  // Notifies watchers that entries were applied.
  virtual void on_entries_applied() = 0;
  // Returns true if a client is blocked on a key. AppliedEvents::keys is filled only in that case.
  [[nodiscard]] virtual bool has_blocked_clients() const = 0;
  virtual void notify(const AppliedEvents& events) = 0;

  // Stops accepting connections, and stops reading commands from the next group of clients. Pending
  // replies are still sent. Returns false if no groups remain.
  [[nodiscard]] virtual bool stop_reading() = 0;
  // Returns the number of replies that clients are waiting for.
  [[nodiscard]] virtual std::size_t pending_replies() const = 0;
  // Drops all pending requests, and closes each connection once its output buffer is flushed.
  virtual void close_all() = 0;

 protected:
  ~Clients() = default;
};

class Network : public PeersHandler {
 public:
  // Queues a message. Returns false if the message was definitely not sent.
  [[nodiscard]] virtual bool send(NodeId to, replica::PeerMessage&& message) = 0;
  // Sends a message immediately if possible. Callbacks are deferred until the next flush().
  virtual void send_immediately(NodeId to, const replica::PeerMessage& message) = 0;
  // Writes the queued output to peers and clients.
  virtual void flush() = 0;
  // Called when the node has joined a cluster, which changes its handshake message (Hello). Redials
  // all peers and closes the inbound links of the `refused` peers. `replica` is valid until left().
  virtual void joined(const replica::Replica& replica, const std::vector<NodeId>& refused) = 0;
  virtual void left() = 0;
  // Performs periodic maintenance.
  virtual void maintain(Instant now) = 0;

 protected:
  ~Network() = default;
};

// Hooks for tracing, monitoring and simulation.
class Observer {
 public:
  virtual void on_trace(const std::vector<raft::Trace>& trace, const raft::Core& core) = 0;
  // Called with the recovered state before the replica is created.
  virtual void on_replica_start(const raft::Restored& /*restored*/) {}
  // Called after Replica::end_iteration(), before any of its output is sent.
  virtual void on_iteration(const replica::Replica& /*replica*/) {}
  // Called whenever long-running work reports progress. The simulator advances its clock here.
  virtual void on_progress() {}
  // Called periodically while long-running work makes progress. Must not call back into the node.
  virtual void on_busy() {}

 protected:
  ~Observer() = default;
};

// All referenced objects must outlive the node.
struct Ports {
  Machine& machine;
  Workers& workers;
  Clients& clients;
  Network& network;
  Peers& peers;
  EventLog& log;
  Observer& observer;
};

}  // namespace kvcluster::node
