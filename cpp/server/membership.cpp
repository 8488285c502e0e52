#include "server/membership.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include "server/clock.hpp"

namespace kvcluster::server {
namespace {

// A join normally takes less than a second, plus a few retries if another change is in progress.
constexpr Duration kJoinGracePeriod = std::chrono::seconds(5);
constexpr Duration kJoinWarningInterval = std::chrono::minutes(1);

node::PeerOptions peers_options(const settings::NodeOptions& options,
                                const Membership::Random& random,
                                std::function<bool()> needs_peer_secret) {
  node::PeerOptions result;
  result.self = options.id;
  result.priority = options.priority;
  result.initial_members = settings::configured_members(options).members;
  result.join_existing = !options.join.empty();
  if (options.waives_password()) result.join_refusal = settings::kMembersNeedPassword;
  result.needs_peer_secret = std::move(needs_peer_secret);
  result.force = options.bootstrap;
  result.new_cluster_id = random.new_cluster_id;
  result.new_hash_key = random.new_hash_key;
  result.levels = options.feature_levels();
  result.run_id = random.run_id;
  result.replace_lost_disk_after = options.replace_lost_disk_after;
  return result;
}

}  // namespace

Membership::Membership(asio::io_context& io, net::FlushQueue& flush_queue,
                       const settings::NodeOptions& options, const Random& random,
                       std::shared_ptr<const net::PeerTls> tls, NodeLog& log,
                       frontend::Presence& presence, std::function<bool()> needs_peer_secret)
    : flush_queue_(flush_queue),
      options_(options),
      log_(log),
      presence_(presence),
      unreachable_log_(log),
      heartbeat_log_(log, options.heartbeat_interval),
      peers_(peers_options(options, random, std::move(needs_peer_secret)), *this),
      network_(io, flush_queue, {options.id, random.seed, std::move(tls), options.plain_peers},
               peers_) {}

void Membership::open(const std::string& peer_address, const std::string& client_address) {
  peers_.open(monotonic_now(), peer_address, client_address);
  is_open_ = true;
  if (!options_.peers.empty())
    next_join_warning_ =
        monotonic_now() + (replica_ == nullptr ? kJoinGracePeriod : kJoinWarningInterval);
  if (replica_ != nullptr && !peers_.probe().active()) return add_members();
  for (const settings::PeerAddress& peer : options_.peers) {
    network_.add_peer(peer.id, {peer.host, peer.port});
  }
  request_join(settings::join_addresses(options_), options_.replaces);
}

void Membership::request_join(const std::vector<Endpoint>& addresses, NodeId replaces) {
  peers_.local().set_replaces(replaces);
  network_.request_join(addresses);
  if (!addresses.empty()) next_join_warning_ = monotonic_now() + kJoinGracePeriod;
}

// The address in --peers takes precedence, unless an operator has since moved the member. If a
// member stays unreachable but connects to this node, its advertised address is used instead.
void Membership::add_members() {
  const raft::Configuration* const initial = peers_.local().initial_members();
  for (const raft::Member& member : replica_->core().configuration().members) {
    if (auto address = parse_endpoint(peers_.fallback_address(monotonic_now(), member.id))) {
      network_.add_peer(member.id, std::move(*address));
      continue;
    }
    const raft::Member* const initial_member =
        initial == nullptr ? nullptr : initial->find(member.id);
    const bool moved = initial != nullptr &&
                       (initial_member == nullptr || initial_member->address != member.address);
    const auto configured =
        std::ranges::find(options_.peers, member.id, &settings::PeerAddress::id);
    if (configured != options_.peers.end() && !moved) {
      network_.add_peer(member.id, {configured->host, configured->port});
    } else if (auto address = parse_endpoint(member.address)) {
      network_.add_peer(member.id, std::move(*address));
    }
  }
}

void Membership::joined(const replica::Replica& replica, const std::vector<NodeId>& refused) {
  replica_ = &replica;
  network_.request_join({});
  next_join_warning_ = Instant::max();
  unreachable_log_.reset();
  network_.redial_all(refused);
  heartbeat_log_.schedule_lag_check();
  if (is_open_) add_members();
}

void Membership::left() { replica_ = nullptr; }

std::vector<PeerNetwork::PeerConnectionState> Membership::peer_states() const {
  std::vector<PeerNetwork::PeerConnectionState> views = network_.peers();
  if (replica_ != nullptr) {  // omit removed nodes and nodes not yet known to be members
    std::erase_if(views, [this](const PeerNetwork::PeerConnectionState& view) {
      return replica_->core().configuration().find(view.id) == nullptr;
    });
  }
  if (replica_ == nullptr || replica_->core().role() != raft::Role::kLeader) return views;
  for (const raft::PeerStatus& peer : replica_->core().status().peers) {
    const auto view = std::ranges::find(views, peer.id, &PeerNetwork::PeerConnectionState::id);
    if (view == views.end() || !view->connected || peer.recently_active) continue;
    view->connected = false;
    view->last_error = "not responding";
  }
  return views;
}

void Membership::warn_of_delayed_join(Instant now) {
  if (peers_.formation().awaits_existing_cluster()) {
    log_.warn(peers_.formation().explain(), {{"event", "join_delayed"}});
  } else if (replica_ == nullptr) {
    next_join_warning_ = now + kJoinGracePeriod;
    return;
  } else if (peers_.local().cluster_began_alone()) {
    for (const settings::PeerAddress& peer : options_.peers) {
      if (replica_->core().configuration().find(peer.id) != nullptr) continue;
      log_.warn(fmt::format("node {} is listed in 'peers', but is not a member of this cluster. "
                            "Start it with an empty data directory, or remove it from the list",
                            peer.id.value()),
                {{"event", "join_delayed"}, {"peer", peer.id}});
    }
  }
  next_join_warning_ = now + kJoinWarningInterval;
}

void Membership::maintain(Instant now) {
  if (replica_ != nullptr) add_members();
  const bool exposed = replica_ != nullptr && replica_->core().configuration().members.size() > 1 &&
                       peers_.local().options().needs_peer_secret();
  if (!std::exchange(exposed_, exposed) && exposed) {
    log_.warn(fmt::format("a process without credentials can pose as a member. Also, {}",
                          node::kMembersNeedSecret),
              {{"event", "no_peer_secret"}});
  }
  if (now >= next_join_warning_) warn_of_delayed_join(now);
  if (replica_ == nullptr && peers_.local().options().join_existing) return;
  if (peers_.formation().awaits_existing_cluster()) return;
  // The members are expected to refuse a node that was removed.
  if (peers_.removal().sender() != kNoNode) return unreachable_log_.reset();
  unreachable_log_.update(now, peer_states(), replica_ == nullptr);
}

bool Membership::send(NodeId to, replica::PeerMessage&& message) {
  heartbeat_log_.sent(to, message);
  return network_.send(to, message);
}

void Membership::flush() { flush_queue_.flush(); }

void Membership::send_genesis(NodeId to, const replica::GenesisOffer& offer) {
  network_.send(to, offer);
}

void Membership::send_join_request(NodeId leader, const replica::JoinRequest& request) {
  network_.send(leader, request);
}

void Membership::on_member_found(NodeId peer, const std::string& address) {
  if (auto endpoint = parse_endpoint(address)) network_.add_peer(peer, std::move(*endpoint));
}

void Membership::on_member_removed(NodeId peer) {
  presence_.peer_lost(peer);
  network_.remove_peer(peer);
}

void Membership::on_introduced(NodeId peer) {
  presence_.peer_connected(peer);
  log_.info(fmt::format("node {} connected", peer.value()),
            {{"event", "peer_connected"}, {"peer", peer}});
  if (replica_->core().role() == raft::Role::kLeader) {
    const Index last = replica_->core().last_index();
    log_.info(
        fmt::format("catching up: node {} reconnected, sending missing entries up to index {}",
                    peer.value(), last.value()),
        {{"event", "catching_up"}, {"peer", peer}, {"last_index", last}});
  }
  heartbeat_log_.schedule_lag_check();
}

void Membership::on_lost(NodeId peer, const std::string& reason) {
  log_.info(fmt::format("node {} disconnected: {}", peer.value(), reason),
            {{"event", "peer_lost"}, {"peer", peer}});
  presence_.peer_lost(peer);
}

void Membership::on_refused(NodeId peer, std::string_view refused_by, const std::string& reason) {
  log_.warn(fmt::format("refused by {} (peer {}): {}", refused_by, peer.value(), reason),
            {{"event", "peer_refused"}, {"peer", peer}});
}

void Membership::on_membership_notice(NodeId member, const std::string& message) {
  log_.info(message, {{"event", "membership"}, {"peer", member}});
}

void Membership::on_message(NodeId from, const replica::PeerMessage& message) {
  presence_.receive(from, message);
  heartbeat_log_.received(message, replica_->core());
}

}  // namespace kvcluster::server
