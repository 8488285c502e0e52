#include "node/repair.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "storage/log_recovery.hpp"

namespace kvcluster::node {
namespace {

constexpr const char* kNewDirectory = "this node's data directory is new";
constexpr const char* kNewInRestoredCluster =
    "this node is new, and its cluster was restored from a backup";

}  // namespace

bool is_initial_sync(const storage::RepairMarker& marker) {
  return marker.cause == kNewDirectory || marker.cause == kNewInRestoredCluster;
}

storage::RepairMarker repair_marker_for(const replica::Replica& replica) {
  return {.floor = replica.core().status().last_log,
          .configuration = replica.core().configuration(),
          .genesis = Bytes(replica.state().genesis_payload()),
          .cause = {}};
}

void Repair::on_corruption(const std::string& cause) {
  if (requested()) return;
  log_.critical("corruption detected: " + cause, {{"event", "damaged"}});
  cause_ = cause;
}

Status Repair::on_diverged(const replica::Replica& replica) {
  KV_CHECK(!requested(), "a replica must not run once its repair is requested");
  const kv::Digests digests = replica.state().digests();
  if (replica.state_hash_status().history_diverged) {
    return fail(
        ErrorCode::kCorruption,
        fmt::format("this node's history up to entry {} differs from the majority's. The data "
                    "directories are from different points in time and were left unchanged. See "
                    "docs/runbooks/lost-quorum.md#directories-that-contradict-each-other",
                    digests.index.value()));
  }
  log_.critical(
      "this node's state differs from the majority's. It is unavailable until it is repaired from "
      "its peers",
      {{"event", "diverged"},
       {"index", digests.index},
       {"history", digests.history.hex()},
       {"state", digests.state.hex()}});
  cause_ = fmt::format("the state differed from the majority's at entry {}", digests.index.value());
  return {};
}

storage::RepairMarker Repair::on_new_directory(const replica::GenesisOffer& offer) {
  const bool from_backup = offer.genesis.predecessor && offer.floor == offer.genesis.entry();
  cause_ = from_backup ? kNewInRestoredCluster : kNewDirectory;
  storage::RepairMarker marker{offer.floor, offer.configuration, {}, {}};
  replica::encode(offer.genesis, marker.genesis);
  return marker;
}

Result<storage::RepairMarker> Repair::begin(storage::RepairMarker marker) {
  KV_CHECK(requested(), "a repair must have a cause");
  constexpr int kMaxAttempts = 3;
  marker.cause = cause_->substr(0, storage::kMaxCauseBytes);
  if (marker_) {
    // The repair in progress fetched a faulty state too. Its marker still applies.
    marker.floor = std::max(marker.floor, marker_->floor);
    marker.configuration = marker_->configuration;
    marker.genesis = marker_->genesis;
  } else {
    KV_TRY(storage::check_has_peers(marker.configuration, self_, /*members_known=*/true,
                                    marker.cause));
  }
  if (++attempts_ <= kMaxAttempts) return marker;
  return fail(ErrorCode::kCorruption,
              fmt::format("the state is still corrupt after repeated repairs ({}). Check this "
                          "machine's memory and disk",
                          marker.cause));
}

void Repair::on_store_opened(std::optional<storage::RepairMarker> marker) {
  marker_ = std::move(marker);
  cause_.reset();
  reopen_ = false;
}

Repair::Step Repair::poll(const replica::Replica& replica, Index checkpoint) {
  if (!marker_ || needs_reopen()) return Step::kNone;
  if (is_impossible(replica) && !std::exchange(logged_impossible_, true)) {
    log_.critical(explain(replica), {{"event", "repair_hopeless"}});
  }
  if (replica.state_hash_status().diverged) {
    cause_ = "the state differed from the majority's during the repair";
    return Step::kNone;
  }
  const raft::CoreStatus core = replica.core().status();
  if (core.leader == kNoNode || !storage::has_reached_floor(marker_->floor, core))
    return Step::kNone;
  return checkpoint == Index{} ? Step::kNeedsCheckpoint : Step::kComplete;
}

void Repair::finish(Index applied) {
  KV_CHECK(marker_ && !requested(), "only a repair without a new fault can finish");
  // A node that lost the cluster's first log entry (the genesis) reads it from the new state when
  // it reopens the store.
  reopen_ = marker_->genesis.empty();
  log_.info(is_initial_sync(*marker_) ? "initial sync complete"
                                      : "repaired: the state matches the majority's again",
            {{"event", "repaired"}, {"index", applied}});
  marker_.reset();
}

bool Repair::is_impossible(const replica::Replica& replica) const {
  const auto has_lost_log = [this](const raft::Member& member) {
    const Peer& peer = peers_[member.id];
    return member.id == self_ || (peer.connected && peer.hello->log_lost);
  };
  return std::ranges::all_of(replica.core().configuration().members, has_lost_log);
}

std::string Repair::explain(const replica::Replica& replica) const {
  KV_CHECK(marker_, "no repair is in progress");
  if (is_impossible(replica)) {
    return fmt::format(
        "cannot be repaired: {}, and every other member has lost its log or state too. Restore the "
        "data directories from a copy",
        marker_->cause);
  }
  return fmt::format(
      "this node is unavailable until it is repaired from its peers: {}. It is waiting for a "
      "leader that holds entry {} of term {}",
      marker_->cause, marker_->floor.index.value(), marker_->floor.term.value());
}

}  // namespace kvcluster::node
