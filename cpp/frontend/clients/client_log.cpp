#include "frontend/clients/client_log.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

namespace kvcluster::frontend {
namespace {

constexpr Duration kRateLimitInterval = std::chrono::minutes(1);
// Keys beyond this number within one minute share a single rate limit.
constexpr std::size_t kMaxRateLimitKeys = 1000;

// Example: "; 35 more were refused since the last report".
std::string suppressed_suffix(std::uint64_t suppressed, std::string_view outcome) {
  if (suppressed == 0) return "";
  return fmt::format("; {} more {} since the last report", suppressed, outcome);
}

}  // namespace

std::optional<std::uint64_t> LogRateLimiter::try_acquire(Instant now, std::string_view key) {
  auto found = entries_.find(key);
  if (found == entries_.end() && entries_.size() >= kMaxRateLimitKeys) {
    std::erase_if(entries_, [now](const auto& entry) { return entry.second.next_allowed <= now; });
    if (entries_.size() >= kMaxRateLimitKeys) key = {};
    found = entries_.find(key);
  }
  if (found == entries_.end()) found = entries_.emplace(key, Entry{.next_allowed = now}).first;
  Entry& entry = found->second;
  if (now < entry.next_allowed) {
    ++entry.suppressed;
    return std::nullopt;
  }
  entry.next_allowed = now + kRateLimitInterval;
  return std::exchange(entry.suppressed, 0);
}

void ClientLog::refused(Instant now, std::string_view address, std::size_t connected,
                        std::string_view top_address, std::size_t connections) {
  const auto suppressed = refused_.try_acquire(now, {});
  if (!suppressed) return;
  log_.warn(fmt::format("refused a client from {}: reached --max-connections or the open file "
                        "limit with {} connections, {} of them from {}{}",
                        address, connected, connections, top_address,
                        suppressed_suffix(*suppressed, "were refused")),
            {{"event", "client_refused"}, {"address", address}, {"clients", connected}});
}

void ClientLog::evicted(Instant now, std::string_view address, std::size_t connections,
                        std::string_view new_address) {
  const auto suppressed = evicted_.try_acquire(now, {});
  if (!suppressed) return;
  log_.warn(
      fmt::format(
          "evicted an idle client from {}, which has {} connections, to admit a client from {}{}",
          address, connections, new_address, suppressed_suffix(*suppressed, "were evicted")),
      {{"event", "client_gave_way"}, {"address", address}, {"places", connections}});
}

void ClientLog::closed_for_memory(Instant now, std::string_view client, std::size_t bytes,
                                  std::size_t total_bytes, std::size_t limit) {
  const auto suppressed = memory_.try_acquire(now, {});
  if (!suppressed) return;
  log_.warn(
      fmt::format("closed client {}: it used {} bytes, and all clients together used {}, exceeding "
                  "the limit of {} (the client share of --memory-bytes){}",
                  client, bytes, total_bytes, limit, suppressed_suffix(*suppressed, "were closed")),
      {{"event", "client_memory"}, {"address", client}, {"bytes", bytes}});
}

void ClientLog::subscriber_closed(Instant now, std::string_view client, std::string_view name,
                                  std::string_view reason) {
  const auto suppressed = subscribers_.try_acquire(now, reason);
  if (!suppressed) return;
  const std::string label =
      name.empty() ? std::string(client) : fmt::format("{} ({})", client, name);
  log_.warn(fmt::format("closed subscriber {}: {}{}", label, reason,
                        suppressed_suffix(*suppressed, "were closed")),
            {{"event", "subscriber_closed"}, {"address", client}});
}

void ClientLog::wrong_password(Instant now, std::string_view address) {
  const auto suppressed = passwords_.try_acquire(now, address);
  if (!suppressed) return;
  log_.warn(fmt::format("a client from {} sent a wrong password{}", address,
                        suppressed_suffix(*suppressed, "attempts failed")),
            {{"event", "wrong_password"}, {"address", address}});
}

void ClientLog::access_denied(Instant now, std::string_view address, const DeniedAccess& refused) {
  if (refused.reason == "auth") return wrong_password(now, address);
  const auto suppressed = denied_.try_acquire(now, address);
  if (!suppressed) return;
  log_.warn(fmt::format("user {} from {} was denied access to a {} (see ACL LOG){}", refused.user,
                        address, refused.reason, suppressed_suffix(*suppressed, "were denied")),
            {{"event", "access_denied"}, {"address", address}, {"user", refused.user}});
}

}  // namespace kvcluster::frontend
