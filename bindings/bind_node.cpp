// Bindings for an in-process node (server/server.hpp) and its status.
#include <pybind11/native_enum.h>

#include "bindings.hpp"
#include "casters.hpp"
#include "frontend/node_view.hpp"
#include "owned_node.hpp"
#include "value_class.hpp"

namespace kvcluster::python {

using frontend::MemberStatus;
using frontend::NodeStatus;
using frontend::StorageStatus;
using node::Phase;
using settings::NodeOptions;

namespace {

void register_status_types(py::module_& module) {
  using replica::StateHashStatus;
  py::native_enum<Phase>(module, "Phase", "enum.Enum", "Lifecycle phase of a node.")
      .value("BOOTSTRAPPING", Phase::kBootstrapping)
      .value("SERVING", Phase::kServing)
      .value("REPAIRING", Phase::kRepairing)
      .value("FENCED", Phase::kFenced)
      .value("TRANSFERRING", Phase::kTransferring)
      .value("DRAINING", Phase::kDraining)
      .value("STOPPING", Phase::kStopping)
      .value("STOPPED", Phase::kStopped)
      .finalize();
  record_class(
      module, "MemberStatus", "Status of a cluster member, as seen by one node.",
      required("id", &MemberStatus::id, "Node ID."),
      required("role", &MemberStatus::role, "Voter or learner."),
      required("peer_address", &MemberStatus::peer_address, "Peer address, as host:port."),
      required("client_address", &MemberStatus::client_address,
               "Client address, as host:port. Empty if not yet known."),
      required("priority", &MemberStatus::priority, "Leader priority."),
      required("connected", &MemberStatus::connected, "True if connected in both directions."));
  record_class(
      module, "StateHashStatus", "Results of comparing checksums with the other members.",
      required("verified", &StateHashStatus::verified,
               "Highest index at which a majority had the same checksums."),
      required("comparisons", &StateHashStatus::comparisons, "Number of comparisons."),
      required("mismatches", &StateHashStatus::mismatches, "Number of mismatches."),
      required("diverged", &StateHashStatus::diverged,
               "True if this node's state differs from the majority's and needs repair."),
      required("history_diverged", &StateHashStatus::history_diverged,
               "True if this node applied different entries than the majority. It exits."));
}

void register_storage_status(py::module_& module) {
  using replica::ColdReads;
  record_class(
      module, "ColdReads", "Reads of data that was not in memory, since startup.",
      required("waits", &ColdReads::waits, "Requests and log entries that waited for the disk."),
      required("wait_time_us", &ColdReads::wait_time, "Total time that they waited."),
      required("page_faults", &ColdReads::page_faults, "Disk reads that stopped the event loop."));
  record_class(
      module, "StorageStatus", "Disk usage of a node, and storage counters since startup.",
      required("wal_bytes", &StorageStatus::wal_bytes, "Size of the log on disk."),
      required("logged_bytes", &StorageStatus::logged_bytes, "Bytes appended to the log."),
      required("memtable_bytes", &StorageStatus::memtable_bytes, "Bytes not yet checkpointed."),
      required("log_memory_bytes", &StorageStatus::log_memory_bytes, "Size of the in-memory log."),
      required("dirty_page_bytes", &StorageStatus::dirty_page_bytes,
               "Estimated size of the next checkpoint."),
      required("write_stalls", &StorageStatus::write_stalls, "Checkpoints that stalled writes."),
      required("cold_reads", &StorageStatus::cold_reads, "Reads of data that was not in memory."),
      required("checkpoint_index", &StorageStatus::checkpoint_index,
               "Index of the last checkpoint."),
      required("checkpoints", &StorageStatus::checkpoints, "Completed checkpoints."),
      required("snapshots_sent", &StorageStatus::snapshots_sent, "Snapshots sent to followers."),
      required("snapshots_installed", &StorageStatus::snapshots_installed, "Snapshots installed."),
      required("scrubs", &StorageStatus::scrubs, "Completed scrub passes."),
      required("scrubbed_bytes", &StorageStatus::scrubbed_bytes, "Bytes verified by the scrub."),
      required("syncs", &StorageStatus::syncs, "Number of log syncs."),
      required("sync_time_us", &StorageStatus::sync_time, "Total duration of log syncs."),
      required("inline_batches", &StorageStatus::inline_batches,
               "Batches written by the event loop."),
      required("queued_batches", &StorageStatus::queued_batches,
               "Batches written by the WAL thread."),
      required("free_disk_bytes", &StorageStatus::free_disk_bytes, "Free file system space."),
      required("required_disk_bytes", &StorageStatus::required_disk_bytes,
               "Free disk space below which the quota is exceeded."),
      required("data_bytes", &StorageStatus::data_bytes,
               "Size of all records, to which the quota applies."),
      required("max_data_bytes", &StorageStatus::max_data_bytes,
               "The quota in effect; 0 means unlimited."),
      required("quota_exceeded", &StorageStatus::quota_exceeded,
               "The disk is full or the data has reached max-data-bytes."));
}

void register_node_status(py::module_& module) {
  register_status_types(module);
  register_storage_status(module);
  record_class(
      module, "NodeStatus", "Consistent status of a node, taken between event loop iterations.",
      required("id", &NodeStatus::id, "Node ID."),
      required("cluster_id", &NodeStatus::cluster_id, "16 bytes, all zero before bootstrap."),
      required("phase", &NodeStatus::phase, "Lifecycle phase."),
      required("uptime_us", &NodeStatus::uptime, "Time since startup."),
      required("members", &NodeStatus::members, "All members including this node, sorted by ID."),
      required("core", &NodeStatus::core, "Status of the Raft core."),
      required("hashes", &NodeStatus::hashes, "State and history checksums."),
      required("hash_status", &NodeStatus::hash_status, "Results of checksum comparisons."),
      required("cluster_time_ms", &NodeStatus::cluster_time,
               "Latest timestamp in the log, since the Unix epoch."),
      required("sessions", &NodeStatus::sessions, "Number of client sessions."),
      required("pending_requests", &NodeStatus::pending_requests,
               "Requests waiting to be applied."),
      required("storage", &NodeStatus::storage, "Storage status."),
      required("tls_days_left", &NodeStatus::tls_days_left,
               "Days until the client-facing certificate expires, or None without TLS."),
      required("tls_expires_soon", &NodeStatus::tls_expires_soon,
               "The certificate should be replaced."),
      required("tls_failures", &NodeStatus::tls_failures, "Failed client TLS handshakes."));
}

}  // namespace

void register_node(py::module_& module) {
  register_node_status(module);
  using ReleaseGil = py::call_guard<py::gil_scoped_release>;
  py::class_<OwnedNode>(
      module, "Node",
      "An in-process node with three background threads. Blocking calls release the GIL. Methods "
      "raise RuntimeError in a forked child and Unavailable after the node has stopped.")
      .def(py::init<NodeOptions>(), py::arg("options"), ReleaseGil(),
           "Recovers the data directory and starts the node. Raises ValueError, StorageError, "
           "Corruption, or Unavailable if the directory or a port is in use.")
      .def(
          "stop", [](const OwnedNode& self) { self.node().stop(); }, ReleaseGil(),
          "Transfers leadership (waiting up to 1 s), drains pending requests and stops.")
      .def(
          "stop_now", [](const OwnedNode& self) { self.node().stop_now(); }, ReleaseGil(),
          "Stops immediately. Acknowledged writes are durable.")
      .def(
          "wait_for",
          [](const OwnedNode& self, std::int64_t timeout_ms) {
            return self.node().wait_for(std::chrono::milliseconds(timeout_ms));
          },
          py::arg("timeout_ms"), ReleaseGil(),
          "Waits for the node to stop. Returns false on timeout.")
      .def(
          "transfer_leadership",
          [](const OwnedNode& self, NodeId to) { self.node().transfer_leadership(to); },
          py::arg("to"), ReleaseGil(),
          "Transfers leadership to `to`, or to the best follower if 0. No-op unless leader.")
      .def("status", &OwnedNode::status, ReleaseGil(), "Returns a consistent status report.")
      .def("why", &OwnedNode::why, ReleaseGil(),
           "Explains why there is no leader or why writes are blocked.")
      .def_property_readonly("failed", py::cpp_function(&OwnedNode::failed, ReleaseGil()),
                             "The fatal error that stopped the node, or None.")
      .def_property_readonly(
          "running",
          py::cpp_function([](const OwnedNode& self) { return self.node().running(); },
                           ReleaseGil()),
          "True until the node stops.")
      .def_property_readonly(
          "client_port", [](const OwnedNode& self) { return self.node().client_port(); },
          "Port for client connections.")
      .def_property_readonly(
          "peer_port", [](const OwnedNode& self) { return self.node().peer_port(); },
          "Port for peer connections.")
      .def_property_readonly(
          "http_port", [](const OwnedNode& self) { return self.node().http_port(); },
          "Port for metrics and health checks, or 0 if disabled.");
}

}  // namespace kvcluster::python
