#include "settings/node_options.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/endpoint.hpp"
#include "base/flag_checks.hpp"
#include "kv/state/events/notifications.hpp"
#include "net/ip_address.hpp"
#include "net/peer_tls.hpp"
#include "raft/configuration.hpp"
#include "settings/secret_file.hpp"
#include "settings/setting_text.hpp"

namespace kvcluster::settings {
namespace {

auto invalid_option(std::string message) {
  return fail(ErrorCode::kInvalidArgument, std::move(message));
}

Status check_host(BytesView flag, const std::string& host) {
  if (net::is_valid_host(host)) return {};
  return invalid_option(
      fmt::format("{}: '{}' must be an IP address or a host name of at most 255 bytes, without a "
                  "port, brackets or whitespace",
                  flag, host));
}

Status check_paths(const NodeOptions& options) {
  Status status;
  for_each_setting(options, [&]<typename Value>(const Setting& setting, const Value& value) {
    if constexpr (std::is_same_v<Value, std::string>) {
      const BytesView unit = setting.unit == kNoFlag ? "" : setting.unit;
      if (setting.details.is_secret || (unit != "FILE" && unit != "DIR")) return;
      if (&value == &options.unixsocket && value.starts_with('\0')) return;  // an abstract socket
      if (const std::string error = check_path(value); !error.empty())
        status = invalid_option(fmt::format("--{}: {}", setting.name, error));
    }
  });
  return status;
}

Status check_listeners(const NodeOptions& options) {
  const auto hosts = net::parse_listen_hosts(options.host);
  if (hosts.empty() || std::ranges::count(hosts, std::string(), &net::ListenHost::name) != 0)
    return invalid_option(fmt::format("--host must list addresses, but is '{}'", options.host));
  for (const net::ListenHost& host : hosts) KV_TRY(check_host("--host", host.name));
  if (!options.socket_mode()) {
    return invalid_option(fmt::format("--unixsocketperm must be an octal mode up to 777, not '{}'",
                                      options.unixsocketperm));
  }
  if (options.main_port()) return {};
  if (options.unixsocket.empty())
    return invalid_option("--no-plain-port requires --tls-port or --unixsocket");
  if (!options.peers.empty() || !options.join.empty() || options.peer_port ||
      options.cluster_enabled) {
    return invalid_option(
        "peers and cluster clients need a TCP port, but this node has only a Unix socket. Open "
        "the plain port or a TLS port too");
  }
  return {};
}

Status check_addresses(const NodeOptions& options) {
  if (!options.main_port()) return {};
  if (!options.is_local_only() && options.password.empty() && !options.allow_no_password) {
    return invalid_option(
        fmt::format("host {} is reachable from other machines and requires a password; set "
                    "--requirepass-file FILE, or omit --host. If everyone who can reach the node "
                    "may read and write all data, set --allow-no-password",
                    options.host));
  }
  const std::string advertised = options.advertised_host();
  if (net::is_wildcard(advertised) && options.advertise.empty()) {
    return invalid_option(
        fmt::format("host {} is a wildcard address; set --advertise HOST to the address at which "
                    "peers and clients can reach this node",
                    options.host));
  }
  if (net::is_wildcard(advertised)) {
    return invalid_option(
        fmt::format("cannot advertise the wildcard address {}; use a specific address or host name",
                    advertised));
  }
  if (options.advertise_port == 0 || options.advertise_peer_port == 0) {
    return invalid_option("cannot advertise port 0; use the port at which this node is reachable");
  }
  return check_host("--advertise", advertised);
}

Status check_peer_secret(const NodeOptions& options) {
  if (!options.peer_secret.empty()) {
    const auto tls = net::PeerTls::make(options.peer_secret);
    return tls ? Status() : std::unexpected(tls.error());
  }
  if (options.plain_peers) {
    return invalid_option("--plain-peers requires --peer-secret-file");
  }
  if ((!options.peers.empty() || !options.join.empty()) && !options.is_local_only()) {
    return invalid_option(
        fmt::format("host {} is reachable from other machines, and an unauthenticated peer could "
                    "read and write all data. Start all nodes with the same --peer-secret-file "
                    "FILE. To generate a secret, run: head -c 32 /dev/urandom | base64",
                    options.host));
  }
  return {};
}

Status check_password(const NodeOptions& options) {
  const std::vector<BytesView> passwords = split_secrets(options.password);
  const std::vector<BytesView> secrets = split_secrets(options.peer_secret);
  if (std::ranges::find_first_of(passwords, secrets) != passwords.end()) {
    return invalid_option(
        "the password must differ from the peer secret, or any client could act as a member of the "
        "cluster. To generate another secret, run: head -c 32 /dev/urandom | base64");
  }
  return {};
}

// The contents of the files are validated when they are loaded.
Status check_tls(const NodeOptions& options) {
  if (options.tls_cert_file.empty() != options.tls_key_file.empty()) {
    return invalid_option("client TLS requires both --tls-cert-file FILE and --tls-key-file FILE");
  }
  if (options.tls_cert_file.empty() && !options.tls_ca_file.empty()) {
    return invalid_option(
        "--tls-ca-file verifies client certificates, but TLS is not enabled; also set "
        "--tls-cert-file FILE and --tls-key-file FILE");
  }
  if (!options.tls_port) return {};
  if (options.tls_cert_file.empty())
    return invalid_option("--tls-port requires --tls-cert-file FILE and --tls-key-file FILE");
  if (options.tls_ca_file.empty() && options.tls_auth_clients != TlsAuthClients::kNo) {
    return invalid_option(
        "--tls-port verifies client certificates. Set --tls-ca-file FILE, or --tls-auth-clients "
        "no");
  }
  if (!options.no_plain_port && options.tls == TlsUse::kRequired &&
      std::ranges::count(options.given_settings, std::string("tls")) != 0) {
    return invalid_option(
        "--tls required conflicts with --tls-port, which makes --port accept plaintext. Omit one "
        "of them, or set --no-plain-port");
  }
  return {};
}

// Parses a list such as "9001,db2:9001". A bare port refers to 127.0.0.1.
Result<std::vector<Endpoint>> parse_join(const std::string& text) {
  std::vector<Endpoint> addresses;
  if (text.empty() || text == kJoinLater) return addresses;
  for (const std::string& item : split_list(text)) {
    auto address = parse_endpoint(item.find(':') == std::string::npos ? "127.0.0.1:" + item : item);
    if (!address || !net::is_valid_host(address->host)) {
      return invalid_option(
          fmt::format("--join: invalid address '{}'; expected HOST:PORT or a local port", item));
    }
    addresses.push_back(std::move(*address));
  }
  if (addresses.empty()) return invalid_option("--join lists no address");
  return addresses;
}

Status check_join(const NodeOptions& options) {
  if (const auto addresses = parse_join(options.join); !addresses) {
    return std::unexpected(addresses.error());
  }
  if (!options.join.empty() && (!options.peers.empty() || options.bootstrap)) {
    return invalid_option(
        "--join cannot be combined with --peers or --bootstrap: a node either joins an existing "
        "cluster or forms a new one");
  }
  if (!options.join.empty() && options.waives_password()) {
    return invalid_option(fmt::format("--join: {}", kMembersNeedPassword));
  }
  if (options.replaces != kNoNode && options.join.empty()) {
    return invalid_option("--replaces requires --join");
  }
  return {};
}

Status check_eviction(const NodeOptions& options) {
  if (const auto policy = kv::normalize_eviction_policy(options.maxmemory_policy); !policy)
    return invalid_option("--maxmemory-policy: " + policy.error().context);
  if (const auto list = kv::normalize_eviction_databases(options.eviction_databases); !list)
    return invalid_option("--eviction-databases: " + list.error().context);
  return {};
}

Status check_peers(const NodeOptions& options) {
  if (options.peers.size() + 1 > raft::kMaxMembers) {
    return invalid_option(fmt::format("a cluster can have at most {} members", raft::kMaxMembers));
  }
  for (const PeerAddress& peer : options.peers) {
    KV_TRY(check_host("--peers", peer.host));
    if (peer.id == options.id) return invalid_option("a node must not list itself as a peer");
    if (peer.id == kNoNode || peer.port == 0)
      return invalid_option("each peer needs an ID and a port");
    if (std::ranges::count(options.peers, peer.id, &PeerAddress::id) > 1) {
      return invalid_option(fmt::format("node {} is listed twice as a peer", peer.id.value()));
    }
  }
  return {};
}

}  // namespace

bool NodeOptions::is_local_only() const {
  return !main_port() || std::ranges::all_of(net::parse_listen_hosts(host), net::is_loopback,
                                             &net::ListenHost::name);
}

std::string NodeOptions::advertised_host() const {
  const auto hosts = net::parse_listen_hosts(host);
  if (!advertise.empty() || hosts.empty()) return advertise;
  const auto rank = [](const net::ListenHost& each) {
    return std::pair(each.is_optional, net::is_loopback(each.name));
  };
  return std::ranges::min_element(hosts, {}, rank)->name;
}

std::optional<std::uint32_t> NodeOptions::socket_mode() const {
  std::uint32_t mode = 0;
  const char* const end = unixsocketperm.data() + unixsocketperm.size();
  const auto parsed = std::from_chars(unixsocketperm.data(), end, mode, 8);
  if (parsed.ec != std::errc{} || parsed.ptr != end || mode > 0777) return std::nullopt;
  return mode;
}

raft::Configuration configured_members(const NodeOptions& options) {
  raft::Configuration configuration;
  const auto add = [&configuration](NodeId id, std::string address) {
    raft::Member member;
    member.id = id;
    member.address = std::move(address);
    configuration.members.push_back(std::move(member));
  };
  add(options.id, {});
  for (const PeerAddress& peer : options.peers) {
    add(peer.id, Endpoint{peer.host, peer.port}.text());
  }
  std::ranges::sort(configuration.members, {}, &raft::Member::id);
  return configuration;
}

std::vector<Endpoint> join_addresses(const NodeOptions& options) {
  return parse_join(options.join).value_or(std::vector<Endpoint>());
}

Status check(const NodeOptions& options) {
  if (options.id == kNoNode) return invalid_option("the node ID must be at least 1");
  if (options.data_dir.empty()) return invalid_option("a data directory is required");
  KV_TRY(check_paths(options));
  KV_TRY(check_listeners(options));
  KV_TRY(check_addresses(options));
  KV_TRY(check_peers(options));
  KV_TRY(check_join(options));
  KV_TRY(check_peer_secret(options));
  KV_TRY(check_password(options));
  KV_TRY(check_tls(options));
  KV_TRY(check_eviction(options));
  if (options.cluster_enabled && options.follower_mode == FollowerMode::kReject) {
    return invalid_option(
        "--cluster-enabled requires --follower-mode proxy, because cluster clients keep sending "
        "commands to a former leader");
  }
  if (const auto classes = kv::normalize_event_classes(options.notify_keyspace_events); !classes) {
    return invalid_option("--notify-keyspace-events: " + classes.error().context);
  }
  if (options.election_timeout.min > options.election_timeout.max ||
      options.heartbeat_interval >= options.election_timeout.min ||
      options.heartbeat_interval <= Duration::zero()) {
    return invalid_option(
        "the heartbeat interval must be positive and shorter than the election timeout, and the "
        "minimum election timeout must not exceed the maximum");
  }
  return {};
}

}  // namespace kvcluster::settings
