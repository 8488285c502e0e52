// ACL LOG: the recent permission denials and authentication failures on this node.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "frontend/node_view.hpp"
#include "frontend/state/client_registry.hpp"
#include "frontend/stats/client_counters.hpp"
#include "kv/reply.hpp"

namespace kvcluster::frontend {

struct DeniedAccess {
  BytesView reason;  // "command", "key", "channel" or "auth"
  bool in_transaction = false;
  Bytes object;  // the denied command, key or channel
  Bytes user;
};

class AccessLog {
 public:
  static constexpr std::size_t kMaxEntries = 128;

  AccessLog(const NodeView& view, const ClientRegistry& registry, ClientCounters& counters)
      : view_(view), registry_(registry), counters_(counters) {}

  // Counts and records a denial for `connection`. Repeats within a minute share one entry.
  void add(DeniedAccess denied, std::uint64_t connection);
  void clear() { entries_.clear(); }
  // Returns up to `count` entries, newest first.
  [[nodiscard]] kv::Reply newest(Instant now, std::size_t count) const;

  // Optional callback, invoked for every denial.
  std::function<void(Instant, const DeniedAccess&, std::uint64_t connection)> on_denial;

 private:
  struct Entry {
    DeniedAccess denied;
    std::string client;  // in CLIENT INFO format
    std::uint64_t count = 1;
    Instant last_seen;
    std::int64_t entry_id = 0;
    WallMillis created_at = 0;
    WallMillis updated_at = 0;
  };
  const NodeView& view_;
  const ClientRegistry& registry_;
  ClientCounters& counters_;
  std::deque<Entry> entries_;
  std::int64_t next_id_ = 0;
};

}  // namespace kvcluster::frontend
