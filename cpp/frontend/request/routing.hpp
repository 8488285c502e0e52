// Decides whether this node accepts a request, and on whose behalf the request runs.
#pragma once

#include <optional>
#include <string>

#include "frontend/hash_slot.hpp"
#include "frontend/listeners/listeners.hpp"
#include "frontend/reply/client_errors.hpp"

namespace kvcluster::frontend {

// Returns an error if this node can neither serve nor forward a request that needs the leader.
[[nodiscard]] inline std::optional<std::string> leader_error(const NodeView& view) {
  if (!accepts_commands(view.phase())) return not_serving_error(view);
  if (view.options().follower_mode == settings::FollowerMode::kProxy) return std::nullopt;
  // Without a known leader the command waits for one inside the replica.
  if (view.is_leader() || view.leader() == view.options().id || view.leader() == kNoNode) {
    return std::nullopt;
  }
  return follower_error(view);
}

// Returns the slot for a MOVED error. Only cluster clients use the number.
[[nodiscard]] inline std::uint16_t redirect_slot(const NodeView& view, BytesView key) {
  return view.options().cluster_enabled ? hash_slot(key) : std::uint16_t{0};
}

[[nodiscard]] inline kv::Caller caller_of(const NodeView& view, Listeners& listeners,
                                          const ClientState& client) {
  const TrackedKeys* const tracked =
      client.tracking_enabled ? listeners.watches.tracked(client.id) : nullptr;
  return {.user = client.permissions == nullptr ? BytesView() : BytesView(client.user),
          .database = client.transaction.selected().value_or(client.database),
          .node = view.options().id,
          .logged_user = client.user == kv::kDefaultUser ? BytesView() : BytesView(client.user),
          .is_monitored = !listeners.monitors.connections.empty(),
          .tracks_reads = tracked != nullptr && tracked->tracks_next_read(),
          .disabled = view.options().disabled_commands};
}

}  // namespace kvcluster::frontend
