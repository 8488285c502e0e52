#include "testing/sim/profile.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>

namespace kvcluster::sim {
namespace {

using std::chrono::milliseconds;

template <typename T, std::size_t N>
T pick(Random& random, const T (&choices)[N]) {
  return choices[random.below(N)];
}

Duration micros_between(Random& random, std::uint64_t low, std::uint64_t high) {
  return Duration(static_cast<Duration::rep>(random.between(low, high)));
}

void randomize_consensus(Random& random, Profile& profile) {
  raft::Config& raft = profile.replica.raft;
  // Timeouts must be well above the network latency (dissertation, 3.9).
  const std::uint64_t min_timeout_ms = random.between(150, 400);
  raft.election_timeout_min = milliseconds(min_timeout_ms);
  raft.election_timeout_max = milliseconds(min_timeout_ms * random.between(15, 30) / 10);
  raft.heartbeat_interval = milliseconds(min_timeout_ms / random.between(3, 4));
  raft.disk_stall_timeout = milliseconds(random.between(500, 3000));
  raft.priority_transfer_delay = milliseconds(random.between(300, 2000));
  raft.max_append_bytes = pick<std::size_t>(random, {1, 200, 1000, 10'000, 1U << 20U});
  raft.max_inflight_bytes = raft.max_append_bytes * random.between(1, 16);
  raft.max_inflight_messages = static_cast<std::size_t>(random.between(1, 64));
  raft.max_committed_per_step = pick<std::size_t>(random, {1, 3, 20, 4096});
  raft.retained_log_bytes = pick<std::size_t>(random, {0, 500, 5000, 100'000});
  profile.replica.forward_to_leader = random.chance(4, 5);
  profile.replica.election_wait = 2 * raft.election_timeout_max;
  profile.replica.request_timeout = milliseconds(random.between(500, 4000));
  profile.replica.leader_wait =
      std::max(profile.replica.election_wait, profile.replica.request_timeout);
}

void randomize_storage(Random& random, Profile& profile) {
  storage::WalOptions& wal = profile.wal;
  wal.segment_bytes = pick<std::uint64_t>(random, {4096, 8192, 32'768, 131'072});
  wal.grow_bytes = pick<std::uint64_t>(random, {512, 4096, 32'768});
  wal.spare_segments = static_cast<std::size_t>(random.below(3));
  profile.checkpoint_bytes = pick<std::uint64_t>(random, {2000, 10'000, 60'000, 1U << 30U});
  profile.chunk_bytes = pick<std::size_t>(random, {100, 700, 5000, 1U << 20U});
  profile.checkpoint_time = micros_between(random, 1000, 300'000);
  if (random.chance(1, 4)) profile.bad_snapshot_permille = 250;
  if (random.chance(1, 4)) profile.chunk_error_permille = 50;
  profile.sync_min = micros_between(random, 50, 300);
  profile.sync_max =
      profile.sync_min + micros_between(random, 50, random.chance(1, 4) ? 30'000 : 2000);
  profile.inline_sync = random.chance(1, 2);
  profile.reboots_after_failure = random.chance(1, 2);
}

void randomize_maintenance(Random random, Profile& profile) {
  profile.min_free_disk_bytes = pick<std::uint64_t>(random, {0, 3000, 20'000, 140'000});
  profile.min_compaction_bytes = pick<std::uint64_t>(random, {1000, 20'000, 1U << 20U});
  profile.scrub_interval = milliseconds(pick<std::uint64_t>(random, {1, 3000, 3'600'000}));
  profile.scrub_step_bytes = pick<std::uint64_t>(random, {300, 3000, 1U << 20U});
  profile.short_compaction_bytes = pick<std::uint64_t>(random, {2000, 20'000, 1U << 26U});
}

void randomize_network(Random& random, Profile& profile) {
  profile.latency_min = micros_between(random, 20, 500);
  profile.latency_max =
      profile.latency_min + micros_between(random, 20, random.chance(1, 4) ? 20'000 : 1000);
  if (random.chance(1, 3)) profile.loss_permille = static_cast<std::uint32_t>(random.below(100));
  if (random.chance(1, 3))
    profile.duplicate_permille = static_cast<std::uint32_t>(random.below(60));
  if (random.chance(1, 3)) profile.reorder_permille = static_cast<std::uint32_t>(random.below(200));
  if (random.chance(1, 4)) profile.full_queue_permille = 20;
  profile.serialize_frames = random.chance(1, 4);
}

// Disables a random subset of the fault kinds, so that the others occur more often.
void randomize_fault_weights(Random& random, Profile& profile) {
  constexpr std::array<std::uint32_t, 33> kWeights = {8, 6, 6, 3, 3, 3, 2, 3,     // network
                                                      8, 4, 6, 6, 5, 4, 4, 1,     // processes
                                                      3, 3, 2, 2, 2, 2, 2, 1, 2,  // disk
                                                      2, 2, 5, 4, 3, 5};          // others
  // The fault kinds that kWeights omits are scheduled at their own intervals.
  for (std::size_t kind = 0; kind < kWeights.size(); ++kind) {
    if (random.chance(3, 5)) profile.weights[kind] = kWeights[kind];
  }
  // In some runs, most leaders crash soon after their election.
  if (random.chance(1, 8))
    profile.weights[static_cast<std::size_t>(FaultKind::kCrashNewLeaders)] = 40;
  // Ranges from overlapping faults to intervals long enough for a full recovery.
  profile.fault_interval = milliseconds(pick<std::uint64_t>(random, {300, 800, 2000, 5000}));
}

void randomize_clones(Random random, Profile& profile) {
  if (profile.nodes < 3 || !random.chance(1, 4)) return;
  profile.clone_interval = milliseconds(pick<std::uint64_t>(random, {4000, 15'000, 40'000}));
}

void randomize_stalls(Random random, Profile& profile) {
  if (profile.nodes >= 3 && random.chance(1, 4)) profile.stall_interval = milliseconds(10'000);
}

void randomize_members(Random random, Profile& profile) {
  profile.initial_members = profile.nodes;
  if (!random.chance(1, 4)) return;
  profile.nodes =
      static_cast<std::uint8_t>(profile.nodes + (profile.nodes < 5 ? random.between(1, 2) : 1));
  profile.member_interval = milliseconds(pick<std::uint64_t>(random, {1500, 5000, 15'000}));
  profile.replica.raft.promote_after = milliseconds(random.between(20, 1500));
}

void randomize_upgrades(Random random, Profile& profile) {
  if (!random.chance(1, 4)) return;
  profile.upgrade_interval = milliseconds(pick<std::uint64_t>(random, {1500, 5000}));
  profile.initial_level =
      static_cast<FeatureLevel>(random.between(kFirstLevel, kSupportedLevels.newest - 1));
}

void randomize_types(Random random, Profile& profile) {
  if (!random.chance(1, 3)) return;
  profile.typed_percent = static_cast<std::uint32_t>(random.between(20, 70));
  profile.typed_database = pick<std::uint8_t>(random, {0, 0, 3, 15});
  // Collections are large values. See randomize_limits().
  profile.chunk_bytes = std::max<std::size_t>(profile.chunk_bytes, 2000);
}

// The limits are low, so that a runaway script costs little real time.
void randomize_evaluation(Random random, Profile& profile) {
  if (!random.chance(2, 5)) return;
  profile.evaluated_percent = static_cast<std::uint32_t>(random.between(10, 60));
  profile.progress_time = Duration(pick<Duration::rep>(random, {25, 200, 1500}));
  kv::Limits& limits = profile.replica.limits;
  limits.max_execution_time = 40 * profile.progress_time;
  limits.max_memory_bytes = 512U << 10U;
  limits.max_request_bytes = 64U << 10U;
}

void randomize_resp_clients(Random random, Profile& profile) {
  if (!profile.replica.forward_to_leader) {
    profile.follower_mode = settings::FollowerMode::kReject;
    (void)random.below(2);  // Recorded seeds depend on the position of the following draws.
  }
  if (random.chance(1, 6)) profile.client_limits.max_pipeline_depth = 3;
  if (random.chance(1, 6)) profile.client_limits.max_output_buffer = 200;
  for (bool* const workload : {&profile.locks, &profile.transactions, &profile.queues,
                               &profile.listeners, &profile.revocations}) {
    *workload = random.chance(1, 5);
  }
  profile.redelivery = random.chance(2, 3);
  profile.expiry = random.chance(1, 4);
}

// The quota must exceed the data of the other workloads, so their values are kept small.
void randomize_eviction(Random random, Profile& profile) {
  if (profile.value_bytes > 0 || profile.typed_percent > 0 || !random.chance(1, 3)) return;
  profile.eviction = true;
  profile.cache_reads = random.chance(1, 3);
  profile.replica.max_data_bytes = 128U << 10U;
  profile.replica.eviction = {"volatile-lru", std::to_string(kCacheDatabase)};
  if (profile.cache_reads && random.chance(1, 2)) profile.replica.eviction.policy = "volatile-lfu";
  profile.chunk_bytes = std::max<std::size_t>(profile.chunk_bytes, 8U << 10U);
}

// A clone answers the leader in place of its original, which hides the original's absence.
void randomize_outages(Random random, Profile& profile) {
  if (profile.initial_members < 3 || profile.clone_interval != Duration{}) return;
  profile.outages = random.chance(1, 3);
  // With short waits, a node closes its clients before a long absence has ended.
  if (!profile.outages || !random.chance(1, 2)) return;
  profile.replica.leader_wait = milliseconds(random.between(4000, 10'000));
  if (random.chance(2, 3)) profile.replica.request_timeout = profile.replica.leader_wait;
}

// The data of its clients would exceed the quota of a run with evictions.
void randomize_proxy(Random random, Profile& profile) {
  profile.proxy = !profile.eviction && random.chance(1, 4);
  if (profile.proxy) profile.event_classes = "$xK";
  if (random.chance(1, 5)) profile.saved_reply_bytes = 1300;  // about two replies
  if (random.chance(1, 8)) profile.proxy_held_bytes = 400;
  profile.proxy_link_fault_permille = pick<std::uint32_t>(random, {0, 2, 8});
  if (random.chance(1, 4)) profile.old_version_bytes = pick<std::size_t>(random, {0, 4000});
  if (random.chance(1, 6)) profile.message_history_bytes = 500;  // about three messages
}

void randomize_initial_state(Random random, Profile& profile) {
  if (!random.chance(1, 6)) return;
  profile.initial_state = random.chance(1, 2) ? InitialState::kEmpty : InitialState::kRestored;
}

// Makes a leader with a full log time out commands that the forwarding follower still waits for.
void randomize_leader_wait(Random random, Profile& profile) {
  if (!random.chance(1, 8)) return;
  profile.replica.raft.max_uncommitted_bytes = 100;
  for (bool& is_short : profile.short_leader_wait) is_short = random.chance(1, 2);
  profile.write_only_pipelines = random.chance(2, 3);
}

// A small memory budget: entries are read back from the WAL, and writes wait for checkpoints.
void randomize_memory(Random random, Profile& profile) {
  if (!random.chance(1, 3)) return;
  profile.replica.log_cache.max_bytes = pick<std::size_t>(random, {0, 4000});
  profile.replica.raft.max_unapplied_bytes = pick<std::size_t>(random, {2000, 50'000});
  profile.wal.retained_bytes = profile.replica.raft.retained_log_bytes;
  if (profile.expiry) {  // frequent stalls, so that keys expire during some of them
    profile.checkpoint_bytes = 600;
    profile.checkpoint_time = milliseconds(600);
  }
  profile.checkpoint_limit_bytes = 3 * profile.checkpoint_bytes;
}

// The default queue and batch limits are too large to reach in a simulation, so often lower them.
void randomize_limits(Random& random, Profile& profile) {
  profile.value_bytes = pick<std::size_t>(random, {0, 0, 0, 200, 2000, 10'000});
  // Scale the chunk size so that large values do not slow down a follower's catch-up.
  profile.chunk_bytes = std::max(profile.chunk_bytes, profile.value_bytes / 2);
  profile.replica.raft.max_uncommitted_bytes =
      pick<std::size_t>(random, {1000, 20'000, 64U << 20U, 64U << 20U});
  profile.replica.raft.max_pending_reads = pick<std::size_t>(random, {1, 5, 65'536, 65'536});
  profile.replica.max_pending_requests = pick<std::size_t>(random, {2, 10, 200'000, 200'000});
  profile.replica.max_iteration_bytes =
      pick<std::size_t>(random, {100, 1000, 32U << 20U, 32U << 20U});
  profile.wal.write_buffer_bytes = pick<std::size_t>(random, {1, 500, 4U << 20U, 4U << 20U});
  profile.inline_entries = pick<std::size_t>(random, {1, 4, 64});
  profile.inline_bytes = pick<std::size_t>(random, {200, 16U << 10U});
}

}  // namespace

Random random_stream(std::uint64_t seed, Stream kind, std::uint64_t number) {
  return Random(seed * 0x9E3779B97F4A7C15ULL ^
                (static_cast<std::uint64_t>(kind) * 1'000'003 + number) * 0xD1B54A32D192ED03ULL);
}

Profile generate_profile(std::uint64_t seed) {
  Random random = random_stream(seed, Stream::kProfile);
  Profile profile;
  profile.nodes = pick<std::uint8_t>(random, {3, 3, 3, 3, 3, 3, 5, 5, 1});
  randomize_consensus(random, profile);
  randomize_storage(random, profile);
  randomize_maintenance(random_stream(seed, Stream::kProfile, 1), profile);
  randomize_network(random, profile);
  if (random.chance(1, 3)) {
    for (std::uint32_t& priority : profile.priorities) {
      priority = static_cast<std::uint32_t>(random.below(3));
    }
  }
  profile.replica.raft.lease_reads = random.chance(1, 4);
  if (random.chance(1, 3)) {
    for (std::int32_t& drift : profile.drift_ppm) {
      drift = static_cast<std::int32_t>(random.below(60'001)) - 30'000;
      profile.max_drift_ppm = std::max(profile.max_drift_ppm, std::abs(drift));
    }
  }
  profile.clients = static_cast<std::uint8_t>(random.between(2, 6));
  // The combined request rate is 8 to 40 per second.
  profile.think_time = Duration(std::int64_t{profile.clients} * 1'000'000 /
                                static_cast<std::int64_t>(random.between(8, 40)));
  profile.keys = static_cast<std::uint8_t>(random.between(1, 4));
  if (random.chance(1, 3)) {
    profile.stream_percent = static_cast<std::uint32_t>(random.between(5, 60));
  }
  randomize_fault_weights(random, profile);
  randomize_clones(random_stream(seed, Stream::kProfile, 10), profile);
  randomize_stalls(random_stream(seed, Stream::kProfile, 50), profile);
  randomize_members(random_stream(seed, Stream::kProfile, 11), profile);
  randomize_upgrades(random_stream(seed, Stream::kProfile, 12), profile);
  randomize_initial_state(random_stream(seed, Stream::kProfile, 13), profile);
  randomize_types(random_stream(seed, Stream::kProfile, 14), profile);
  randomize_evaluation(random_stream(seed, Stream::kProfile, 17), profile);
  // Small batches make the state machine lag behind the commit index.
  profile.replica.apply_batch_entries = pick<std::size_t>(random, {1, 3, 20, 512});
  profile.replica.raft.commit_notice_entries = pick<std::uint64_t>(random, {1, 3, 64});
  if (random.chance(1, 3)) {
    profile.primary = static_cast<std::uint8_t>(random.between(1, profile.nodes));
  }
  randomize_limits(random, profile);
  randomize_resp_clients(random_stream(seed, Stream::kProfile, 18), profile);
  randomize_eviction(random_stream(seed, Stream::kProfile, 19), profile);
  randomize_outages(random_stream(seed, Stream::kProfile, 20), profile);
  randomize_proxy(random_stream(seed, Stream::kProfile, 21), profile);
  if (random.chance(1, 2)) {
    profile.pipelines = static_cast<std::uint8_t>(random.between(1, 3));
    randomize_leader_wait(random_stream(seed, Stream::kProfile, 15), profile);
    profile.pipeline_depth = random.between(2, 20);
    profile.pipeline_pause = milliseconds(100 * profile.pipeline_depth * profile.pipelines);
  }
  if (profile.has_resp_clients()) {
    // Without batching, a follower on a slow link could not keep up with the additional writes.
    raft::Config& raft = profile.replica.raft;
    raft.max_append_bytes = std::max<std::size_t>(raft.max_append_bytes, 1000);
    raft.max_inflight_bytes = std::max(raft.max_inflight_bytes, raft.max_append_bytes);
  }
  profile.replace_lost_disk_after = milliseconds(random.between(300, 5000));
  profile.replica.max_reply_bytes = pick<std::size_t>(random, {1, 100, 64U << 20U, 64U << 20U});
  randomize_memory(random_stream(seed, Stream::kProfile, 40), profile);
  Random residency = random_stream(seed, Stream::kProfile, 60);
  if (residency.chance(1, 4)) profile.cold_interval = pick<std::uint64_t>(residency, {4, 16, 100});
  return profile;
}

Profile production_profile() {
  using std::chrono::microseconds;
  Profile profile;
  profile.restarts_nodes = false;
  profile.checkpoint_time = milliseconds(20);
  profile.latency_min = microseconds(100);
  profile.latency_max = microseconds(300);
  profile.sync_min = microseconds(200);
  profile.sync_max = microseconds(1000);
  profile.progress_time = microseconds(1000);
  return profile;
}

std::string describe(const Profile& profile) {
  const raft::Config& raft = profile.replica.raft;
  std::string kinds;
  for (std::size_t kind = 0; kind < kFaultKinds; ++kind) {
    if (profile.weights[kind] == 0) continue;
    kinds += kinds.empty() ? "" : " ";
    kinds += to_string(static_cast<FaultKind>(kind));
  }
  if (profile.member_interval > Duration{}) {
    kinds += fmt::format(", {} initial members, membership change every {} ms",
                         profile.initial_members, profile.member_interval.count() / 1000);
  }
  if (profile.initial_state != InitialState::kFormed) {
    kinds += profile.initial_state == InitialState::kEmpty ? ", bootstrapped from empty disks"
                                                           : ", restored from a backup";
  }
  if (profile.upgrade_interval > Duration{}) {
    kinds += fmt::format(", upgrade from level {} every {} ms", profile.initial_level,
                         profile.upgrade_interval.count() / 1000);
  }
  if (profile.clone_interval > Duration{}) {
    kinds += fmt::format(", clone every {} ms", profile.clone_interval.count() / 1000);
  }
  if (profile.stall_interval > Duration{}) {
    kinds += fmt::format(", stall every {} ms", profile.stall_interval.count() / 1000);
  }
  std::string workloads;
  const std::pair<bool, const char*> features[] = {
      {profile.locks, ", locks"},
      {profile.expiry, ", expiry"},
      {profile.transactions, ", transactions"},
      {profile.queues, profile.redelivery ? ", queues" : ", queues without redelivery"},
      {profile.listeners, ", listeners"},
      {profile.revocations, ", revocations"},
      {profile.eviction, ", eviction"},
      {profile.outages, ", impatient clients"},
      {profile.proxy, ", a proxy"},
      {profile.cold_interval != 0, ", cold records"},
      {profile.follower_mode == settings::FollowerMode::kReject, ", followers reject"}};
  for (const auto& [is_enabled, text] : features) workloads += is_enabled ? text : "";
  return fmt::format(
      "{} nodes, election timeout {}-{} ms, heartbeat {} ms, latency {}-{} us, loss {}/1000, "
      "duplicates {}/1000, reordered {}/1000, {}sync {}-{} us, segment size {}, checkpoint every "
      "{} bytes, chunk size {}, retained log {}, append size {}, apply batch {}, {} clients, think "
      "time {} ms, {}% streams, {}% collections, {}% evaluated, {} pipelines of depth "
      "{}{}; a fault every {} ms: {}",
      profile.nodes, raft.election_timeout_min.count() / 1000,
      raft.election_timeout_max.count() / 1000, raft.heartbeat_interval.count() / 1000,
      profile.latency_min.count(), profile.latency_max.count(), profile.loss_permille,
      profile.duplicate_permille, profile.reorder_permille, profile.inline_sync ? "inline " : "",
      profile.sync_min.count(), profile.sync_max.count(), profile.wal.segment_bytes,
      profile.checkpoint_bytes, profile.chunk_bytes, raft.retained_log_bytes, raft.max_append_bytes,
      raft.max_committed_per_step, profile.clients, profile.think_time.count() / 1000,
      profile.stream_percent, profile.typed_percent, profile.evaluated_percent, profile.pipelines,
      profile.pipeline_depth, workloads, profile.fault_interval.count() / 1000, kinds);
}

}  // namespace kvcluster::sim
