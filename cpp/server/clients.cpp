#include "server/clients.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <asio/post.hpp>
#include <asio/steady_timer.hpp>
#include <functional>
#include <tuple>
#include <utility>
#include <vector>

#include "frontend/command_pipeline.hpp"
#include "frontend/context.hpp"
#include "frontend/node_view.hpp"
#include "frontend/presence/presence.hpp"
#include "net/client_connection.hpp"
#include "server/connected_client.hpp"
#include "server/connection_slots.hpp"
#include "server/logging/client_log.hpp"
#include "server/subscribers.hpp"
#include "server/waiting_clients.hpp"

namespace kvcluster::server {
namespace {

// How often unauthenticated connections are checked for the handshake timeout.
constexpr auto kHandshakeCheckInterval = std::chrono::seconds(1);

// Unauthenticated clients are evicted first if they use more than 1/4 of the client memory limit.
constexpr std::size_t kUnauthenticatedShare = 4;

// A stopping node disconnects its clients in up to 100 batches.
constexpr std::size_t kDrainSteps = 100;
// Time allowed for a pipeline to finish on shutdown. Clients resend an interrupted pipeline in
// full.
constexpr auto kPipelineGrace = std::chrono::seconds(1);
constexpr std::size_t kMinDrainBatch = 5;

}  // namespace

struct Clients::Impl final : net::ClientHandler, ClientHost {
  using Client = ConnectedClient;
  using Flow = net::ClientConnection::Flow;

  Impl(asio::io_context& io_context, net::Turn& loop_turn, frontend::NodeView& node_view,
       node::EventLog& event_log)
      : io(io_context),
        turn(loop_turn),
        view(node_view),
        context{node_view, node_view.options()},
        options(connection_options(node_view.options(), context.client_memory)),
        log(event_log, context.access_log),
        handshake_timer(io_context),
        waiting(io_context, *this, context),
        subscribers(*this, context, log) {}

  virtual ~Impl() {
    handshake_timer.cancel();
    for (auto& [id, client] : clients) client->connection->close();
  }

  std::size_t on_bytes(net::ClientConnection& connection, BytesView bytes) override {
    const auto found = by_socket.find(&connection);
    if (found == by_socket.end()) return 0;  // accept() has not finished yet
    Client& client = *found->second;
    client.last_used = ++lru_clock;
    std::ignore = connection.output();  // schedules a flush
    const std::uint64_t watches = context.key_watches.added();
    const std::size_t consumed =
        connection.flow() == Flow::kBuffering ? 0 : client.pipeline.feed(bytes);
    if (context.key_watches.added() != watches) waiting.schedule_push_changes();
    after_progress(client);
    close_killed();
    waiting.unblock();
    subscribers.feed_monitors();
    return consumed;
  }

  void on_closed(net::ClientConnection& connection, const std::string& /*reason*/) override {
    const auto found = by_socket.find(&connection);
    if (found != by_socket.end()) remove(found->second->pipeline.client().id);
  }

  void on_drained(net::ClientConnection& connection) override {
    const auto found = by_socket.find(&connection);
    if (found != by_socket.end()) after_progress(*found->second);
  }

  // A half-closed connection still receives its pending replies.
  bool on_end_of_input(net::ClientConnection& connection) override {
    const auto found = by_socket.find(&connection);
    if (found == by_socket.end()) return false;
    Client& client = *found->second;
    client.pipeline.hang_up();
    if (client.pipeline.queue().empty() && connection.output_bytes() == 0) return false;
    after_progress(client);
    return true;
  }

  // Returns true if the client is waiting for a reply, messages or key changes.
  bool is_waiting(net::ClientConnection& connection) override {
    const auto found = by_socket.find(&connection);
    if (found == by_socket.end()) return false;
    const Client& client = *found->second;
    const std::uint64_t id = client.pipeline.client().id;
    return !client.pipeline.queue().empty() || !client.pipeline.client().subscribed.empty() ||
           !context.key_watches.of(id).empty() || context.monitors.contains(id);
  }

  void remove(std::uint64_t id) {
    const auto found = clients.find(id);
    waiting.collect_delivered_pops(*found->second);
    presence.connection_closed(id);
    if (found->second->pipeline.client().subscribed.memory_bytes >= kv::kLongWorkBytes)
      view.progress().announce_busy();
    slots.remove(id, found->second->address);
    if (last_found == found->second.get()) last_found = nullptr;
    by_socket.erase(found->second->connection.get());
    clients.erase(found);
    --context.counters.connections_open;
    waiting.schedule_serve_blocked();
    waiting.arm_wait_timer();
    // Defer to the next event loop iteration, because the batch may still contain requests from
    // this connection.
    asio::post(io, [this, id, weak_alive = std::weak_ptr(alive)] {
      if (!weak_alive.expired()) view.connection_closed(id);
    });
  }

  // Enforces the memory limit, applies backpressure, and closes a finished connection.
  void after_progress(Client& client) override {
    net::ClientConnection& connection = *client.connection;
    client.pipeline_memory.set(client.pipeline.memory_bytes());
    connection.update_memory_usage();
    if (is_over_memory_limit()) {
      const auto guard = client.connection;  // this client may be evicted
      evict_largest();
      if (!guard->is_open()) return;
    }
    if (client.authenticated != client.pipeline.client().authenticated) {
      client.authenticated = client.pipeline.client().authenticated;
      connection.set_max_input(input_buffer_limit(context.options, client.authenticated));
    }
    if (client.pipeline.client().is_paused()) schedule_resume(client);
    if (client.pipeline.client().closing && client.pipeline.queue().empty())
      return connection.close_after_flush();
    waiting.arm_wait_timer();
    const bool is_blocked = client.pipeline.blocker().active();
    const bool wait_ended = std::exchange(client.was_blocked, is_blocked) && !is_blocked;
    const Flow flow = flow_of(client);
    if (flow == connection.flow() && !wait_ended) return;
    switch (flow) {
      case Flow::kReading:
        return connection.resume_reading();
      case Flow::kBuffering:
        return connection.buffer_input();
      case Flow::kPaused:
        return connection.pause_reading();
    }
  }

  static Flow flow_of(Client& client) {
    // A blocking command can wait forever, so its socket is read to detect a disconnect.
    if (client.pipeline.blocker().active()) return Flow::kReading;
    if (client.pipeline.blocked() || client.pipeline.client().closing) return Flow::kPaused;
    if (client.connection->output_bytes() <= client.pipeline.output_limit()) return Flow::kReading;
    return client.authenticated ? Flow::kBuffering : Flow::kPaused;
  }

  void close(Client& client) override {
    const auto connection = client.connection;
    remove(client.pipeline.client().id);
    connection->close();
  }

  [[nodiscard]] std::size_t unauthenticated_memory() const {
    std::size_t bytes = 0;
    for (const auto& [id, client] : clients) {
      if (!client->authenticated) bytes += client->memory_bytes();
    }
    return bytes;
  }

  // One authenticated client may exceed the shared client memory limit by up to
  // --max-request-memory-bytes. Otherwise a single request or reply larger than the shared limit
  // could never be served.
  [[nodiscard]] bool is_over_memory_limit() {
    const std::size_t limit = context.options.budget().client_bytes;
    if (*context.client_memory <= limit) return false;
    const std::size_t excess = *context.client_memory - limit;
    if (excess > context.options.limits.max_memory_bytes) return true;
    const auto holds_excess = [excess](const auto& client) {
      return client.second->authenticated && client.second->memory_bytes() >= excess;
    };
    auto holder = clients.find(oversized_client);
    if (holder == clients.end() || !holds_excess(*holder)) {
      holder = std::ranges::find_if(clients, holds_excess);
    }
    if (holder == clients.end()) return true;
    oversized_client = holder->first;
    return false;
  }

  void evict_largest() {
    const std::size_t limit = context.options.budget().client_bytes;
    while (is_over_memory_limit()) {
      const bool over_share = unauthenticated_memory() > limit / kUnauthenticatedShare;
      const auto largest = std::ranges::max_element(clients, {}, [&](const auto& client) {
        const bool evictable = !client.second->pipeline.client().no_evict;
        return std::tuple(over_share && !client.second->authenticated, evictable,
                          client.second->memory_bytes());
      });
      if (largest == clients.end()) return;
      Client& client = *largest->second;
      log.closed_for_memory(view.now(), client.connection->remote(), client.memory_bytes(),
                            *context.client_memory, limit);
      ++context.counters.clients_closed_for_memory;
      close(client);
    }
  }

  Client* oldest_unauthenticated() {
    if (context.access.allows_anonymous()) return nullptr;
    for (const std::uint64_t id : unauthenticated) {
      Client* const client = find(id);
      if (client != nullptr && !client->authenticated) return client;
    }
    return nullptr;
  }

  // Evicts an unauthenticated client, or one whose address has more connections than `remote`.
  bool evict_for(const std::string& remote) {
    const std::string address = source_address(remote);
    if (Client* const oldest = oldest_unauthenticated()) {
      ++context.counters.connections_evicted;
      close(*oldest);
      return true;
    }
    const std::span<const std::uint64_t> candidates = slots.eviction_candidates(address);
    if (candidates.empty()) {
      const std::string& top_address = clients.empty() ? address : slots.top_address();
      ++context.counters.connections_refused;
      log.refused(view.now(), address, clients.size(), top_address, slots.count(top_address));
      return false;
    }
    // Prefer unauthenticated connections, then idle ones.
    const auto eviction_rank = [this](std::uint64_t id) {
      const Client& client = *clients.find(id)->second;
      return std::tuple(client.authenticated, is_waiting(*client.connection), client.last_used);
    };
    Client& client =
        *clients.find(*std::ranges::min_element(candidates, {}, eviction_rank))->second;
    ++context.counters.connections_evicted;
    log.evicted(view.now(), client.address, candidates.size(), address);
    close(client);
    return true;
  }

  // Resumes the client when its delay expires. The socket is not read until then, so a disconnect
  // is detected only afterwards.
  void schedule_resume(Client& client) {
    if (std::exchange(client.resume_scheduled, true)) return;
    const auto timer = std::make_shared<asio::steady_timer>(io);
    timer->expires_after(client.pipeline.client().paused_until - view.now());
    timer->async_wait([this, timer, id = client.pipeline.client().id,
                       weak_alive = std::weak_ptr(alive)](const asio::error_code& error) {
      if (error || weak_alive.expired()) return;
      if (Client* const held = find(id)) {
        held->resume_scheduled = false;
        held->pipeline.resume_input();
        after_progress(*held);
      }
    });
  }

  // Closes the connections selected by CLIENT KILL.
  void close_killed() {
    for (const std::uint64_t id : std::exchange(context.killed, {})) {
      view.progress().report_progress();  // one command can close thousands of sockets
      if (Client* const client = find(id)) close(*client);
    }
  }

  Client* find(std::uint64_t id) override {
    if (last_found != nullptr && last_found->pipeline.client().id == id) return last_found;
    const auto found = clients.find(id);
    last_found = found == clients.end() ? nullptr : found->second.get();
    return last_found;
  }

  void arm_handshake_timer() {
    if (handshake_armed || unauthenticated.empty()) return;
    handshake_armed = true;
    handshake_timer.expires_after(kHandshakeCheckInterval);
    handshake_timer.async_wait(
        [this, weak_alive = std::weak_ptr(alive)](const asio::error_code& error) {
          if (error || weak_alive.expired()) return;
          handshake_armed = false;
          close_expired_handshakes();
          arm_handshake_timer();
        });
  }

  void close_expired_handshakes() {
    const Duration limit = context.options.client_limits.handshake_timeout;
    std::erase_if(unauthenticated, [&](std::uint64_t id) {
      const auto found = clients.find(id);
      if (found == clients.end() || found->second->pipeline.client().authenticated) return true;
      if (view.now() - found->second->pipeline.client().connected_at < limit) return false;
      ++context.counters.auth_timeouts;
      close(*found->second);
      return true;
    });
  }

  asio::io_context& io;
  net::Turn& turn;
  std::unique_ptr<net::Listener> listener;
  frontend::NodeView& view;
  frontend::Context context;
  frontend::Presence presence{context};
  net::ClientOptions options;
  ClientLog log;
  ConnectionSlots slots;
  std::uint64_t lru_clock = 0;
  std::uint64_t oversized_client = 0;  // caches the search in is_over_memory_limit()
  asio::steady_timer handshake_timer;
  WaitingClients waiting;
  Subscribers subscribers;
  std::shared_ptr<bool> alive = std::make_shared<bool>(true);  // for handlers that outlive this
  bool handshake_armed = false;
  absl::flat_hash_map<std::uint64_t, std::unique_ptr<Client>> clients;
  std::optional<std::vector<std::uint64_t>> undrained;  // clients not yet drained during shutdown
  Instant pipeline_deadline{};
  std::size_t drain_batch = 0;  // connections stopped per call
  absl::flat_hash_map<const net::ClientConnection*, Client*> by_socket;
  std::vector<std::uint64_t> unauthenticated;
  Client* last_found = nullptr;  // caches find(), because a client's completions are consecutive
};

Clients::Clients(asio::io_context& io, net::Turn& turn, frontend::NodeView& view,
                 node::EventLog& log, frontend::ClientIds ids)
    : impl_(std::make_unique<Impl>(io, turn, view, log)) {
  impl_->context.client_ids = ids;
}

Clients::~Clients() = default;

void Clients::accept(net::Incoming incoming) {
  const std::uint64_t id = impl_->context.client_ids.next_connection();
  auto connection =
      net::ClientConnection::start(std::move(incoming), impl_->turn, *impl_, impl_->options);
  const auto client = impl_->clients.emplace(
      id, std::make_unique<Impl::Client>(id, std::move(connection), impl_->context));
  Impl::Client& added = *client.first->second;
  impl_->by_socket.emplace(added.connection.get(), &added);
  impl_->slots.add(id, added.address);
  impl_->unauthenticated.push_back(id);
  impl_->arm_handshake_timer();
  ++impl_->context.counters.connections_accepted;
  ++impl_->context.counters.connections_open;
}

bool Clients::evict_for(const std::string& remote) { return impl_->evict_for(remote); }

void Clients::set_listener(std::unique_ptr<net::Listener> listener) {
  impl_->listener = std::move(listener);
}

void Clients::stop_listening() { impl_->listener.reset(); }

void Clients::options_changed() {
  impl_->context.access.options_changed();
  const frontend::Context& context = impl_->context;
  impl_->options = connection_options(context.options, context.client_memory);
  for (auto& [id, client] : impl_->clients) {
    client->connection->set_idle_timeout(impl_->options.idle_timeout);
  }
  if (impl_->listener)
    impl_->listener->set_max_clients(context.options.client_limits.max_connections);
}

void Clients::begin_replies() {
  impl_->context.replies_at = impl_->view.now();
  impl_->subscribers.announce_leader();
}

void Clients::record_turn(Instant begin, Instant end) {
  frontend::Context& context = impl_->context;
  record_latency(context, frontend::LatencyEvent::kTurn, end - begin);
  context.latencies.turns.add(end - begin);
  context.sampler.sample_if_due(context, end);
}

void Clients::record_wal_sync(Duration elapsed) {
  record_latency(impl_->context, frontend::LatencyEvent::kWalSync, elapsed);
  impl_->context.latencies.wal_syncs.add(elapsed);
}

frontend::Presence& Clients::presence() { return impl_->presence; }

std::vector<replica::Outgoing> Clients::poll_presence(Instant now) {
  if (now < impl_->presence.next_poll()) return {};
  impl_->close_killed();  // by a peer's query
  frontend::Presence::Output output = impl_->presence.poll(now);
  impl_->context.replies_at = now;
  for (replica::Completion& completion : output.completions) complete(std::move(completion));
  impl_->close_killed();
  return std::move(output.messages);
}

replica::RequestBatch& Clients::batch() { return impl_->context.batch; }

void Clients::complete(replica::Completion&& completion) {
  Impl::Client* const client = impl_->find(frontend::connection_of(completion.id));
  impl_->waiting.on_completion(completion);
  if (client == nullptr) return;
  std::ignore = client->connection->output();  // schedules a flush
  client->pipeline.complete(std::move(completion));
  impl_->after_progress(*client);
  impl_->waiting.schedule_serve_blocked();
  impl_->subscribers.feed_monitors();  // the commands of a script
}

void Clients::on_entries_applied() { impl_->waiting.on_entries_applied(); }

bool Clients::has_blocked_clients() const { return !impl_->context.key_waits.empty(); }

void Clients::notify(const node::AppliedEvents& events) {
  impl_->subscribers.publish(events);
  impl_->waiting.on_keys_changed(events);
}

bool Clients::stop_reading() {
  if (!impl_->undrained) {
    stop_listening();
    // Disconnecting all clients at once would overload the remaining nodes.
    impl_->undrained.emplace();
    for (const auto& [id, client] : impl_->clients) impl_->undrained->push_back(id);
    impl_->pipeline_deadline = impl_->view.now() + kPipelineGrace;
    impl_->drain_batch = std::max(kMinDrainBatch, impl_->undrained->size() / kDrainSteps);
  }
  std::vector<std::uint64_t>& undrained = *impl_->undrained;
  const bool in_grace =
      accepts_commands(impl_->view.phase()) && impl_->view.now() < impl_->pipeline_deadline;
  std::vector<std::uint64_t> deferred;
  for (std::size_t count = std::min(impl_->drain_batch, undrained.size()); count > 0; --count) {
    Impl::Client* const client = impl_->find(undrained.back());
    undrained.pop_back();
    if (client == nullptr) continue;
    if (in_grace && client->pipeline.replies().is_throttled()) {
      deferred.push_back(client->pipeline.client().id);
      continue;
    }
    // The client's next request will fail, so only the pops that it has acknowledged are confirmed.
    impl_->waiting.collect_delivered_pops(*client, Instant::min());
    client->pipeline.pops().abandon();
    client->pipeline.hang_up();
    impl_->after_progress(*client);
  }
  undrained.insert(undrained.begin(), deferred.begin(), deferred.end());
  return !undrained.empty();
}

std::size_t Clients::pending_replies() const {
  std::size_t pending = impl_->waiting.unconfirmed_pops();
  for (const auto& [id, client] : impl_->clients) pending += client->pipeline.queue().size();
  return pending;
}

void Clients::close_all() {
  for (auto& [id, client] : impl_->clients) client->connection->close_after_flush();
}

const frontend::Context& Clients::context() const { return impl_->context; }

}  // namespace kvcluster::server
