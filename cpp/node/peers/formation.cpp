#include "node/peers/formation.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.hpp"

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
      force_(options.force) {}

void Formation::use_backup(const replica::Predecessor& backup, const HashKey& hash_key,
                           FeatureLevel level) {
  options_.predecessor = backup;
  options_.new_hash_key = hash_key;
  options_.min_level = level;
}

void Formation::start(Instant now, const raft::Incarnation& incarnation,
                      const std::string& peer_address) {
  options_.incarnation = incarnation;
  std::ranges::find(options_.members, options_.self, &raft::Member::id)->address = peer_address;
  bootstrap_.emplace(options_);
  if (force_) force_at_ = now + kForceDelay;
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

Status Formation::on_offer(const replica::GenesisOffer& offer) {
  return bootstrap_ ? bootstrap_->on_offer(offer) : Status();
}

void Formation::tick(Instant now) {
  if (bootstrap_ && now >= force_at_) bootstrap_->force();
}

void Formation::on_join_reply(const std::string& address, const std::string& reply) {
  const std::string text = address + ": " + reply;
  if (std::exchange(join_reply_, text) == text) return;
  handler_.on_membership_notice(options_.self, "waiting to join: " + text);
}

const replica::Genesis* Formation::genesis() const {
  return bootstrap_ && bootstrap_->genesis() ? &*bootstrap_->genesis() : nullptr;
}

const replica::GenesisOffer* Formation::offer_with_floor() const {
  KV_CHECK(genesis() != nullptr, "the cluster is not known yet");
  return bootstrap_->replacement_offer() ? &*bootstrap_->replacement_offer() : nullptr;
}

std::string Formation::explain() const {
  if (!bootstrap_) return {};
  return bootstrap_->wait_reason() + (join_reply_.empty() ? "" : "; " + join_reply_);
}

}  // namespace kvcluster::node
