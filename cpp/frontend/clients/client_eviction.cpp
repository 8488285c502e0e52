// The methods of Clients that close connections to free memory or to admit a new client.
#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "frontend/clients/clients.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::frontend {
namespace {

// Unauthenticated clients are evicted first if they use more than 1/4 of the client memory limit.
constexpr std::size_t kUnauthenticatedShare = 4;
// The probes of this many proxies take most of a core.
constexpr std::size_t kMaxUnusedLinks = 2048;

}  // namespace

void Clients::close_at_limit(ConnectedClient& client, LimitKind limit, BytesView detail) {
  parts_.stats.limit_hits.add(client.connection.client().hit(limit, detail));
  close(client);
}

bool Clients::close_unused_links() {
  bool has_closed = false;
  for (auto& [id, link] : links_) {
    has_closed |= link.is_unused();
    if (link.is_unused()) link.close();
  }
  return has_closed;
}

// A link without channels needs no login, so one address must not displace the others.
void Clients::make_room_for_link() {
  if (links_.size() < kMaxUnusedLinks) return;
  ConnectionsByAddress unused;
  std::size_t count = 0;
  for (const auto& [id, link] : links_) {
    if (!link.is_unused()) continue;
    unused.add(id, link.source());
    ++count;
  }
  if (count < kMaxUnusedLinks) return;
  const std::string& address = unused.top_address();
  const std::string detail =
      fmt::format("closed one of the {} idle proxy links from this address", unused.count(address));
  parts_.stats.limit_hits.add(
      {.limit = LimitKind::kConnectionShare, .detail = detail, .address = address});
  std::ranges::find_if(links_, [&](const auto& each) {
    return each.second.is_unused() && each.second.source() == address;
  })->second.close();
}

// One authenticated client may exceed the shared client memory limit by up to
// --max-request-memory-bytes. Otherwise a single request or reply larger than the shared limit
// could never be served. Subscriptions and other retained state get no such allowance.
bool Clients::is_over_memory_limit() {
  const std::size_t limit = parts_.view.options().budget().client_bytes;
  if (*memory_total() <= limit) return false;
  const std::size_t excess = *memory_total() - limit;
  if (excess > parts_.view.options().limits.max_memory_bytes) return true;
  const auto holds_excess = [excess](const auto& client) {
    const ConnectedClient& candidate = *client.second;
    return candidate.authenticated &&
           candidate.memory_bytes() >= excess + candidate.connection.retained_bytes();
  };
  auto holder = clients_.find(oversized_client_);
  if (holder == clients_.end() || !holds_excess(*holder)) {
    holder = std::ranges::find_if(clients_, holds_excess);
  }
  if (holder == clients_.end()) return true;
  oversized_client_ = holder->first;
  return false;
}

void Clients::evict_largest() {
  const std::size_t limit = parts_.view.options().budget().client_bytes;
  while (!clients_.empty() && is_over_memory_limit()) {
    if (close_unused_links()) continue;
    std::size_t unauthenticated_bytes = 0;
    for (const auto& [id, client] : clients_) {
      if (!client->authenticated) unauthenticated_bytes += client->memory_bytes();
    }
    const bool over_share = unauthenticated_bytes > limit / kUnauthenticatedShare;
    const auto largest = std::ranges::max_element(clients_, {}, [&](const auto& client) {
      const bool evictable = !client.second->connection.client().no_evict;
      return std::tuple(over_share && !client.second->authenticated, evictable,
                        client.second->memory_bytes());
    });
    ConnectedClient& client = *largest->second;
    close_at_limit(
        client, LimitKind::kClientMemory,
        fmt::format("closed the client, which used {} bytes. All clients used {} and may use {}",
                    client.memory_bytes(), *memory_total(), limit));
  }
}

// Evicts clients before a large reply is encoded, because the reply then exists twice.
void Clients::evict_to_fit(std::uint64_t id, const kv::Reply& reply) {
  constexpr std::size_t kMinFramingBytes = 3;  // of any RESP value
  const std::size_t bytes = size_of(reply, kMinFramingBytes);
  ConnectedClient* const client = bytes < kv::kLongWorkBytes ? nullptr : find(id);
  if (client == nullptr) return;
  client->connection_memory.set(client->connection.memory_bytes() + bytes);
  evict_largest();
}

void Clients::release_orphaned(OrphanedRequests::iterator requests) {
  parts_.orphaned_request_bytes -= requests->second.bytes;
  orphaned_.erase(requests);
}

ConnectedClient* Clients::oldest_unauthenticated() {
  if (parts_.access.allows_anonymous()) return nullptr;
  for (const std::uint64_t id : unauthenticated_) {
    ConnectedClient* const client = find(id);
    if (client != nullptr && !client->authenticated) return client;
  }
  return nullptr;
}

std::optional<Bytes> Clients::refusal_for(const std::string& remote, const std::string& source) {
  if (drain_) return Bytes();
  BytesView error = denial_for(remote);
  if (error.empty() && is_full() && !evict_for(source)) error = kv::kTooManyClients;
  return error.empty() ? std::nullopt : std::optional(fmt::format("-{}\r\n", error));
}

// Evicts an unauthenticated client, or one whose address has more connections than `address`.
bool Clients::evict_for(const std::string& address) {
  if (!is_full() && close_unused_links()) return true;
  if (ConnectedClient* const oldest = oldest_unauthenticated()) {
    close_at_limit(*oldest, LimitKind::kConnectionShare,
                   "closed the client to admit one from " + address);
    return true;
  }
  const std::span<const std::uint64_t> candidates = by_address_.eviction_candidates(address);
  if (candidates.empty()) {
    const std::string& top_address = clients_.empty() ? address : by_address_.top_address();
    const std::string detail = fmt::format(
        "refused the client at {} connections, {} of them from {}. The open file limit also "
        "applies",
        clients_.size(), by_address_.count(top_address), top_address);
    parts_.stats.limit_hits.add(
        {.limit = LimitKind::kConnections, .detail = detail, .address = address});
    return false;
  }
  // Prefer unauthenticated connections, then idle ones.
  const auto eviction_rank = [this](std::uint64_t id) {
    const ConnectedClient& client = *find(id);
    return std::tuple(client.authenticated, is_waiting(id), client.last_used);
  };
  ConnectedClient& client = *find(*std::ranges::min_element(candidates, {}, eviction_rank));
  close_at_limit(client, LimitKind::kConnectionShare,
                 fmt::format("closed one of the {} clients from this address to admit one from {}",
                             candidates.size(), address));
  return true;
}

void Clients::close_expired_handshakes(Instant now) {
  const Duration limit = parts_.view.options().client_limits.handshake_timeout;
  std::erase_if(unauthenticated_, [&](std::uint64_t id) {
    ConnectedClient* const client = find(id);
    if (client == nullptr || client->connection.client().authenticated) return true;
    if (now - client->connection.client().connected_at < limit) return false;
    close_at_limit(*client, LimitKind::kHandshakeTime,
                   "closed the client, which did not authenticate");
    return true;
  });
  next_handshake_check_ = unauthenticated_.empty() ? Instant::max() : now + kHandshakeCheckInterval;
}

}  // namespace kvcluster::frontend
