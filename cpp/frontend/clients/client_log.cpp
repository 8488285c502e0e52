#include "frontend/clients/client_log.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "frontend/state/client_state.hpp"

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

void ClientLog::limit_hit(Instant now, const LimitHit& hit, std::string_view setting) {
  const std::string_view user = hit.user.substr(0, kMaxLoggedNameBytes);
  const auto suppressed =
      limits_.try_acquire(now, fmt::format("{} {} {}", hit.name(), user, hit.command));
  if (!suppressed) return;
  log_.warn(fmt::format("{}{} from {} hit the limit {} ({}){}{}: {}{}",
                        user.empty() ? "a client" : "user ", user, hit.address, hit.name(),
                        setting.empty() ? "fixed" : setting, hit.command.empty() ? "" : " with ",
                        hit.command, hit.detail, suppressed_suffix(*suppressed, "hits")),
            {{"event", "limit_hit"},
             {"limit", hit.name()},
             {"setting", setting},
             {"user", user},
             {"command", hit.command},
             {"address", hit.address}});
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

void ClientLog::outage(Instant now, std::string_view event, std::string_view message) {
  if (outages_.try_acquire(now, event)) log_.warn(message, {{"event", event}});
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
