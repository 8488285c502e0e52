#include "frontend/clients/waiting_clients.hpp"

#include <algorithm>
#include <utility>

#include "frontend/reply/client_errors.hpp"

namespace kvcluster::frontend {
namespace {

// A watcher receives no more changes while this much output is unsent.
constexpr std::size_t kMaxWatchOutput = std::size_t{256} << 10U;
// Maximum number of changes that all watchers read per event loop iteration (about 0.5 ms).
constexpr std::size_t kWatchBudget = std::size_t{1} << 14U;
constexpr auto kPushDelay = std::chrono::milliseconds(1);
constexpr auto kProgressInterval = std::chrono::seconds(1);
// How often blocked commands check that the cluster is still available.
constexpr auto kWaitCheckInterval = std::chrono::milliseconds(100);
// A change is overdue after at most two such intervals and two checks, which add up to a second.
constexpr auto kOverdueInterval = std::chrono::milliseconds(400);

// A client may write on one connection and cache on another, so invalidations are sent before the
// replies to other connections. `unsent` is the size of the output before the invalidations.
void flush_invalidations_early(ConnectedClient& client, std::size_t unsent) {
  if (unsent == 0 && client.connection.queue().output_bytes() > 0)
    client.socket->schedule_early_flush();
}

}  // namespace

void WaitingClients::for_each(const ConnectionIds& connections,
                              const std::function<void(Connection&)>& action) {
  for (const std::uint64_t id : connections) {
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr) continue;
    client->socket->schedule_flush();
    action(client->connection);
    host_.after_progress(*client);
  }
}

void WaitingClients::poll(Instant now) {
  if (now < next_poll()) return;
  enforce_users();  // a snapshot may have replaced the users and the data since the last poll
  if (std::exchange(serve_scheduled_, false)) serve_blocked();
  if (now >= push_deadline_) {
    push_deadline_ = Instant::max();
    push_changes(Push::kWithinBudget);
  }
  if (now < wait_deadline_) return;
  wait_deadline_ = Instant::max();
  check_waits();
  schedule_wait_check();
}

void WaitingClients::enforce_users() {
  parts_.access.refresh(parts_.view.state());
  if (parts_.access.take_changed()) {
    ConnectionIds all;
    for (const auto& [id, client] : parts_.registry.all()) all.push_back(id);
    for_each(all, [](Connection& connection) { connection.on_users_changed(); });
  }
}

void WaitingClients::on_entries_applied() {
  enforce_users();
  // Invalidations must leave together with the replies to the writes that caused them.
  const KeyWatches& watches = parts_.listeners.watches;
  if (watches.has_tracking() || (!watches.empty() && push_deadline_ == Instant::max()))
    push_changes(Push::kWithinBudget);
  serve_blocked();
}

void WaitingClients::on_keys_changed(const node::AppliedEvents& events) {
  for (const auto& pop : events.pops) parts_.key_waits.turns().record(pop);
  if (events.all_keys) parts_.key_waits.mark_all_ready();
  for (const auto& [database, key] : events.keys) parts_.key_waits.key_changed(database, key);
  serve_blocked();
}

// --- blocked commands ---

std::uint64_t WaitingClients::unreserved_elements(const kv::AwaitedKey& key) {
  const NodeView& view = parts_.view;
  const std::uint64_t available = available_elements(view.state(), key);
  if (available == 0) return 0;
  const std::uint64_t reserved =
      parts_.key_waits.turns().reserve(key, view.options().id, view.now());
  if (reserved > 0) {
    reserved_keys_.insert(key);
    wait_deadline_ = std::min(wait_deadline_, view.now() + PopTurns::kMaxDelay / 4);
  }
  return available - std::min(available, reserved);
}

void WaitingClients::serve_blocked() {
  if (!parts_.key_waits.has_ready()) return;
  const kv::StateMachine* const state = parts_.view.state();
  parts_.key_waits.serve(
      state == nullptr ? Index{} : state->applied(),
      [this](const kv::AwaitedKey& key) { return unreserved_elements(key); },
      [this](std::uint64_t id, bool may_take) {
        bool claims = false;
        for_each({id},
                 [&](Connection& connection) { claims = connection.blocker().wake(may_take); });
        return claims;
      });
}

void WaitingClients::schedule_serve_blocked() { serve_scheduled_ = parts_.key_waits.has_ready(); }

void WaitingClients::unblock() {
  for (const auto& [id, reply] : parts_.key_waits.take_unblocks()) {
    for_each({id}, [&](Connection& connection) { connection.blocker().unblock(reply); });
  }
}

void WaitingClients::schedule_wait_check() {
  if (parts_.listeners.watches.index().take_rewound()) schedule_push_changes();
  if (parts_.key_waits.empty() && parts_.listeners.watches.empty()) return;
  const Instant due =
      std::min(parts_.key_waits.next_deadline(), parts_.view.now() + kWaitCheckInterval);
  wait_deadline_ = std::min(wait_deadline_, due);
}

void WaitingClients::check_waits() {
  const NodeView& view = parts_.view;
  KeyWaits& waits = parts_.key_waits;
  const Instant now = view.now();
  const bool notify_progress = now >= next_progress_notification_;
  if (notify_progress) next_progress_notification_ = now + kProgressInterval;
  if (now >= next_overdue_at_ && view.changes() != nullptr) {
    next_overdue_at_ = now + kOverdueInterval;
    parts_.listeners.watches.overdue = std::exchange(next_overdue_, view.changes()->last());
  }
  push_changes(notify_progress ? Push::kProgress : Push::kOverdue);
  if (notify_progress) {  // The output of a blocked stream tells its proxy the applied index.
    ConnectionIds streams = waits.all();
    std::erase_if(streams,
                  [&](std::uint64_t id) { return !host_.find(id)->connection.client().is_stream; });
    for_each(streams, [](Connection& /*connection*/) {});
  }
  for_each(waits.take_timed_out(now),
           [](Connection& connection) { connection.blocker().on_timer(); });
  for (const kv::AwaitedKey& key : std::exchange(reserved_keys_, {}))
    waits.key_changed(key.database, key.key);
  serve_blocked();
  if (!accepts_commands(view.phase()))
    for_each(waits.all(),
             [](Connection& connection) { connection.blocker().wake(/*may_take=*/false); });
  if (now >= view.service().election_deadline()) {
    const bool is_long_outage = now >= view.service().unavailable_from();
    ConnectionIds failing = waits.all();
    std::erase_if(failing, [&](std::uint64_t id) {
      Connection& connection = host_.find(id)->connection;
      return !connection.blocker().needs_quorum() ||
             (connection.waits_through_outage() && !is_long_outage);
    });
    const kv::Reply error = kv::Reply::error(not_leader_error(view, 0));
    for_each(failing, [&error](Connection& connection) { connection.blocker().unblock(error); });
  }
}

// --- watchers ---

// Changes that a slow client has not read yet stay in the node::ChangeRing.
void WaitingClients::push_changes(Push push) {
  const node::ChangeRing* const ring = parts_.view.changes();
  if (ring == nullptr) return;
  bool caught_up = true;
  std::size_t budget = kWatchBudget;
  const bool notify_progress = push == Push::kProgress;
  ChangeIndex& index = parts_.listeners.watches.index();
  index.scan(*ring);
  ConnectionIds connections = notify_progress
                                  ? parts_.listeners.watches.connections()
                                  : ConnectionIds(index.pending().begin(), index.pending().end());
  std::ranges::rotate(connections, std::ranges::lower_bound(connections, push_first_));
  for (const std::uint64_t id : connections) {
    if (budget == 0 && push == Push::kWithinBudget) break;
    ConnectedClient* const client = host_.find(id);
    if (client == nullptr) continue;
    const std::size_t unsent = client->connection.queue().output_bytes();
    if (unsent >= kMaxWatchOutput) continue;
    client->socket->schedule_flush();
    if (budget > 0) push_first_ = id + 1;  // round robin
    caught_up =
        client->connection.push_changes(*ring, kMaxWatchOutput - unsent, budget, notify_progress) &&
        caught_up;
    if (client->connection.client().tracking_enabled) flush_invalidations_early(*client, unsent);
    host_.after_progress(*client);
    push_redirected();
  }
  if (!caught_up || budget == 0) schedule_push_changes();
}

void WaitingClients::push_redirected() {
  for (const auto& [target, keys] : parts_.listeners.watches.take_redirected()) {
    for_each({target}, [&](Connection& connection) {
      const std::size_t unsent = connection.queue().output_bytes();
      push_redirected_invalidation(connection.client(), connection.queue(), keys);
      flush_invalidations_early(*host_.find(target), unsent);
    });
  }
}

void WaitingClients::schedule_push_changes() {
  push_deadline_ = std::min(push_deadline_, parts_.view.now() + kPushDelay);
}

}  // namespace kvcluster::frontend
