#include "node/peers.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <variant>

#include "base/check.hpp"
#include "base/mutant.hpp"

namespace kvcluster::node {
namespace {

using Verdict = replica::Admission::Verdict;

// More often than any election timeout asks for, and seldom enough to cost nothing.
constexpr Duration kAliveInterval = std::chrono::milliseconds(20);
// A stranger dials again within seconds.
constexpr Duration kStrangerIsThere = std::chrono::seconds(15);
// After which a peer that was refused at the end of a link is asked again who it is.
constexpr Duration kAskedAgain = std::chrono::seconds(1);
// Processes beside the one at a peer's address that are remembered.
constexpr std::size_t kMostOtherRuns = 16;

}  // namespace

void Peers::open(Instant now, const std::string& peer_address, const std::string& client_address) {
  client_address_ = client_address;
  peer_address_ = peer_address;
  if (cluster_id_ != replica::kNoCluster) return;
  replica::Bootstrap::Options options;
  options.joins = options_.joins;
  options.self = options_.self;
  options.incarnation = incarnation_;
  options.new_cluster_id = options_.new_cluster_id;
  options.new_hash_key = options_.new_hash_key;
  options.predecessor = predecessor_;
  options.members = options_.first_members;
  options.least_level = backup_level_;
  options.levels = options_.levels;
  const auto self = std::ranges::find(options.members, options_.self, &raft::Member::id);
  self->address = peer_address;
  bootstrap_.emplace(std::move(options));
  if (options_.force) force_at_ = now + kAllHaveAnswered;
}

const replica::Genesis* Peers::genesis() const {
  if (replica_ != nullptr || !bootstrap_ || !bootstrap_->genesis()) return nullptr;
  return &*bootstrap_->genesis();
}

const replica::GenesisOffer* Peers::place() const {
  return bootstrap_ && bootstrap_->place() ? &*bootstrap_->place() : nullptr;
}

std::vector<NodeId> Peers::joined(Instant now, const replica::ClusterId& cluster,
                                  std::optional<replica::Genesis> genesis,
                                  replica::Replica& replica, bool log_lost) {
  genesis_ = std::move(genesis);
  cluster_id_ = cluster;
  log_lost_ = log_lost;
  log_end_ = replica.core().last_index();
  joined_at_ = now;
  replica_ = &replica;
  bound_ = genesis_ && is_bound(options_.self, incarnation_);
  bootstrap_.reset();
  std::vector<NodeId> refused;
  for (auto& [id, peer] : peers_) {
    lose(now, id, peer, "this node's membership has changed");
    peer.absent_since = now;
    peer.link_down();
    if (!peer.session || let_in(now, peer, *peer.hello)) continue;
    peer.session = false;
    refused.push_back(id);
  }
  return refused;
}

void Peers::left() {
  replica_ = nullptr;
  for (auto& [id, peer] : peers_) peer.introduced = false;
}

std::string Peers::why() const {
  if (!bootstrap_) return {};
  return bootstrap_->why() + (join_answer_.empty() ? "" : "; " + join_answer_);
}

replica::Hello Peers::hello_for(NodeId peer) const {
  replica::Hello hello;
  hello.from = options_.self;
  hello.to = peer;
  hello.cluster_id = cluster_id_;
  hello.incarnation = incarnation_;
  hello.run = options_.run;
  hello.log_end = log_end_;
  if (replica_ != nullptr) {
    hello.term = replica_->core().term();
    hello.committed = replica_->core().committed();
  }
  hello.priority = options_.priority;
  hello.levels = options_.levels;
  hello.log_lost = log_lost_;
  hello.bound = bound_;
  hello.client_address = client_address_;
  hello.peer_address = peer_address_;
  if (cluster_id_ == replica::kNoCluster) hello.replaces = replaces_;
  for (const raft::Member& member : options_.first_members) hello.members.push_back(member.id);
  return hello;
}

// --- connections ---

// The link leads to whoever listens at the member's address. A session of another process is that
// of its successor, and the link is dead; or it runs from a copy of the member's data directory.
// Each process is tried once, and let in again when the link leads to it: a copy that is refused
// must not break the connections again and again.
Status Peers::check_process(Peer& peer, const replica::Hello& theirs) {
  if (peer.link_run == theirs.run || mutated(Mutant::kCloneLetIn)) return {};
  if (std::ranges::find(peer.other_runs, theirs.run) == peer.other_runs.end()) {
    if (!peer.link_welcome) return {};
    if (peer.other_runs.size() == kMostOtherRuns) peer.other_runs.erase(peer.other_runs.begin());
    peer.other_runs.push_back(theirs.run);
    peer.link_down();
    handler_.on_stale_link(theirs.from);
    return {};
  }
  std::string sentence = fmt::format(
      "two processes run as node {0}: this one, and the one at the address that the others have of "
      "node {0}. End this one; a copy of a data directory must never run beside it",
      theirs.from.value());
  refused_by_us(theirs.from, peer, sentence);
  return fail(ErrorCode::kWrongIdentity, std::move(sentence));
}

void Peers::link_up(Instant now, const replica::Hello& theirs) {
  const auto found = peers_.find(theirs.from);
  if (found == peers_.end()) return;
  found->second.link_run = theirs.run;
  found->second.link_since = now;
  std::erase(found->second.other_runs, theirs.run);
  // A peer that may not take part here is not spoken to, though it would listen.
  found->second.link_welcome = let_in(now, found->second, theirs).has_value();
  connect_if_complete(now, found->second);
}

void Peers::link_lost(Instant now, NodeId peer, const std::string& why) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second.link_down();
  lose(now, peer, found->second, why);
}

void Peers::link_refused(Instant now, NodeId peer, const Error& why) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  if (why.code == ErrorCode::kNotFound) {
    removed_by_ = peer;
    if (!removed_since_) removed_since_ = now;
  }
  if (std::exchange(found->second.refused_there, why.context) == why.context) return;
  handler_.on_refused(peer, "the peer", why.context);
}

Status Peers::refuse_stranger(Instant now, NodeId id) {
  std::string sentence =
      id == options_.self
          ? fmt::format("two nodes run as node {}; check --id", options_.self.value())
          : fmt::format(
                "node {} is not among the members that node {} knows; check --id and "
                "--peers on both",
                id.value(), options_.self.value());
  const auto known = strangers_.find(id);
  if (known != strangers_.end()) {
    known->second.heard = now;
  } else if (strangers_.size() < raft::kMaxMembers) {
    strangers_.emplace(id, Stranger{now, sentence});
    handler_.on_refused(id, "this node", sentence);
  }
  return fail(ErrorCode::kWrongIdentity, std::move(sentence));
}

std::vector<std::string> Peers::strangers(Instant now) const {
  std::vector<std::string> sentences;
  for (const auto& [id, stranger] : strangers_) {
    if (now - stranger.heard < kStrangerIsThere) sentences.push_back(stranger.sentence);
  }
  return sentences;
}

Status Peers::session_up(Instant now, const replica::Hello& theirs) {
  if (theirs.to == kNoNode) {
    if (replica_ != nullptr) KV_TRY(check_level(theirs));
    return take_in(now, {theirs.from, theirs.incarnation, theirs.peer_address, theirs.replaces});
  }
  auto found = peers_.find(theirs.from);
  if (found == peers_.end() && may_be_member(theirs)) {
    if (was_removed(theirs.from)) return was_member(theirs.from);
    handler_.on_member_found(theirs.from, theirs.peer_address);
    found = peers_.find(theirs.from);
  }
  if (found == peers_.end()) return refuse_stranger(now, theirs.from);
  Peer& peer = found->second;
  KV_TRY(check_process(peer, theirs));
  KV_TRY(let_in(now, peer, theirs));
  peer.session_run = theirs.run;
  if (std::exchange(peer.session, false)) {
    // The peer dials anew: its old connection is dead, though this side has not noticed yet.
    lose(now, theirs.from, peer, "the peer has connected anew");
    KV_TRY(let_in(now, peer, theirs));  // what was lost with it took this Hello along
  }
  peer.session = true;
  // Where it was refused when the link came up, it may have been bound since.
  if (peer.link_run == theirs.run) peer.link_welcome = true;
  connect_if_complete(now, peer);
  return {};
}

void Peers::session_lost(Instant now, NodeId peer, const std::string& why) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second.session = false;
  lose(now, peer, found->second, why);
}

void Peers::connect_if_complete(Instant now, Peer& peer) {
  if (peer.connected || !peer.link_welcome || !peer.session) return;
  if (peer.link_run != peer.session_run) return;
  peer.connected = true;
  peer.refused_here.clear();
  peer.refused_there.clear();
  if (replica_ != nullptr) introduce(now, peer);
}

void Peers::lose(Instant now, NodeId id, Peer& peer, const std::string& why) {
  peer.connected = false;
  if (bootstrap_) bootstrap_->peer_lost(id);
  if (!std::exchange(peer.introduced, false) || replica_ == nullptr) return;
  peer.absent_since = now;
  lost_.insert(id);
  handler_.on_lost(id, why);
  replica_->peer_lost(now, id);
}

// --- whom the replica hears of ---

void Peers::introduce(Instant now, Peer& peer) {
  const replica::Hello& theirs = *peer.hello;
  switch (judge(theirs).verdict) {
    case Verdict::kWelcome:
      return welcome(now, peer);
    case Verdict::kOfferGenesis:
      if (genesis_ && is_bound(theirs.from, theirs.incarnation)) {
        handler_.send_genesis(theirs.from, offer_for(theirs));
      }
      return;
    case Verdict::kClaim:
      if (genesis_) replica_->claim(now, theirs);
      return;
    case Verdict::kReplace:
      if (!genesis_) return;
      refused_by_us(
          theirs.from, peer,
          fmt::format(
              "node {} has come back with an empty data directory: if the other members have a "
              "quorum, it rejoins once its previous instance has been silent for {} s",
              theirs.from.value(),
              std::chrono::duration_cast<std::chrono::seconds>(options_.replace_lost_disk_after)
                  .count()));
      // A peer that this node does not know for longer has its time from then on, too.
      if (now - std::max(peer.absent_since, joined_at_) >= options_.replace_lost_disk_after) {
        replica_->claim(now, theirs);
      }
      return;
    case Verdict::kRefuse:
      return;
  }
}

// A member that had another data directory is bound by all that is committed: its log must hold
// that again before it stands for election or votes for one that has less. So is everybody where
// the cluster began with a backup: without its entries an empty member could lead.
replica::GenesisOffer Peers::offer_for(const replica::Hello& theirs) const {
  replica::GenesisOffer offer{*genesis_, {}, committed_configuration()};
  const raft::Member* const first = genesis_->configuration.find(theirs.from);
  const bool anew = first == nullptr || first->incarnation != theirs.incarnation;
  if (anew && !mutated(Mutant::kWipedMemberAdmitted)) offer.floor = replica_->core().committed();
  if (genesis_->predecessor && !mutated(Mutant::kBackupNotBinding)) {
    offer.floor = std::max(offer.floor, genesis_->entry());
  }
  return offer;
}

void Peers::welcome(Instant now, Peer& peer) {
  if (std::exchange(peer.introduced, true)) return;
  handler_.on_introduced(peer.hello->from);
  replica_->peer_connected(now, *peer.hello);
}

// What is applied is committed. The entry that binds a member may so far be in this node's log
// alone: were it lost with its leader, another data directory could be bound in this one's place.
raft::Configuration Peers::committed_configuration() const {
  const BytesView payload = replica_->state().configuration_payload();
  if (payload.empty()) return genesis_->configuration;
  auto decoded = raft::decode_configuration(payload);
  KV_CHECK(decoded, "a configuration was checked before it was appended");
  return std::move(*decoded);
}

bool Peers::is_bound(NodeId id, const raft::Incarnation& incarnation) const {
  const raft::Configuration committed = committed_configuration();
  const raft::Member* member = committed.find(id);
  return member != nullptr &&
         (member->incarnation == incarnation || mutated(Mutant::kWipedMemberAdmitted));
}

void Peers::review(Instant now) {
  if (bootstrap_ && now >= force_at_) bootstrap_->force();
  if (replica_ == nullptr) return;
  if (!bound_ && genesis_ && is_bound(options_.self, incarnation_)) {
    bound_ = true;
    handler_.on_hello_changed();
  }
  for (auto& [id, peer] : peers_) {
    if (peer.connected && !peer.introduced) introduce(now, peer);
    // What it had said there may have been older than what it says elsewhere, and come later.
    if (peer.link_run && !peer.link_welcome && now - peer.link_since >= kAskedAgain) {
      peer.link_down();
      handler_.on_stale_link(id);
    }
  }
  if (replica_->core().leader() != kNoNode) removed_since_.reset();
  forget_the_gone(now);
}

void Peers::alive(Instant now, NodeId id) {
  const auto found = peers_.find(id);
  if (found == peers_.end() || !found->second.introduced || replica_ == nullptr) return;
  if (now - found->second.alive_told < kAliveInterval) return;
  found->second.alive_told = now;
  replica_->peer_alive(now, id);
}

Status Peers::received(Instant now, NodeId from, std::vector<replica::PeerMessage> messages) {
  const auto found = peers_.find(from);
  if (found == peers_.end()) return {};
  Peer& peer = found->second;
  // Of a peer that is not introduced nothing is heard: consensus sends again, and a command that it
  // forwarded is uncertain to it when it learns that one of the connections is down.
  if (replica_ != nullptr && !peer.introduced) {
    if (!peer.connected || judge(*peer.hello).verdict != Verdict::kClaim ||
        !replica::shows_a_leader(messages)) {
      return {};
    }
    welcome(now, peer);
  }
  // Who was let in may have to go: its data directory was replaced, or this node leads now, and
  // lacks what it holds.
  if (replica_ != nullptr && judge(*peer.hello).verdict == Verdict::kRefuse) {
    return let_in(now, peer, *peer.hello);
  }
  for (replica::PeerMessage& message : messages) {
    if (const auto* request = std::get_if<replica::JoinRequest>(&message)) {
      if (replica_ != nullptr && replica_->core().role() == raft::Role::kLeader) {
        join_requested(now, request->newcomer);
      }
      continue;
    }
    if (replica_ != nullptr) {
      handler_.on_message(message);
      const Status taken = replica_->receive(now, from, std::move(message));
      if (taken) continue;
      refused_by_us(from, peer, taken.error().context);
      return taken;
    }
    const auto* offer = std::get_if<replica::GenesisOffer>(&message);
    if (offer == nullptr || !bootstrap_) continue;
    const Status taken = bootstrap_->offered(*offer);
    if (!taken) refused_by_us(from, peer, taken.error().context);
  }
  return {};
}

// --- what others see ---

bool Peers::has_session(NodeId peer) const {
  const auto found = peers_.find(peer);
  return found != peers_.end() && found->second.session;
}

bool Peers::connected(NodeId peer) const {
  const auto found = peers_.find(peer);
  return found != peers_.end() && found->second.connected;
}

bool Peers::introduced(NodeId peer) const {
  const auto found = peers_.find(peer);
  return found != peers_.end() && found->second.introduced;
}

const replica::Hello* Peers::hello(NodeId peer) const {
  const auto found = peers_.find(peer);
  return found != peers_.end() && found->second.hello ? &*found->second.hello : nullptr;
}

const std::string& Peers::refusal(NodeId peer) const {
  static const std::string kNone;
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return kNone;
  const auto& [id, known] = *found;
  return known.refused_here.empty() ? known.refused_there : known.refused_here;
}

}  // namespace kvcluster::node
