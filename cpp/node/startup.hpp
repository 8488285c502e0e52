// The startup steps that turn a data directory into the initial state of a replica. Node calls them
// in order.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "kv/machine/state_machine.hpp"
#include "node/options.hpp"
#include "node/ports.hpp"
#include "storage/store.hpp"

namespace kvcluster::node {

// Logs what was recovered from the data directory.
void log_store_opened(const storage::OpenedStore& opened, const storage::StoreOptions& options,
                      EventLog& log);

// Tells the operator of a corrupt single node how to get its data back. `dump_time` is set if the
// node's dump file exists.
[[nodiscard]] std::string recovery_advice(const Options& options,
                                          std::optional<WallMillis> dump_time);

// Restores `state` from the checkpoint's `meta`. Verifying all records against the state checksum
// is slow and normally left to the background scrub. It is done here only if the LMDB pages of the
// checkpoint file could not be checked, and for a restored backup, which no peer can repair.
// Errors: kCorruption, kVersionMismatch.
[[nodiscard]] Status restore_state(kv::StateMachine& state, BytesView meta, storage::Store& store,
                                   const Ports& ports);

// Whether the entry is neither a client's write nor a configuration with a second member.
[[nodiscard]] bool leaves_single_node_unused(const raft::Entry& entry);
// Whether the log shows a cluster that never had a second member, and never took a write.
[[nodiscard]] bool is_unused_single_node(const raft::Restored& restored);

// Decodes the genesis (the cluster's first log entry) and records its cluster ID in the store.
// Returns nullopt if `payload` is empty, which means that the genesis was lost with a corrupt log.
[[nodiscard]] Result<std::optional<replica::Genesis>> adopt_genesis(BytesView payload,
                                                                    storage::Store& store);

// Logs that a repair is in progress. Errors: kCorruption if the cluster id is lost too.
[[nodiscard]] Status announce_repair(const storage::RepairMarker& marker,
                                     const storage::Store& store, EventLog& log);

// Errors: kWrongIdentity if --peers does not match the members stored in the data directory.
// Requires: `local` has a replica.
[[nodiscard]] Status check_configured_members(const storage::StoreOptions& options,
                                              const LocalMember& local,
                                              const std::optional<storage::RepairMarker>& marker);

// Returns a batch that contains the first log entry of a new cluster.
[[nodiscard]] raft::PersistBatch first_batch(const replica::Genesis& genesis);
// Writes and syncs the genesis entry. This must happen before the node votes or acknowledges
// anything.
[[nodiscard]] Result<raft::Restored> write_genesis(const replica::Genesis& genesis,
                                                   storage::Store& store, EventLog& log);

// Makes a restored backup the starting point of the cluster that is about to form. `backup` is the
// state machine metadata of the restored checkpoint.
[[nodiscard]] Status offer_backup(BytesView backup, storage::Store& store, const Ports& ports);
// Stores the genesis in a checkpoint on top of the backup, so a crash leaves either the backup or
// the new cluster. Also stores the eviction limits that the backup has recorded, where the node's
// `own` values would evict more. The caller then reopens the store.
[[nodiscard]] Status write_genesis_after_backup(const replica::Genesis& genesis, BytesView backup,
                                                const kv::QuotaSettings& own, storage::Store& store,
                                                const Ports& ports);

}  // namespace kvcluster::node
