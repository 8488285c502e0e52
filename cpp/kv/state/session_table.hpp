// The sessions of KV.ONCE (dissertation, 6.3) and their saved replies.
//
// A short reply is stored in its session. Longer ones share a quota, and the oldest are evicted
// first. The session itself stays until it expires: without it, a delayed duplicate would be
// applied.
//
// A session belongs to a user, which is identified by the log index of its creation. A user that is
// deleted and created again therefore shares nothing with its predecessor.
//
// Space::kSession:
//   varint user | client -> varint sequence | varint revision | varint used_at_ms |
//                           [0xFF | varint set_at | varint of_new_key | varint of_renewal] | reply
// Space::kReply:
//   u64 revision, big-endian | session key -> encoded reply
//   0x00                                   -> varint total size | varint oldest revision
// Space::kSessionUse orders the sessions by used_at_ms (expiry_index.hpp), so that a change of the
// timeout applies to all of them.
//
// Thread-safety: none; one owner.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/reply.hpp"
#include "kv/state/deadlines.hpp"
#include "kv/state/expiry_index.hpp"
#include "kv/state/hashed_table.hpp"

namespace kvcluster::kv {

// The default of the cluster setting session-timeout: one day, far beyond any client's deadline.
inline constexpr WallMillis kSessionIdleMs = 86'400'000;

struct Session {
  std::uint64_t sequence = 0;  // sequence number of the last applied command
  std::uint64_t revision = 0;  // the log index of that command
  WallMillis used_at_ms = 0;   // in cluster time, rounded up to a second
  BytesView reply;             // borrowed; empty if too long to store inline
  Deadlines deadlines{};       // of that command; stored from feature level 6
};

// Returns the key of a session in Space::kSession.
[[nodiscard]] Bytes session_key(Index user, BytesView client);

class SessionTable {
 public:
  SessionTable(HashedTable& records, MeteredTable& table)
      : records_(records), by_use_(table, Space::kSessionUse) {}
  // Forks `base` for a dry run (trial execution of a write).
  SessionTable(const SessionTable& base, HashedTable& records, MeteredTable& table)
      : records_(records),
        by_use_(base.by_use_, table),
        size_(base.size_),
        timeout_ms_(base.timeout_ms_) {}

  [[nodiscard]] std::optional<Session> find(BytesView key) const;
  // Returns the saved reply of the session's last command, or an APPLIED error if it was evicted.
  [[nodiscard]] Reply saved_reply(BytesView key, const Session& session) const;

  struct Update {
    BytesView key;
    std::uint64_t sequence;
    std::uint64_t revision;
    WallMillis now;
    const Reply& reply;
    Deadlines deadlines{};
  };
  void write(const Update& update);

  // Expires all sessions of a deleted user. free_first_due() erases them later.
  void expire_user(Index user);
  // Returns when the next session expires, or kNoDeadline. A result after `now` is only a lower
  // bound.
  [[nodiscard]] WallMillis deadline(WallMillis now) const;
  // Erases one expired session and returns the size of its reply, or nullopt if none has expired.
  [[nodiscard]] std::optional<std::size_t> free_first_due(WallMillis now);

  [[nodiscard]] std::uint64_t size() const { return size_; }
  void restore(std::uint64_t count) {
    size_ = count;
    by_use_.reload();
  }
  void set_timeout(WallMillis timeout_ms) { timeout_ms_ = timeout_ms; }

 private:
  // Sessions that were last used at or before the result have expired.
  [[nodiscard]] WallMillis cutoff(WallMillis now) const { return now - std::min(now, timeout_ms_); }
  // Returns the size of the session's reply. Requires: the session exists.
  std::size_t erase(BytesView key);
  void save_long_reply(const Update& update, BytesView reply);
  // Returns the size of the erased reply, or 0 if it was absent.
  std::size_t erase_long_reply(BytesView key);

  HashedTable& records_;
  ExpiryIndex by_use_;
  std::uint64_t size_ = 0;
  WallMillis timeout_ms_ = kSessionIdleMs;
};

}  // namespace kvcluster::kv
