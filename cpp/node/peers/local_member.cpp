#include "node/peers/local_member.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"

namespace kvcluster::node {

LocalMember::LocalMember(PeerOptions options) : options_(std::move(options)) {
  hello_.from = options_.self;
  hello_.run_id = options_.run_id;
  hello_.priority = options_.priority;
  hello_.levels = options_.levels;
  for (const raft::Member& member : options_.initial_members) hello_.members.push_back(member.id);
}

void LocalMember::set_identity(const raft::Incarnation& incarnation,
                               const replica::ClusterId& cluster) {
  hello_.incarnation = incarnation;
  hello_.cluster_id = cluster;
}

void LocalMember::set_addresses(const std::string& peer_address,
                                const std::string& client_address) {
  hello_.peer_address = peer_address;
  hello_.client_address = client_address;
}

void LocalMember::joined(Instant now, const replica::ClusterId& cluster,
                         std::optional<replica::Genesis> genesis, replica::Replica& replica,
                         bool log_lost) {
  genesis_ = std::move(genesis);
  replica_ = &replica;
  joined_at_ = now;
  hello_.cluster_id = cluster;
  hello_.replaces = kNoNode;
  hello_.log_lost = log_lost;
  hello_.log_end = replica.core().last_index();
  hello_.bound = is_bound(id(), incarnation());
}

bool LocalMember::update_bound() {
  if (hello_.bound) return false;
  hello_.bound = is_bound(id(), incarnation());
  return hello_.bound;
}

bool LocalMember::is_alone() const {
  const auto has_only_self = [this](const raft::Configuration& configuration) {
    return configuration.members.size() == 1 && configuration.members.front().id == id();
  };
  return replica_ != nullptr && genesis_ && has_only_self(genesis_->configuration) &&
         has_only_self(replica_->core().configuration());
}

replica::Hello LocalMember::hello_for(NodeId peer) const {
  replica::Hello hello = hello_;
  hello.to = peer;
  if (replica_ != nullptr) {
    hello.term = replica_->core().term();
    hello.committed = replica_->core().committed();
  }
  return hello;
}

// The offer may name an entry as the repair floor. Until the recipient's log reaches that entry,
// the recipient does not campaign, and votes only for candidates whose logs reach it.
std::optional<replica::GenesisOffer> LocalMember::offer_for(const replica::Hello& hello) const {
  if (!is_bound(hello.from, hello.incarnation)) return std::nullopt;
  replica::GenesisOffer offer{*genesis_, {}, committed_configuration()};
  // An earlier data directory of the member may have acknowledged any committed entry.
  const raft::Member* const initial = genesis_->configuration.find(hello.from);
  if (initial == nullptr || initial->incarnation != hello.incarnation) {
    offer.floor = replica_->core().committed();
  }
  if (mutated(Mutant::kWipedMemberAdmitted)) offer.floor = {};
  if (mutated(Mutant::kIgnoreBackupOrigin)) return offer;
  // An empty member must not lead a restored cluster before it holds the backup.
  if (genesis_->predecessor) offer.floor = std::max(offer.floor, genesis_->entry());
  return offer;
}

// Uses the applied configuration. An uncommitted binding could be lost with its leader, and another
// data directory could then be bound instead.
raft::Configuration LocalMember::committed_configuration() const {
  const BytesView payload = replica_->state().configuration_payload();
  if (payload.empty()) return genesis_->configuration;
  auto decoded = raft::decode_configuration(payload);
  KV_CHECK(decoded, "an applied configuration must be decodable");
  return std::move(*decoded);
}

bool LocalMember::is_bound(NodeId member, const raft::Incarnation& incarnation) const {
  if (!genesis_) return false;
  const raft::Configuration committed = committed_configuration();
  const raft::Member* const found = committed.find(member);
  if (mutated(Mutant::kWipedMemberAdmitted)) return found != nullptr;
  return found != nullptr && found->incarnation == incarnation;
}

}  // namespace kvcluster::node
