#include "frontend/clients/clients.hpp"

#include <algorithm>
#include <chrono>

#include "base/delay_comparison.hpp"
#include "base/mutant.hpp"
#include "frontend/commands/local_commands.hpp"
#include "frontend/reports/setting_checks.hpp"

namespace kvcluster::frontend {
namespace {

// A stopping node disconnects its clients in up to 100 batches.
constexpr std::size_t kDrainSteps = 100;
constexpr std::size_t kMinDrainBatch = 5;
// Time allowed on shutdown for pops to be confirmed and pipelines to finish. Clients resend an
// interrupted pipeline in full.
constexpr Duration kDrainGrace = std::chrono::milliseconds(1500);

}  // namespace

Clients::Clients(NodeView& view, node::EventLog& log, ClientIds ids)
    : view_(view),
      parts_(view, kPartsCallbacks, ids),
      log_(log),
      passwords_(view, parts_.batch, parts_.access, parts_.inherited, log),
      arguments_(parts_, log) {
  parts_.access_log.on_denial = [this](Instant now, const DeniedAccess& denied,
                                       std::uint64_t connection) {
    log_.access_denied(now, find(connection)->address, denied);
  };
  parts_.stats.limit_hits.on_hit = [this](const LimitHit& hit, BytesView setting) {
    parts_.stats.last_limit_hits[Bytes(hit.name())] = view_.now();
    log_.limit_hit(view_.now(), hit, setting);
  };
}

Clients::~Clients() {
  for (auto& [id, link] : links_) link.abandon();
}

// --- sockets ---

std::uint64_t Clients::accept(std::unique_ptr<Socket> socket) {
  const std::uint64_t id = parts_.registry.ids().next_connection();
  auto& client = clients_[id] = std::make_unique<ConnectedClient>(id, std::move(socket), parts_);
  by_id_.emplace(id, client.get());
  by_address_.add(id, client->address);
  if (!client->authenticated) {
    unauthenticated_.push_back(id);
    next_handshake_check_ = std::min(next_handshake_check_, view_.now() + kHandshakeCheckInterval);
  }
  ++parts_.stats.counters.connections_accepted;
  ++parts_.stats.counters.connections_open;
  outages_.on_accepted(*client);
  return id;
}

std::size_t Clients::on_input(std::uint64_t id, BytesView bytes) {
  outages_.check_for_recovery();
  ConnectedClient* const found = find(id);
  const bool opens_link = found != nullptr && found->last_used == 0 &&
                          !found->socket->is_channel() &&
                          bytes.starts_with(static_cast<char>(wire::LinkMessage::kOpen));
  if (opens_link) become_link(*found);
  if (found == nullptr || opens_link) {
    if (const auto link = links_.find(id); link != links_.end()) link->second.on_input(bytes);
    return bytes.size();
  }
  ConnectedClient& client = *found;
  client.last_used = ++lru_clock_;
  client.socket->schedule_flush();
  outages_.on_input(client);
  const std::size_t consumed = client.flow == Flow::kBuffering ? 0 : client.connection.feed(bytes);
  client.connection.set_throttled(consumed < bytes.size());
  if (client.connection.client().rdb.source && !client.connection.queue().empty())
    rdb_transfers_.add(id);
  after_progress(client);
  close_killed();
  waiting_.unblock();
  subscribers_.feed_monitors();
  return consumed;
}

// A half-closed connection still receives its pending replies.
bool Clients::on_end_of_input(std::uint64_t id) {
  if (links_.contains(id)) return false;
  ConnectedClient& client = *find(id);
  client.connection.close(CloseReason::kHangUp);
  if (client.connection.queue().empty() && client.connection.queue().output_bytes() == 0)
    return false;
  after_progress(client);
  return true;
}

void Clients::on_drained(std::uint64_t id) {
  ConnectedClient* const client = find(id);
  client == nullptr ? links_.at(id).on_drained() : after_progress(*client);
}

void Clients::on_closed(std::uint64_t id) {
  ConnectedClient* const client = find(id);
  client == nullptr ? links_.at(id).close() : close(*client);
}

bool Clients::is_waiting(std::uint64_t id) {
  const Connection& connection = find(id)->connection;
  return !connection.queue().empty() || parts_.listeners.contains(connection.client());
}

ConnectedClient* Clients::find(std::uint64_t id) {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : found->second;
}

// Enforces the memory limit, applies backpressure, and closes a finished connection.
void Clients::after_progress(ConnectedClient& client) {
  const ClientState& state = client.connection.client();
  client.connection.on_output();
  if (mutated(Mutant::kHangUpDropsInput)) {
    if (client.connection.queue().is_output_closed()) client.connection.close(CloseReason::kHangUp);
  }
  client.connection_memory.set(client.connection.memory_bytes());
  client.socket->update_memory_usage();
  if (is_over_memory_limit()) {
    const std::uint64_t id = state.id;
    evict_largest();
    if (find(id) == nullptr) return;
  }
  if (std::exchange(client.authenticated, state.authenticated) != state.authenticated)
    client.set_limits(parts_.view.options());
  if (state.is_paused() && !std::exchange(client.resume_scheduled, true))
    paused_.emplace(state.paused_until, state.id);
  if (client.connection.is_finished()) return client.socket->close_after_flush();
  waiting_.schedule_wait_check();
  const bool is_blocked = client.connection.blocker().active();
  const bool wait_ended = std::exchange(client.was_blocked, is_blocked) && !is_blocked;
  const Flow flow = client.connection.flow().socket_flow();
  if (std::exchange(client.flow, flow) != flow || wait_ended) client.socket->set_flow(flow);
}

void Clients::close(ConnectedClient& client) {
  const std::uint64_t id = client.connection.client().id;
  client.connection.on_closed();
  outages_.on_closed(client);
  if (const auto reason = client.connection.client().close_reason())
    log_.connection_closed(client.connection.client().address, *reason);
  parts_.presence.connection_closed(id);
  if (client.connection.client().subscribed.memory_bytes >= kv::kLongWorkBytes)
    view_.progress().announce_busy();
  if (const std::size_t in_flight = client.connection.in_flight_bytes(); in_flight > 0) {
    orphaned_[id] = {in_flight, view_.now() + view_.options().request_timeout};
    parts_.orphaned_request_bytes += in_flight;
  }
  by_address_.remove(id, client.address);
  by_id_.erase(id);
  clients_.erase(id);
  --parts_.stats.counters.connections_open;
  waiting_.schedule_serve_blocked();
  waiting_.schedule_wait_check();
  closed_since_poll_.push_back(id);
}

// Closes the connections selected by CLIENT KILL.
void Clients::close_killed() {
  for (const std::uint64_t id : parts_.registry.take_killed()) {
    view_.progress().report_progress();  // one command can close thousands of sockets
    if (ConnectedClient* const client = find(id)) close(*client);
  }
}

// --- the links of proxies ---

// Its socket keeps the connection's ID.
void Clients::become_link(ConnectedClient& client) {
  const std::uint64_t id = client.connection.client().id;
  const Instant opened_at = client.last_input_at;
  make_room_for_link();
  links_.try_emplace(id, *this, static_cast<ClientHost&>(*this), std::move(client.socket),
                     opened_at);
  by_address_.remove(id, client.address);
  by_id_.erase(id);
  clients_.erase(id);
  --parts_.stats.counters.connections_open;
}

void Clients::poll_links(Instant now) {
  const bool is_check_due = now >= next_link_check_;
  if (is_check_due) next_link_check_ = now + ProxyLink::kCheckInterval;
  for (auto& [id, link] : links_) {
    if (is_check_due) link.check(now);
    link.poll();
  }
  std::erase_if(links_, [](const auto& each) { return each.second.is_finished(); });
}

void Clients::announce_busy() {
  if (view_.now() < next_busy_announcement_) return;
  next_busy_announcement_ = view_.now() + kStallDelay / 2;
  for (auto& [id, link] : links_) link.announce_busy();
}

// --- the event loop ---

std::vector<replica::Outgoing> Clients::poll(Instant now) {
  for (const std::uint64_t id : closed_before_poll_) view_.connection_closed(id);
  closed_before_poll_ = std::exchange(closed_since_poll_, {});
  parts_.stats.replies_at = now;
  if (now >= next_handshake_check_) close_expired_handshakes(now);
  for (auto next = orphaned_.begin(); next != orphaned_.end();) {
    if (const auto requests = next++; requests->second.deadline <= now) release_orphaned(requests);
  }
  subscribers_.poll(now);
  resume_paused(now);
  outages_.poll(now);
  waiting_.poll(now);
  poll_links(now);
  waiting_.push_redirected();
  parts_.pops.poll(now);
  passwords_.poll(now);
  arguments_.poll(now);
  rdb_transfers_.poll(now);
  if (now < parts_.presence.next_poll()) return {};
  close_killed();  // by a peer's query
  Presence::Output output = parts_.presence.poll(now);
  for (replica::Completion& completion : output.completions) complete(std::move(completion));
  close_killed();
  return std::move(output.messages);
}

Instant Clients::next_poll() const {
  if (!closed_since_poll_.empty() || !closed_before_poll_.empty()) return Instant{};
  if (!parts_.listeners.due_streams.empty()) return Instant{};
  if (std::ranges::any_of(links_, [](const auto& each) { return each.second.needs_poll(); }))
    return Instant{};
  return std::min({links_.empty() ? Instant::max() : next_link_check_, next_handshake_check_,
                   waiting_.next_poll(), parts_.pops.next_poll(), parts_.presence.next_poll(),
                   rdb_transfers_.next_poll(), passwords_.next_poll(), arguments_.next_poll(),
                   paused_.empty() ? Instant::max() : paused_.begin()->first});
}

// A paused client's socket is not read, so a disconnect is detected only after the pause.
void Clients::resume_paused(Instant now) {
  while (!paused_.empty() && paused_.begin()->first <= now) {
    ConnectedClient* const client = find(paused_.extract(paused_.begin()).value().second);
    if (client == nullptr) continue;
    client->resume_scheduled = false;
    client->connection.on_pause_end();
    after_progress(*client);
  }
}

void Clients::begin_replies() {
  parts_.stats.replies_at = view_.now();
  subscribers_.announce_leader();
}

void Clients::record_iteration(Instant begin, Instant end) {
  parts_.stats.record_latency(parts_.view, LatencyEvent::kIteration, end - begin);
  parts_.stats.latencies.iterations.add(end - begin);
  parts_.stats.sampler.sample_if_due(view_, parts_.stats, end);
  LatencyMonitor& monitor = parts_.stats.monitor;
  if (!monitor.advance(view_, end)) return;
  if (!monitor.was_slow(LatencyMonitor::kRead) && !monitor.was_slow(LatencyMonitor::kWrite)) return;
  parts_.presence.measure_round_trips();
  const std::string problem = parts_.callbacks.describe_slowness(parts_, view_.status());
  if (!problem.empty()) log_.outage(end, "slow_requests", problem);
}

void Clients::record_wal_sync(Duration elapsed) {
  parts_.stats.record_latency(parts_.view, LatencyEvent::kWalSync, elapsed);
  parts_.stats.latencies.wal_syncs.add(elapsed);
  parts_.stats.monitor.on_sync(elapsed);
}

void Clients::options_changed() {
  passwords_.options_changed();
  for (const auto& [id, client] : clients_) client->set_limits(parts_.view.options());
}

// --- node::Clients ---

std::optional<kv::QuotaSettings> Clients::quota_of(NodeId member) const {
  return peer_quota(parts_, member);
}

void Clients::complete(replica::Completion&& completion) {
  const std::uint64_t id = connection_of(completion.id);
  if (completion.id == PasswordHistory::kRequestId) return passwords_.writes().complete(completion);
  if (completion.id == EvictionArguments::kRequestId)
    return arguments_.writes().complete(completion);
  if (completion.id == ProbeReporter::kRequestId) return probes_.complete(completion);
  if (id == 0) return parts_.pops.complete(completion);
  if (completion.outcome != replica::Completion::Outcome::kReplied)
    outages_.on_request_failed(completion, client_wait(id));
  evict_to_fit(id, completion.reply);
  ConnectedClient* const client = find(id);
  if (client == nullptr) {
    if (const auto found = orphaned_.find(id); found != orphaned_.end()) release_orphaned(found);
    return;
  }
  client->socket->schedule_flush();
  client->connection.complete(std::move(completion));
  after_progress(*client);
  waiting_.push_redirected();
  waiting_.schedule_serve_blocked();
  subscribers_.feed_monitors();  // the commands of a script
}

bool Clients::has_unread_replies(std::uint64_t id) const {
  const auto found = by_id_.find(id);
  return found != by_id_.end() && found->second->connection.flow().has_unread_replies();
}

replica::ClientWait Clients::client_wait(std::uint64_t id) const {
  using enum replica::ClientWait;
  if (id == 0) return kElection;  // the node repeats its own requests
  const auto found = by_id_.find(id);
  if (found == by_id_.end() || found->second->connection.drops_pending_writes() ||
      found->second->socket->has_hung_up())
    return kHungUp;
  return found->second->connection.waits_through_outage() ? kOutage : kElection;
}

bool Clients::wants_reply(std::uint64_t request, bool is_optional) const {
  const auto found = by_id_.find(connection_of(request));
  if (found == by_id_.end()) return connection_of(request) == 0;
  Connection& connection = found->second->connection;
  if (connection.queue().is_output_closed()) {
    // Later commands can depend on the other kinds of replies, as EXEC does on that of WATCH.
    const auto* const waiting = connection.queue().find(request, kReplyNumberMask);
    return !is_optional && waiting != nullptr && waiting->kind != ReplyKind::kPlain;
  }
  // A connection that is being read reports its end by itself, which saves the system call.
  const bool is_read = found->second->flow == Flow::kReading;
  return !is_optional || is_read || !found->second->socket->has_hung_up();
}

void Clients::notify(const node::AppliedEvents& events) {
  subscribers_.publish(events);
  waiting_.on_keys_changed(events);
}

// Disconnecting all clients at once would overload the remaining nodes.
bool Clients::stop_reading() {
  if (!drain_) {
    on_stop_accepting();
    parts_.pops.stop();
    drain_ = {.remaining = {},
              .batch_size = std::max(kMinDrainBatch, clients_.size() / kDrainSteps),
              .deadline = view_.now() + kDrainGrace};
    for (const auto& [id, client] : clients_) drain_->remaining.push_back(id);
  }
  std::vector<std::uint64_t>& remaining = drain_->remaining;
  const bool in_grace = accepts_commands(view_.phase()) && view_.now() < drain_->deadline;
  // A worker that has just received a job may need any of its connections to record that job.
  const auto is_popping = [](const auto& each) {
    return each.second->connection.blocker().is_popping();
  };
  if (in_grace && (parts_.pops.size() > 0 || std::ranges::any_of(clients_, is_popping)))
    return true;
  // Closing a connection would confirm its pop, although the worker can no longer record the job.
  if (view_.now() >= drain_->deadline) outages_.return_pops();
  std::vector<std::uint64_t> deferred;
  for (std::size_t count = std::min(drain_->batch_size, remaining.size()); count > 0; --count) {
    ConnectedClient* const client = find(remaining.back());
    remaining.pop_back();
    if (client == nullptr) continue;
    if (in_grace && client->connection.flow().is_throttled()) {
      deferred.push_back(client->connection.client().id);
      continue;
    }
    client->socket->schedule_flush();
    client->connection.close(CloseReason::kNodeStopping);
    after_progress(*client);
  }
  remaining.insert(remaining.begin(), deferred.begin(), deferred.end());
  return !remaining.empty();
}

std::size_t Clients::pending_replies() const {
  std::size_t pending = parts_.pops.size();
  for (const auto& [id, client] : clients_) pending += client->connection.queue().size();
  return pending;
}

void Clients::close_all() {
  parts_.pops.forget_request();
  passwords_.writes().forget_request();
  arguments_.writes().forget_request();
  probes_.forget_request();
  for (const auto& [id, client] : clients_) {
    client->connection.on_node_failed();
    client->socket->close_after_flush();
  }
}

}  // namespace kvcluster::frontend
