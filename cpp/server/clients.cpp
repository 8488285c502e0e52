#include "server/clients.hpp"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <asio/post.hpp>
#include <asio/steady_timer.hpp>
#include <functional>
#include <tuple>
#include <utility>
#include <vector>

#include "net/client_connection.hpp"
#include "server/client_log.hpp"
#include "server/client_places.hpp"
#include "server/connected_client.hpp"
#include "server/waiting_clients.hpp"
#include "session/node_view.hpp"
#include "session/session.hpp"
#include "session/session_context.hpp"

namespace kvcluster::server {
namespace {

// How often connections that have not yet said anything useful are looked at.
constexpr auto kHandshakeCheck = std::chrono::seconds(1);

// Who has not logged in gets one part in so many of the memory of all clients, before others are
// closed for it.
constexpr std::size_t kShareOfStrangers = 4;

// A node that stops lets its clients go in so many shares, but for few clients.
constexpr std::size_t kShares = 100;
// A pipeline that is cut off in the middle is sent again, all of it: it has so long to end.
constexpr auto kPipelineGrace = std::chrono::seconds(1);
constexpr std::size_t kLeastShare = 5;

}  // namespace

struct Clients::Impl final : net::ClientHandler, ClientHost {
  using Client = ConnectedClient;
  using Flow = net::ClientConnection::Flow;

  Impl(asio::io_context& the_io, net::Turn& the_turn, session::NodeView& the_view,
       node::EventLog& the_log)
      : io(the_io),
        turn(the_turn),
        view(the_view),
        context{the_view, the_view.options()},
        options(connection_options(the_view.options(), context.client_memory)),
        log(the_log, context.access_log),
        handshake_timer(the_io),
        waiting(the_io, *this, context, log) {}

  virtual ~Impl() {
    handshake_timer.cancel();
    for (auto& [id, client] : clients) client->connection->close();
  }

  std::size_t on_bytes(net::ClientConnection& connection, BytesView bytes) override {
    const auto found = ids.find(&connection);
    if (found == ids.end()) return 0;  // accept() has not finished yet
    Client& client = *clients.find(found->second)->second;
    client.last_used = ++uses;
    std::ignore = connection.output();  // what the session appends leaves at the end of this turn
    const std::uint64_t watches = context.key_watches.added();
    const std::size_t used = connection.flow() == Flow::kBuffering ? 0 : client.session.feed(bytes);
    if (context.key_watches.added() != watches) waiting.tell_watchers_soon();
    after_progress(client);
    close_killed();
    waiting.unblock();
    waiting.tell_monitors();
    return used;
  }

  void on_closed(net::ClientConnection& connection, const std::string& /*why*/) override {
    const auto found = ids.find(&connection);
    if (found != ids.end()) remove(found->second);
  }

  void on_drained(net::ClientConnection& connection) override {
    const auto found = ids.find(&connection);
    if (found != ids.end()) after_progress(*clients.find(found->second)->second);
  }

  // A client that only shut its sending half down still gets what it asked for.
  bool on_end_of_input(net::ClientConnection& connection) override {
    const auto found = ids.find(&connection);
    if (found == ids.end()) return false;
    Client& client = *clients.find(found->second)->second;
    client.session.hang_up();
    if (client.session.idle() && connection.output_bytes() == 0) return false;
    after_progress(client);
    return true;
  }

  // For a reply, messages, or changes of keys.
  bool is_awaited(net::ClientConnection& connection) override {
    const auto found = ids.find(&connection);
    if (found == ids.end()) return false;
    const Client& client = *clients.find(found->second)->second;
    return !client.session.idle() || !client.session.client().subscribed.empty() ||
           !context.key_watches.of(found->second).empty() ||
           context.monitors.contains(found->second);
  }

  void remove(std::uint64_t id) {
    const auto found = clients.find(id);
    waiting.collect_sent_pops(*found->second);
    places.remove(id, found->second->address);
    if (last == found->second.get()) last = nullptr;
    ids.erase(found->second->connection.get());
    clients.erase(found);
    --context.counters.connections_open;
    waiting.serve_soon();
    waiting.arm();
    // In the next turn: requests of this one may still be in the batch.
    asio::post(io, [this, id, here = std::weak_ptr(alive)] {
      if (!here.expired()) view.connection_closed(id);
    });
  }

  // Backpressure, and the end of a conversation that is over.
  void after_progress(Client& client) override {
    net::ClientConnection& connection = *client.connection;
    client.session_memory.set(client.session.memory_bytes());
    connection.count_memory();
    if (*context.client_memory > context.options.client_limits.max_memory) {
      const auto kept = client.connection;  // this client may be the largest
      close_largest();
      if (!kept->is_open()) return;
    }
    if (client.authenticated != client.session.client().authenticated) {
      client.authenticated = client.session.client().authenticated;
      connection.set_max_input(most_input(context.options, client.authenticated));
    }
    if (client.session.held_back()) hold_back(client);
    if (client.session.closing() && client.session.idle()) return connection.close_after_flush();
    waiting.arm();
    const bool waits = client.session.waiting();
    const bool wait_ended = std::exchange(client.waited, waits) && !waits;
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

  static Flow flow_of(const Client& client) {
    // A blocking command can wait forever, so its socket is read to detect a disconnect.
    if (client.session.waiting()) return Flow::kReading;
    if (client.session.blocked() || client.session.closing()) return Flow::kPaused;
    if (client.connection->output_bytes() <= client.session.output_limit()) return Flow::kReading;
    return client.authenticated ? Flow::kBuffering : Flow::kPaused;
  }

  // Closes at once a client that does not take part.
  void drop(Client& client) {
    ++context.counters.slow_clients_closed;
    close(client);
  }

  void close(Client& client) override {
    const auto connection = client.connection;
    remove(client.session.client().id);
    connection->close();
  }

  [[nodiscard]] std::size_t memory_of_strangers() const {
    std::size_t bytes = 0;
    for (const auto& [id, client] : clients) {
      if (!client->authenticated) bytes += client->memory_bytes();
    }
    return bytes;
  }

  // Until all clients together are within their bound.
  void close_largest() {
    const std::size_t limit = context.options.client_limits.max_memory;
    while (*context.client_memory > limit) {
      const bool strangers_first = memory_of_strangers() > limit / kShareOfStrangers;
      const auto largest = std::ranges::max_element(clients, {}, [&](const auto& client) {
        const bool may_go = !client.second->session.client().no_evict;
        const bool is_stranger = !client.second->authenticated;
        return std::tuple(strangers_first && is_stranger, may_go, client.second->memory_bytes());
      });
      if (largest == clients.end()) return;
      Client& client = *largest->second;
      log.closed_for_memory(view.now(), client.connection->remote(), client.memory_bytes(),
                            *context.client_memory, limit);
      ++context.counters.clients_closed_for_memory;
      close(client);
    }
  }

  // Who has never given the password goes before anybody who has, wherever it comes from.
  Client* oldest_stranger() {
    if (context.access.is_open()) return nullptr;
    for (const std::uint64_t id : unauthenticated) {
      Client* const client = find(id);
      if (client != nullptr && !client->authenticated) return client;
    }
    return nullptr;
  }

  // Closes a connection for one from `remote`, if that has fewer.
  bool make_room(const std::string& remote) {
    const std::string address = address_of(remote);
    ++context.counters.connections_refused;
    if (Client* const stranger = oldest_stranger()) {
      close(*stranger);
      return true;
    }
    const std::span<const std::uint64_t> candidates = places.who_gives_way(address);
    if (candidates.empty()) {
      const std::string& largest = clients.empty() ? address : places.largest();
      log.refused(view.now(), address, clients.size(), largest, places.count(largest));
      return false;
    }
    // Who never gave the password goes first, then who is idle.
    const auto use = [this](std::uint64_t id) {
      const Client& client = *clients.find(id)->second;
      return std::tuple(client.authenticated, is_awaited(*client.connection), client.last_used);
    };
    Client& client = *clients.find(*std::ranges::min_element(candidates, {}, use))->second;
    log.gave_way(view.now(), client.address, candidates.size(), address);
    close(client);
    return true;
  }

  // Nothing more is read from this client for a while, nor is it noticed that it has gone.
  void hold_back(Client& client) {
    if (std::exchange(client.held_back, true)) return;
    const auto timer = std::make_shared<asio::steady_timer>(io);
    timer->expires_after(client.session.client().held_until - view.now());
    timer->async_wait([this, timer, id = client.session.client().id,
                       here = std::weak_ptr(alive)](const asio::error_code& error) {
      if (error || here.expired()) return;
      if (Client* const held = find(id)) {
        held->held_back = false;
        held->session.go_on();
        after_progress(*held);
      }
    });
  }

  // By CLIENT KILL.
  void close_killed() {
    for (const std::uint64_t id : std::exchange(context.killed, {})) {
      if (Client* const client = find(id)) close(*client);
    }
  }

  Client* find(std::uint64_t id) override {
    if (last != nullptr && last->session.client().id == id) return last;
    const auto found = clients.find(id);
    last = found == clients.end() ? nullptr : found->second.get();
    return last;
  }

  void watch_handshakes() {
    if (handshake_armed || unauthenticated.empty()) return;
    handshake_armed = true;
    handshake_timer.expires_after(kHandshakeCheck);
    handshake_timer.async_wait([this, here = std::weak_ptr(alive)](const asio::error_code& error) {
      if (error || here.expired()) return;
      handshake_armed = false;
      drop_late_unauthenticated();
      watch_handshakes();
    });
  }

  void drop_late_unauthenticated() {
    const Duration limit = context.options.client_limits.handshake_timeout;
    std::erase_if(unauthenticated, [&](std::uint64_t id) {
      const auto found = clients.find(id);
      if (found == clients.end() || found->second->session.client().authenticated) return true;
      if (view.now() - found->second->session.client().since < limit) return false;
      drop(*found->second);
      return true;
    });
  }

  asio::io_context& io;
  net::Turn& turn;
  std::unique_ptr<net::Listener> listener;
  session::NodeView& view;
  session::SessionContext context;
  net::ClientOptions options;
  ClientLog log;
  ClientPlaces places;
  std::uint64_t uses = 0;
  asio::steady_timer handshake_timer;
  WaitingClients waiting;
  std::shared_ptr<bool> alive = std::make_shared<bool>(true);  // for what outlives this in `io`
  bool handshake_armed = false;
  std::uint64_t next_id = 1;
  absl::flat_hash_map<std::uint64_t, std::unique_ptr<Client>> clients;
  std::optional<std::vector<std::uint64_t>> staying;  // once the node stops: still read from
  Instant pipelines_end_by{};
  std::size_t share = 0;  // of these, that leave together
  absl::flat_hash_map<const net::ClientConnection*, std::uint64_t> ids;
  std::vector<std::uint64_t> unauthenticated;
  Client* last = nullptr;  // completions of one client come in runs
};

Clients::Clients(asio::io_context& io, net::Turn& turn, session::NodeView& view,
                 node::EventLog& log)
    : impl_(std::make_unique<Impl>(io, turn, view, log)) {}
Clients::~Clients() = default;

void Clients::accept(net::Incoming incoming) {
  const std::uint64_t id = impl_->next_id++;
  auto connection =
      net::ClientConnection::start(std::move(incoming), impl_->turn, *impl_, impl_->options);
  impl_->ids.emplace(connection.get(), id);
  const auto client = impl_->clients.emplace(
      id, std::make_unique<Impl::Client>(id, std::move(connection), impl_->context));
  impl_->places.add(id, client.first->second->address);
  impl_->unauthenticated.push_back(id);
  impl_->watch_handshakes();
  ++impl_->context.counters.connections_accepted;
  ++impl_->context.counters.connections_open;
}

bool Clients::make_room(const std::string& remote) { return impl_->make_room(remote); }

void Clients::come_by(std::unique_ptr<net::Listener> listener) {
  impl_->listener = std::move(listener);
  impl_->context.access.doubt();
}

void Clients::stop_listening() { impl_->listener.reset(); }

void Clients::options_changed() {
  const session::SessionContext& context = impl_->context;
  impl_->options = connection_options(context.options, context.client_memory);
  for (auto& [id, client] : impl_->clients) {
    client->connection->set_idle_deadline(impl_->options.idle_deadline);
  }
  if (impl_->listener)
    impl_->listener->set_max_clients(context.options.client_limits.max_connections);
}

void Clients::begin_replies() {
  impl_->context.replies_at = impl_->view.now();
  impl_->waiting.tell_master_switch();
}

void Clients::note_latency(session::LatencyEvent event, Duration took) {
  session::note_latency(impl_->context, event, took);
}

replica::RequestBatch& Clients::batch() { return impl_->context.batch; }

void Clients::complete(replica::Completion&& completion) {
  Impl::Client* const client = impl_->find(session::Session::connection_of(completion.id));
  if (client == nullptr) return impl_->waiting.complete_confirmation(completion);
  std::ignore = client->connection->output();  // it is to be flushed
  client->session.complete(std::move(completion));
  impl_->after_progress(*client);
  impl_->waiting.serve_soon();
}

void Clients::changes_applied() { impl_->waiting.changes_applied(); }

bool Clients::awaits_keys() const { return !impl_->context.key_waits.empty(); }

void Clients::tell(const node::News& news) { impl_->waiting.tell(news); }

bool Clients::stop_reading() {
  if (!impl_->staying) {
    stop_listening();
    // All at once they would hold up the nodes that they go to.
    impl_->staying.emplace();
    for (const auto& [id, client] : impl_->clients) impl_->staying->push_back(id);
    impl_->pipelines_end_by = impl_->view.now() + kPipelineGrace;
    impl_->share = std::max(kLeastShare, impl_->staying->size() / kShares);
  }
  std::vector<std::uint64_t>& staying = *impl_->staying;
  const bool is_patient =
      serves(impl_->view.phase()) && impl_->view.now() < impl_->pipelines_end_by;
  std::vector<std::uint64_t> later;
  for (std::size_t count = std::min(impl_->share, staying.size()); count > 0; --count) {
    Impl::Client* const client = impl_->find(staying.back());
    staying.pop_back();
    if (client == nullptr) continue;
    if (is_patient && client->session.is_throttled()) {
      later.push_back(client->session.client().id);
      continue;
    }
    client->session.stop();
    impl_->after_progress(*client);
  }
  staying.insert(staying.begin(), later.begin(), later.end());
  return !staying.empty();
}

std::size_t Clients::pending_replies() const {
  std::size_t pending = impl_->waiting.unconfirmed_pops();
  for (const auto& [id, client] : impl_->clients) pending += client->session.pending_replies();
  return pending;
}

void Clients::close_all() {
  for (auto& [id, client] : impl_->clients) client->connection->close_after_flush();
  impl_->context.access.doubt();  // the state may be another one soon
}

const session::SessionContext& Clients::context() const { return impl_->context; }

}  // namespace kvcluster::server
