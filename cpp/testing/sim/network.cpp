#include "testing/sim/network.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include "base/check.hpp"
#include "wire/peer_frame.hpp"
#include "wire/peer_message_codec.hpp"

namespace kvcluster::sim {
namespace {

constexpr Duration kRetransmitDelay = std::chrono::milliseconds(40);
constexpr std::size_t kMaxHeldFrames = 10'000;
constexpr int kMaxPeerLosses = 2;  // net::PeerLink then replaces the connection

Event connection_event(EventKind kind, std::uint8_t from, std::uint8_t to,
                       std::uint32_t generation) {
  Event event;
  event.kind = kind;
  event.node = from;
  event.peer = to;
  event.generation = generation;
  return event;
}

std::vector<replica::PeerMessage> copy_raft_messages(
    const std::vector<replica::PeerMessage>& messages) {
  std::vector<replica::PeerMessage> raft_messages;
  for (const replica::PeerMessage& message : messages) {
    if (std::holds_alternative<raft::Message>(message)) raft_messages.push_back(message);
  }
  return raft_messages;
}

void remove_raft_messages(std::vector<replica::PeerMessage>& messages) {
  std::erase_if(messages, [](const replica::PeerMessage& message) {
    return std::holds_alternative<raft::Message>(message);
  });
}

bool is_part_of_snapshot(const replica::PeerMessage& message) {
  const auto* const raft_message = std::get_if<raft::Message>(&message);
  return raft_message != nullptr &&
         (std::holds_alternative<raft::InstallSnapshot>(raft_message->body) ||
          std::holds_alternative<raft::SnapshotReply>(raft_message->body));
}

}  // namespace

Duration retransmission_delay(Random& random, std::uint32_t percent, int max_losses) {
  constexpr Duration kMinTimeout = std::chrono::milliseconds(200);
  Duration delay{};
  for (int i = 0; i < max_losses && percent > 0 && random.chance(percent, 100); ++i)
    delay = 2 * delay + kMinTimeout;
  return delay;
}

Network::Network(const Profile& profile, std::uint64_t seed, Scheduler& scheduler,
                 Coverage& coverage)
    : profile_(profile),
      random_(random_stream(seed, Stream::kNetwork)),
      scheduler_(scheduler),
      coverage_(coverage),
      connections_(kMaxNodes * kMaxNodes) {
  KV_CHECK(profile.nodes < kMaxNodes, "a simulated cluster must have at most 7 nodes");
}

Duration Network::latency(std::uint8_t from, std::uint8_t to) {
  const Connection& link = connection(from, to);
  const auto spread =
      static_cast<std::uint64_t>((profile_.latency_max - profile_.latency_min).count());
  return profile_.latency_min + Duration(static_cast<Duration::rep>(random_.below(spread + 1))) +
         link.extra_latency;
}

void Network::on_process_start(std::uint8_t id) {
  for (std::uint8_t peer = 1; peer <= profile_.nodes; ++peer) {
    if (peer == members_[id]) continue;
    connection(id, peer).backoff = kMinBackoff;
    schedule_dial(id, peer, Duration(random_.below(200)));
  }
}

void Network::on_process_exit(std::uint8_t id, bool notify_peers) {
  for (std::uint8_t peer = 1; peer < kMaxNodes; ++peer) {
    if (peer == id || nodes_[peer] == nullptr) continue;
    Connection& dialed = connection(id, peer);
    dialed.up = false;
    dialed.dial_scheduled = false;
    ++dialed.generation;
    Connection& accepted = connection(peer, id);
    accepted.inbound = 0;
    if (!notify_peers) continue;
    if (dialed.inbound != 0) reset_acceptor(id, peer);
    if (accepted.up) reset_dialer(peer, id);
  }
}

void Network::reconnect(std::uint8_t id) {
  for (std::uint8_t peer = 1; peer <= profile_.nodes; ++peer) {
    if (peer != members_[id]) reconnect(id, peer);
  }
}

void Network::reconnect(std::uint8_t id, std::uint8_t peer) {
  Connection& dialed = connection(id, peer);
  dialed.up = false;
  ++dialed.generation;
  if (dialed.inbound != 0) reset_acceptor(id, peer);
  dialed.backoff = kMinBackoff;
  schedule_dial(id, peer, Duration(0));
}

void Network::reset_dialer(std::uint8_t from, std::uint8_t to) {
  scheduler_.after(latency(to, from), connection_event(EventKind::kLinkLost, from, to,
                                                       connection(from, to).generation));
}

void Network::reset_acceptor(std::uint8_t from, std::uint8_t to) {
  scheduler_.after(latency(from, to), connection_event(EventKind::kInboundLost, from, to,
                                                       connection(from, to).inbound));
}

// Raft tolerates lost, reordered and duplicated messages. Forwarded commands and their replies rely
// on TCP, so a lost frame is retransmitted and delays the frames behind it.
void Network::send(std::uint8_t from, std::uint8_t to, std::vector<replica::PeerMessage> messages) {
  Connection& link = connection(from, to);
  if (!link.up || messages.empty()) return;
  if (!link.healed && chance(profile_.duplicate_permille)) {
    auto duplicates = copy_raft_messages(messages);
    if (!duplicates.empty()) transmit(from, to, {std::move(duplicates), {}}, Delivery::kInOrder);
  }
  // A transfer is short, so a partition would rarely end in the middle of one.
  if (!link.healed && std::ranges::any_of(messages, is_part_of_snapshot) && chance(10)) {
    scheduler_.call_at(scheduler_.now(), from, [=, this, generation = link.generation] {
      replace_link(from, to, generation);
    });
  }
  const bool lost = link.drop_blocks > 0 ||
                    (!link.healed && chance(profile_.loss_permille + extra_loss_permille_));
  const bool reordered = !lost && !link.healed && chance(profile_.reorder_permille);
  if (reordered) {
    auto raft_messages = copy_raft_messages(messages);
    if (!raft_messages.empty())
      transmit(from, to, {std::move(raft_messages), {}}, Delivery::kUnordered);
  }
  if (lost || reordered) remove_raft_messages(messages);
  if (messages.empty()) return;
  transmit(from, to, {std::move(messages), {}},
           lost ? Delivery::kRetransmitted : Delivery::kInOrder);
}

Duration Network::degrade(std::uint8_t from, std::uint8_t to, const Frame& frame) {
  constexpr std::uint64_t kMillion = 1'000'000;
  Connection& link = connection(from, to);
  const LinkQuality& quality = link.quality;
  if (quality.reset_ppm > 0 && random_.chance(quality.reset_ppm, kMillion)) {
    reset_dialer(from, to);
    reset_acceptor(from, to);
  }
  link.corrupt |= quality.corrupt_ppm > 0 && random_.chance(quality.corrupt_ppm, kMillion);
  const Duration jitter =
      quality.jitter > Duration{} ? random_duration(random_, quality.jitter) : Duration{};
  if (quality.bytes_per_second == 0) return jitter;
  std::uint64_t bytes = wire::kFrameHeaderBytes;
  for (const replica::PeerMessage& message : frame.messages) bytes += wire::payload_bytes(message);
  link.sent_until =
      std::max(link.sent_until, scheduler_.now()) +
      Duration(static_cast<Duration::rep>(bytes * kMillion / quality.bytes_per_second));
  return link.sent_until - scheduler_.now() + jitter;
}

void Network::transmit(std::uint8_t from, std::uint8_t to, Frame frame, Delivery delivery) {
  ++frames_sent_;
  Connection& link = connection(from, to);
  const Duration delay = degrade(from, to, frame);
  const bool corrupt = std::exchange(link.corrupt, false);
  if (profile_.serialize_frames || corrupt) {
    wire::PeerFrameBuilder builder;
    for (const replica::PeerMessage& message : frame.messages) {
      KV_CHECK(builder.add(message) == wire::PeerFrameBuilder::AddResult::kAdded,
               "messages do not fit in one frame");
    }
    frame.bytes = builder.finish();
    frame.messages.clear();
    if (corrupt) {
      char& byte = frame.bytes[static_cast<std::size_t>(random_.below(frame.bytes.size()))];
      byte = static_cast<char>(static_cast<unsigned char>(byte) ^ (1U << random_.below(8)));
    }
  }
  Event event = connection_event(EventKind::kFrame, from, to, link.generation);
  Instant arrival = scheduler_.now() + latency(from, to) + delay;
  if (delivery == Delivery::kRetransmitted) arrival += kRetransmitDelay;
  // A frame behind a lost one travels with its retransmission.
  if (link.last_arrival - arrival < profile_.latency_max)
    arrival += retransmission_delay(random_, link.packet_loss_percent, kMaxPeerLosses);
  if (delivery != Delivery::kUnordered) {
    arrival = std::max(arrival, link.last_arrival);
    link.last_arrival = arrival;
  }
  event.value = frames_.put(std::move(frame));
  if (!blocked(from, to)) {
    scheduler_.at(arrival, event);
  } else if (link.held.size() < kMaxHeldFrames) {
    link.held.push_back(event);
  } else {
    static_cast<void>(frames_.take(event.value));
  }
}

void Network::handle_frame(const Event& event) {
  Frame frame = frames_.take(event.value);
  PeerHandler& peer = *nodes_[event.peer];
  Connection& link = connection(event.node, event.peer);
  if (link.silenced == event.generation) return;
  if (!peer.process_up() || link.inbound != event.generation) {
    // Reset an unknown connection, as TCP does.
    if (peer.machine_up() && link.up && link.generation == event.generation) {
      reset_dialer(event.node, event.peer);
    }
    return;
  }
  if (!frame.bytes.empty()) {
    const auto content =
        std::make_shared<const Bytes>(BytesView(frame.bytes).substr(wire::kFrameHeaderBytes));
    const auto header =
        wire::decode_frame_header(BytesView(frame.bytes).substr(0, wire::kFrameHeaderBytes));
    auto messages = header && header->length == content->size()
                        ? wire::decode_frame(*header, content)
                        : fail(ErrorCode::kCorruption, "invalid frame length");
    if (!messages) {
      coverage_.hit(Path::kFrameCorrupt);
      link.inbound = 0;
      reset_dialer(event.node, event.peer);
      peer.on_inbound_lost(members_[event.node]);
      return;
    }
    frame.messages = std::move(*messages);
  }
  if (peer.on_messages(members_[event.node], std::move(frame.messages))) return;
  link.inbound = 0;
  reset_dialer(event.node, event.peer);
  peer.on_inbound_lost(members_[event.node]);
}

void Network::block(std::uint8_t from, std::uint8_t to, BlockMode mode) {
  Connection& link = connection(from, to);
  ++(mode == BlockMode::kHold ? link.hold_blocks : link.drop_blocks);
}

void Network::unblock(std::uint8_t from, std::uint8_t to, BlockMode mode) {
  Connection& link = connection(from, to);
  std::uint8_t& blocks = mode == BlockMode::kHold ? link.hold_blocks : link.drop_blocks;
  if (blocks > 0) --blocks;
  if (blocked(from, to)) return;
  // The dialer's switch races with its retransmissions, which may still deliver the frames.
  if (mode == BlockMode::kHold && !link.held.empty() && random_.chance(1, 3)) {
    scheduler_.call_at(
        scheduler_.now() + latency(from, to), from,
        [=, this, generation = link.generation] { replace_link(from, to, generation); });
    link.last_arrival = std::max(link.last_arrival, scheduler_.now() + 3 * latency(from, to));
  }
  deliver_held(from, to);
}

bool Network::is_isolated(std::uint8_t id) const {
  int cut = 0;
  for (std::uint8_t peer = 1; peer <= profile_.nodes; ++peer)
    cut += blocked(id, peer) && blocked(peer, id) ? 1 : 0;
  return 2 * cut >= profile_.nodes;
}

void Network::deliver_held(std::uint8_t from, std::uint8_t to) {
  Connection& link = connection(from, to);
  for (const Event& event : std::exchange(link.held, {})) {
    link.last_arrival = std::max(scheduler_.now() + latency(from, to), link.last_arrival);
    scheduler_.at(link.last_arrival, event);
  }
}

void Network::unblock_all_between(std::uint8_t a, std::uint8_t b) {
  for (const auto& [from, to] : {std::pair(a, b), std::pair(b, a)}) {
    Connection& link = connection(from, to);
    link.drop_blocks = 0;
    link.hold_blocks = 0;
    deliver_held(from, to);
  }
}

void Network::break_connections(std::uint8_t a, std::uint8_t b) {
  for (const auto& [from, to] : {std::pair(a, b), std::pair(b, a)}) {
    Connection& link = connection(from, to);
    if (link.up) reset_dialer(from, to);
    if (link.inbound != 0) reset_acceptor(from, to);
  }
}

void Network::set_extra_latency(std::uint8_t from, std::uint8_t to, Duration extra) {
  connection(from, to).extra_latency = extra;
}

void Network::silence(std::uint8_t id) {
  for (std::uint8_t peer = 1; peer <= profile_.nodes; ++peer) {
    if (peer != id) connection(id, peer).silenced = connection(id, peer).generation;
  }
}

void Network::heal(std::uint8_t a, std::uint8_t b) {
  unblock_all_between(a, b);
  for (const auto& [from, to] : {std::pair(a, b), std::pair(b, a)}) {
    Connection& link = connection(from, to);
    link.extra_latency = {};
    link.corrupt = false;
    link.silenced = 0;
    link.healed = true;
  }
}

}  // namespace kvcluster::sim
