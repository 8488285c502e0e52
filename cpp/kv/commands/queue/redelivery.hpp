// Redelivery (the setting redeliver-pops): a blocking pop commits before its reply is sent, so the
// popped elements stay in the replicated state as a *pending pop* until the node has sent them.
// Version 0.3.0 also logged non-blocking pops with an owner, and those entries keep their effect.
//
// A pending pop belongs to the client's node, and has no deadline. That node settles the pop
// (frontend/request/pop_ledger.hpp). It either confirms the delivery or puts the elements back for
// redelivery. If the node is gone, the leader puts them back (replica/absence/redeliveries.hpp).
#pragma once

#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/reply.hpp"

namespace kvcluster::kv {

class PendingPops;
struct Request;
struct WriteContext;

// Keeps `popped` as a pending pop, if the request has an owner and redelivery is on. `popped` holds
// list elements, or alternating members and scores, in pop order. `deadline` is the key's expiry
// time before the pop, or 0.
void keep_pending(const WriteContext& context, const Request& pop, BytesView key,
                  WallMillis deadline, std::span<const Reply> popped);

struct SettledPop {
  Index index;
  bool is_returned = false;
};
inline constexpr std::size_t kMaxSettledPops = 8192;

// Encodes a write that settles `pops` in order, and skips those that are not pending. To restore a
// list's order, name its newest pop first. The write stops after about 1 MiB of elements, and
// replies with the number of `pops` that it has handled. Requires: at most kMaxSettledPops.
void encode_settlement(NodeId owner, std::span<const SettledPop> pops, Bytes& out);
// Encodes a settlement that undoes the owner's newest pops, so that their elements are redelivered.
void encode_redelivery(const PendingPops& pending, NodeId owner, Bytes& out);

}  // namespace kvcluster::kv
