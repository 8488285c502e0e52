// The methods of Proxy that move connections between nodes.
#include <algorithm>
#include <chrono>
#include <utility>

#include "proxy/proxy.hpp"

namespace kvcluster::proxy {
namespace {

using std::chrono::milliseconds;

// A stopping node waits for its replies for at most a second after it has stopped reading. A stream
// loses nothing but time by leaving sooner.
constexpr Duration kPlainGrace = milliseconds(3000);
constexpr Duration kStreamGrace = milliseconds(500);
// The other nodes are known to be ready within this time of an election.
constexpr Duration kUndecidedWait = milliseconds(750);
// Each move that a stream asks for interrupts all other streams.
constexpr Duration kMoveInterval = milliseconds(250);
// The connections of a failing node close within this time of each other.
constexpr Duration kFailureSpread = milliseconds(1000);
// A node that is starting may not know its feature level. A connection that did not wait for it
// would only be passed through, for as long as it lasts.
constexpr Duration kOfferWait = kLongOutage / 2;
constexpr const char* kClosedByNode =
    "its node has closed it, as for CLIENT KILL or a limit. See the node's log";

}  // namespace

// --- what the nodes report ---

bool Proxy::on_signal(Client& client, wire::FrameKind kind, BytesView reason, Instant now) {
  using enum wire::FrameKind;
  if (client.is_input_ended && client.has_hung_up && kind != kMove) {
    finish_ending(client, client.stream.is_in_doubt(), now);
    return true;
  }
  if (kind == kEnd) {
    const bool has_failed = client.stream.is_resumed() && client.stalled_since != Instant::max();
    const std::string text = printable_line(reason);
    has_failed ? drop(client, text.empty() ? "the next node did not continue it" : text, now)
               : close(client, text, now);
    return true;
  }
  const bool is_current = client.phase == Phase::kAttached;
  const bool has_hope = now - std::min(now, client.stalled_since) < kLongOutage &&
                        client.stream.can_move() && !client.has_hung_up;
  if (kind == kMove && !(has_hope && (!is_current || chooser_.usable_nodes() > 0))) return false;
  if (kind == kMoveOrEnd && is_current && chooser_.has_no_service(now)) {
    drop(client, "no node is usable", now);
    return true;
  }
  if (kind == kUndecided) client.undecided.push_back(client.node);
  was_told_to_move_ |= is_current && kind != kUndecided && !client.has_hung_up;
  detach(client, /*is_node_lost=*/false, now);
  return true;
}

// Unless it says `is_final`, a node that kills a client looks just like one that dies.
void Proxy::on_node_end(ClientId id, Instant now, bool is_final) {
  Client& client = clients_.at(id);
  if (client.is_input_ended && client.has_hung_up)
    return finish_ending(client, /*is_in_doubt=*/client.mode == Mode::kStream && !is_final, now);
  if (client.has_hung_up) return close(client, {}, now);
  if (is_final) return close(client, kClosedByNode, now);
  if (client.mode == Mode::kPlain || !offers_[client.node]) {
    if (client.phase == Phase::kLeaving) return drop(client, "its node has stopped", now);
    if (now - first_close_at_ >= kFailureSpread) recent_closes_ = 0;
    if (++recent_closes_ == 1) first_close_at_ = now;
    return close(client, "its node has closed it or has failed", now);
  }
  if (client.phase == Phase::kLeaving ||
      (client.mode == Mode::kStream && !client.stream.has_frame())) {
    detach(client, /*is_node_lost=*/client.phase == Phase::kLeaving, now);
    return move_if_due(now);
  }
  cut(client, /*has_lost_link=*/false, now);
}

void Proxy::cut(Client& client, bool has_lost_link, Instant now) {
  pass_on(client, client.stream.invalidation(), now);
  ports_.disconnect(client.id);
  client.phase = Phase::kCut;
  client.phase_since = now;
  client.stalled_since = std::min(client.stalled_since, now);
  client.run_id = offers_[client.node]->run_id;
  client.has_lost_link = has_lost_link;
  cut_.insert(client.id);
}

// A firewall can reset a link too, so only a probe shows whether a command has killed the node.
void Proxy::on_link_lost(ClientId id, Instant now) {
  Client& client = clients_.at(id);
  if (client.mode == Mode::kPlain) return on_node_end(id, now);
  if (client.phase == Phase::kAttached && client.stream.has_frame() && offers_[client.node] &&
      !client.has_hung_up)
    return cut(client, /*has_lost_link=*/true, now);
  const bool has_failed = !chooser_.has_answered(client.node) || chooser_.is_refusing(client.node);
  detach(client, /*is_node_lost=*/client.stream.has_frame() && has_failed, now);
  move_if_due(now);
}

void Proxy::on_result(NodeIndex node, CheckResult result, Instant now) {
  // A node that is starting does not know its feature level yet.
  if (result.offer || result.outcome == Outcome::kPassed) {
    std::optional<wire::StreamOffer> old = std::exchange(offers_[node], result.offer);
    if (old && result.offer && old->cluster == result.offer->cluster)
      offers_[node]->applied = std::max(old->applied, result.offer->applied);
  }
  for (const ClientId id : node == node_ ? std::exchange(cut_, {}) : std::set<ClientId>()) {
    const auto found = clients_.find(id);
    if (found == clients_.end() || found->second.phase != Phase::kCut) continue;
    Client& client = found->second;
    const bool has_survived = result.offer && result.offer->run_id == client.run_id;
    if (result.started_at < client.phase_since ||
        (result.outcome == Outcome::kUnanswered && !client.has_lost_link)) {
      cut_.insert(id);
    } else if (has_survived && !client.has_lost_link && !result.is_stopping) {
      close(client, kClosedByNode, now);
    } else {
      detach(client, /*is_node_lost=*/!has_survived, now);
    }
  }
  on_choice(chooser_.on_result(node, std::move(result), now), now);
}

void Proxy::tick(const Measurements& round, Instant now) {
  if (now - std::exchange(ticked_at_, now) >= kLongWait) resumed_at_ = now;
  log_omitted_lines(now);
  const bool is_pinned = std::ranges::any_of(clients_, [](const auto& each) {
    const Client& client = each.second;
    return client.mode == Mode::kPlain || !client.stream.can_move() ||
           client.stream.ends_at_move() || client.stream.is_login_outdated();
  });
  on_choice(chooser_.on_round(round, is_pinned, now), now);
  // The next node may no longer have the messages of a subscriber that does not read its output.
  if (!is_pinned && !is_stopping() && ports_.unsent_bytes() == 0)
    on_choice(chooser_.return_to_nearer_node(now), now);
  const bool is_cut_off = chooser_.reaches_no_node(now);
  for_each_client([&](Client& client) {
    const Duration elapsed = now - client.phase_since;
    const Duration grace = client.mode == Mode::kPlain ? kPlainGrace : kStreamGrace;
    if (is_cut_off) return drop(client, "no node is reachable", now);
    if (client.phase == Phase::kDetached) return place(client, now);
    if (client.phase == Phase::kLeaving && elapsed >= grace)
      return detach(client, /*is_node_lost=*/false, now);
    if (client.phase == Phase::kCut && elapsed >= kLongOutage)
      return drop(client, "its node does not answer", now);
    // No answer will end the stall of a stream whose last command is incomplete.
    if (client.phase == Phase::kAttached && elapsed >= kLongOutage / 2 &&
        !client.stream.is_resuming())
      client.stalled_since = Instant::max();
    if (client.phase == Phase::kConnecting && elapsed >= kConnectTimeout)
      detach(client, /*is_node_lost=*/false, now);
  });
  move_if_due(now);
}

// --- moving ---

void Proxy::on_choice(const LogLines& log, Instant now) {
  for (const std::string& line : log) ports_.log(line);
  if (chooser_.node_in_use() == node_) return move_if_due(now);
  if (now - first_close_at_ < kPlainGrace) counters_.closed += std::exchange(recent_closes_, 0);
  // A node that is still usable was only slow.
  begin_epoch(/*may_answer=*/node_ && (chooser_.is_refusing(*node_) || chooser_.is_usable(*node_)),
              now);
}

void Proxy::move_if_due(Instant now) {
  if (!needs_epoch_ || now - epoch_began_at_ < kMoveInterval) return;
  std::vector<NodeIndex> undecided;
  for (const auto& [id, client] : clients_) {
    if (client.phase == Phase::kDetached && std::ranges::count(client.undecided, node_) > 0)
      undecided = client.undecided;
  }
  LogLines log;
  if (!undecided.empty())
    log = chooser_.leave(undecided, "is full, or lacks recent replies or messages", now);
  if (log.empty() && was_told_to_move_) log = chooser_.leave({}, "has told it to move", now);
  for (const std::string& line : log) ports_.log(line);
  const auto needs_fence = [this](const auto& each) {
    const Client& client = each.second;
    return client.phase == Phase::kDetached && client.epoch == epoch_ &&
           std::ranges::count(client.undecided, node_) == 0;
  };
  needs_epoch_ = false;
  if (!log.empty() || std::ranges::any_of(clients_, needs_fence))
    begin_epoch(/*may_answer=*/true, now);
}

void Proxy::begin_epoch(bool may_answer, Instant now) {
  const bool is_node_lost = node_ && !chooser_.has_answered(*node_);
  node_ = chooser_.node_in_use();
  ++epoch_;
  epoch_began_at_ = now;
  needs_epoch_ = was_told_to_move_ = false;
  for_each_client([&](Client& client) {
    if (client.phase == Phase::kDetached) return place(client, now);
    const bool is_plain = client.mode == Mode::kPlain;
    const bool has_epoch = client.mode == Mode::kStream && client.phase != Phase::kConnecting;
    const bool stays = client.node == node_ && (!has_epoch || client.phase == Phase::kCut);
    if (client.phase == Phase::kLeaving || stays) return;
    // A cache must be empty before any writer gets a reply from the next node.
    const bool is_busy = client.stream.has_unanswered_input() && !client.stream.is_resuming() &&
                         !client.stream.is_listening();
    if (!may_answer || client.phase != Phase::kAttached || !(is_plain || is_busy))
      return detach(client, is_node_lost || client.phase == Phase::kCut, now);
    client.phase = Phase::kLeaving;
    client.phase_since = now;
  });
}

void Proxy::detach(Client& client, bool is_node_lost, Instant now) {
  const Stream& stream = client.stream;
  if (client.mode == Mode::kPlain) return drop(client, "it was only passed through", now);
  if (client.is_input_ended && client.has_hung_up)
    return finish_ending(client, stream.has_unanswered_input(), now);
  if (client.has_hung_up)
    return close(client, stream.has_unanswered_input() ? "it was half-closed at a move" : "", now);
  if (!stream.can_move()) return drop(client, "it had too much data in flight", now);
  if (stream.ends_at_move() && !stream.has_unanswered_input())
    return drop(client, wire::kTiedToNode, now);
  if (is_node_lost && client.phase != Phase::kConnecting) client.stream.on_node_lost();
  pass_on(client, client.stream.invalidation(), now);
  ports_.disconnect(client.id);
  client.stalled_since = std::min(client.stalled_since, now);
  client.phase = Phase::kDetached;
  client.phase_since = now;
  place(client, now);
}

void Proxy::place(Client& client, Instant now) {
  if (now - client.stalled_since >= kLongOutage || (!node_ && chooser_.has_started()))
    return drop(client, "no node could serve it", now);
  if (!node_) return;
  // The link to a stopping node is still open, but takes no new channel.
  if (chooser_.is_refusing(*node_)) {
    if (chooser_.has_no_service(now) && now - client.stalled_since >= kMoveInterval)
      drop(client, "no node is usable", now);
    return;
  }
  const bool may_offer = chooser_.is_starting(*node_) && now - client.stalled_since < kOfferWait;
  if (std::ranges::count(client.undecided, node_) > 0) {
    if (now - client.phase_since >= kUndecidedWait || client.undecided.size() >= chooser_.size())
      return drop(client, "no node has its last write's reply or its missed messages", now);
    needs_epoch_ = true;
  } else if (client.epoch == epoch_) {
    needs_epoch_ = true;
  } else if (offers_[*node_] || (client.mode == Mode::kUnused && !may_offer)) {
    client.phase = Phase::kConnecting;
    client.phase_since = now;
    client.node = *node_;
    ports_.connect(client.id, *node_);
  }
}

}  // namespace kvcluster::proxy
