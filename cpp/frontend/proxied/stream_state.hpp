// The state of a stream, as the commands that restore it on another node. That node runs them with
// the usual checks, so a proxy can claim nothing that its client could not get.
//
// KV.STREAM carries what no command sets:
//   u8 flags | [varint stream of REDIRECT] | [bytes notify-keyspace-events]
//            | for each watched key: varint revision | varint field_expiry_ms
//
// The revisions of KV.WATCH change without a command, so wire::Listening has those watches:
//   for each: varint database | varint next revision | bytes prefix
#pragma once

#include <optional>

#include "frontend/handler/parts.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::frontend {

// Omits the open transaction, which the proxy sends again as input. Returns nullopt if the state is
// too large.
[[nodiscard]] std::optional<Bytes> encode_stream_state(const ClientState& client, Parts& parts);
// Applies the argument of KV.STREAM, and returns the --notify-keyspace-events in it. Returns
// nullopt if it does not fit the watched keys or the tracking.
[[nodiscard]] std::optional<Bytes> restore_stream_state(BytesView argument, ClientState& client,
                                                        KeyWatches& watches);

[[nodiscard]] Bytes encode_watches(const ClientState& client, KeyWatches& watches);
// Returns false if KV.WATCH would refuse one of them.
[[nodiscard]] bool restore_watches(BytesView encoded, const ClientState& client, Parts& parts);

// Returns true if the client can get output that it has not asked for.
[[nodiscard]] bool is_listening(const ClientState& client, Listeners& listeners);
// Returns how the client would get an invalidation, if it is the target of a REDIRECT.
[[nodiscard]] wire::Invalidation invalidation_as_target(const ClientState& client);
[[nodiscard]] wire::Invalidation invalidation_of(const ClientState& client, Listeners& listeners);
// Returns true if the client relies on this node, as MONITOR or a backup does.
[[nodiscard]] bool is_tied_to_node(const ClientState& client, Listeners& listeners);

}  // namespace kvcluster::frontend
