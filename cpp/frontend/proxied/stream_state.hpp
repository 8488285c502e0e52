// The state of a stream, as the commands that restore it on another node. That node runs them with
// the usual checks, so a proxy can claim nothing that its client could not get.
//
// No command sets the revisions of watched keys, so KV.STREAM carries them, with a few flags:
//   u8 flags | for each watched key: varint revision | varint field_expiry_ms
#pragma once

#include <optional>

#include "frontend/listeners/listeners.hpp"
#include "frontend/state/client_state.hpp"

namespace kvcluster::frontend {

// Omits the open transaction, which the proxy sends again as input. Returns nullopt if the state is
// too large.
[[nodiscard]] std::optional<Bytes> encode_stream_state(const ClientState& client);
// Applies the argument of KV.STREAM. Returns false if it does not fit the watched keys.
[[nodiscard]] bool restore_stream_state(BytesView argument, ClientState& client);

// Returns true if the client relies on this node, as a subscriber or a backup does.
[[nodiscard]] bool is_tied_to_node(const ClientState& client, Listeners& listeners);

}  // namespace kvcluster::frontend
