#include "node/peers/formation.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.hpp"
#include "base/cluster_lineage.hpp"

namespace kvcluster::node {
namespace {

// A link's connect timeout plus its handshake timeout. Every running peer has replied by then.
constexpr Duration kForceDelay = std::chrono::seconds(3);

}  // namespace

Formation::Formation(const PeerOptions& options, PeersHandler& handler)
    : handler_(handler),
      options_{.self = options.self,
               .members = options.initial_members,
               .join_existing = options.join_existing,
               .new_cluster_id = options.new_cluster_id,
               .new_hash_key = options.new_hash_key,
               .levels = options.levels},
      force_(options.force),
      may_join_(options.join_refusal.empty()) {}

void Formation::use_backup(const replica::Predecessor& backup, const HashKey& hash_key,
                           FeatureLevel level) {
  options_.predecessor = backup;
  options_.new_hash_key = hash_key;
  options_.min_level = level;
}

void Formation::supersede_predecessor() {
  options_.new_cluster_id =
      recovered_cluster_id(options_.predecessor->cluster_id, options_.new_cluster_id);
}

void Formation::start(Instant now, const raft::Incarnation& incarnation,
                      const std::string& peer_address) {
  options_.incarnation = incarnation;
  std::ranges::find(options_.members, options_.self, &raft::Member::id)->address = peer_address;
  bootstrap_.emplace(options_);
  if (force_) force_at_ = now + kForceDelay;
}

bool Formation::may_ask_peers() const {
  return active() && may_join_ && !options_.join_existing && !options_.predecessor;
}

Status Formation::on_peer_hello(Instant now, const replica::Hello& hello, bool first_contact) {
  if (!bootstrap_) return {};
  KV_TRY(bootstrap_->on_hello(hello));
  // A peer that has just started may be about to form the cluster itself.
  if (force_ && first_contact) force_at_ = now + kForceDelay;
  return {};
}

void Formation::on_peer_lost(NodeId peer) {
  if (bootstrap_) bootstrap_->on_peer_lost(peer);
}

void Formation::on_cluster_found(NodeId peer) {
  if (bootstrap_) bootstrap_->on_cluster_found(peer);
}

// An offer can arrive after its sender has lost its disk. The restarted sender may have found this
// node empty, and formed another cluster. A live member repeats its offer.
Status Formation::on_offer(NodeId from, const replica::GenesisOffer& offer) {
  return bootstrap_ && bootstrap_->may_offer(from) ? bootstrap_->on_offer(offer) : Status();
}

void Formation::tick(Instant now) {
  if (bootstrap_ && now >= force_at_) bootstrap_->force();
}

void Formation::on_join_reply(const std::string& address, const std::string& reply) {
  if (std::exchange(join_replies_[address], reply) == reply) return;
  handler_.on_membership_notice(options_.self,
                                fmt::format("waiting to join: {}: {}", address, reply));
}

const replica::Genesis* Formation::genesis() const {
  return bootstrap_ && bootstrap_->genesis() ? &*bootstrap_->genesis() : nullptr;
}

const replica::GenesisOffer* Formation::offer_with_floor() const {
  KV_CHECK(genesis() != nullptr, "the cluster is not known yet");
  return bootstrap_->replacement_offer() ? &*bootstrap_->replacement_offer() : nullptr;
}

bool Formation::awaits_existing_cluster() const {
  return bootstrap_ && (options_.join_existing || bootstrap_->peer_with_cluster() != kNoNode);
}

std::string Formation::explain() const {
  if (!bootstrap_) return {};
  std::string text = bootstrap_->wait_reason();
  // The replies are obsolete once a member has dialed this node.
  if (bootstrap_->may_offer(bootstrap_->peer_with_cluster())) return text;
  if (!may_join_ && !options_.predecessor && awaits_existing_cluster()) {
    return "this node is empty, and needs a password to become a new member of its peers' cluster. "
           "Restart all nodes with --requirepass-file FILE, or with --requirepass PASSWORD if they "
           "run as redis-server";
  }
  for (const auto& [address, reply] : join_replies_)
    text += fmt::format("; {}: {}", address, reply);
  return text;
}

}  // namespace kvcluster::node
