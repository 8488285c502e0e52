#include "frontend/presence/presence.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "base/integer.hpp"
#include "frontend/local_limits.hpp"
#include "frontend/reply/reply_queue.hpp"

namespace kvcluster::frontend {

void Presence::peer_connected(NodeId id) {
  peer_lost(id);
  peers_[id].sent = requests_sent_;  // replies to earlier requests may still arrive
}

void Presence::peer_lost(NodeId id) {
  has_events_ = true;
  std::erase_if(output_.messages, [id](const auto& message) { return message.to == id; });
  if (auto lost = peers_.extract(id)) drop_counts(id, lost.mapped());
}

void Presence::receive(NodeId from, const replica::PeerMessage& message) {
  const auto found = peers_.find(from);
  if (found == peers_.end()) return;
  Peer& peer = found->second;
  if (const auto* request = std::get_if<replica::PresenceRequest>(&message)) {
    on_request(from, peer, *request);
  } else if (const auto* reply = std::get_if<replica::PresenceReply>(&message)) {
    on_reply(peer, *reply);
  } else if (std::holds_alternative<replica::Busy>(message) && peer.is_reachable()) {
    peer.missed_heartbeats = 0;
  }
}

void Presence::on_request(NodeId from, Peer& peer, const replica::PresenceRequest& request) {
  has_events_ = true;
  const std::uint64_t previous = request.sequence - (request.kind == Kind::kHeartbeat ? 0 : 1);
  bool in_sync = peer.received == previous;
  Bytes answer;
  if (request.kind == Kind::kReset) {
    drop_counts(from, peer);
    in_sync = true;
    peer.missed_heartbeats = 0;
    // A peer discards the messages that arrive before its side of the connection is complete.
    send(from, peer, Kind::kHeartbeat, heartbeat_body());
  } else if (request.kind == Kind::kHeartbeat) {
    const BytesView body = request.body.view();
    const std::size_t space = body.find(' ');
    peer.report = space == BytesView::npos ? "" : body.substr(space + 1, kMaxReportBytes);
    if (const auto durable = parse_integer(body.substr(0, space)))
      peer.log_position = LogPosition{Index(static_cast<std::uint64_t>(*durable)), view_.now()};
  } else if (request.kind == Kind::kUpdate && in_sync) {
    kv::Meter meter = unlimited_meter(view_);
    in_sync = counts_.apply(from, request.body.view(), meter);
  } else if (request.kind == Kind::kQuery && peer.received) {
    // A peer that was unreachable must first send a reset. Its earlier queries were delayed beyond
    // their replies, and a late CONFIG SET would undo a newer one.
    kv::encode(answer_(request.body.view()), answer, applied_level(view_));
  }
  if (in_sync) peer.received = request.sequence;
  output_.messages.push_back(
      {from, replica::PresenceReply{request.sequence, in_sync, Slice::of(std::move(answer))}});
}

void Presence::on_reply(Peer& peer, const replica::PresenceReply& reply) {
  has_events_ = true;
  peer.missed_heartbeats = 0;
  if (peer.query && reply.sequence >= *peer.query) {
    peer.query.reset();
    // If the query or its answer was lost, this is the reply to a later request and has no answer.
    if (auto answer = kv::decode_reply(reply.answer.view()))
      running_->answers.push_back(*std::move(answer));
  }
  if (!peer.transfer || reply.sequence < peer.transfer->reset_sequence) return;
  if (!reply.in_sync) return peer.transfer.reset();
  Transfer& transfer = *peer.transfer;
  while (!transfer.in_flight.empty() && transfer.in_flight.front().sequence <= reply.sequence) {
    transfer.confirmed = std::max(transfer.confirmed, transfer.in_flight.front().ticket);
    transfer.in_flight_bytes -= transfer.in_flight.front().bytes();
    peer.round_trips.push_back(view_.now() - transfer.in_flight.front().sent_at);
    if (peer.round_trips.size() > kRoundTripSamples) peer.round_trips.pop_front();
    transfer.in_flight.pop_front();
  }
}

void Presence::drop_counts(NodeId id, Peer& peer) {
  if (!std::exchange(peer.received, std::nullopt)) return;
  kv::Meter meter = unlimited_meter(view_);
  counts_.remove(id, meter);
}

bool Presence::has_reachable_peers() const {
  return std::ranges::any_of(peers_, [](const auto& peer) { return peer.second.is_reachable(); });
}

std::optional<Presence::LogPosition> Presence::log_position(NodeId id) const {
  const auto found = peers_.find(id);
  return found == peers_.end() ? std::nullopt : found->second.log_position;
}

Duration Presence::silence(NodeId id) const {
  const auto position = log_position(id);
  if (!position || peers_.at(id).is_reachable()) return {};
  return view_.now() - position->received_at;
}

BytesView Presence::report(NodeId id) const {
  const auto found = peers_.find(id);
  if (found == peers_.end() || !found->second.is_reachable()) return {};
  return found->second.report;
}

Duration Presence::round_trip(NodeId id) const {
  const auto found = peers_.find(id);
  if (found == peers_.end() || found->second.round_trips.empty()) return {};
  return std::ranges::min(found->second.round_trips);
}

void Presence::await_counts(std::uint64_t request) {
  waits_.emplace(++last_ticket_, request);
  tickets_.emplace(request, last_ticket_);
}

void Presence::query(std::uint64_t request, Slice body) {
  has_events_ = true;
  queries_.push_back({request, std::move(body)});
}

void Presence::connection_closed(std::uint64_t connection) {
  std::erase_if(queries_,
                [&](const Query& queued) { return connection_of(queued.request) == connection; });
  auto wait = tickets_.lower_bound(connection << kReplyNumberBits);
  while (wait != tickets_.end() && connection_of(wait->first) == connection) {
    waits_.erase(wait->second);
    wait = tickets_.erase(wait);
  }
}

Instant Presence::next_poll() const {
  return has_events_ || is_batch_due() ? Instant{} : next_heartbeat_;
}

Presence::Output Presence::poll(Instant now) {
  has_events_ = false;
  if (now >= next_heartbeat_) {
    next_heartbeat_ = now + kHeartbeatInterval;
    send_heartbeats();
  }
  send_counts();
  complete_waits();
  advance_queries();
  return std::exchange(output_, {});
}

std::uint64_t Presence::send(NodeId to, Peer& peer, Kind kind, Slice body) {
  ++requests_sent_;
  if (kind != Kind::kHeartbeat) ++peer.sent;
  output_.messages.push_back({to, replica::PresenceRequest{peer.sent, kind, std::move(body)}});
  return peer.sent;
}

Slice Presence::heartbeat_body() const {
  const NodeStatus status = view_.status();
  return Slice::of(std::to_string(status.core.durable_index.value()) + ' ' + reporter_(status));
}

void Presence::send_heartbeats() {
  if (peers_.empty()) return;
  const Slice body = heartbeat_body();
  for (auto& [id, peer] : peers_) {
    send(id, peer, Kind::kHeartbeat, body);
    if (peer.is_reachable()) ++peer.missed_heartbeats;
    if (peer.is_reachable()) continue;
    drop_counts(id, peer);
    peer.transfer.reset();
    peer.query.reset();
  }
}

std::deque<Presence::Update> Presence::make_updates(std::vector<Bytes> bodies) const {
  if (bodies.empty()) bodies.emplace_back();
  std::deque<Update> updates;
  for (Bytes& body : bodies) updates.push_back({Slice::of(std::move(body))});
  updates.back().ticket = last_queued_ticket_;
  return updates;
}

bool Presence::is_batch_due() const {
  if (last_queued_ticket_ == last_ticket_ && !counts_.has_changes()) return false;
  return std::ranges::all_of(peers_, [](const auto& peer) {
    return !peer.second.transfer || peer.second.transfer->unsent.empty();
  });
}

void Presence::send_counts() {
  kv::Meter meter = unlimited_meter(view_);
  std::deque<Update> changes;
  if (is_batch_due()) {
    last_queued_ticket_ = last_ticket_;
    changes = make_updates(counts_.take_changes(meter));
  }
  for (auto& [id, peer] : peers_) {
    if (!peer.is_reachable()) continue;
    if (peer.transfer) {
      peer.transfer->unsent.insert(peer.transfer->unsent.end(), changes.begin(), changes.end());
    } else {
      peer.transfer = Transfer{.reset_sequence = send(id, peer, Kind::kReset),
                               .unsent = make_updates(counts_.snapshot(meter))};
    }
    Transfer& transfer = *peer.transfer;
    while (!transfer.unsent.empty() && transfer.in_flight_bytes < kMaxInFlightBytes) {
      Update& update = transfer.in_flight.emplace_back(std::move(transfer.unsent.front()));
      transfer.unsent.pop_front();
      transfer.in_flight_bytes += update.bytes();
      update.sequence = send(id, peer, Kind::kUpdate, update.body);
      update.sent_at = view_.now();
    }
  }
}

// Requires: send_counts() has started a transfer to every reachable peer.
void Presence::complete_waits() {
  Ticket confirmed = last_ticket_;
  for (const auto& [id, peer] : peers_) {
    if (peer.transfer) confirmed = std::min(confirmed, peer.transfer->confirmed);
  }
  while (!waits_.empty() && waits_.begin()->first <= confirmed) {
    const std::uint64_t request = waits_.extract(waits_.begin()).mapped();
    tickets_.erase(request);
    output_.completions.emplace_back().id = request;
  }
}

void Presence::advance_queries() {
  const auto owes_answer = [](const auto& peer) { return peer.second.query.has_value(); };
  while (std::ranges::none_of(peers_, owes_answer)) {
    if (running_) {
      replica::Completion& completion = output_.completions.emplace_back();
      completion.id = running_->request;
      completion.reply = kv::Reply::array(std::move(running_->answers));
      running_.reset();
    }
    if (queries_.empty()) return;
    running_ = std::move(queries_.front());
    queries_.pop_front();
    for (auto& [id, peer] : peers_) {
      if (peer.is_reachable()) peer.query = send(id, peer, Kind::kQuery, running_->body);
    }
  }
}

}  // namespace kvcluster::frontend
