// CLIENT TRACKING: invalidates a client's cached values when this node applies a change to their
// keys, whichever node served the reads. The state of a connection is its TrackedKeys.
//
//   >2 invalidate [key...]   one key, or with BCAST the keys of one prefix
//   >2 invalidate nil        all keys
#pragma once

#include "frontend/blocking/blocker.hpp"
#include "frontend/commands/local_commands.hpp"
#include "kv/codec/script_trace.hpp"

namespace kvcluster::frontend {

// Tracks the keys that a data command reads.
// Requires: tracking is enabled, and the command has not been submitted yet.
void track_reads(const CommandCall& call, const kv::RequestInfo& info, Listeners& listeners);
// Tracks the keys that a script has read. Requires: reply number `reply` has not been sent yet.
void track_script_reads(KeyWatches& watches, std::size_t max_keys, const ClientState& client,
                        const kv::ScriptTrace& trace, std::uint64_t reply);
// Invalidates all keys after the reply to `request`, if KV.ONCE will replay that reply. Its keys
// may have changed before they were tracked. If this node has not applied the original yet, it has
// not applied those changes either, and they are reported as usual.
void track_replay(const CommandCall& call, BytesView request, KeyWatches& watches);
// Records a write for NOLOOP. Requires: its reply has not been sent yet.
void track_own_write(KeyWatches& watches, const ClientState& client, Index index);
// Called after each command. CLIENT CACHING applies to one command or transaction.
// Requires: tracking is enabled.
void expire_caching_choice(const CommandCall& call, KeyWatches& watches);

// Sends an invalidation that another connection has redirected to this one.
void push_redirected_invalidation(const ClientState& client, ReplyQueue& queue,
                                  const kv::Reply& keys);

// The inputs and limits for sending one batch of changes from the change ring to one connection.
struct PushBatch {
  NodeView& view;
  KeyWatches& watches;
  const ClientRegistry& registry;
  LimitHits& limit_hits;
  const ClientState& client;
  const ReplyQueue& queue;
  const node::ChangeRing& ring;
  Bytes& out;
  std::size_t max_output;
  std::size_t& budget;  // remaining work; a small change costs 1

  [[nodiscard]] bool is_exhausted() const { return out.size() >= max_output || budget == 0; }
};

// Returns false if invalidations remain to be sent.
bool push_invalidations(const PushBatch& batch, KeyWatch& watch, const Blocker& blocker);

}  // namespace kvcluster::frontend
