// Decides whether the reply to a write comes too long after the write to report success.
//
// A TTL runs from the entry's timestamp, but the holder of a lock counts it from the reply. Nothing
// distinguishes a lock from another key with a TTL, so the limits exempt common uses of such keys:
//
//   the write                          fails if its delay exceeds
//   creates a key                      kMaxReplyDelay and half the TTL
//   creates a key, in a session        kMaxReplyDelay and the TTL
//   gives an existing key another TTL  a long absence and the TTL
#pragma once

#include <chrono>
#include <optional>

#include "kv/error_line.hpp"
#include "kv/reply.hpp"
#include "kv/state/deadlines.hpp"
#include "replica/routing/held_replies.hpp"

namespace kvcluster::replica {

// Returns the error that replaces the reply, if any. A client in a session would retry after
// UNCERTAIN, and get the same error again.
[[nodiscard]] inline std::optional<kv::Reply> delayed_reply_error(const kv::Deadlines& deadlines,
                                                                  Duration delay, bool in_session,
                                                                  Duration long_absence) {
  const auto delay_ms = static_cast<WallMillis>(delay / std::chrono::milliseconds(1));
  const auto has_passed = [&](WallMillis deadline, WallMillis elapsed_ms) {
    return deadline != 0 && deadline < deadlines.set_at + elapsed_ms;
  };
  const bool is_too_old = (delay > kMaxReplyDelay &&
                           has_passed(deadlines.of_new_key, (in_session ? 1 : 2) * delay_ms)) ||
                          (delay > long_absence && has_passed(deadlines.of_renewal, delay_ms));
  if (!is_too_old) return std::nullopt;
  return kv::Reply::error(kv::error_line(
      in_session ? "APPLIED" : "UNCERTAIN", {{"index", deadlines.index.value()}, {"reason", "ttl"}},
      "the write was applied, but this reply is so late that a key whose TTL it set may have "
      "expired. Do not rely on that key as a lock."));
}

}  // namespace kvcluster::replica
