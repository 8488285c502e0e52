// The messages that this node has applied recently, from which a subscriber continues after a move.
// The log cannot serve, because it lacks keyspace notifications.
//
// Thread-safety: none.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <ranges>

#include "base/time.hpp"
#include "kv/acl/users.hpp"
#include "node/applied_events.hpp"

namespace kvcluster::frontend {

class MessageHistory {
 public:
  // Exceeds the time for which a proxy looks for a node.
  static constexpr Duration kMaxAge = std::chrono::seconds(15);

  struct Entry {
    node::AppliedEvents::Message message;
    Instant added_at;
  };

  // Returns the message's size. Requires: the messages are added in log order, after through().
  std::size_t add(const node::AppliedEvents::Message& message, Instant now, std::size_t max_bytes);
  // All messages through `index` have been added, and `users` are those at that index.
  void advance(Index index, const std::shared_ptr<const kv::UserMap>& users);
  // A restart or a snapshot has skipped the entries through `index`.
  void restart(Index index, Instant now);
  void trim(Instant now, std::size_t max_bytes);

  // The live subscribers have been sent their messages through this entry.
  [[nodiscard]] Index through() const { return through_; }
  [[nodiscard]] bool is_complete_after(Index index) const { return index >= complete_after_; }
  // Returns true if a node that has not restarted would still have messages that this one lacks.
  [[nodiscard]] bool has_skipped_after(Index index, Instant now) const {
    return index < restarted_after_ && now - restarted_at_ < kMaxAge;
  }
  [[nodiscard]] std::ranges::subrange<std::deque<Entry>::const_iterator> after(Index index) const;
  // Returns false if the user was missing or disabled, or had other permissions, at the entry
  // `index`.
  [[nodiscard]] bool had_same_permissions(BytesView user, Index index) const;

  // While it is set, a subscriber's output may end within the messages of an entry.
  bool is_being_sent = false;

 private:
  std::deque<Entry> entries_;
  std::size_t bytes_ = 0;
  Index through_;
  Index complete_after_;
  Index restarted_after_;
  Instant restarted_at_{};
  std::shared_ptr<const kv::UserMap> users_ = std::make_shared<const kv::UserMap>();
  std::map<Bytes, Index, std::less<>> permissions_changed_by_;  // at or before this entry
};

}  // namespace kvcluster::frontend
