// The leader's replies that a follower holds back until it has applied their writes.
//
// A reply can arrive before the commit index. A client with a cache would then read its old value
// after its own write, because the invalidation comes from the follower's log. The write therefore
// stays pending, and is normally answered from that log. The held reply is used if the follower
// cannot apply the write in time.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::replica {

// A reply that is delayed for at most this time is never withheld because of a TTL.
inline constexpr Duration kMaxReplyDelay = std::chrono::seconds(1);

class HeldReplies {
 public:
  // Below kMaxReplyDelay, so that a late timer does not make a held reply outdated.
  static constexpr Duration kMaxHold = kMaxReplyDelay * 9 / 10;

  struct Held {
    NodeId from;
    ForwardReply reply;
    Instant since;  // the start of the delay
    Instant until;
  };

  void add(const Held& held) { replies_.try_emplace(held.reply.id, held); }
  void remove(std::uint64_t forward_id) { replies_.erase(forward_id); }
  // Removes and returns the replies that are due at `now`, in the order of their writes.
  [[nodiscard]] std::vector<Held> take_due(Instant now) {
    std::vector<Held> due;
    while (!replies_.empty() && next_deadline() <= now)
      due.push_back(std::move(replies_.extract(replies_.begin()).mapped()));
    return due;
  }
  [[nodiscard]] Instant next_deadline() const {
    return replies_.empty() ? Instant::max() : replies_.begin()->second.until;
  }

 private:
  std::map<std::uint64_t, Held> replies_;  // by forward ID
};

}  // namespace kvcluster::replica
