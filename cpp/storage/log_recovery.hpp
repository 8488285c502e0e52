// Startup recovery: reconciles the log with the checkpointed state and decides whether the node
// needs repair from its peers. A corrupt log, a corrupt state and a state that has diverged from
// the majority are all handled the same way.
//
// - If both are intact, the log is replayed from the applied index.
// - If either is corrupt, or the REPAIR file exists, both are discarded and refetched from the
//   peers. The term, the vote and the repair floor (repair_marker.hpp) are preserved.
// - A cluster's only voter repairs itself if that loses nothing. It rewrites a corrupt log
//   (wal/damaged_log.hpp), or rebuilds a corrupt checkpoint from a log that begins at entry 1.
// - If the REFETCHING file exists as well, an interrupted repair resumes with the current log and
//   repair floor.
// - If the term and vote or the end of the log are lost, or no peer can repair the node, startup
//   fails and the files are left unchanged.
//
// Shared by Store and the simulator. All I/O goes through Disk. Not thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "raft/configuration.hpp"
#include "raft/core.hpp"
#include "raft/log_entry.hpp"
#include "storage/directory/repair_marker.hpp"
#include "storage/disk.hpp"
#include "storage/wal/wal.hpp"

namespace kvcluster::storage {

// Inputs to recovery other than the log.
struct CheckpointState {
  raft::EntryId applied;  // last applied entry, or (0, 0) if none
  // True if the state was installed from a snapshot. A crash may have prevented the log reset that
  // follows an install.
  bool installed = false;
  raft::Configuration configuration;
  Bytes genesis;
  // Describes the corruption, including file and offset, or is empty if the state is intact. If
  // set, the fields above are unset or at best a bound.
  std::string corruption;
  // The members given on the command line. Used only if no stored membership survives.
  raft::Configuration configured_members;
  // Extracts the members from the payload of the genesis entry, which created the cluster. If null,
  // check_has_peers() is skipped.
  std::function<raft::Configuration(BytesView genesis)> members_of;
};

struct LogRecovery {
  std::unique_ptr<Wal> wal;
  // The initial state of the Raft core. If a repair from the peers begins, only the hard state, the
  // configuration and the repair floor are set. Otherwise the applied index and the configuration
  // come from the checkpoint.
  raft::Restored restored;
  // Set if the node is under repair. It must not serve requests until it has caught up, and then
  // calls remove_repair_marker().
  std::optional<RepairMarker> marker;
  // If true, the caller must discard the checkpoint. Whenever `marker` is set, it must then call
  // begin_refetch().
  bool discarded = false;
  std::string corruption;        // corruption found during this recovery, if any
  std::uint64_t torn_bytes = 0;  // size of the truncated, unacknowledged tail
};

// Checks that a peer exists to repair this node. Call it before discarding the log and the state.
// `members_known` is false if `members` comes from the command line rather than from the cluster.
// Errors: kCorruption, prefixed with `corruption`, if this node is the only member.
[[nodiscard]] Status check_has_peers(const raft::Configuration& members, NodeId self,
                                     bool members_known, const std::string& corruption);

// Opens and recovers the log. The outcome is durable on return. After a crash at any point, the
// next call reaches the same decision.
// Errors: kCorruption, with file and offset, if the node cannot safely rejoin; see also
// Wal::open().
[[nodiscard]] Result<LogRecovery> recover_log(Disk& disk, const WalOptions& options,
                                              const WalIdentity& identity,
                                              const CheckpointState& state);

}  // namespace kvcluster::storage
