#include "kvstore/peer_list.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/endpoint.hpp"
#include "base/integer.hpp"
#include "raft/configuration.hpp"

namespace kvcluster::kvstore {
namespace {

constexpr const char* kLoopback = "127.0.0.1";
constexpr const char* kFullFormExample = "--peers 2@127.0.0.1:9002,3@127.0.0.1:9003";

auto invalid_peers(std::string message) {
  return fail(ErrorCode::kInvalidArgument, std::move(message));
}

std::optional<std::uint16_t> parse_port(BytesView text) {
  const auto number = parse_integer(text);
  if (!number || *number < 1 || *number > UINT16_MAX) return std::nullopt;
  return static_cast<std::uint16_t>(*number);
}

Result<Members> parse_short(const std::vector<std::string>& items, std::optional<NodeId> id,
                            std::uint16_t own_port) {
  if (own_port == 0) {
    return invalid_peers(
        fmt::format("--peers with ports only requires a nonzero --port; set it, or use the full "
                    "form, such as {}",
                    kFullFormExample));
  }
  std::set<std::uint16_t> ports{own_port};
  for (const std::string& item : items) {
    const auto port = parse_port(item);
    if (!port) {
      return invalid_peers(
          fmt::format("--peers: '{}' is neither a port (1 to 65535) nor ID@HOST:PORT", item));
    }
    if (*port == own_port) {
      return invalid_peers(
          fmt::format("--peers: {} is this node's own port; list only the other nodes", *port));
    }
    if (!ports.insert(*port).second)
      return invalid_peers(fmt::format("--peers: {} is listed twice", *port));
  }
  Members members;
  std::uint64_t rank = 0;
  for (const std::uint16_t port : ports) {
    const NodeId assigned_id(++rank);
    if (port == own_port) {
      members.self = assigned_id;
    } else {
      members.peers.push_back({assigned_id, kLoopback, port});
    }
  }
  if (id && *id != members.self) {
    return invalid_peers(
        fmt::format("--id {} conflicts with --peers: IDs are assigned in ascending port order, so "
                    "port {} is node {}. To choose the IDs, use the full form, such as {}",
                    id->value(), own_port, members.self.value(), kFullFormExample));
  }
  return members;
}

Result<settings::PeerAddress> parse_full(const std::string& item) {
  const std::size_t at = item.find('@');
  const auto id = parse_integer(BytesView(item).substr(0, at));
  if (!id || *id < 1) {
    return invalid_peers(
        fmt::format("--peers: '{}' must begin with a positive ID, as in 2@host:port", item));
  }
  const auto endpoint = parse_endpoint(BytesView(item).substr(at + 1));
  if (!endpoint || endpoint->port == 0) {
    return invalid_peers(
        fmt::format("--peers: '{}' must include a host and port, as in 2@host:port", item));
  }
  return settings::PeerAddress{NodeId(static_cast<std::uint64_t>(*id)), endpoint->host,
                               endpoint->port};
}

Result<Members> parse_full(const std::vector<std::string>& items, std::optional<NodeId> id) {
  if (!id) return invalid_peers("--peers in the form ID@HOST:PORT requires --id (KVSTORE_ID)");
  Members members{*id, {}};
  for (const std::string& item : items) {
    auto peer = parse_full(item);
    if (!peer) return std::unexpected(peer.error());
    if (peer->id == *id) {
      return invalid_peers(
          fmt::format("--peers: '{}' has this node's own ID; list only the other nodes", item));
    }
    for (const settings::PeerAddress& other : members.peers) {
      if (other.id == peer->id) {
        return invalid_peers(fmt::format("--peers: node {} is listed twice", peer->id.value()));
      }
      if (other.host == peer->host && other.port == peer->port) {
        return invalid_peers(fmt::format("--peers: {}:{} is listed twice", peer->host, peer->port));
      }
    }
    members.peers.push_back(std::move(*peer));
  }
  std::ranges::sort(members.peers, {}, &settings::PeerAddress::id);
  return members;
}

}  // namespace

Result<Members> parse_peers(const std::vector<std::string>& items, std::optional<NodeId> id,
                            std::uint16_t own_port) {
  if (items.empty()) return Members{id.value_or(NodeId(1)), {}};
  if (items.size() + 1 > raft::kMaxMembers) {
    return invalid_peers(
        fmt::format("--peers: a cluster can have at most {} members", raft::kMaxMembers));
  }
  const auto has_id = [](const std::string& item) { return item.find('@') != std::string::npos; };
  const auto full = std::ranges::count_if(items, has_id);
  if (full == 0) return parse_short(items, id, own_port);
  if (static_cast<std::size_t>(full) == items.size()) return parse_full(items, id);
  return invalid_peers(fmt::format(
      "--peers: specify either ports only (9002,9003) or an ID for every peer, such as {}",
      kFullFormExample));
}

}  // namespace kvcluster::kvstore
