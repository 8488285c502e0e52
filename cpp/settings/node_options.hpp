// The settings of a node and their defaults. They can be set on the command line, in the
// environment, in a configuration file or from Python. setting_table.hpp has their names, bounds
// and help texts.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/ids.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/codec/request.hpp"
#include "kv/database.hpp"
#include "kv/state/eviction_policy.hpp"
#include "raft/configuration.hpp"
#include "settings/memory_budget.hpp"
#include "settings/memory_limit.hpp"

namespace kvcluster::settings {

// How a follower handles a data command. See docs/reference/protocol.md.
enum class FollowerMode : std::uint8_t {
  kProxy,   // serve a read, and forward a write to the leader
  kReject,  // reply with an error that names the leader
};
inline constexpr const char* kFollowerModes = "proxy|reject";

// A value of --join that makes the node wait for KV.MEMBER JOIN to supply the addresses.
inline constexpr const char* kJoinLater = "later";

// Whether clients must use TLS. Applies only if the node has a certificate.
enum class TlsUse : std::uint8_t { kRequired, kOptional };
inline constexpr const char* kTlsUses = "required|optional";

// Whether clients must present a certificate. Applies only if a CA is configured.
enum class TlsAuthClients : std::uint8_t { kYes, kOptional, kNo };
inline constexpr const char* kTlsAuthClients = "yes|optional|no";

enum class LogFormat : std::uint8_t { kText, kJson };
inline constexpr const char* kLogFormats = "text|json";

struct TimeRange {
  Duration min{};
  Duration max{};

  friend bool operator==(const TimeRange&, const TimeRange&) = default;
};

struct PeerAddress {
  NodeId id;
  std::string host;
  std::uint16_t port = 0;  // the port that accepts peer connections

  friend bool operator==(const PeerAddress&, const PeerAddress&) = default;
};

// Limits on client resources. Each is checked before memory is allocated.
struct ClientLimits {
  std::size_t max_connections = 10'000;
  std::size_t max_inline_bytes = 64U << 10U;
  std::size_t max_output_buffer = 64U << 20U;
  std::size_t max_pipeline_depth = 10'000;  // reading pauses at this depth
  std::size_t max_tracked_keys = 100'000;
  std::size_t max_unauthenticated_bytes = 4096;
  std::size_t max_unauthenticated_args = 16;
  Duration handshake_timeout = std::chrono::seconds(10);
  Duration idle_timeout = Duration::zero();           // zero disables it
  Duration tcp_keepalive = std::chrono::seconds(15);  // zero disables it
};

struct NodeOptions {
  // --- identity and addresses ---
  NodeId id;
  std::string data_dir;
  std::string host = "127.0.0.1";  // a list; see net::parse_listen_hosts()
  std::string advertise;           // see advertised_host() for the default
  std::uint16_t port = 0;
  bool no_plain_port = false;  // `port` stays closed
  std::optional<std::uint16_t> tls_port;
  std::string unixsocket;
  std::string unixsocketperm = "0";        // octal
  std::vector<PeerAddress> peers;          // sorted by ID
  std::optional<std::uint16_t> peer_port;  // defaults to `port`
  // Externally visible ports, for nodes behind NAT or container port mapping.
  std::optional<std::uint16_t> advertise_port;
  std::optional<std::uint16_t> advertise_peer_port;  // see advertised_peer_port() for the default
  std::string peer_secret;                           // one or two lines; empty disables peer TLS
  bool plain_peers = false;
  std::optional<std::uint16_t> http_port;
  bool bootstrap = false;
  std::string join;  // empty if the node already has a cluster or forms one with `peers`
  NodeId replaces;   // the member to replace, or kNoNode
  Duration replace_lost_disk_after = std::chrono::seconds(60);  // zero disables it

  // --- clients ---
  FollowerMode follower_mode = FollowerMode::kProxy;
  bool cluster_enabled = false;
  std::string password;       // one or two lines; empty if AUTH is not required
  std::string password_file;  // the source of `password`, watched for changes; may be empty
  bool allow_no_password = false;
  bool protected_mode = false;
  bool unlock_default_user = false;
  std::string users_file;
  std::string disabled_commands;  // see kv::is_listed()
  std::uint32_t databases = kv::kDatabases;
  std::string notify_keyspace_events;  // applies until CONFIG SET stores a value
  std::string tls_cert_file;           // empty disables client TLS
  std::string tls_key_file;
  std::string tls_ca_file;  // empty disables client certificate verification
  TlsAuthClients tls_auth_clients = TlsAuthClients::kYes;
  TlsUse tls = TlsUse::kRequired;
  Duration request_timeout = std::chrono::seconds(10);
  Duration leader_wait = std::chrono::seconds(10);  // for 0, see effective_leader_wait()
  Duration min_watchdog_time = std::chrono::seconds(30);
  kv::Limits limits = default_limits();
  ClientLimits client_limits;

  // --- consensus ---
  TimeRange election_timeout = {std::chrono::milliseconds(150), std::chrono::milliseconds(300)};
  Duration heartbeat_interval = std::chrono::milliseconds(50);
  std::uint32_t priority = 0;
  bool primary = false;
  bool lease_reads = false;  // see raft::Config::lease_reads for the trade-offs
  std::uint64_t seed = 0;
  // Highest feature level (version of the replicated commands and formats) to announce. 0 means the
  // highest level that this build supports.
  std::uint32_t newest_feature_level = 0;

  // --- storage ---
  std::size_t memory_bytes = default_memory_bytes();
  std::size_t wal_segment_bytes = 64U << 20U;
  std::size_t memtable_bytes = 0;        // 0: derived from the budget
  std::size_t wal_checkpoint_bytes = 0;  // 0: derived from the budget
  std::size_t retained_log_bytes = 32U << 20U;
  std::size_t snapshot_chunk_bytes = 1U << 20U;
  Duration scrub_interval = std::chrono::hours(24);  // zero disables it
  std::size_t scrub_reads_per_second = 300;          // a tenth of a basic cloud volume's requests
  std::string dump_file;
  Duration dump_interval = std::chrono::hours(1);  // zero: only on request
  bool dump_at_stop = false;
  std::string dump_link;
  bool delete_at_stop = false;  // see storage/directory/temporary_data.hpp
  // As in Redis, `save ""` turns the dump at a stop off. The link replaces Redis's append-only
  // file, which does not depend on `save`.
  [[nodiscard]] bool needs_final_dump() const {
    return dump_at_stop && !dump_file.empty() &&
           (dump_interval != Duration::zero() || !dump_link.empty());
  }
  std::uint64_t max_data_bytes = 0;
  std::string maxmemory_policy = kv::EvictionSettings{}.policy;
  std::string eviction_databases = kv::EvictionSettings{}.databases;
  std::uint64_t min_free_disk_bytes = 64U << 20U;

  // --- logging ---
  std::string log_level = "info";
  LogFormat log_format = LogFormat::kText;
  std::string log_file;                   // empty: standard error
  std::int64_t slow_command_us = 10'000;  // negative disables SLOWLOG
  std::size_t slow_log_entries = 128;
  Duration latency_threshold = Duration::zero();  // zero disables LATENCY

  // The names of the settings that kvstore read from a flag, a variable or its configuration file.
  std::vector<std::string> given_settings;

  [[nodiscard]] MemoryBudget budget() const { return {memory_bytes}; }
  // Returns true if the node has no password and was explicitly allowed to run without one.
  [[nodiscard]] bool waives_password() const { return allow_no_password && password.empty(); }
  // Returns the range of feature levels that this node announces.
  [[nodiscard]] FeatureLevels feature_levels() const {
    const bool limited = newest_feature_level != 0;
    return {kSupportedLevels.oldest,
            limited ? static_cast<FeatureLevel>(newest_feature_level) : kSupportedLevels.newest};
  }
  [[nodiscard]] Duration effective_leader_wait() const {
    return leader_wait > Duration::zero() ? leader_wait : 2 * election_timeout.max;
  }
  // The part of the wait that applies to every client. It allows for one split vote.
  [[nodiscard]] Duration election_wait() const {
    return std::min(effective_leader_wait(), 2 * election_timeout.max);
  }
  // The client port that is advertised. A node with only a Unix socket has none.
  [[nodiscard]] std::optional<std::uint16_t> main_port() const {
    return no_plain_port ? tls_port : port;
  }
  // Returns true if no other machine can connect as a client or a peer.
  [[nodiscard]] bool is_local_only() const;
  // Defaults to the first host, preferring a required one and then one that is not loopback.
  [[nodiscard]] std::string advertised_host() const;
  // Returns nothing if `unixsocketperm` is invalid.
  [[nodiscard]] std::optional<std::uint32_t> socket_mode() const;
  // The CAs that verify client certificates. Empty if clients are not asked for one.
  [[nodiscard]] std::string client_ca_file() const {
    return tls_auth_clients == TlsAuthClients::kNo ? std::string() : tls_ca_file;
  }
  // Map a listening port to the port that is advertised to clients or peers.
  [[nodiscard]] std::uint16_t advertised_port(std::uint16_t listening) const {
    return advertise_port.value_or(listening);
  }
  [[nodiscard]] std::uint16_t advertised_peer_port(std::uint16_t listening) const {
    return advertise_peer_port.value_or(peer_port ? listening : advertised_port(listening));
  }
};

inline constexpr const char* kMembersNeedPassword =
    "a node that runs without a password refuses membership changes. Restart it with "
    "--requirepass-file FILE, or with --requirepass PASSWORD if it runs as redis-server";

// Returns the initial members of a new cluster, as configured. This node's address is left empty.
[[nodiscard]] raft::Configuration configured_members(const NodeOptions& options);

// Returns the addresses in `options.join`, or an empty list for kJoinLater.
// Requires: check(options) succeeded.
[[nodiscard]] std::vector<Endpoint> join_addresses(const NodeOptions& options);

// Validates the options. Must be called before a node starts. Errors: kInvalidArgument.
[[nodiscard]] Status check(const NodeOptions& options);

}  // namespace kvcluster::settings
