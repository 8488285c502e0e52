// Owns the state that the connections of a node share. Each part has its own header.
//
// Only the code that wires or dispatches holds a mutable Parts. Other classes receive their parts
// in their constructors, and a command handler lists them as parameters (see handler<>). Reports
// such as INFO read all parts through a const reference.
#pragma once

#include <map>
#include <vector>

#include "frontend/acl/access_control.hpp"
#include "frontend/acl/access_log.hpp"
#include "frontend/acl/inherited_state.hpp"
#include "frontend/blocking/key_waits.hpp"
#include "frontend/listeners/listeners.hpp"
#include "frontend/presence/presence.hpp"
#include "frontend/request/pop_ledger.hpp"
#include "frontend/state/client_registry.hpp"
#include "frontend/stats/statistics.hpp"
#include "replica/replica.hpp"

namespace kvcluster::frontend {

struct Parts {
  // The functions of the higher directories that the parts need. See kPartsCallbacks.
  struct Callbacks {
    std::vector<const kv::Command*> (*all_commands)();
    kv::Reply (*answer_peer_query)(Parts& parts, BytesView body);
    Bytes (*member_report)(const Parts& parts, const NodeStatus& status);
    std::string (*describe_slowness)(const Parts& parts, const NodeStatus& status);
  };

  // Requires: `node` outlives this object, and node.options() is already initialized.
  Parts(NodeView& node, const Callbacks& functions, ClientIds ids = {})
      : view(node), callbacks(functions), registry(ids) {}
  Parts(const Parts&) = delete;
  Parts& operator=(const Parts&) = delete;

  NodeView& view;
  const Callbacks callbacks;
  replica::RequestBatch batch;
  ClientRegistry registry;
  Statistics stats{.startup_memory_bytes = view.process_usage().memory.allocated_bytes};
  AccessControl access{view.options(), callbacks.all_commands()};
  AccessLog access_log{view, registry, stats.counters};
  InheritedState inherited;
  // The arguments that bound a stored value, and that value once it is known (EvictionArguments).
  std::map<BytesView, Bytes> bounds;
  KeyWaits key_waits;
  PopLedger pops{view, batch};
  Listeners listeners;
  Presence presence{
      view, listeners.subscriptions.counts(),
      [this](BytesView body) { return callbacks.answer_peer_query(*this, body); },
      [this](const NodeStatus& status) { return callbacks.member_report(*this, status); }};
  std::size_t orphaned_request_bytes = 0;  // in flight for connections that have closed
};

}  // namespace kvcluster::frontend
