// SLOWLOG: the most recent slow commands on this node.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>

#include "base/time.hpp"
#include "frontend/stats/redacted_command.hpp"
#include "kv/reply.hpp"

namespace kvcluster::frontend {

struct SlowCommand {
  WallMillis completed_at = 0;
  Duration elapsed{};
  RedactedCommand command;
  std::string address;  // client address
  std::string client_name;
};

class SlowLog {
 public:
  // Adds an entry, and evicts the oldest entries beyond `max_entries`.
  void add(SlowCommand entry, std::size_t max_entries);
  void clear() { entries_.clear(); }

  [[nodiscard]] std::size_t size() const { return entries_.size(); }
  // Returns up to `count` entries, newest first.
  [[nodiscard]] kv::Reply newest(std::size_t count) const;

 private:
  std::deque<SlowCommand> entries_;
  std::int64_t next_id_ = 0;
};

}  // namespace kvcluster::frontend
