// Repairs a node from its peers. A node whose log or state is corrupt, or whose state differs from
// the majority's, discards both and catches up like a new member. It keeps its term and vote.
//
// A durable *repair marker* records the last entry that the node may have acknowledged. Until its
// log reaches that entry again, the node does not campaign, and votes only for candidates whose
// logs reach it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.hpp"
#include "node/event_log.hpp"
#include "node/peers/peer_table.hpp"
#include "replica/replica.hpp"
#include "storage/directory/repair_marker.hpp"

namespace kvcluster::node {

class Repair {
 public:
  // `peers` and `log` outlive this object.
  Repair(NodeId self, const PeerTable& peers, EventLog& log)
      : self_(self), peers_(peers), log_(log) {}

  // Logs the fault and requests a repair, unless one is already requested.
  void on_corruption(const std::string& cause);
  // Logs the divergence and requests a repair. Requires: !requested().
  // Errors: kCorruption if the node applied different entries than the majority. It may hold the
  // only copy of acknowledged writes, so nothing is discarded.
  [[nodiscard]] Status on_diverged(const replica::Replica& replica);
  // Requests a repair for a member that starts with a new data directory and must catch up in the
  // same way. Returns the repair marker to pass to begin().
  [[nodiscard]] storage::RepairMarker on_new_directory(const replica::GenesisOffer& offer);

  [[nodiscard]] bool requested() const { return cause_.has_value(); }
  // Whether the store must be reopened once the log is idle, to begin or complete a repair.
  [[nodiscard]] bool needs_reopen() const { return requested() || reopen_; }
  // Fills in the rest of `marker`. The caller must persist the result before it reopens the store.
  // Requires: requested(). Errors: kCorruption if the node has no peers, or repairs keep recurring.
  [[nodiscard]] Result<storage::RepairMarker> begin(storage::RepairMarker marker);
  // Called with the store's repair marker, if any, each time the store is opened.
  void on_store_opened(std::optional<storage::RepairMarker> marker);
  // Set while a repair is in progress.
  [[nodiscard]] const std::optional<storage::RepairMarker>& marker() const { return marker_; }

  enum class Step : std::uint8_t {
    kNone,
    kNeedsCheckpoint,  // the new state is complete, but not durable
    kComplete,         // the caller removes the marker from the store and calls finish()
  };
  // Checks the progress of the repair. Call it periodically. `checkpoint` is the index of the
  // durable checkpoint, or 0.
  [[nodiscard]] Step poll(const replica::Replica& replica, Index checkpoint);
  void finish(Index applied);
  // Describes the state of the repair for an operator. Requires: marker() is set.
  [[nodiscard]] std::string explain(const replica::Replica& replica) const;

 private:
  // Whether every other member has lost its log too.
  [[nodiscard]] bool is_impossible(const replica::Replica& replica) const;

  NodeId self_;
  const PeerTable& peers_;
  EventLog& log_;
  std::optional<storage::RepairMarker> marker_;
  std::optional<std::string> cause_;
  bool reopen_ = false;
  bool logged_impossible_ = false;
  int attempts_ = 0;  // since the process started
};

// Whether the repair is the initial sync of a new data directory, and not the result of a fault.
[[nodiscard]] bool is_initial_sync(const storage::RepairMarker& marker);

// Builds the argument of Repair::begin() from a running replica.
[[nodiscard]] storage::RepairMarker repair_marker_for(const replica::Replica& replica);

}  // namespace kvcluster::node
