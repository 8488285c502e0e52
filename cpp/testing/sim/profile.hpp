// The parameters of a simulation: sizes, latencies and enabled fault kinds. All are randomized per
// seed, because one kind of fault can mask bugs that only appear without it (swarm testing; Groce
// et al., ISSTA 2012).
#pragma once

#include <array>
#include <cstdint>
#include <string>

#include "base/random.hpp"
#include "base/time.hpp"
#include "replica/replica.hpp"
#include "settings/node_options.hpp"
#include "storage/wal/wal.hpp"
#include "testing/sim/fault.hpp"

namespace kvcluster::sim {

// Independent random streams derived from one seed. Changing how one is used does not affect the
// others.
enum class Stream : std::uint64_t { kProfile = 1, kFaults, kNetwork, kDisks, kClients, kNodes };
[[nodiscard]] Random random_stream(std::uint64_t seed, Stream kind, std::uint64_t number = 0);

// Returns a duration between zero and `max`.
[[nodiscard]] inline Duration random_duration(Random& random, Duration max) {
  return Duration(
      static_cast<Duration::rep>(random.below(static_cast<std::uint64_t>(max.count()) + 1)));
}

// Disk contents of the initial members at the start of a run.
enum class InitialState : std::uint8_t {
  kFormed,    // an existing cluster
  kEmpty,     // empty disks, so the nodes bootstrap a cluster
  kRestored,  // empty disks, except for one with a backup of another cluster
};

// The only database from which keys are evicted.
inline constexpr int kCacheDatabase = 9;

struct Profile {
  [[nodiscard]] bool has_resp_clients() const {
    return pipelines > 0 || locks || expiry || transactions || queues || listeners || revocations ||
           eviction || outages || proxy;
  }

  std::uint8_t nodes = 3;            // includes spare nodes
  std::uint8_t initial_members = 3;  // the remaining nodes may join later
  InitialState initial_state = InitialState::kFormed;
  bool restarts_nodes = true;  // a supervisor restarts a process that exits
  replica::Options replica;    // raft.self and raft.priority are overridden per node
  std::array<std::uint32_t, 8> priorities{};
  std::array<bool, 8> short_leader_wait{};  // these use a fraction of replica.election_wait
  std::uint8_t primary = 0;                 // the node that campaigns first, or 0
  storage::WalOptions wal;

  // Limits for batches that the event loop writes inline (see storage/wal/persist_order.hpp).
  std::size_t inline_entries = 64;
  std::size_t inline_bytes = 16U << 10U;

  // Checkpoints and snapshots
  std::uint64_t checkpoint_bytes = 64 << 10;  // log growth that triggers a checkpoint
  std::size_t chunk_bytes = 1024;
  Duration checkpoint_time{};
  Duration scrub_interval{};
  std::uint64_t scrub_step_bytes = 1000;
  // Idle time after which the log preallocates a spare segment.
  Duration log_idle = std::chrono::milliseconds(5);
  std::uint64_t checkpoint_limit_bytes = UINT64_MAX;  // log growth at which apply waits
  std::size_t watch_buffer_bytes = 4096;
  std::uint64_t min_free_disk_bytes = 0;
  std::uint64_t short_compaction_bytes = 1U << 26U;
  std::uint64_t min_compaction_bytes = 0;   // threshold for compacting the checkpoint file
  std::uint32_t bad_snapshot_permille = 0;  // rate of chunks corrupted in transit
  std::uint32_t chunk_error_permille = 0;   // rate of transient snapshot read errors

  // Network. Frame latency is uniform between latency_min and latency_max.
  Duration latency_min{};
  Duration latency_max{};
  std::uint32_t loss_permille = 0;       // baseline loss without any fault
  std::uint32_t duplicate_permille = 0;  // applies to Raft messages only
  std::uint32_t reorder_permille = 0;
  std::uint32_t full_queue_permille = 0;  // rate at which forwarding finds the send queue full
  bool serialize_frames = false;          // encode and decode every frame

  // Disk
  Duration sync_min{};
  Duration sync_max{};
  std::uint64_t cold_interval = 0;  // mean number of lookups per cold record; 0 means none
  // After a disk error, restart the machine, not just the process.
  bool reboots_after_failure = false;
  bool inline_sync = false;  // the event loop writes small batches itself

  Duration replace_lost_disk_after{};
  // Clocks
  std::array<std::int32_t, 8> drift_ppm{};  // drift of each node's monotonic clock
  std::int32_t max_drift_ppm = 0;           // bounds the magnitude of drift_ppm
  Duration progress_time{};                 // time consumed per progress report of a request

  // Clients. Each percentage applies to the requests not selected by the preceding ones.
  std::uint8_t clients = 4;
  Duration think_time{};  // mean interval between a client's requests
  std::uint8_t keys = 3;
  std::size_t value_bytes = 0;          // maximum value padding (most values have none)
  std::uint32_t stream_percent = 0;     // stream commands
  std::uint32_t typed_percent = 0;      // collection commands (typed_calls.hpp)
  std::uint8_t typed_database = 0;      // database for the collection commands
  std::uint32_t evaluated_percent = 0;  // calls from evaluated_calls.hpp

  // Clients that speak RESP (resp/workloads.hpp)
  settings::FollowerMode follower_mode = settings::FollowerMode::kProxy;
  settings::ClientLimits client_limits;
  std::string event_classes;  // the setting notify-keyspace-events
  bool locks = false;
  bool expiry = false;
  bool transactions = false;
  bool queues = false;
  bool redelivery = true;  // the setting redeliver-pops
  bool listeners = false;
  bool revocations = false;
  bool eviction = false;
  bool outages = false;  // impatient clients, probes and workers, and additional outages for them
  bool proxy = false;    // clients behind a proxy (proxy/)
  std::size_t saved_reply_bytes = 16U << 20U;
  std::size_t old_version_bytes = 32U << 20U;
  std::size_t message_history_bytes = 16U << 20U;
  std::uint32_t proxy_link_fault_permille = 0;  // of its reads and writes
  std::size_t proxy_held_bytes = 64U << 20U;
  bool cache_reads = false;           // with `eviction`, checks which keys are evicted first
  std::uint8_t pipelines = 0;         // number of pipelining connections
  std::uint64_t pipeline_depth = 2;   // maximum commands per batch
  bool write_only_pipelines = false;  // no read interrupts the writes that a follower forwards
  Duration pipeline_pause{};          // mean interval between batches

  // Faults. A weight of 0 disables that kind. All intervals are means.
  std::array<std::uint32_t, kFaultKinds> weights{};
  Duration fault_interval{};
  Duration clone_interval{};    // zero disables clones
  Duration stall_interval{};    // zero disables faults that affect most nodes at once
  Duration member_interval{};   // zero disables membership changes
  Duration upgrade_interval{};  // zero disables upgrades
  // All nodes start on the release of this level. An upgrade installs the next release.
  FeatureLevel initial_level = kSupportedLevels.newest;
};

[[nodiscard]] Profile generate_profile(std::uint64_t seed);
// A fast network and SSDs, for nodes that take everything else from their settings.
[[nodiscard]] Profile production_profile();

// Returns a one-line description.
[[nodiscard]] std::string describe(const Profile& profile);

}  // namespace kvcluster::sim
