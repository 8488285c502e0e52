// Everything that this node sends to clients without being asked: messages, key changes,
// invalidations and MONITOR lines. Commands register here, and Clients does the sending.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <set>

#include "frontend/listeners/key_watches.hpp"
#include "frontend/listeners/master_switch.hpp"
#include "frontend/listeners/message_history.hpp"
#include "frontend/listeners/subscriptions.hpp"
#include "frontend/state/client_state.hpp"

namespace kvcluster::frontend {

struct Monitors {
  std::set<std::uint64_t> connections;
  Bytes unsent_lines;
};

struct Listeners {
  [[nodiscard]] bool contains(const ClientState& client) {
    return !client.subscribed.empty() || !watches.of(client.id).empty() ||
           monitors.connections.contains(client.id);
  }
  void remove(ClientState& client) {
    for (const ChannelKind kind : kChannelKinds) subscriptions.remove_all(client, kind);
    watches.remove(client.id);
    monitors.connections.erase(client.id);
  }

  Subscriptions subscriptions;
  KeyWatches watches;
  Monitors monitors;
  MasterSwitch master_switch;
  MessageHistory history;
  // The streams that await a part of the history, or must send their proxy a frame.
  std::set<std::uint64_t> due_streams;
};

}  // namespace kvcluster::frontend
