#include "frontend/reports/metric_table.hpp"

#include <algorithm>

#include "frontend/reports/status_json.hpp"
#include "kv/state/cluster_settings.hpp"

namespace kvcluster::frontend {
namespace {

using enum Metric::Kind;
using Counters = kv::Keyspace::Counters;
using raft::CoreStatus;
using replica::StateHashStatus;
using wire::Traffic;
using Alias = Metric::Alias;
using Source = MetricSource;

MetricValue value(std::uint64_t number) { return number; }
MetricValue value(bool flag) { return flag; }
MetricValue value(Duration time) { return time; }
MetricValue value(std::optional<std::uint64_t> number) { return number; }
template <typename Tag>
MetricValue value(StrongId<Tag> id) {
  return id.value();
}

template <auto Field>
MetricValue node(const Source& source) {
  return value(source.status.*Field);
}
template <auto Field>
MetricValue core(const Source& source) {
  return value(source.status.core.*Field);
}
template <auto Field>
MetricValue hash_status(const Source& source) {
  return value(source.status.hash_status.*Field);
}
template <auto Field>
MetricValue storage(const Source& source) {
  return value(source.status.storage.*Field);
}
template <auto Field>
MetricValue cold_reads(const Source& source) {
  return value(source.status.storage.cold_reads.*Field);
}
template <auto Field>
MetricValue keyspace(const Source& source) {
  const kv::StateMachine* const state = source.parts.view.state();
  return value(state == nullptr ? std::uint64_t{0} : state->counters().*Field);
}
template <auto Field>
MetricValue size_of_kind(const Source& source) {
  const kv::StateMachine* const state = source.parts.view.state();
  return value(state == nullptr ? std::uint64_t{0} : state->keyspace().sizes().*Field);
}
template <const BytesView& Name>
MetricValue cluster_setting(const Source& source) {
  const kv::StateMachine* const state = source.parts.view.state();
  return value(state == nullptr ? std::uint64_t{0} : kv::setting_count(state->keyspace(), Name));
}
template <auto Field>
MetricValue clients(const Source& source) {
  return value(source.parts.stats.counters.*Field);
}
MetricValue hits(const Source& source, BytesView limit) {
  return value(source.parts.stats.limit_hits.counts().at(limit));
}
template <auto Field>
MetricValue memory(const Source& source) {
  return value(source.parts.view.process_usage().memory.*Field);
}
template <auto Group, auto Direction, auto Field = &Traffic::Direction::bytes>
MetricValue traffic(const Source& source) {
  return value(source.parts.view.activity().*Group.*Direction.*Field);
}

// A counter that appears only in the stats section of INFO.
constexpr Metric info_counter(BytesView name, MetricValue (*read)(const Source&)) {
  return {{}, kCounter, {}, read, Alias{"stats", name}};
}

constexpr Metric kMetrics[] =
    {
        {"build_info", kGauge, "Always 1. The label holds the running version.",
         [](const Source&) { return value(true); }, Alias{}, Alias{},
         "version=\"" KVCLUSTER_VERSION "\""},
        {"uptime_seconds", kGauge, "Time since the node started.", node<&NodeStatus::uptime>,
         Alias{"server", "uptime_in_seconds"}},
        {"resident_memory_bytes", kGauge, "Resident memory of the process, including mapped files.",
         memory<&ProcessMemory::resident_bytes>},
        {"anonymous_memory_bytes", kGauge,
         "Resident memory of the process, excluding mapped files.",
         memory<&ProcessMemory::anonymous_bytes>},
        {"cpu_seconds_total", kCounter, "User and system CPU time of the process.",
         [](const Source& source) {
           const CpuTime time = source.parts.view.process_usage().cpu;
           return value(time.user + time.system);
         }},
        {"network_bytes_total", kCounter, "Bytes exchanged with clients and peers.",
         traffic<&NodeActivity::clients, &Traffic::in>, Alias{"stats", "total_net_input_bytes"},
         Alias{}, R"(remote="client",direction="in")"},
        {"network_bytes_total", kCounter, "", traffic<&NodeActivity::clients, &Traffic::out>,
         Alias{"stats", "total_net_output_bytes"}, Alias{}, R"(remote="client",direction="out")"},
        {"network_bytes_total", kCounter, "", traffic<&NodeActivity::peers, &Traffic::in>,
         Alias{"stats", "total_net_repl_input_bytes"}, Alias{}, R"(remote="peer",direction="in")"},
        {"network_bytes_total", kCounter, "", traffic<&NodeActivity::peers, &Traffic::out>,
         Alias{"stats", "total_net_repl_output_bytes"}, Alias{},
         R"(remote="peer",direction="out")"},
        info_counter("total_reads_processed",
                     traffic<&NodeActivity::clients, &Traffic::in, &Traffic::Direction::calls>),
        info_counter("total_writes_processed",
                     traffic<&NodeActivity::clients, &Traffic::out, &Traffic::Direction::calls>),
        info_counter("eventloop_cycles",
                     [](const Source& source) {
                       return value(source.parts.stats.latencies.iterations.count());
                     }),
        info_counter("eventloop_duration_sum",
                     [](const Source& source) {
                       return value(static_cast<std::uint64_t>(
                           source.parts.stats.latencies.iterations.sum().count()));
                     }),

        {"up", kGauge, "1 if the node is serving requests.",
         [](const Source& source) { return value(accepts_commands(source.status.phase)); }},
        {"ready", kGauge, "1 if the node is serving, has a leader and is caught up, as in /readyz.",
         [](const Source& source) { return value(!not_ready_reason(source.parts.view)); }},
        {"is_leader", kGauge, "1 if the node is the leader and is ready to serve.",
         [](const Source& source) { return value(source.parts.view.is_leader()); }},
        {"leader_id", kGauge, "Id of the current leader, or 0 if unknown.",
         core<&CoreStatus::leader>, Alias{"kvcluster", "leader"}},
        {"term", kGauge, "Current Raft term.", core<&CoreStatus::term>, Alias{"kvcluster", "term"},
         Alias{"raft", "term"}},
        {"commit_index", kGauge, "Highest committed log index.", core<&CoreStatus::commit_index>,
         Alias{"kvcluster", "commit_index"}, Alias{"raft", "commit_index"}},
        {"applied_index", kGauge, "Highest applied log index.", core<&CoreStatus::applied>,
         Alias{"kvcluster", "applied_index"}, Alias{"raft", "applied_index"}},
        {"last_log_index", kGauge, "Index of the last log entry.",
         [](const Source& source) { return value(source.status.core.last_log.index); },
         Alias{"kvcluster", "last_index"}, Alias{"raft", "last_index"}},
        {"durable_index", kGauge, "Highest log index persisted on this node.",
         core<&CoreStatus::durable_index>, Alias{"kvcluster", "durable_index"},
         Alias{"raft", "durable_index"}},
        {"pending_requests", kGauge, "Requests waiting for a log index or a leader.",
         node<&NodeStatus::pending_requests>, Alias{}, Alias{"", "pending_requests"}},

        {"keys", kGauge, "Number of keys.",
         [](const Source& source) { return value(source.status.hashes.keys); }, Alias{},
         Alias{"state", "keys"}},
        {"key_hits_total", kCounter, "Successful key lookups by reads on this node.",
         keyspace<&Counters::hits>, Alias{"stats", "keyspace_hits"}, Alias{"state", "key_hits"}},
        {"key_misses_total", kCounter, "Failed key lookups by reads on this node.",
         keyspace<&Counters::misses>, Alias{"stats", "keyspace_misses"},
         Alias{"state", "key_misses"}},
        {"expired_keys_total", kCounter, "Keys deleted because they expired.",
         keyspace<&Counters::expired>, Alias{"stats", "expired_keys"},
         Alias{"state", "expired_keys"}},
        {"evicted_keys_total", kCounter, "Keys deleted by maxmemory-policy.",
         keyspace<&Counters::evicted>, Alias{"stats", "evicted_keys"}},
        {"expired_fields_total", kCounter, "Hash fields deleted because they expired.",
         keyspace<&Counters::expired_fields>, Alias{"stats", "expired_subkeys"}},
        {"freeing", kGauge,
         "1 while deleted collections or flushed databases are waiting to be purged.",
         [](const Source& source) {
           const kv::StateMachine* const state = source.parts.view.state();
           return value(state != nullptr && state->keyspace().is_freeing());
         },
         Alias{}, Alias{"state", "freeing"}},
        {"last_backup_timestamp_seconds", kGauge,
         "Unix time at which the last backup of the cluster was stored, or 0.",
         cluster_setting<kv::kLastBackupSetting>, Alias{}, Alias{"state", "last_backup_time"}},
        {"last_archive_timestamp_seconds", kGauge,
         "Unix time at which the archiver last reported that it is current, or 0.",
         cluster_setting<kv::kLastArchiveSetting>, Alias{}, Alias{"state", "last_archive_time"}},
        {"sessions", kGauge, "Number of client sessions.", node<&NodeStatus::sessions>,
         Alias{"kvcluster", "sessions"}, Alias{"state", "sessions"}},
        {"hash_verified_index", kGauge, "Highest index at which a majority had matching checksums.",
         hash_status<&StateHashStatus::verified>, Alias{"kvcluster", "hash_verified"},
         Alias{"hash_checks", "verified_index"}},
        {"hash_comparisons_total", kCounter, "Comparisons of checksums between members.",
         hash_status<&StateHashStatus::comparisons>, Alias{}, Alias{"hash_checks", "comparisons"}},
        {"hash_mismatches_total", kCounter, "Checksum comparisons that found a mismatch.",
         hash_status<&StateHashStatus::mismatches>, Alias{"kvcluster", "hash_mismatches"},
         Alias{"hash_checks", "mismatches"}},
        {"diverged", kGauge, "1 if this node's state has diverged from the majority.",
         hash_status<&StateHashStatus::diverged>, Alias{}, Alias{"hash_checks", "diverged"}},

        {"wal_bytes", kGauge, "Size of the write-ahead log on disk.",
         storage<&StorageStatus::wal_bytes>, Alias{"persistence", "wal_bytes"},
         Alias{"storage", "wal_bytes"}},
        {"memtable_bytes", kGauge, "Size of the data that is not yet checkpointed.",
         storage<&StorageStatus::memtable_bytes>, Alias{"persistence", "memtable_bytes"},
         Alias{"storage", "memtable_bytes"}},
        {"memory_budget_bytes", kGauge, "The value of --memory-bytes.",
         [](const Source& source) {
           return value(std::uint64_t{source.parts.view.options().memory_bytes});
         },
         Alias{"memory", "memory_budget_bytes"}, Alias{}},
        {"log_memory_bytes", kGauge, "Size of the log entries held in memory.",
         storage<&StorageStatus::log_memory_bytes>, Alias{"memory", "log_memory_bytes"}, Alias{}},
        {"dirty_page_bytes", kGauge,
         "Estimated memory that the next checkpoint needs for modified pages.",
         storage<&StorageStatus::dirty_page_bytes>, Alias{"memory", "dirty_page_bytes"}, Alias{}},
        {"write_stalls_total", kCounter,
         "Checkpoints that writes had to wait for. More memory reduces them.",
         storage<&StorageStatus::write_stalls>, Alias{"memory", "write_stalls"}, Alias{}},
        {"cold_reads_total", kCounter,
         "Requests and log entries that waited for data from the disk.",
         cold_reads<&replica::ColdReads::waits>, Alias{"memory", "cold_reads"},
         Alias{"storage", "cold_reads"}},
        {"cold_read_wait_seconds_total", kCounter, "Sum of the times that cold reads waited.",
         cold_reads<&replica::ColdReads::wait_time>, Alias{},
         Alias{"storage", "cold_read_wait_us"}},
        {"blocking_reads_total", kCounter,
         "Disk reads that stopped the event loop (major page faults).",
         cold_reads<&replica::ColdReads::page_faults>, Alias{"memory", "blocking_reads"},
         Alias{"storage", "blocking_reads"}},
        {"checkpoint_index", kGauge, "Log index of the latest checkpoint.",
         storage<&StorageStatus::checkpoint_index>, Alias{"persistence", "checkpoint_index"},
         Alias{"storage", "checkpoint_index"}},
        {"checkpoints_total", kCounter, "Checkpoints written.",
         storage<&StorageStatus::checkpoints>, Alias{"persistence", "checkpoints"},
         Alias{"storage", "checkpoints"}},
        {"snapshots_sent_total", kCounter, "Snapshots sent to members.",
         storage<&StorageStatus::snapshots_sent>, Alias{"stats", "sync_full"},
         Alias{"storage", "snapshots_sent"}},
        {"snapshots_installed_total", kCounter, "Snapshots received and installed.",
         storage<&StorageStatus::snapshots_installed>, Alias{},
         Alias{"storage", "snapshots_installed"}},
        {"scrubs_total", kCounter,
         "Background verifications (scrubs) that completed without finding corruption.",
         storage<&StorageStatus::scrubs>, Alias{}, Alias{"storage", "scrubs"}},
        {"scrubbed_bytes_total", kCounter, "Bytes of keys and values verified by the scrub.",
         storage<&StorageStatus::scrubbed_bytes>, Alias{}, Alias{"storage", "scrubbed_bytes"}},
        {"wal_syncs_total", kCounter, "Write-ahead log syncs.", storage<&StorageStatus::syncs>,
         Alias{"persistence", "wal_syncs"}, Alias{"storage", "syncs"}},
        {"wal_sync_seconds_total", kCounter, "Time spent syncing the write-ahead log.",
         storage<&StorageStatus::sync_time>, Alias{}, Alias{"storage", "sync_time_us"}},
        {"free_disk_bytes", kGauge, "Free space on the file system of the data directory.",
         storage<&StorageStatus::free_disk_bytes>, Alias{"persistence", "free_disk_bytes"},
         Alias{"storage", "free_disk_bytes"}},
        {"required_disk_bytes", kGauge, "Free disk space below which the quota is exceeded.",
         storage<&StorageStatus::required_disk_bytes>, Alias{"persistence", "required_disk_bytes"},
         Alias{"storage", "required_disk_bytes"}},
        {"data_bytes", kGauge, "Size of all records, to which the quota applies.",
         storage<&StorageStatus::data_bytes>, Alias{"persistence", "data_bytes"},
         Alias{"storage", "data_bytes"}},
        {"record_bytes", kGauge, "Size of the records of one kind.",
         size_of_kind<&kv::DataSizes::keys>, Alias{"persistence", "key_bytes"}, Alias{},
         "kind=\"keys\""},
        {"record_bytes",
         kGauge,
         {},
         size_of_kind<&kv::DataSizes::pending_pops>,
         Alias{"persistence", "pending_pop_bytes"},
         Alias{},
         "kind=\"pending_pops\""},
        {"record_bytes",
         kGauge,
         {},
         size_of_kind<&kv::DataSizes::sessions>,
         Alias{"persistence", "session_bytes"},
         Alias{},
         "kind=\"sessions\""},
        {"record_bytes",
         kGauge,
         {},
         size_of_kind<&kv::DataSizes::scripts>,
         Alias{"persistence", "script_bytes"},
         Alias{},
         "kind=\"scripts\""},
        {"max_data_bytes", kGauge, "The quota in effect; 0 means unlimited.",
         storage<&StorageStatus::max_data_bytes>, Alias{"persistence", "max_data_bytes"},
         Alias{"storage", "max_data_bytes"}},
        {"quota_exceeded", kGauge,
         "1 while the disk is full or the data has reached max-data-bytes.",
         storage<&StorageStatus::quota_exceeded>, Alias{"persistence", "quota_exceeded"},
         Alias{"storage", "quota_exceeded"}},

        {"connections", kGauge, "Open client connections.",
         clients<&ClientCounters::connections_open>, Alias{"clients", "connected_clients"},
         Alias{"clients", "connections_open"}},
        {"connections_total", kCounter, "Client connections accepted.",
         clients<&ClientCounters::connections_accepted>,
         Alias{"stats", "total_connections_received"}, Alias{"clients", "connections_accepted"}},
        info_counter("rejected_connections",
                     [](const Source& source) { return hits(source, "connections"); }),
        info_counter("evicted_connections",
                     [](const Source& source) { return hits(source, "connection_share"); }),
        {"client_memory_bytes", kGauge,
         "Memory used by the requests and pending replies of all clients.",
         [](const Source& source) { return value(std::uint64_t{*source.parts.registry.memory()}); },
         Alias{"clients", "clients_memory_bytes"}, Alias{"clients", "memory_bytes"}},
        info_counter("evicted_clients",
                     [](const Source& source) { return hits(source, "client_memory"); }),
        {"watches", kGauge, "Prefixes that clients watch with KV.WATCH.",
         [](const Source& source) { return value(source.parts.listeners.watches.size()); },
         Alias{"clients", "watches"}, Alias{"clients", "watches"}},
        {"pending_pops", kGauge,
         "Pops in the cluster whose replies may not have reached their clients.",
         [](const Source& source) {
           std::uint64_t total = 0;
           if (const kv::StateMachine* const state = source.parts.view.state()) {
             for (const auto& [owner, count] : state->keyspace().pending_pops().counts())
               total += count;
           }
           return value(total);
         },
         Alias{"clients", "pending_pops"}},
        {"redelivered_pops_total", kCounter, "Pops whose elements were returned to their keys.",
         [](const Source& source) {
           const kv::StateMachine* const state = source.parts.view.state();
           return value(state == nullptr ? std::uint64_t{0}
                                         : state->keyspace().pending_pops().returned());
         },
         Alias{"stats", "redelivered_pops"}},
        {"commands_total", kCounter, "Commands processed, excluding rejected ones.",
         clients<&ClientCounters::commands>, Alias{"stats", "total_commands_processed"},
         Alias{"clients", "commands"}},
        {"requests_total", kCounter, "Data commands, by request kind.",
         clients<&ClientCounters::writes>, Alias{"stats", "total_writes"},
         Alias{"clients", "writes"}, "kind=\"write\""},
        {"requests_total", kCounter, "", clients<&ClientCounters::reads>,
         Alias{"stats", "total_reads"}, Alias{"clients", "reads"}, "kind=\"read\""},
        {"requests_total", kCounter, "", clients<&ClientCounters::local_reads>,
         Alias{"stats", "total_local_reads"}, Alias{"clients", "local_reads"},
         "kind=\"local_read\""},
        {"error_replies_total", kCounter, "Error replies.", clients<&ClientCounters::errors>,
         Alias{"stats", "total_error_replies"}, Alias{"clients", "errors"}},
        {"uncertain_replies_total", kCounter, "Writes with an unknown outcome.",
         clients<&ClientCounters::uncertain>, Alias{"stats", "uncertain_replies"},
         Alias{"clients", "uncertain"}},
        {"protocol_errors_total", kCounter, "Connections closed for malformed input.",
         clients<&ClientCounters::protocol_errors>, Alias{"stats", "protocol_errors"},
         Alias{"clients", "protocol_errors"}},
        {"auth_failures_total", kCounter, "Failed authentication attempts.",
         clients<&ClientCounters::auth_failures>, Alias{"stats", "auth_failures"},
         Alias{"clients", "auth_failures"}},
        {"access_denied_total", kCounter, "Commands denied by ACL rules.",
         [](const Source& source) {
           const ClientCounters& counters = source.parts.stats.counters;
           return value(counters.commands_denied + counters.keys_denied + counters.channels_denied);
         },
         Alias{"stats", "access_denied"}, Alias{"clients", "access_denied"}},
        info_counter("acl_access_denied_auth", clients<&ClientCounters::auth_failures>),
        info_counter("acl_access_denied_cmd", clients<&ClientCounters::commands_denied>),
        info_counter("acl_access_denied_key", clients<&ClientCounters::keys_denied>),
        info_counter("acl_access_denied_channel", clients<&ClientCounters::channels_denied>),
        info_counter("client_output_buffer_limit_disconnections",
                     [](const Source& source) { return hits(source, "unread_messages"); }),
        {"tls_certificate_days_left", kGauge,
         "Days until the --tls-cert-file certificate expires, or NaN if there is none.",
         node<&NodeStatus::tls_days_left>, Alias{}, Alias{"clients", "tls_certificate_days_left"}},
        {"tls_handshake_failures_total", kCounter, "Failed TLS handshakes with clients.",
         node<&NodeStatus::tls_failures>, Alias{"stats", "tls_handshake_failures"},
         Alias{"clients", "tls_handshake_failures"}},
};

constexpr HistogramMetric kHistogramMetrics[] = {
    {"read_duration_seconds", "Time from the arrival of a read to its reply.",
     &NodeLatencies::reads},
    {"write_duration_seconds", "Time from the arrival of a write to its reply.",
     &NodeLatencies::writes},
    {"event_loop_duration_seconds",
     "Time that an event loop iteration spends without reading sockets.",
     &NodeLatencies::iterations},
    {"wal_sync_duration_seconds", "Duration of write-ahead log syncs.", &NodeLatencies::wal_syncs},
};

constexpr MemberMetric kMemberMetrics[] = {
    {"member_connected", "1 if the member is connected. A leader also requires recent replies.",
     [](const NodeStatus& status, const MemberStatus& member) {
       // Being connected is not enough, because a hung process keeps its connections open.
       const raft::PeerStatus* peer = peer_status(status, member.id);
       return std::optional<std::uint64_t>(member.connected &&
                                           (peer == nullptr || peer->recently_active));
     }},
    {"member_match_index",
     "Highest log index known to be replicated on the member, or 0 if unknown. Leader only.",
     [](const NodeStatus& status, const MemberStatus& member) {
       const raft::PeerStatus* peer = peer_status(status, member.id);
       return peer == nullptr ? std::nullopt : std::optional(peer->match_index.value());
     }},
};

}  // namespace

std::span<const Metric> metrics() { return kMetrics; }
std::span<const HistogramMetric> histogram_metrics() { return kHistogramMetrics; }
std::span<const MemberMetric> member_metrics() { return kMemberMetrics; }

const raft::PeerStatus* peer_status(const NodeStatus& status, NodeId id) {
  const auto found = std::ranges::find(status.core.peers, id, &raft::PeerStatus::id);
  return found == status.core.peers.end() ? nullptr : &*found;
}

}  // namespace kvcluster::frontend
