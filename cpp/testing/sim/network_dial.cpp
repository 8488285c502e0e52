// Connection setup and teardown: dialing, the Hello handshake and keepalives.
#include <algorithm>
#include <chrono>
#include <utility>

#include "testing/sim/network.hpp"

namespace kvcluster::sim {
namespace {

constexpr Duration kMaxBackoff = std::chrono::milliseconds(500);
// Retry interval for delivering a connection reset over a blocked link.
constexpr Duration kResetRetryInterval = std::chrono::milliseconds(300);
constexpr Duration kConnectTimeout = std::chrono::seconds(1);
// Matches the setting for peer connections in net/tcp.cpp.
constexpr Duration kKeepAliveInterval = std::chrono::seconds(5);

}  // namespace

void Network::on_event(const Event& event) {
  Connection& link = connection(event.node, event.peer);
  switch (event.kind) {
    case EventKind::kFrame:
      return handle_frame(event);
    case EventKind::kDial:
      if (link.generation == event.generation && link.dial_scheduled) dial(event.node, event.peer);
      return;
    case EventKind::kHello:
      if (link.generation == event.generation) handle_hello(event.node, event.peer);
      return;
    case EventKind::kHelloReply:
      if (link.generation == event.generation) handle_hello_reply(event.node, event.peer);
      return;
    case EventKind::kRefused:
      if (link.generation != event.generation) return;
      dial_failed(event.node, event.peer, /*refused=*/true);
      return nodes_[event.node]->on_link_refused(event.peer, link.rejection);
    case EventKind::kLinkLost:
      if (link.generation != event.generation || !link.up) return;
      if (blocked(event.peer, event.node)) return scheduler_.after(kResetRetryInterval, event);
      link.up = false;
      link.backoff = kMinBackoff;
      dial_failed(event.node, event.peer, /*refused=*/false);
      nodes_[event.node]->on_link_lost(event.peer);
      return;
    case EventKind::kInboundLost:
      if (link.inbound != event.generation || link.inbound == 0) return;
      if (blocked(event.node, event.peer)) return scheduler_.after(kResetRetryInterval, event);
      link.inbound = 0;
      nodes_[event.peer]->on_inbound_lost(members_[event.node]);
      return;
    case EventKind::kKeepAlive:
      return keep_alive(event);
    default:
      return;
  }
}

void Network::start_keep_alive(std::uint8_t from, std::uint8_t to) {
  scheduler_.after(kKeepAliveInterval, {.at = {},
                                        .kind = EventKind::kKeepAlive,
                                        .node = from,
                                        .peer = to,
                                        .generation = connection(from, to).generation});
}

// Models TCP keepalive, which lets an idle endpoint detect a half-open connection.
void Network::keep_alive(const Event& event) {
  const Connection& link = connection(event.node, event.peer);
  const bool dialed = link.up && link.generation == event.generation;
  const bool accepted = link.inbound == event.generation;
  if (!dialed && !accepted) return;
  const bool reachable = !blocked(event.node, event.peer) && !blocked(event.peer, event.node) &&
                         nodes_[event.node]->machine_up() && nodes_[event.peer]->machine_up();
  if (reachable && !accepted) reset_dialer(event.node, event.peer);
  if (reachable && !dialed) reset_acceptor(event.node, event.peer);
  scheduler_.after(kKeepAliveInterval, event);
}

void Network::schedule_dial(std::uint8_t from, std::uint8_t to, Duration delay) {
  Connection& link = connection(from, to);
  link.dial_scheduled = true;
  Event event;
  event.kind = EventKind::kDial;
  event.node = from;
  event.peer = to;
  event.generation = ++link.generation;
  scheduler_.after(delay, event);
}

void Network::dial_failed(std::uint8_t from, std::uint8_t to, bool refused) {
  Connection& link = connection(from, to);
  if (refused) link.backoff = kMaxBackoff;
  if (!refused) nodes_[from]->on_dial_failed(to);
  const auto max_us = static_cast<std::uint64_t>(link.backoff.count());
  const Duration delay(static_cast<Duration::rep>(max_us / 2 + random_.below(max_us / 2 + 1)));
  link.backoff = std::min(2 * link.backoff, kMaxBackoff);
  schedule_dial(from, to, delay);
}

void Network::dial(std::uint8_t from, std::uint8_t to) {
  Connection& link = connection(from, to);
  link.dial_scheduled = false;
  if (!nodes_[from]->process_up() || !nodes_[from]->knows_peer(to)) return;
  const bool unreachable = blocked(from, to) || blocked(to, from) || !nodes_[to]->machine_up();
  if (unreachable) {
    nodes_[from]->on_dial_failed(to);
    link.dial_scheduled = true;
    Event event;
    event.kind = EventKind::kDial;
    event.node = from;
    event.peer = to;
    event.generation = ++link.generation;
    link.backoff = std::min(2 * link.backoff, kMaxBackoff);
    scheduler_.after(kConnectTimeout + link.backoff, event);
    return;
  }
  if (!nodes_[to]->process_up()) return dial_failed(from, to, /*refused=*/false);
  link.hello = nodes_[from]->hello_for(to);
  Event event;
  event.kind = EventKind::kHello;
  event.node = from;
  event.peer = to;
  event.generation = link.generation;
  scheduler_.after(3 * latency(from, to), event);
}

void Network::handle_hello(std::uint8_t from, std::uint8_t to) {
  Connection& link = connection(from, to);
  if (!nodes_[to]->process_up() || blocked(from, to) || blocked(to, from)) {
    return dial_failed(from, to, /*refused=*/false);
  }
  Event event;
  event.node = from;
  event.peer = to;
  event.generation = link.generation;
  if (link.inbound != 0) {
    // A new dial from the same peer means that its old connection is half-open.
    coverage_.hit(Path::kHalfOpen);
    link.inbound = 0;
    nodes_[to]->on_inbound_lost(members_[from]);
  }
  const std::uint8_t member = members_[from];
  const Status accepted = nodes_[to]->on_hello(member, link.hello);
  if (!nodes_[to]->process_up()) return dial_failed(from, to, /*refused=*/false);
  if (!accepted) {
    event.kind = EventKind::kRefused;
    link.rejection = accepted.error();
    if (member != from) coverage_.hit(Path::kCloneRejected);
  } else {
    link.inbound = link.generation;
    close_duplicate_inbound(from, to);
    link.reply = nodes_[to]->hello_for(member);
    event.kind = EventKind::kHelloReply;
    // The peer is evidently up, so skip the backoff for the reverse connection.
    if (connection(to, member).dial_scheduled) schedule_dial(to, member, Duration(0));
  }
  scheduler_.after(latency(to, from), event);
}

void Network::replace_link(std::uint8_t from, std::uint8_t to, std::uint32_t generation) {
  Connection& link = connection(from, to);
  const bool is_reachable = !blocked(from, to) && !blocked(to, from) && nodes_[to]->process_up();
  if (!link.up || link.generation != generation || link.inbound != generation || !is_reachable)
    return;
  coverage_.hit(Path::kLinkReplaced);
  link.hello = nodes_[from]->hello_for(to);
  // Later frames wait for the handshake.
  link.last_arrival = scheduler_.now() + latency(from, to);
  scheduler_.call_at(link.last_arrival, to,
                     [=, this, next = ++link.generation] { accept_replacement(from, to, next); });
  nodes_[from]->on_link_replaced(to);
}

void Network::accept_replacement(std::uint8_t from, std::uint8_t to, std::uint32_t generation) {
  Connection& link = connection(from, to);
  if (link.generation != generation) return;
  const bool is_same_process =
      nodes_[to]->process_up() && nodes_[to]->hello_for(members_[from]).run_id == link.reply.run_id;
  if (!is_same_process || !nodes_[to]->on_hello(members_[from], link.hello)) {
    reset_acceptor(from, to);
    return reset_dialer(from, to);
  }
  link.inbound = generation;
  close_duplicate_inbound(from, to);
  start_keep_alive(from, to);
}

// A node keeps only the most recently accepted connection from each member.
void Network::close_duplicate_inbound(std::uint8_t from, std::uint8_t to) {
  for (std::uint8_t other = 1; other < kMaxNodes; ++other) {
    if (other == from || members_[other] != members_[from]) continue;
    if (std::exchange(connection(other, to).inbound, 0) == 0) continue;
    ++connection(other, to).takeovers;
    reset_dialer(other, to);
  }
}

void Network::handle_hello_reply(std::uint8_t from, std::uint8_t to) {
  Connection& link = connection(from, to);
  if (!nodes_[from]->process_up()) return;
  if (link.inbound != link.generation || blocked(to, from)) {
    if (link.inbound == link.generation) reset_acceptor(from, to);
    return dial_failed(from, to, /*refused=*/false);
  }
  link.up = true;
  link.backoff = kMinBackoff;
  link.last_arrival = {};
  start_keep_alive(from, to);
  nodes_[from]->on_link_up(to, link.reply);
}

}  // namespace kvcluster::sim
