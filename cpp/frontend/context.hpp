// The state that all client connections of a node share.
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
#include "frontend/presence/client_ids.hpp"
#include "frontend/pubsub/master_switch.hpp"
#include "frontend/stats/client_counters.hpp"
#include "frontend/stats/command_stats.hpp"
#include "frontend/stats/latency_events.hpp"
#include "frontend/stats/process_usage.hpp"
#include "frontend/stats/slow_log.hpp"
#include "frontend/stats/stats_sampler.hpp"
#include "frontend/watch/key_watches.hpp"
#include "replica/replica.hpp"

namespace kvcluster::frontend {

class CommandPipeline;
class Presence;

// An active CLIENT PAUSE. It delays writes, or every command if `all` is set.
struct ClientPause {
  Instant until{};
  bool all = false;
};

struct Context {
  NodeView& view;
  const settings::NodeOptions& options;  // same as view.options()
  replica::RequestBatch batch{};
  ClientCounters counters{};
  // The memory used by the requests and replies of all clients.
  MemoryShare::Total client_memory = std::make_shared<std::size_t>(0);
  AccessControl access{options};
  AccessLog access_log{};
  KeyWatches key_watches{};
  KeyWaits key_waits{};
  Subscriptions subscriptions{};
  ClientIds client_ids{};
  Presence* presence = nullptr;  // null if there is no peer network
  MasterSwitch master_switch{};
  std::set<std::uint64_t> with_unconfirmed_pops{};              // connection ids
  std::map<std::uint64_t, ClientState*> clients{};              // by connection id
  std::map<std::uint64_t, const CommandPipeline*> pipelines{};  // by connection id
  std::vector<std::uint64_t> killed{};                          // to close immediately
  // Replies of CLIENT UNBLOCK and redirected invalidations, which the server delivers.
  std::vector<std::pair<std::uint64_t, kv::Reply>> unblocked{};
  std::vector<std::pair<std::uint64_t, kv::Reply>> invalidated{};
  std::optional<ClientPause> pause{};

  // Timestamp of the current batch of completions. Set by the server.
  Instant replies_at{};
  // The value of `replies_at` when a normally fast command was last added to SLOWLOG. Limits such
  // entries to one per batch.
  Instant slow_replies_at{};
  CommandStats command_stats{};
  SlowLog slow_log{};
  LatencyEvents latency_events{};
  NodeLatencies latencies{};
  StatsSampler sampler{};
  std::uint64_t startup_memory_bytes = view.process_usage().memory.allocated_bytes;
  std::map<BytesView, std::uint64_t> stats_at_reset{};  // by INFO field name
  std::set<std::uint64_t> monitors{};                   // connection ids
  Bytes monitor_output{};                               // MONITOR lines for the server to send
};

// Records a LATENCY event if it reaches the threshold.
void record_latency(Context& context, LatencyEvent event, Duration elapsed);

}  // namespace kvcluster::frontend
