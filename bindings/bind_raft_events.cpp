// Bindings for the inputs of the Raft core (raft/event.hpp).
#include "bindings.hpp"
#include "casters.hpp"
#include "raft/event.hpp"
#include "value_class.hpp"

namespace kvcluster::python {

using raft::Applied;
using raft::Compact;
using raft::PeerAlive;
using raft::PeerConnected;
using raft::PeerLost;
using raft::Persisted;
using raft::Propose;
using raft::ReadRequest;
using raft::Receive;
using raft::SnapshotChunk;
using raft::SnapshotStored;
using raft::SnapshotUnavailable;
using raft::Tick;
using raft::TransferLeadership;

namespace {

void register_requests(py::module_& module) {
  value_class(module, "ProposeItem", "An entry for the leader to append.",
              required("payload", &Propose::Item::payload, "Opaque bytes."),
              optional("kind", &Propose::Item::kind, "COMMAND by default."));
  value_class(module, "Propose", "Proposes a batch of entries. The result is Effects.proposed.",
              required("items", &Propose::items, "Entries to append, in order."));
  value_class(module, "ReadRequest",
              "Requests a linearizable read (6.4). The result is in Effects.reads.",
              required("id", &ReadRequest::id, "Request ID chosen by the caller."));
  value_class(module, "AnnounceCommit", "Sends the commit index to a follower without delay.",
              required("to", &raft::AnnounceCommit::to, "ID of the follower."));
  value_class(module, "TransferLeadership", "Starts a leadership transfer (3.10).",
              optional("to", &TransferLeadership::to, "Target, or 0 for the best follower."));
}

void register_disk(py::module_& module) {
  value_class(module, "Persisted", "All batches up to and including `sequence` are durable.",
              required("sequence", &Persisted::sequence, "PersistBatch.sequence."));
  value_class(module, "Applied", "The state machine has applied the log through `index`.",
              required("index", &Applied::index, "Must not exceed the commit index."));
  value_class(module, "Compact", "A durable checkpoint covers the log through `index`.",
              required("index", &Compact::index, "Must not exceed the applied index."));
}

void register_connections(py::module_& module) {
  value_class(module, "PeerConnected", "A connection to a peer was established.",
              required("peer", &PeerConnected::peer, "ID of the peer."),
              optional("priority", &PeerConnected::priority, "Leader priority of the peer."),
              optional("log_lost", &PeerConnected::log_lost,
                       "True if corruption truncated the peer's log, voiding its earlier acks."),
              optional("run_id", &PeerConnected::run_id, "Identifies the peer's current process."),
              optional("log_end", &PeerConnected::log_end,
                       "Last index of the peer's log when that process started."),
              optional("term", &PeerConnected::term, "Current term of the peer."));
  value_class(module, "PeerAlive", "A peer is alive, but a large message is delaying its traffic.",
              required("peer", &PeerAlive::peer, "ID of the peer."));
  value_class(module, "PeerBusy", "A peer is executing a long-running operation.",
              required("peer", &raft::PeerBusy::peer, "ID of the peer."),
              optional("elapsed_us", &raft::PeerBusy::elapsed, "Time since the operation began."));
  value_class(module, "Resumed", "This node was busy and processed no events.",
              required("stall_us", &raft::Resumed::stall, "Duration of the stall."));
  value_class(module, "PeerLost", "A peer closed its connection and has probably exited.",
              required("peer", &PeerLost::peer, "ID of the peer."));
}

void register_snapshots(py::module_& module) {
  value_class(module, "SnapshotChunk", "Response to Effects.snapshot_reads.",
              required("to", &SnapshotChunk::to, "ID of the receiving follower."),
              required("last", &SnapshotChunk::last, "Last entry in the snapshot."),
              required("configuration", &SnapshotChunk::configuration, "Membership at `last`."),
              optional("offset", &SnapshotChunk::offset, "Byte offset of the chunk."),
              optional("data", &SnapshotChunk::data, "Contents of the chunk."),
              optional("done", &SnapshotChunk::done, "True for the last chunk."));
  value_class(module, "SnapshotUnavailable", "A snapshot read failed. The core retries later.",
              required("to", &SnapshotUnavailable::to, "ID of the receiving follower."));
  value_class(
      module, "SnapshotStored", "Response to Effects.snapshot_store.",
      required("last", &SnapshotStored::last, "Last entry in the snapshot."),
      optional("next_offset", &SnapshotStored::next_offset, "Number of bytes stored so far."),
      optional("installed", &SnapshotStored::installed,
               "True if the snapshot is durable and the state machine is at `last`."),
      optional("refused", &SnapshotStored::refused, "True if the transfer must restart."));
}

}  // namespace

void register_raft_events(py::module_& module) {
  value_class<Tick>(module, "Tick",
                    "Advances time. Must be delivered by Effects.next_deadline_us.");
  value_class(module, "Receive", "A message arrived.",
              required("message", &Receive::message, "The message."));
  register_requests(module);
  register_disk(module);
  register_connections(module);
  register_snapshots(module);
}

}  // namespace kvcluster::python
