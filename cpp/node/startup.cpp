#include "node/startup.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <string>
#include <utility>

#include "kv/codec/command_entry.hpp"
#include "kv/machine/meta.hpp"
#include "kv/state/keyspace.hpp"
#include "node/repair.hpp"
#include "storage/directory/restored_directory.hpp"

namespace kvcluster::node {
namespace {

// Uses the syntax of --peers.
std::string format_peers(const std::vector<raft::Member>& members, NodeId self) {
  std::string peers;
  for (const raft::Member& member : members) {
    if (member.id == self) continue;
    peers += fmt::format("{}{}@{}", peers.empty() ? "" : ",", member.id.value(), member.address);
  }
  return peers.empty() ? "none" : peers;
}

std::string format_utc(WallMillis wall) {
  const std::chrono::sys_seconds time{std::chrono::seconds(wall / 1000)};
  const auto day = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date(day);
  const std::chrono::hh_mm_ss clock(time - day);
  return fmt::format("{}-{:02}-{:02} {:02}:{:02}:{:02} UTC", int{date.year()},
                     unsigned{date.month()}, unsigned{date.day()}, clock.hours().count(),
                     clock.minutes().count(), clock.seconds().count());
}

std::string shell_quoted(const std::string& word) {
  const auto is_plain = [](char each) {
    return std::isalnum(static_cast<unsigned char>(each)) != 0 || BytesView("/._-").contains(each);
  };
  if (std::ranges::all_of(word, is_plain)) return word;
  std::string quoted = "'";
  for (const char each : word) quoted += each == '\'' ? "'\\''" : std::string(1, each);
  return quoted + "'";
}

bool same_ids(const std::vector<raft::Member>& a, const std::vector<raft::Member>& b) {
  return std::ranges::equal(a, b, {}, &raft::Member::id, &raft::Member::id);
}

// Returns the state machine metadata with which a restored cluster starts. Expiry times are in
// cluster time, and the first leader derives the cluster time from its wall clock and the wall
// offset. Raising that offset therefore postpones every expiry. The state checksum covers neither
// the time nor the offset.
Result<Bytes> with_resumed_ttls(BytesView backup, const storage::Store& store, WallMillis now) {
  const auto resume_time = store.resume_time();
  if (!resume_time) return std::unexpected(resume_time.error());
  if (!*resume_time) return Bytes(backup);
  auto state = kv::decode_meta(backup);
  if (!state) return std::unexpected(std::move(state).error());
  state->meta.wall_offset +=
      static_cast<std::int64_t>(now) - static_cast<std::int64_t>(**resume_time);
  Bytes encoded;
  kv::encode(state->meta, state->counts, state->hash, encoded);
  return encoded;
}

// The other members copy the stored values with the data, so no leader ever lacks them.
Status keep_eviction_limits(kv::StateMachine& state, const kv::QuotaSettings& own,
                            storage::Disk& disk, EventLog& log) {
  const auto recorded = storage::read_settings(disk);
  KV_TRY(recorded);
  for (const BytesView name : kv::kEvictionLimits) {
    const auto found = recorded->find(Bytes(name));
    if (found == recorded->end() || !kv::setting_text(state.keyspace(), name).empty()) continue;
    const auto value = kv::find_cluster_setting(name)->normalize(found->second);
    if (!value)
      return fail(ErrorCode::kCorruption,
                  fmt::format("{}/{} has an invalid {}. Correct it, or restore the backup again",
                              disk.path(), storage::kSettingsFile, name));
    // The policy has been decided by now. Without eviction, a quota only refuses writes.
    const bool evicts =
        kv::eviction_settings(state.keyspace(), own.eviction).policy != "noeviction";
    if (kv::evicts_no_more(name, own.value_of(name), *value) ||
        (name == kv::kMaxDataSetting && !evicts))
      continue;
    state.store_setting(name, *value);
    log.warn(fmt::format("{} stays {} as in the backup, because {} would evict more. To change it, "
                         "use CONFIG SET",
                         name, *value, own.value_of(name)),
             {{"event", "backup_limit_kept"}});
  }
  return {};
}

}  // namespace

void log_store_opened(const storage::OpenedStore& opened, const storage::StoreOptions& options,
                      EventLog& log) {
  if (!opened.corruption.empty())
    log.critical("corruption detected: " + opened.corruption, {{"event", "damaged"}});
  const raft::Restored& restored = opened.restored;
  std::string message = "new data directory " + options.path;
  if (!opened.created) {
    message =
        fmt::format("data directory {} opened: term {}, checkpoint at index {}, {} log entries",
                    options.path, restored.hard_state.current_term.value(),
                    restored.applied.value(), restored.entries.size());
  }
  if (opened.torn_bytes > 0) {
    message += fmt::format("; truncated {} bytes of a torn write", opened.torn_bytes);
  }
  log.info(message, {{"event", "opened"},
                     {"term", restored.hard_state.current_term},
                     {"applied", restored.applied},
                     {"entries", std::uint64_t{restored.entries.size()}},
                     {"torn_bytes", opened.torn_bytes}});
}

std::string recovery_advice(const Options& options, std::optional<WallMillis> dump_time) {
  const std::string directory = shell_quoted(options.store.path);
  const auto restore = [&](const std::string& file) {
    return fmt::format("`kvcluster restore {} --replace --data-dir {} --id {}`", shell_quoted(file),
                       directory, options.store.node.value());
  };
  std::string advice = fmt::format(
      "For a single node, `kvcluster recover {}` shows which data can be saved. If the checkpoint "
      "is damaged, restore a backup with {}",
      directory, restore("BACKUP"));
  if (!dump_time) return advice;
  const std::string& dump = options.checkpoints.dump_file;
  return advice + fmt::format(". This node also has the dump {} from {}. To use it instead, run {}",
                              dump, format_utc(*dump_time), restore(dump));
}

namespace {

Status verify_state(const kv::StateMachine& state, storage::Store& store, const Ports& ports) {
  if (store.checkpoints().environment()->tree().check() == storage::TreeCheck::kNone) {
    ports.log.warn("skipped the page check of the checkpoint: unknown LMDB data version",
                   {{"event", "page_check_skipped"}});
  } else if (store.identity().cluster != replica::kNoCluster) {
    return {};
  }
  const Instant begin = ports.machine.now();
  const bool digest_matches = state.recompute_state_digest() == state.digests().state;
  ports.log.info(fmt::format("checked the state checksum in {} ms",
                             (ports.machine.now() - begin) / std::chrono::milliseconds(1)),
                 {{"event", "verified"}, {"keys", state.key_count()}});
  if (digest_matches) return {};
  return fail(
      ErrorCode::kCorruption,
      fmt::format("the records of the checkpoint at entry {} do not match its state checksum",
                  state.applied().value()));
}

}  // namespace

Status restore_state(kv::StateMachine& state, BytesView meta, storage::Store& store,
                     const Ports& ports) {
  return kv::catch_corruption([&]() -> Status {
    KV_TRY(state.restore(meta));
    return verify_state(state, store, ports);
  });
}

bool leaves_single_node_unused(const raft::Entry& entry) {
  const BytesView payload = entry.payload.view();
  if (entry.kind == raft::EntryKind::kGenesis) {
    const auto genesis = replica::decode_genesis(payload);
    return genesis && genesis->configuration.members.size() == 1;
  }
  if (entry.kind == raft::EntryKind::kConfiguration) {
    const auto configuration = raft::decode_configuration(payload);
    return configuration && configuration->members.size() == 1;
  }
  if (entry.kind == raft::EntryKind::kNoop) return true;
  const auto command = kv::decode_command_entry(payload);
  return command &&
         (command->request.empty() || kv::StateMachine::decode_wall_offset_entry(payload));
}

bool is_unused_single_node(const raft::Restored& restored) {
  // Only a complete log proves it. The log of a restored cluster starts at a later index.
  return !restored.entries.empty() && restored.entries.front().index == Index(1) &&
         std::ranges::all_of(restored.entries, leaves_single_node_unused);
}

Result<std::optional<replica::Genesis>> adopt_genesis(BytesView payload, storage::Store& store) {
  if (payload.empty()) return std::nullopt;
  auto genesis = replica::decode_genesis(payload);
  if (!genesis) return std::unexpected(std::move(genesis).error());
  // This runs at every startup, because the node may have crashed right after writing the genesis.
  KV_TRY(store.set_cluster(genesis->cluster_id));
  return std::optional(std::move(*genesis));
}

Status announce_repair(const storage::RepairMarker& marker, const storage::Store& store,
                       EventLog& log) {
  const bool initial = is_initial_sync(marker);
  log.write(
      initial ? LogLevel::kInfo : LogLevel::kWarn,
      fmt::format("{} the log and state from the peers: {}", initial ? "copying" : "repairing",
                  marker.cause),
      {{"event", "repair"}, {"floor_term", marker.floor.term}, {"floor", marker.floor.index}});
  if (store.identity().cluster != replica::kNoCluster) return {};
  return fail(
      ErrorCode::kCorruption,
      marker.cause + ". The cluster id is lost too. See docs/runbooks/members.md#a-dead-node");
}

// With a wrong list, this node could form a second cluster after the loss of its disk.
Status check_configured_members(const storage::StoreOptions& options, const LocalMember& local,
                                const std::optional<storage::RepairMarker>& marker) {
  // During a repair, the log may have an older configuration than the marker.
  const std::vector<raft::Member>& stored = marker && !marker->configuration.members.empty()
                                                ? marker->configuration.members
                                                : local.replica()->core().configuration().members;
  // After a membership change, --peers is expected to be out of date.
  const raft::Configuration* const initial = local.initial_members();
  if (initial == nullptr || local.options().join_existing || !same_ids(initial->members, stored))
    return {};
  const std::vector<raft::Member>& configured = options.configured_members.members;
  // A single node grows when its configured peers ask to join.
  if (stored.size() == 1 || same_ids(configured, stored)) return {};
  return fail(
      ErrorCode::kWrongIdentity,
      fmt::format("{} belongs to a cluster with different members: the stored peers of node {} are "
                  "{}, but it was started with {}. To rejoin that cluster, start it with the "
                  "stored peers. For a new cluster, use another directory",
                  options.path, options.node.value(), format_peers(stored, options.node),
                  format_peers(configured, options.node)));
}

raft::PersistBatch first_batch(const replica::Genesis& genesis) {
  raft::Entry entry;
  entry.term = Term{1};
  entry.index = Index{1};
  entry.kind = raft::EntryKind::kGenesis;
  Bytes payload;
  replica::encode(genesis, payload);
  entry.payload = Slice::of(std::move(payload));
  raft::PersistBatch batch;
  batch.hard_state = raft::HardState{Term{1}, kNoNode, Index{1}};
  batch.entries.push_back(std::move(entry));
  return batch;
}

Result<raft::Restored> write_genesis(const replica::Genesis& genesis, storage::Store& store,
                                     EventLog& log) {
  raft::PersistBatch batch = first_batch(genesis);
  KV_TRY(store.wal().append(batch));
  KV_TRY(store.wal().sync());
  const auto members = genesis.configuration.members.size();
  log.info(fmt::format("formed a new cluster; members: {}", members),
           {{"event", "formed"},
            {"cluster", replica::to_hex(genesis.cluster_id)},
            {"members", members}});
  raft::Restored restored;
  restored.hard_state = *batch.hard_state;
  restored.entries = std::move(batch.entries);
  return restored;
}

Status offer_backup(BytesView backup, storage::Store& store, const Ports& ports) {
  if (ports.peers.local().options().join_existing) {
    return fail(ErrorCode::kInvalidArgument,
                "the data directory was restored or recovered, so this node must form a new "
                "cluster and cannot join one. Remove the settings 'join' and 'replaces' on every "
                "node, and list the other members in 'peers'. See "
                "docs/runbooks/backup.md#start-the-new-cluster");
  }
  auto state = kv::decode_meta(backup);
  if (!state) return std::unexpected(std::move(state).error());
  auto genesis = replica::decode_genesis(state->meta.genesis.value_or(Bytes()));
  if (!genesis) return std::unexpected(std::move(genesis).error());
  const auto min_revision = store.min_revision();
  if (!min_revision) return std::unexpected(min_revision.error());
  // The new cluster must not reuse a revision (log index), so it starts at the wall clock time in
  // microseconds. A cluster averages less than one entry per microsecond, so that number exceeds
  // every revision issued so far, including those of an earlier restore of the same backup.
  const Index wall_us = std::min(Index(ports.machine.wall() * 1000), storage::kMinRevisionLimit);
  const raft::EntryId last{state->meta.term, state->meta.index};
  ports.peers.local().set_backup_end(last.index);
  ports.peers.formation().use_backup({genesis->cluster_id, last, std::max(wall_us, *min_revision)},
                                     state->hash.key(), store.identity().level);
  const auto is_recovered = store.is_recovered();
  KV_TRY(is_recovered);
  if (*is_recovered) ports.peers.formation().supersede_predecessor();
  ports.log.info(fmt::format("the data directory holds a backup at index {}. A new cluster starts "
                             "from it once the other members are up with empty directories",
                             last.index.value()),
                 {{"event", "holds_backup"}, {"index", last.index}});
  return {};
}

Status write_genesis_after_backup(const replica::Genesis& genesis, BytesView backup,
                                  const kv::QuotaSettings& own, storage::Store& store,
                                  const Ports& ports) {
  const auto resumed = with_resumed_ttls(backup, store, ports.machine.wall());
  if (!resumed) return std::unexpected(resumed.error());
  storage::CheckpointMeta meta;
  {
    kv::StateMachine state(store.table());
    if (const Status valid = restore_state(state, *resumed, store, ports); !valid) {
      return fail(valid.error().code,
                  valid.error().context + ". Restore the backup again into a new directory");
    }
    KV_TRY(keep_eviction_limits(state, own, store.disk(), ports.log));
    Bytes payload;
    replica::encode(genesis, payload);
    meta.applied = genesis.entry();
    state.apply_genesis({meta.applied.index, meta.applied.term}, genesis.hash_key, payload,
                        genesis.configuration.level);
    state.encode_meta(meta.state_machine);
  }
  meta.configuration = genesis.configuration;
  meta.installed = true;
  KV_TRY(store.write_checkpoint(store.begin_checkpoint(std::move(meta))));
  ports.log.info(
      fmt::format(
          "formed a new cluster from the backup at index {}; revisions continue at {}; members: {}",
          genesis.predecessor->last.index.value(), genesis.entry().index.value(),
          genesis.configuration.members.size()),
      {{"event", "formed"},
       {"cluster", replica::to_hex(genesis.cluster_id)},
       {"members", genesis.configuration.members.size()},
       {"index", genesis.predecessor->last.index}});
  return {};
}

}  // namespace kvcluster::node
