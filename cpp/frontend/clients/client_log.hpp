// Logs the clients that hit a limit, are denied access or are disconnected. Each kind of message is
// logged at most once per minute, with a count of the suppressed messages.
//
// Thread-safety: not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/time.hpp"
#include "frontend/acl/access_log.hpp"
#include "frontend/state/close_reason.hpp"
#include "frontend/stats/limit_hits.hpp"
#include "node/event_log.hpp"

namespace kvcluster::frontend {

// Allows one message per minute for each key.
class LogRateLimiter {
 public:
  // Returns nullopt if this message should be suppressed. Otherwise, returns the number of messages
  // suppressed since the last one.
  [[nodiscard]] std::optional<std::uint64_t> try_acquire(Instant now, std::string_view key);

 private:
  struct Entry {
    Instant next_allowed;
    std::uint64_t suppressed = 0;
  };
  std::map<std::string, Entry, std::less<>> entries_;
};

class ClientLog {
 public:
  // `log` must outlive this object.
  explicit ClientLog(node::EventLog& log) : log_(log) {}
  ClientLog(const ClientLog&) = delete;
  ClientLog& operator=(const ClientLog&) = delete;

  // Rate-limited per combination of limit, user and command.
  void limit_hit(Instant now, const LimitHit& hit, std::string_view setting);
  // `reason` is appended to the message, and each reason is rate-limited separately.
  void subscriber_closed(Instant now, std::string_view client, std::string_view name,
                         std::string_view reason);
  // A warning about what an outage or a slow node has done to clients. Rate-limited per event.
  void outage(Instant now, std::string_view event, std::string_view message);
  // Rate-limited per address, with a separate limit for wrong passwords.
  void access_denied(Instant now, std::string_view address, const DeniedAccess& refused);
  // A debug message, which is not rate-limited.
  void connection_closed(std::string_view client, CloseReason reason) {
    log_.debug("closed a client connection", {{"client", client}, {"reason", describe(reason)}});
  }

 private:
  void wrong_password(Instant now, std::string_view address);

  node::EventLog& log_;
  LogRateLimiter limits_;
  LogRateLimiter subscribers_;
  LogRateLimiter outages_;
  LogRateLimiter passwords_;
  LogRateLimiter denied_;
};

}  // namespace kvcluster::frontend
