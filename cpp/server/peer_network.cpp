#include "server/peer_network.hpp"

#include <algorithm>
#include <utility>

#include "server/clock.hpp"

namespace kvcluster::server {
namespace {

// Maximum number of inbound links that have not sent a Hello. Together with the links of all
// members, this stays below the listener's peer limit.
constexpr std::ptrdiff_t kMaxUnidentifiedLinks = 16;

}  // namespace

PeerNetwork::PeerNetwork(asio::io_context& io, net::FlushQueue& flush_queue, Options options,
                         node::Peers& peers)
    : io_(io), flush_queue_(flush_queue), options_(std::move(options)), peers_(peers) {}

PeerNetwork::~PeerNetwork() { close(); }

void PeerNetwork::close() {
  for (const auto& inbound : inbound_links_) inbound->close();
  inbound_links_.clear();
  connections_.clear();
  join_links_.clear();
}

void PeerNetwork::add_peer(NodeId peer, Endpoint address) {
  if (peer == options_.self) return;
  peers_.add(peer);
  // Create the entry before the link can call back.
  Peer& entry = connections_[peer];
  // Keep a working link. The new address may be mistyped, or less accurate than the advertised one.
  if (entry.link && (entry.link->address() == address || entry.link->is_up())) return;
  if (entry.link) peers_.link_lost(monotonic_now(), peer, "the peer's address changed");
  entry.link = dial(peer, std::move(address));
}

void PeerNetwork::remove_peer(NodeId peer) {
  const auto found = connections_.find(peer);
  if (found == connections_.end()) return;
  close_inbound(found->second);
  connections_.erase(found);
}

void PeerNetwork::request_join(const std::vector<Endpoint>& addresses) {
  join_links_.clear();
  std::vector<std::string> distinct;
  for (const Endpoint& address : addresses) {
    if (std::ranges::find(distinct, address.text()) != distinct.end()) continue;
    distinct.push_back(address.text());
    join_links_.push_back(dial(kNoNode, address));
  }
  peers_.set_join_addresses(distinct);
}

std::unique_ptr<net::PeerLink> PeerNetwork::dial(NodeId peer, Endpoint address) {
  net::PeerLinkOptions options;
  options.peer = peer;
  options.address = std::move(address);
  options.seed = options_.seed ^ (peer.value() * 0x9E3779B97F4A7C15ULL);
  options.tls = options_.tls;
  options.allow_plaintext = options_.allow_plaintext;
  net::PeerLinkHandler& handler = *this;
  return std::make_unique<net::PeerLink>(io_, flush_queue_, options, handler);
}

void PeerNetwork::accept(net::Incoming incoming) {
  // Members send their Hello immediately. Evict the oldest link without one, so that such links
  // cannot lock out a member.
  const auto is_unidentified = [](const auto& inbound) { return !inbound->hello(); };
  if (std::ranges::count_if(inbound_links_, is_unidentified) >= kMaxUnidentifiedLinks) {
    const auto oldest = std::ranges::find_if(inbound_links_, is_unidentified);
    (*oldest)->close();
    inbound_links_.erase(oldest);
  }
  net::InboundLinkOptions options;
  options.self = options_.self;
  options.traffic = &flush_queue_.peer_traffic;
  inbound_links_.push_back(net::InboundLink::start(std::move(incoming), *this, options));
}

void PeerNetwork::announce_busy() {
  if (progress_ != nullptr) progress_->announce_busy();
}

bool PeerNetwork::send(NodeId to, const replica::PeerMessage& message) {
  if (net::payload_bytes(message) >= kv::kLongWorkBytes) announce_busy();
  const auto peer = connections_.find(to);
  return peer != connections_.end() && peer->second.link->send(message);
}

void PeerNetwork::send_now(NodeId to, const replica::PeerMessage& message) {
  const auto peer = connections_.find(to);
  if (peer != connections_.end()) peer->second.link->send_now(message);
}

void PeerNetwork::redial_all(const std::vector<NodeId>& refused) {
  for (const NodeId peer : refused) close_inbound(connections_[peer]);
  for (auto& [id, peer] : connections_) peer.link->redial();
}

void PeerNetwork::close_inbound(Peer& peer) {
  const auto inbound = std::exchange(peer.inbound, nullptr);
  if (!inbound) return;
  inbound->close();
  std::erase(inbound_links_, inbound);
}

replica::Hello PeerNetwork::hello_for(net::PeerLink& link) {
  if (link.peer() == kNoNode) return peers_.hello_for(link.address().text());
  return peers_.hello_for(link.peer());
}

void PeerNetwork::on_link_up(net::PeerLink& /*link*/, const replica::Hello& peer_hello) {
  peers_.link_up(monotonic_now(), peer_hello);
}

void PeerNetwork::on_progress(net::InboundLink& inbound) {
  peers_.alive(monotonic_now(), inbound.hello()->from);
  if (inbound.frame_bytes() < kv::kLongWorkBytes) return;
  announce_busy();
  // The sender's Busy messages are queued behind this large frame and cannot arrive in time, so
  // generate one on its behalf.
  on_messages(inbound, {replica::Busy{}});
}

void PeerNetwork::on_link_lost(net::PeerLink& link, const std::string& reason) {
  if (link.peer() == kNoNode) return peers_.link_lost(link.address().text(), reason);
  peers_.link_lost(monotonic_now(), link.peer(), reason);
}

void PeerNetwork::on_link_replaced(net::PeerLink& link) {
  peers_.link_replaced(monotonic_now(), link.peer());
}

void PeerNetwork::on_dial_failed(net::PeerLink& link) {
  peers_.probe().on_answer(link.peer(), /*has_other_cluster=*/false);
}

void PeerNetwork::on_link_refused(net::PeerLink& link, const Error& reason) {
  if (link.peer() != kNoNode) return peers_.link_refused(monotonic_now(), link.peer(), reason);
  if (peers_.link_refused(link.address().text(), reason)) link.dial_now();
}

Result<replica::Hello> PeerNetwork::on_hello(net::InboundLink& inbound,
                                             const replica::Hello& peer_hello) {
  KV_TRY(peers_.inbound_up(monotonic_now(), peer_hello));
  Peer& peer = connections_[peer_hello.from];
  close_inbound(peer);
  peer.inbound = inbound.shared_from_this();
  peer.link->dial_now();
  return peers_.local().hello_for(peer_hello.from);
}

void PeerNetwork::on_messages(net::InboundLink& inbound,
                              std::vector<replica::PeerMessage> messages) {
  const NodeId from = inbound.hello()->from;
  const Status status = peers_.received(monotonic_now(), from, std::move(messages));
  if (status) return;
  close_inbound(connections_[from]);
  peers_.inbound_lost(monotonic_now(), from, status.error().context);
}

void PeerNetwork::on_inbound_closed(net::InboundLink& inbound, const std::string& reason) {
  const auto self = inbound.shared_from_this();
  std::erase(inbound_links_, self);
  for (auto& [id, peer] : connections_) {
    if (peer.inbound != self) continue;
    peer.inbound.reset();
    peers_.inbound_lost(monotonic_now(), id, reason);
  }
}

std::vector<PeerNetwork::PeerConnectionState> PeerNetwork::peers() const {
  std::vector<PeerConnectionState> views;
  views.reserve(connections_.size());
  for (const auto& [id, peer] : connections_) {
    const std::string& refusal = peers_.table()[id].refusal();
    views.push_back({id, peer.link->address(), peers_.table()[id].connected,
                     refusal.empty() ? peer.link->last_error() : refusal, !refusal.empty(),
                     peer.link->counters()});
  }
  return views;
}

}  // namespace kvcluster::server
