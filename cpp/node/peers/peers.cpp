#include "node/peers/peers.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <variant>

#include "base/check.hpp"
#include "base/cluster_lineage.hpp"
#include "base/mutant.hpp"
#include "node/peers/admission.hpp"

namespace kvcluster::node {
namespace {

using Verdict = Admission::Verdict;

// Rate limit of alive(), well below any election timeout.
constexpr Duration kAliveInterval = std::chrono::milliseconds(20);
// How long to wait before redialing a peer whose Hello this node refused.
constexpr Duration kRedialRefusedAfter = std::chrono::seconds(1);
constexpr Duration kFallbackAddressAfter = std::chrono::seconds(10);
// A peer outside the configuration is dropped after this long without an inbound link.
constexpr Duration kDropNonMemberAfter = std::chrono::seconds(15);

// Counts only the time during which this node could have heard from the peer.
Duration time_absent(Instant now, const LocalMember& local, const Peer& peer) {
  return now - std::max(peer.absent_since, local.joined_at());
}

// A new member can connect before this node has processed its addition. Fails with kBusy if the
// unknown sender of `hello` belongs to this cluster, or has none and may ask to join this one. The
// sender will retry.
Status defer_new_member(const LocalMember& local, const replica::Hello& hello) {
  if (local.cluster_id() == replica::kNoCluster) return {};
  if (hello.to != local.id() || hello.from == local.id()) return {};
  if (hello.cluster_id == replica::kNoCluster) {
    return fail(ErrorCode::kBusy, fmt::format("node {} has a cluster without node {}",
                                              local.id().value(), hello.from.value()));
  }
  if (hello.cluster_id != local.cluster_id()) return {};
  return fail(ErrorCode::kBusy, fmt::format("node {} does not know member {} yet",
                                            local.id().value(), hello.from.value()));
}

// An unused node refuses an empty node or a ClusterProbe. kBusy would mean that it has a cluster.
Status refuse_if_unused(const LocalMember& local, const replica::Hello& hello) {
  const bool is_join_request = hello.to == kNoNode && !ClusterProbe::is_question(hello);
  if (!local.is_unused() || is_join_request || hello.cluster_id != replica::kNoCluster) return {};
  return fail(ErrorCode::kWrongIdentity,
              fmt::format("node {} runs alone and never took a write. Restart it with --peers or "
                          "--join. An empty node joins it only if all the other nodes that it "
                          "lists are reachable and empty",
                          local.id().value()));
}

// Whether the sender has neither a cluster nor a backup.
bool is_empty(const replica::Hello& hello) {
  return hello.cluster_id == replica::kNoCluster && hello.log_end == Index{};
}

bool is_same_but_for_progress(replica::Hello hello, const replica::Hello& earlier) {
  hello.term = earlier.term;
  hello.committed = earlier.committed;
  hello.log_lost |= earlier.log_lost;  // the repair may have ended
  return hello == earlier;
}

bool sends_snapshot_to(const raft::Core& core, NodeId id) {
  return std::ranges::any_of(core.status().peers, [id](const raft::PeerStatus& peer) {
    return peer.id == id && peer.installing_snapshot;
  });
}

// Whether a refusal is a normal step in a removal (kNotFound) or a join (kBusy).
bool is_routine(const Error& refusal) {
  return refusal.code == ErrorCode::kNotFound || refusal.code == ErrorCode::kBusy;
}

}  // namespace

Peers::Peers(PeerOptions options, PeersHandler& handler)
    : handler_(handler),
      local_(std::move(options)),
      formation_(local_.options(), handler),
      join_requests_(local_, table_, handler),
      unknown_(local_.id(), handler) {}

void Peers::open(Instant now, const std::string& peer_address, const std::string& client_address) {
  local_.set_addresses(peer_address, client_address);
  if (local_.cluster_id() == replica::kNoCluster) {
    formation_.start(now, local_.incarnation(), peer_address);
  }
  probe_.start();
}

void Peers::set_join_addresses(const std::vector<std::string>& addresses) {
  join_addresses_.clear();
  for (const std::string& address : addresses) join_addresses_.try_emplace(address);
}

std::vector<NodeId> Peers::joined(Instant now, const replica::ClusterId& cluster,
                                  std::optional<replica::Genesis> genesis,
                                  replica::Replica& replica, bool log_lost) {
  local_.joined(now, cluster, std::move(genesis), replica, log_lost);
  formation_.finish();
  std::vector<NodeId> refused;
  for (auto& [id, peer] : table_) {
    disconnect(now, id, peer, "this node's membership has changed");
    peer.link_down();
    if (!peer.inbound_run_id || admit(now, peer, *peer.hello)) continue;
    peer.inbound_run_id.reset();
    refused.push_back(id);
  }
  return refused;
}

void Peers::left() {
  local_.left();
  for (auto& [id, peer] : table_) peer.introduced = false;
}

void Peers::maintain(Instant now) {
  formation_.tick(now);
  if (local_.replica() == nullptr) return;
  if (local_.update_bound()) handler_.on_hello_changed();
  for (auto& [id, peer] : table_) {
    if (peer.connected && !peer.introduced) try_introduce(now, peer);
    // The refused Hello may have been older than the one on the inbound link.
    if (peer.link_run_id && !peer.link_admitted && now - peer.link_since >= kRedialRefusedAfter) {
      peer.link_down();
      handler_.on_stale_link(id);
    }
  }
  if (local_.replica()->core().leader() != kNoNode) removal_.clear();
  if (!probe_.active()) drop_removed_members(now);
}

// A leader disconnects a removed member at once. The member learns of its removal when it redials.
void Peers::drop_removed_members(Instant now) {
  for (auto next = table_.begin(); next != table_.end();) {
    const NodeId id = next->first;
    Peer& peer = (next++)->second;
    if (local_.replica()->core().configuration().find(id) != nullptr) continue;
    const bool present =
        peer.inbound_run_id || time_absent(now, local_, peer) < kDropNonMemberAfter;
    if (present && check_not_removed(local_, id)) continue;
    disconnect(now, id, peer, "it is no longer a member");
    table_.erase(id);
    handler_.on_member_removed(id);
  }
}

std::string Peers::fallback_address(Instant now, NodeId id) const {
  const Peer& peer = table_[id];
  const bool inbound_only = peer.inbound_run_id && !peer.connected;
  if (!inbound_only || time_absent(now, local_, peer) < kFallbackAddressAfter) return {};
  return peer.hello->peer_address;
}

// --- connection events ---

// A peer that has dialed this node already counts it as a member.
replica::Hello Peers::hello_for(NodeId id) const {
  if (probe_.asks(id)) return probe_.question(id);
  const bool asks = formation_.active() && table_[id].ask_to_join && !table_[id].inbound_run_id;
  return local_.hello_for(asks ? kNoNode : id);
}

void Peers::link_up(Instant now, const replica::Hello& hello) {
  Peer* const peer = table_.find(hello.from);
  if (peer == nullptr) return;
  peer->ask_to_join = false;
  peer->link_run_id = hello.run_id;
  peer->link_since = now;
  peer->clones.confirm(hello.run_id);
  peer->link_admitted = admit(now, *peer, hello).has_value();
  connect_if_complete(now, *peer);
}

void Peers::link_lost(Instant now, NodeId id, const std::string& reason) {
  Peer* const peer = table_.find(id);
  if (peer == nullptr) return;
  peer->ask_to_join = false;
  peer->link_down();
  disconnect(now, id, *peer, reason);
}

void Peers::link_replaced(Instant now, NodeId id) {
  const Peer& peer = table_[id];
  if (!peer.introduced) return;
  on_switch(now, id, "packets were lost, so a new connection replaces the old one");
  local_.replica()->peer_connected(now, *peer.hello);  // resends the entries or chunk in flight
}

void Peers::link_refused(Instant now, NodeId id, const Error& reason) {
  Peer* const peer = table_.find(id);
  if (peer == nullptr) return;
  if (probe_.asks(id)) return probe_.on_answer(id, reason.code == ErrorCode::kBusy);
  if (reason.code == ErrorCode::kSuperseded && local_.replica() != nullptr) {
    const raft::Member* const member = local_.replica()->core().configuration().find(id);
    if (member != nullptr) local_.fence(member->address);
  }
  if (reason.code == ErrorCode::kNotFound) removal_.received(now, id);
  if (std::exchange(peer->ask_to_join, false))
    return formation_.on_join_reply(fmt::format("node {}", id.value()), reason.context);
  if (reason.code == ErrorCode::kBusy) formation_.on_cluster_found(id);
  peer->ask_to_join =
      formation_.may_ask_peers() && !peer->inbound_run_id && should_ask_to_join(id, reason);
  if (std::exchange(peer->remote_refusal, reason.context) == reason.context) return;
  if (is_routine(reason)) {
    return handler_.on_membership_notice(local_.id(), reason.context);
  }
  handler_.on_refused(id, "the peer", reason.context);
}

replica::Hello Peers::hello_for(const std::string& address) const {
  if (join_addresses_.at(address).ask_to_join) return local_.hello_for(kNoNode);
  replica::Hello question = probe_.question(kNoNode);
  // A cluster that has already added this node must answer like any other cluster.
  question.incarnation = {};
  return question;
}

void Peers::link_lost(const std::string& address, const std::string& reason) {
  join_addresses_.at(address) = {};
  formation_.on_join_reply(address, reason);
}

bool Peers::link_refused(const std::string& address, const Error& reason) {
  JoinAddress& state = join_addresses_.at(address);
  if (!std::exchange(state.ask_to_join, false)) {
    state.is_empty = reason.code == ErrorCode::kNotFound;
    state.ask_to_join = !state.is_empty && should_ask_to_join(address, reason);
  }
  if (!state.ask_to_join) formation_.on_join_reply(address, reason.context);
  return state.ask_to_join;
}

// Only a node with a cluster refuses with kBusy. Any other refusal may come from an unused node,
// which must not take the place of one with data.
bool Peers::should_ask_to_join(const Contact& contact, const Error& refusal) const {
  if (refusal.code == ErrorCode::kBusy) return true;
  for (const raft::Member& member : local_.options().initial_members) {
    if (member.id == local_.id() || Contact(member.id) == contact) continue;
    const Peer& peer = table_[member.id];
    if (!peer.connected || !is_empty(*peer.hello)) return false;
  }
  return std::ranges::all_of(join_addresses_, [&](const auto& other) {
    return Contact(other.first) == contact || other.second.is_empty;
  });
}

Status Peers::inbound_up(Instant now, const replica::Hello& hello) {
  if (local_.replica() != nullptr && is_second_cluster(local_, hello)) {
    if (probe_.started()) {
      probe_.on_other_cluster(hello.from);
    } else {
      local_.fence(hello.peer_address);
    }
  }
  KV_TRY(check_not_superseded(hello));
  KV_TRY(check_not_fenced(local_));
  KV_TRY(refuse_if_unused(local_, hello));
  if (hello.to == kNoNode && ClusterProbe::is_question(hello) && formation_.active() &&
      is_empty(local_.hello_for(hello.from)))
    return fail(ErrorCode::kNotFound, "this node has no cluster yet");
  KV_TRY(probe_.answer(hello));
  if (hello.to == kNoNode) {
    if (probe_.active()) return fail(ErrorCode::kUnavailable, "the node is still starting");
    if (local_.replica() != nullptr) KV_TRY(check_level(local_, hello));
    return std::unexpected(join_requests_.handle(
        now, {hello.from, hello.incarnation, hello.peer_address, hello.replaces}));
  }
  if (!table_.contains(hello.from)) KV_TRY(discover(hello));
  Peer* const peer = table_.find(hello.from);
  if (peer == nullptr) {
    KV_TRY(defer_new_member(local_, hello));
    return std::unexpected(unknown_.refuse(now, hello.from));
  }
  KV_TRY(check_not_clone(*peer, hello));
  const bool is_switch = peer->introduced && is_same_but_for_progress(hello, *peer->hello);
  KV_TRY(admit(now, *peer, hello));
  if (is_switch) {
    on_switch(now, hello.from, "the peer has reconnected");
    // This node's entries are still on their way, and are normally not sent again. But a peer that
    // discards its log for a second time sends the same Hello, and a chunk's reply may be lost.
    if (hello.log_lost || sends_snapshot_to(local_.replica()->core(), hello.from))
      local_.replica()->peer_connected(now, *peer->hello);
    return {};
  }
  if (peer->inbound_run_id) {
    // The old inbound link is dead. Closing it makes Formation discard the peer's Hello, so the
    // Hello must be admitted again.
    inbound_lost(now, hello.from, "the peer has reconnected");
    KV_TRY(admit(now, *peer, hello));
  }
  peer->inbound_run_id = hello.run_id;
  // The cluster may have recorded the peer's data directory since its link was refused.
  if (peer->link_run_id == hello.run_id) peer->link_admitted = true;
  connect_if_complete(now, *peer);
  return {};
}

void Peers::inbound_lost(Instant now, NodeId id, const std::string& reason) {
  Peer* const peer = table_.find(id);
  if (peer == nullptr) return;
  peer->inbound_run_id.reset();
  disconnect(now, id, *peer, reason);
}

void Peers::alive(Instant now, NodeId id) {
  Peer* const peer = table_.find(id);
  if (peer == nullptr || !peer->introduced || now - peer->alive_reported_at < kAliveInterval)
    return;
  peer->alive_reported_at = now;
  local_.replica()->peer_alive(now, id);
}

Status Peers::received(Instant now, NodeId from, std::vector<replica::PeerMessage> messages) {
  Peer* const peer = table_.find(from);
  if (peer == nullptr) return {};
  KV_TRY(check_not_fenced(local_));  // so that it completes no majority
  if (local_.replica() == nullptr) {
    for (const replica::PeerMessage& message : messages) {
      const auto* const offer = std::get_if<replica::GenesisOffer>(&message);
      if (offer == nullptr) continue;
      const Status accepted = formation_.on_offer(from, *offer);
      if (!accepted) report_refusal(from, *peer, accepted.error().context);
    }
    return {};
  }
  // Dropping messages is safe. Raft retransmits, and a forwarder notices the broken connection.
  if (!peer->connected) return {};
  const Verdict verdict = decide_admission(local_, *peer->hello).verdict;
  if (verdict == Verdict::kBind && has_leader_message(messages)) introduce(now, *peer);
  if (!peer->introduced) return {};
  // The peer's data directory was replaced, or this node now leads without the peer's entries.
  if (verdict == Verdict::kRefuse) return admit(now, *peer, *peer->hello);

  for (replica::PeerMessage& message : messages) {
    if (const auto* const request = std::get_if<replica::JoinRequest>(&message)) {
      join_requests_.handle_forwarded(now, request->member);
      continue;
    }
    handler_.on_message(from, message);
    if (Status valid = local_.replica()->receive(now, from, std::move(message)); !valid) {
      report_refusal(from, *peer, valid.error().context);
      return valid;
    }
  }
  return {};
}

// --- admission ---

Status Peers::discover(const replica::Hello& hello) {
  if (local_.replica() != nullptr) {
    if (!claims_membership(local_, hello)) return {};
    KV_TRY(check_not_removed(local_, hello.from));
  } else {
    // An empty node listens to any cluster, because all its configured peers may have left.
    const bool plausible = hello.to == local_.id() && hello.from != local_.id() &&
                           hello.cluster_id != replica::kNoCluster;
    if (!plausible || !formation_.active() || table_.size() >= raft::kMaxMembers) return {};
  }
  handler_.on_member_found(hello.from, hello.peer_address);
  return {};
}

// Only the answer to its own call stops an old member, so the recovered node must have a member's
// address. A recovery that is tried elsewhere on a copy stops nobody.
Status Peers::check_not_superseded(const replica::Hello& hello) {
  const std::string own =
      replica::to_hex(formation_.active() ? formation_.new_cluster_id() : local_.cluster_id());
  if (!supersedes(own, replica::to_hex(hello.cluster_id))) return {};
  std::string reason = fmt::format(
      "node {} still has the data of cluster {}, which 'kvcluster recover' has replaced. Stop it, "
      "and see docs/runbooks/lost-quorum.md#if-old-members-return",
      hello.from.value(), replica::to_hex(hello.cluster_id));
  if (superseded_.size() < raft::kMaxMembers && superseded_.insert(hello.from).second)
    handler_.on_refused(hello.from, "this node", reason);
  const bool knows_code = hello.levels.newest >= kSeventhLevel;
  return fail(knows_code ? ErrorCode::kSuperseded : ErrorCode::kWrongIdentity, std::move(reason));
}

Status Peers::check_not_clone(Peer& peer, const replica::Hello& hello) {
  if (mutated(Mutant::kAdmitClone)) return {};
  if (peer.link_run_id == hello.run_id) return {};
  if (peer.clones.is_clone(hello.run_id)) {
    std::string reason = fmt::format(
        "two processes run as node {0}: this one, and the one at the known address of node {0}. "
        "Stop this one. Never run a copy of a data directory alongside the original",
        hello.from.value());
    report_refusal(hello.from, peer, reason);
    return fail(ErrorCode::kWrongIdentity, std::move(reason));
  }
  if (peer.link_admitted) {
    peer.clones.suspect(hello.run_id);
    peer.link_down();
    handler_.on_stale_link(hello.from);
  }
  return {};
}

Status Peers::check_hello(Instant now, const Peer& peer, const replica::Hello& hello) {
  if (local_.replica() != nullptr) {
    Admission admission = decide_admission(local_, hello);
    if (admission.verdict != Verdict::kRefuse) return {};
    if (claims_membership(local_, hello)) KV_TRY(check_not_removed(local_, hello.from));
    if (local_.replica()->core().configuration().find(hello.from) == nullptr && !hello.bound) {
      KV_TRY(defer_new_member(local_, hello));
    }
    return fail(ErrorCode::kWrongIdentity, std::move(admission.message));
  }
  if (hello.to == local_.id()) return formation_.on_peer_hello(now, hello, !peer.hello);
  return fail(ErrorCode::kWrongIdentity, fmt::format("this is node {}, not node {}; check --peers",
                                                     local_.id().value(), hello.to.value()));
}

Status Peers::admit(Instant now, Peer& peer, const replica::Hello& hello) {
  peer.lost_disk = local_.replica() != nullptr && has_lost_disk(local_, hello);
  Status admitted = check_hello(now, peer, hello);
  if (!admitted) {
    if (!is_routine(admitted.error())) report_refusal(hello.from, peer, admitted.error().context);
  } else if (!peer.hello || !is_outdated(hello, *peer.hello)) {
    peer.hello = hello;
  }
  return admitted;
}

void Peers::report_refusal(NodeId id, Peer& peer, const std::string& reason) {
  if (std::exchange(peer.local_refusal, reason) == reason) return;
  handler_.on_refused(id, "this node", reason);
}

// --- state transitions ---

void Peers::connect_if_complete(Instant now, Peer& peer) {
  if (peer.connected || !peer.link_admitted || peer.link_run_id != peer.inbound_run_id) return;
  peer.connected = true;
  peer.local_refusal.clear();
  peer.remote_refusal.clear();
  if (local_.replica() != nullptr) try_introduce(now, peer);
}

void Peers::try_introduce(Instant now, Peer& peer) {
  const replica::Hello& hello = *peer.hello;
  const Verdict verdict = decide_admission(local_, hello).verdict;
  if (verdict == Verdict::kAccept) return introduce(now, peer);
  if (local_.initial_members() == nullptr) return;  // the other steps need the genesis
  if (verdict == Verdict::kOfferGenesis) {
    if (const auto offer = local_.offer_for(hello)) handler_.send_genesis(hello.from, *offer);
  } else if (verdict == Verdict::kBind) {
    local_.replica()->bind_member(now, hello);
  } else if (verdict == Verdict::kReplace) {
    const Duration delay = local_.options().replace_lost_disk_after;
    report_refusal(
        hello.from, peer,
        fmt::format("node {} has come back with an empty data directory: if the other members have "
                    "a quorum, it rejoins once its previous instance has been silent for {} s",
                    hello.from.value(), delay / std::chrono::seconds(1)));
    if (time_absent(now, local_, peer) >= delay) local_.replica()->bind_member(now, hello);
  }
}

void Peers::introduce(Instant now, Peer& peer) {
  KV_CHECK(peer.connected && peer.hello, "only a connected peer can be introduced");
  if (std::exchange(peer.introduced, true)) return;
  handler_.on_introduced(peer.hello->from);
  local_.replica()->peer_connected(now, *peer.hello);
}

void Peers::on_switch(Instant now, NodeId id, const std::string& reason) {
  handler_.on_lost(id, reason);
  local_.replica()->peer_switched(now, id);
  handler_.on_introduced(id);
}

void Peers::disconnect(Instant now, NodeId id, Peer& peer, const std::string& reason) {
  peer.connected = false;
  formation_.on_peer_lost(id);
  if (!std::exchange(peer.introduced, false)) return;
  peer.absent_since = now;
  lost_.insert(id);
  handler_.on_lost(id, reason);
  local_.replica()->peer_lost(now, id);
}

}  // namespace kvcluster::node
