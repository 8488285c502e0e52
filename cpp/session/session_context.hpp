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
#include "replica/replica.hpp"
#include "session/access_control.hpp"
#include "session/access_log.hpp"
#include "session/client_counters.hpp"
#include "session/client_state.hpp"
#include "session/key_waits.hpp"
#include "session/key_watches.hpp"
#include "session/master_switch.hpp"
#include "session/node_view.hpp"
#include "session/stats/command_stats.hpp"
#include "session/stats/latency_events.hpp"
#include "session/stats/slow_log.hpp"

namespace kvcluster::session {

// CLIENT PAUSE: this node reads no writes of its clients, or no commands at all.
struct ClientPause {
  Instant until{};
  bool all = false;
};

struct SessionContext {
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
  std::map<std::uint64_t, ClientState*> clients{};  // by id; each session keeps its own
  std::vector<std::uint64_t> killed{};              // to be closed at once
  // Likewise for the owner of the sessions, by connection: see Session::unblock() and invalidate().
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
  Bytes monitored{};  // for the owner of the sessions: see Session::push_monitored()
};

// Keeps it for LATENCY, if it took long enough.
void note_latency(SessionContext& context, LatencyEvent event, Duration took);

// All connections when users were changed, for Session::users_changed(); else none.
[[nodiscard]] std::vector<std::uint64_t> whose_users_changed(SessionContext& context);

}  // namespace kvcluster::session
