// What the sessions of one node share.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/memory_share.hpp"
#include "frontend/acl/access_control.hpp"
#include "frontend/acl/access_log.hpp"
#include "frontend/blocking/key_waits.hpp"
#include "frontend/client_state.hpp"
#include "frontend/node_view.hpp"
#include "frontend/pubsub/master_switch.hpp"
#include "frontend/stats/client_counters.hpp"
#include "frontend/stats/command_stats.hpp"
#include "frontend/stats/latency_events.hpp"
#include "frontend/stats/slow_log.hpp"
#include "frontend/watch/key_watches.hpp"
#include "replica/replica.hpp"

namespace kvcluster::frontend {

// CLIENT PAUSE: this node reads no writes of its clients, or no commands at all.
struct ClientPause {
  Instant until{};
  bool all = false;
};

struct Context {
  NodeView& view;
  const settings::NodeOptions& options;  // the view's
  replica::RequestBatch batch{};
  ClientCounters counters{};
  // Of all clients: what they asked, and what waits for them.
  MemoryShare::Total client_memory = std::make_shared<std::size_t>(0);
  AccessControl access{options};
  AccessLog access_log{};
  KeyWatches key_watches{};
  KeyWaits key_waits{};
  Subscriptions subscriptions{};
  MasterSwitch master_switch{};
  std::set<std::uint64_t> with_unconfirmed_pops{};  // connections
  std::map<std::uint64_t, ClientState*> clients{};  // by id; each pipeline keeps its own
  std::vector<std::uint64_t> killed{};              // to be closed at once
  // Likewise for the owner of the sessions, by connection: see CommandPipeline::unblock() and
  // invalidate().
  std::vector<std::pair<std::uint64_t, kv::Reply>> unblocked{};
  std::vector<std::pair<std::uint64_t, kv::Reply>> invalidated{};
  std::optional<ClientPause> pause{};

  // The owner of the sessions sets it before the completions of a turn.
  Instant replies_at{};
  Instant slow_replies_at{};  // the last such time at which a quick command was logged as slow
  CommandStats command_stats{};
  SlowLog slow_log{};
  LatencyEvents latency_events{};
  std::map<BytesView, std::uint64_t> stats_at_reset{};  // by the name in INFO
  std::set<std::uint64_t> monitors{};                   // connections
  Bytes monitored{};  // for the owner of the sessions: see CommandPipeline::push_monitored()
};

// Keeps it for LATENCY, if it took long enough.
void note_latency(Context& context, LatencyEvent event, Duration took);

// All connections when users were changed, for CommandPipeline::users_changed(); else none.
[[nodiscard]] std::vector<std::uint64_t> whose_users_changed(Context& context);

}  // namespace kvcluster::frontend
