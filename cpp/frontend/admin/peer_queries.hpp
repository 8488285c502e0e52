// Runs CLIENT LIST, CLIENT KILL, SLOWLOG and CONFIG SET on all reachable nodes. The caller's node
// checks the permission, and combines the answers.
//
// A query is a list of words. The first is "list", "kill" or one of the names below.
#pragma once

#include "frontend/handler/local_command.hpp"

namespace kvcluster::frontend {

inline constexpr BytesView kSlowlogQuery = "slowlog";    // then "get" and a count, "len" or "reset"
inline constexpr BytesView kConfigQuery = "config-set";  // then names and values
inline constexpr BytesView kFailoverQuery = "failover";  // then the leader's ID; feature level 7

// Returns a result that sends `words` to the peers, and passes the array of their answers to
// `finish`.
[[nodiscard]] HandlerResult query_peers(const Presence& presence, Args words,
                                        RequestSubmitter::Transform finish);
// Sends the query to the peers, and pauses the connection until they have answered.
void submit_peer_query(const CommandCall& call, PeerQuery query, Presence& presence);

// Runs the query of a peer on this node.
[[nodiscard]] kv::Reply answer_peer_query(Parts& parts, BytesView body);

}  // namespace kvcluster::frontend
