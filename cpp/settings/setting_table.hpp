// The table of node settings. The command-line flags, --help, CONFIG GET, the Python bindings and
// the documentation are generated from it.
//
// To add a setting, add a field with its default to node_options.hpp and a row to this table.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>
#include <variant>
#include <vector>

#include "settings/node_options.hpp"

namespace kvcluster::settings {

inline constexpr const char* kNoFlag = nullptr;  // settable only for an embedded node

struct Details {
  // Describes the flag's argument. It is appended to `help` as a separate sentence.
  const char* argument_help = nullptr;
  // The default in kvstore, if it differs from the field's initializer.
  const char* cli_default = nullptr;
  // `min` and `max` are in the setting's unit. Signed settings also accept kNever.
  std::uint64_t min = 0;
  std::uint64_t max = UINT64_MAX;
  bool is_secret = false;         // the value is read from a file and never displayed
  const char* heading = nullptr;  // starts a new section in --help
  const char* redis = nullptr;    // Redis alias, under which durations are in seconds
  const char* python = nullptr;   // Python name, if it cannot be derived from `name`
  bool is_mutable = false;        // can be changed with CONFIG SET
  bool is_for_tests = false;      // hidden from --help and the documentation
};

struct Setting {
  // The name in configuration files and CONFIG GET. The flag is "--" followed by this name.
  const char* name;
  // The placeholder for the flag's argument, or "" for a switch. "a|b|c" lists the allowed values.
  // Durations use MS or SECONDS.
  const char* unit;
  const char* help;
  Details details{};
};

// A pointer to a field of `Owner`, of any type that a setting may have.
template <typename Owner, typename... Value>
using PointerToAnyOf = std::variant<Value Owner::*...>;
template <typename Owner>
using Field = PointerToAnyOf<Owner, bool, std::uint16_t, std::uint32_t, std::uint64_t, std::int64_t,
                             std::optional<std::uint16_t>, std::string, Duration, TimeRange, NodeId,
                             FollowerMode, TlsUse, TlsAuthClients, LogFormat,
                             std::vector<PeerAddress>, ClientLimits, kv::Limits>;

template <typename Owner>
struct Row {
  Field<Owner> field;
  Setting setting;
};

inline constexpr std::int64_t kNever = -1;
inline constexpr std::uint64_t kMaxMillis = 3'600'000;
inline constexpr std::uint64_t kMaxSize = std::uint64_t{1} << 40U;

// The settings of the struct `Owner`. Empty for all other types.
template <typename Owner>
inline constexpr std::array<std::nullptr_t, 0> kRows{};

template <>
inline constexpr auto kRows<ClientLimits> = std::to_array<Row<ClientLimits>>({
    {&ClientLimits::max_connections,
     {"max-connections", "N", "Maximum number of concurrent client connections",
      Details{.min = 1, .max = 1'000'000, .redis = "maxclients", .is_mutable = true}}},
    {&ClientLimits::max_inline_bytes,
     {"max-inline-bytes", kNoFlag, "Maximum length of an inline command"}},
    {&ClientLimits::max_output_buffer,
     {"max-output-bytes", "BYTES",
      "Maximum output that a client may leave unread. At half of this size, the node stops "
      "executing the client's commands, or disconnects the client if it is a subscriber",
      Details{.min = 1U << 20U, .max = 1U << 30U, .python = "max_output_buffer"}}},
    {&ClientLimits::max_pipeline_depth,
     {"max-pipeline-depth", "N", "Maximum number of pending commands per connection",
      Details{.min = 1, .max = 1'000'000, .is_mutable = true}}},
    {&ClientLimits::max_tracked_keys,
     {"max-tracked-keys", "N",
      "Maximum number of keys that CLIENT TRACKING tracks per connection. Excess keys are "
      "invalidated",
      Details{.min = 1, .max = 1'000'000, .redis = "tracking-table-max-keys", .is_mutable = true}}},
    {&ClientLimits::max_unauthenticated_bytes,
     {"max-unauthenticated-bytes", kNoFlag, "Maximum length of an argument before AUTH"}},
    {&ClientLimits::max_unauthenticated_args,
     {"max-unauthenticated-args", kNoFlag, "Maximum number of arguments per command before AUTH"}},
    {&ClientLimits::handshake_timeout,
     {"handshake-timeout-ms", kNoFlag,
      "Close a connection that has not authenticated within this time"}},
    {&ClientLimits::idle_timeout,
     {"idle-timeout-ms", "MS",
      "Close a connection after this much idle time; 0 disables the timeout",
      Details{.max = std::uint64_t{INT32_MAX} * 1000, .redis = "timeout", .is_mutable = true}}},
    {&ClientLimits::tcp_keepalive,
     {"tcp-keepalive-seconds", "SECONDS",
      "Idle time before TCP keepalive probes are sent to a client. The connection is closed after "
      "three unanswered probes; 0 disables keepalive",
      Details{.max = 32'767, .redis = "tcp-keepalive", .is_mutable = true}}},
});

template <>
inline constexpr auto kRows<kv::Limits> = std::to_array<Row<kv::Limits>>({
    {&kv::Limits::max_request_bytes,
     {"max-request-bytes", "BYTES",
      "Maximum size of a command or transaction. Also limits the writes and the reply of a script. "
      "At most 128 MiB",
      Details{.min = 1U << 10U,
              .max = kv::kMaxRequestLimit,
              .redis = "proto-max-bulk-len",
              .is_mutable = true}}},
    {&kv::Limits::max_memory_bytes,
     {"max-request-memory-bytes", "BYTES",
      "Maximum working memory per request: Lua heap, changed data and reply. The default is capped "
      "at a quarter of the cgroup memory limit",
      Details{
          .min = 1U << 20U, .max = kMaxSize, .python = "max_memory_bytes", .is_mutable = true}}},
    {&kv::Limits::max_execution_time,
     {"max-execution-time-ms", "MS", "Maximum execution time of a command, transaction or script",
      Details{.min = 1, .max = kMaxMillis, .is_mutable = true}}},
});

template <>
inline constexpr auto kRows<NodeOptions> = std::to_array<Row<NodeOptions>>({
    {&NodeOptions::id,
     {"id", "ID", "Permanent ID of this node, a positive integer",
      Details{.min = 1, .max = INT64_MAX, .heading = "Identity and addresses"}}},
    {&NodeOptions::data_dir,
     {"data-dir", "DIR", "Data directory, created if missing",
      Details{.cli_default = "data/node-ID", .redis = "dir"}}},
    {&NodeOptions::host,
     {"host", "ADDRESS",
      "Addresses to listen on for clients, peers and HTTP, separated by commas or spaces",
      Details{.argument_help = "`*` means all of IPv4, `::*` all of IPv6, and `::` alone both. An "
                               "address with a leading `-` is skipped if the machine lacks it",
              .redis = "bind"}}},
    {&NodeOptions::advertise,
     {"advertise", "HOST",
      "Host name or address advertised to peers and clients. Required if --host is 0.0.0.0 or ::",
      Details{.cli_default = "--host"}}},
    {&NodeOptions::port,
     {"port", "PORT",
      "Port for clients and, unless --peer-port is set, for peers; 0 picks a free port",
      Details{.cli_default = "9001"}}},
    {&NodeOptions::no_plain_port,
     {"no-plain-port", "", "Do not open --port. Requires --tls-port or --unixsocket"}},
    {&NodeOptions::tls_port,
     {"tls-port", "PORT",
      "Further port on which clients must use TLS; 0 picks a free port. --port then accepts "
      "plaintext"}},
    {&NodeOptions::unixsocket, {"unixsocket", "FILE", "Unix socket for clients, without TLS"}},
    {&NodeOptions::unixsocketperm,
     {"unixsocketperm", "MODE", "Octal permissions of the Unix socket; 0 admits only its owner"}},
    {&NodeOptions::peers,
     {"peers", "PEER",
      "Other members (omit for a single node). An empty node joins the cluster that one of them "
      "has, or forms a new one with all of them",
      Details{.argument_help = "Use PORT,PORT for local nodes, or ID@HOST:PORT,ID@HOST:PORT"}}},
    {&NodeOptions::peer_port, {"peer-port", "PORT", "Separate port for peer connections"}},
    {&NodeOptions::advertise_port,
     {"advertise-port", "PORT",
      "Port to advertise instead of --port, for nodes behind NAT or container port mapping",
      Details{.cli_default = "--port", .redis = "cluster-announce-port"}}},
    {&NodeOptions::advertise_peer_port,
     {"advertise-peer-port", "PORT",
      "Port to advertise to peers, for nodes behind NAT or container port mapping",
      Details{.cli_default = "--peer-port", .redis = "cluster-announce-bus-port"}}},
    {&NodeOptions::peer_secret,
     {"peer-secret-file", "FILE",
      "Shared secret that authenticates and encrypts peer connections with TLS. Required unless "
      "--host has only loopback addresses. All nodes must use the same secret",
      Details{.argument_help = "FILE holds only the secret. During a rotation, the node also "
                               "accepts the secret of a second line `also:SECRET`",
              .is_secret = true,
              .python = "peer_secret"}}},
    {&NodeOptions::plain_peers,
     {"plain-peers", "",
      "Also allow unauthenticated plaintext peer connections. Use only while adding a peer secret "
      "to a running cluster"}},
    {&NodeOptions::join,
     {"join", "ADDRESS",
      "Join the existing cluster that has members at these addresses. Ignored once the data "
      "directory has data or other members",
      Details{.argument_help = "Use HOST:PORT,HOST:PORT, or --join=later to wait for `kvcluster "
                               "member add` or KV.MEMBER JOIN"}}},
    {&NodeOptions::replaces,
     {"replaces", "ID", "Member to remove once this node has caught up. Requires --join",
      Details{.cli_default = "none", .max = INT64_MAX}}},
    {&NodeOptions::replace_lost_disk_after,
     {"replace-lost-disk-seconds", "SECONDS",
      "Let a member rejoin with an empty data directory once its previous instance has been silent "
      "for this long; 0 disables automatic rejoining",
      Details{.max = 31'536'000}}},
    {&NodeOptions::http_port,
     {"http-port", "PORT",
      "HTTP port for /metrics, /healthz, /readyz and /status; 0 picks a free port"}},
    {&NodeOptions::bootstrap,
     {"bootstrap", "",
      "Form a new cluster with a majority of the initial members if the rest do not respond within "
      "3 s. Use on one node, and only for the first start"}},

    {&NodeOptions::follower_mode,
     {"follower-mode", kFollowerModes,
      "How a follower handles data commands: serve reads and forward writes (proxy), or return "
      "an error (reject)",
      Details{.heading = "Clients"}}},
    {&NodeOptions::cluster_enabled,
     {"cluster-enabled", "",
      "Accept Redis Cluster clients too. CLUSTER describes one shard whose primary is the leader"}},
    {&NodeOptions::password,
     {"requirepass-file", "FILE", "Password that clients must send with AUTH",
      Details{.argument_help = "FILE holds only the password. During a rotation, the node also "
                               "accepts the password of a second line `also:PASSWORD`. The file is "
                               "reloaded when it changes",
              .is_secret = true,
              .python = "password"}}},
    {&NodeOptions::allow_no_password,
     {"allow-no-password", "",
      "Run without a password even if --host is not a loopback address. The node then logs a "
      "warning and refuses membership changes"}},
    {&NodeOptions::protected_mode,
     {"protected-mode", "",
      "Refuse clients from other machines while the `default` user needs no password",
      Details{.is_mutable = true}}},
    {&NodeOptions::unlock_default_user,
     {"unlock-default-user", "",
      "Grant the `default` user all permissions on this node, overriding ACL SETUSER. Use it to "
      "recover from a lockout, and log in with the password from --requirepass-file"}},
    {&NodeOptions::users_file,
     {"users-file", "FILE",
      "Users in the format of Redis's aclfile. A start applies the lines that have changed"}},
    {&NodeOptions::disabled_commands,
     {"disabled-commands", "LIST", "Commands that nobody can run, such as flushall,keys"}},
    {&NodeOptions::databases,
     {"databases", "N", "Number of databases that clients can SELECT",
      Details{.min = 1, .max = kv::kDatabases}}},
    {&NodeOptions::notify_keyspace_events,
     {"notify-keyspace-events", "CLASSES",
      "Keyspace notifications to send to this node's subscribers, in Redis's notation. CONFIG SET "
      "overrides it for the whole cluster"}},
    {&NodeOptions::tls_cert_file,
     {"tls-cert-file", "FILE",
      "Certificate chain of this node in PEM format. Enables TLS on the client and HTTP ports. The "
      "file is reloaded when it changes"}},
    {&NodeOptions::tls_key_file, {"tls-key-file", "FILE", "Private key for --tls-cert-file"}},
    {&NodeOptions::tls_ca_file,
     {"tls-ca-file", "FILE",
      "CA certificates for verifying client certificates. Enables mutual TLS",
      Details{.redis = "tls-ca-cert-file"}}},
    {&NodeOptions::tls_auth_clients,
     {"tls-auth-clients", kTlsAuthClients,
      "Whether clients must present a certificate when --tls-ca-file is set"}},
    {&NodeOptions::tls,
     {"tls", kTlsUses, "Whether clients must use TLS when --tls-cert-file is set"}},
    {&NodeOptions::request_timeout,
     {"request-timeout-ms", "MS",
      "Time to wait for a write to commit before reporting its outcome as unknown (UNCERTAIN)",
      Details{.min = 1, .max = kMaxMillis}}},
    {&NodeOptions::leader_wait,
     {"leader-wait-ms", "MS",
      "Time without a leader after which the node fails commands and disconnects Redis clients; 0 "
      "means twice the maximum election timeout",
      Details{.max = kMaxMillis}}},
    {&NodeOptions::min_watchdog_time,
     {"min-watchdog-time-ms", "MS",
      "Processor time after which a request that cannot be interrupted makes the node exit. The "
      "node allows at least three times --max-execution-time-ms",
      Details{.min = 100, .max = kMaxMillis, .is_for_tests = true}}},
    {&NodeOptions::limits, {"limits", kNoFlag, "Limits per request"}},
    {&NodeOptions::client_limits, {"client-limits", kNoFlag, "Limits on client connections"}},

    {&NodeOptions::election_timeout,
     {"election-timeout-ms", "MIN-MAX", "Range of the randomized election timeout",
      Details{.min = 1, .max = kMaxMillis, .heading = "Consensus"}}},
    {&NodeOptions::heartbeat_interval,
     {"heartbeat-ms", "MS", "Heartbeat interval", Details{.min = 1, .max = kMaxMillis}}},
    {&NodeOptions::priority,
     {"priority", "N",
      "Leadership priority. The leader transfers leadership to a healthy node with a higher "
      "priority"}},
    {&NodeOptions::primary,
     {"primary", "",
      "Prefer this node as the first leader when the whole cluster starts. Unlike --priority, this "
      "does not reclaim leadership after a failover"}},
    {&NodeOptions::lease_reads,
     {"lease-reads", "",
      "Let the leader serve reads under a lease, without contacting a quorum. Set on all nodes or "
      "none. Reads are then linearizable only if all clocks run at nearly the same rate, and "
      "failover after a crash takes a full election timeout"}},
    {&NodeOptions::seed,
     {"seed", "N", "Seed for the randomized election timeouts; 0 picks a random seed",
      Details{.is_for_tests = true}}},
    {&NodeOptions::newest_feature_level,
     {"newest-feature-level", "LEVEL",
      "Highest feature level (version of the replicated commands and formats) to announce to "
      "peers. Only for testing upgrades; 0 means the highest supported level",
      Details{.max = kSupportedLevels.newest, .is_for_tests = true}}},

    {&NodeOptions::memory_bytes,
     {"memory-bytes", "BYTES",
      "Memory for the node's buffers and caches. It does not limit the amount of data. The default "
      "is at most half of the cgroup limit or of the machine's memory",
      Details{.min = 8U << 20U, .max = kMaxSize, .heading = "Storage"}}},
    {&NodeOptions::wal_segment_bytes,
     {"wal-segment-bytes", "BYTES", "Size of one WAL segment, capped at 1/16 of --memory-bytes",
      Details{.min = 128U << 10U, .max = kMaxSize, .is_for_tests = true}}},
    {&NodeOptions::memtable_bytes,
     {"memtable-bytes", "BYTES",
      "Memtable size that triggers a checkpoint, for tests; 0 derives it from --memory-bytes",
      Details{.max = kMaxSize, .is_for_tests = true}}},
    {&NodeOptions::wal_checkpoint_bytes,
     {"wal-checkpoint-bytes", "BYTES",
      "WAL growth that triggers a checkpoint, for tests; 0 derives it from --memory-bytes",
      Details{.max = kMaxSize, .is_for_tests = true}}},
    {&NodeOptions::retained_log_bytes,
     {"retained-log-bytes", "BYTES",
      "Amount of log to keep after a checkpoint so that slow followers can catch up. A follower "
      "that needs older entries receives a snapshot",
      Details{.max = kMaxSize}}},
    {&NodeOptions::snapshot_chunk_bytes,
     {"snapshot-chunk-bytes", "BYTES", "Chunk size for snapshot transfers, up to 8 MiB",
      Details{.min = 4U << 10U, .max = 8U << 20U, .is_for_tests = true}}},
    {&NodeOptions::scrub_interval,
     {"scrub-interval-seconds", "SECONDS",
      "Pause between background verifications of all stored data; 0 disables them",
      Details{.max = 31'536'000}}},
    {&NodeOptions::scrub_reads_per_second,
     {"scrub-reads-per-second", "N",
      "Maximum rate of disk requests for the background verification. Cached pages do not count",
      Details{.min = 1, .max = 1'000'000}}},
    {&NodeOptions::dump_file,
     {"dump-file", "FILE", "RDB file that SAVE and BGSAVE write. The node never loads it"}},
    {&NodeOptions::dump_interval,
     {"dump-interval-ms", "MS",
      "Pause between periodic writes of --dump-file while the data changes; 0 disables them",
      Details{.argument_help = "`never` disables all automatic dumps, including the one at a stop",
              .max = 31'536'000'000,
              .is_mutable = true}}},
    {&NodeOptions::dump_at_stop,
     {"dump-at-stop", "",
      "Write --dump-file when the only member of a cluster stops. Needs --dump-link or a nonzero "
      "--dump-interval-ms"}},
    {&NodeOptions::dump_link,
     {"dump-link", "FILE",
      "Hard link to --dump-file, beside the manifest of a Redis append-only file. --dump-at-stop "
      "creates it, and a start removes it"}},
    {&NodeOptions::delete_at_stop,
     {"delete-at-stop", "",
      "Delete the data at a clean stop, if the directory has always had this setting and no "
      "peers"}},
    {&NodeOptions::max_data_bytes,
     {"max-data-bytes", "BYTES",
      "Data size quota. At the quota, keys are evicted or writes that add data fail with OOM; 0 "
      "disables the quota. CONFIG SET overrides it for the whole cluster",
      Details{.redis = "maxmemory"}}},
    {&NodeOptions::maxmemory_policy,
     {"maxmemory-policy", kv::kEvictionPolicies,
      "Keys to evict to stay below --max-data-bytes. CONFIG SET overrides it for the whole "
      "cluster"}},
    {&NodeOptions::eviction_databases,
     {"eviction-databases", "LIST",
      "Databases whose keys may be evicted, such as 1,2. CONFIG SET overrides it for the whole "
      "cluster"}},
    {&NodeOptions::min_free_disk_bytes,
     {"min-free-disk-bytes", "BYTES",
      "Disk space to keep free for the log, beyond what checkpoints and compaction need"}},

    {&NodeOptions::log_level,
     {"log-level", "trace|debug|info|warn|error|critical|off", "Minimum log level",
      Details{.heading = "Logging and monitoring", .is_mutable = true}}},
    {&NodeOptions::log_format,
     {"log-format", kLogFormats, "Log format: plain text, or one JSON object per line"}},
    {&NodeOptions::log_file,
     {"log-file", "FILE", "Log file", Details{.cli_default = "standard error"}}},
    {&NodeOptions::slow_command_us,
     {"slowlog-log-slower-than", "MICROSECONDS",
      "Minimum duration of the commands that SLOWLOG records; -1 disables it",
      Details{.max = 1000 * kMaxMillis, .is_mutable = true}}},
    {&NodeOptions::slow_log_entries,
     {"slowlog-max-len", "N", "Maximum number of SLOWLOG entries",
      Details{.max = 10'000, .is_mutable = true}}},
    {&NodeOptions::latency_threshold,
     {"latency-monitor-threshold", "MS",
      "Minimum duration of the events that LATENCY records; 0 disables it",
      Details{.max = kMaxMillis, .python = "latency_monitor_threshold_us", .is_mutable = true}}},
});

// Calls visit(setting, value) for every setting in --help order, recursing into nested structs.
template <typename Owner, typename Visit>
void for_each_setting(Owner& owner, const Visit& visit) {
  for (const auto& row : kRows<std::remove_const_t<Owner>>) {
    const auto visit_field = [&](auto field) {
      auto& value = owner.*field;
      using Value = std::remove_cvref_t<decltype(value)>;
      if constexpr (kRows<Value>.empty()) {
        visit(row.setting, value);
      } else {
        for_each_setting(value, visit);
      }
    };
    std::visit(visit_field, row.field);
  }
}

}  // namespace kvcluster::settings
