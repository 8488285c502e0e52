// KV.WATCH: sends the changes to keys with a prefix as RESP3 pushes, from this node's state. The
// revision of a change is the index of the log entry that made it.
//
//   >4 kv.watch prefix revision [[kind key value]...]
//        The changes of one log entry. `kind` is put, delete, expire, stream or change, and `value`
//        may be nil. An empty list reports progress: all changes up to `revision` have been sent.
//   >4 kv.unwatch prefix oldest text
//        The watch has ended, because changes before `oldest` were compacted or access was revoked.
#pragma once

#include "frontend/commands/tracking.hpp"

namespace kvcluster::frontend {

// Advances the watches of one connection, including the one that CLIENT TRACKING uses.
class Watcher {
 public:
  Watcher(NodeView& view, KeyWatches& watches, const ClientRegistry& registry,
          const ClientState& client, ReplyQueue& queue, const Blocker& blocker,
          LimitHits& limit_hits)
      : view_(view),
        watches_(watches),
        registry_(registry),
        client_(client),
        queue_(queue),
        blocker_(blocker),
        limit_hits_(limit_hits) {}

  // Sends up to about `max_bytes` and subtracts the work from `budget`. `notify_progress` adds
  // progress notifications. Returns false if changes may remain.
  bool push_changes(const node::ChangeRing& ring, std::size_t max_bytes, std::size_t& budget,
                    bool notify_progress);
  // Sends the invalidations up to `revision` without waiting for the replies from number `reply`
  // on. Does nothing while an earlier reply is pending. Requires: tracking is enabled, and those
  // replies show the state at `revision` or a later one.
  void push_invalidations_through(Index revision, std::uint64_t reply);
  // Sends a pending invalidation of all keys as soon as the replies before it have been sent.
  // Requires: tracking is enabled.
  void push_invalidation_of_all();
  // Moves the cursor of CLIENT TRACKING forward, so that the changes before a script do not
  // invalidate the keys that it reads. Requires: no reply is pending.
  void skip_unrelated_changes();
  // Ends forbidden watches and invalidates all tracked keys. Requires: a restricted user.
  void enforce_permissions();

 private:
  bool push_prefix(const PushBatch& batch, KeyWatch& watch);

  NodeView& view_;
  KeyWatches& watches_;
  const ClientRegistry& registry_;
  const ClientState& client_;
  ReplyQueue& queue_;
  const Blocker& blocker_;
  LimitHits& limit_hits_;
};

}  // namespace kvcluster::frontend
