// A node whose log or state is damaged, or whose state differs from the majority's, gives both up
// and takes them anew from its peers: the log from its beginning, or a snapshot. It keeps its term
// and vote, and what it has acknowledged binds it until it holds that again.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "node/directory_state.hpp"
#include "node/node.hpp"

namespace kvcluster::node {

// --- what is wrong, and when it is given up ---

void Node::on_diverged() {
  if (const auto& mark = repair_.mark()) {
    // The next review begins anew. Should the node end before, no start may keep this state.
    const Status noted = store_->begin_repair(*mark);
    if (!noted) return fail(noted.error());
  }
  if (phase_ == Phase::kRepairing) return;
  const kv::Digests digests = engine_->state->digests();
  if (engine_->replica.roots().other_history) {
    // It may be the only one that holds what its clients were told.
    return fail(
        {ErrorCode::kCorruption,
         fmt::format("up to entry {} this node has applied other entries than the majority: its "
                     "data directory and theirs are from different moments, and nothing is "
                     "changed; see 'Directories that contradict each other' in the operations "
                     "guide",
                     digests.index.value())});
  }
  ports_.log.critical(
      "this node's state differs from the majority's: it serves nothing until it is replaced from "
      "its peers",
      {{"event", "diverged"},
       {"index", digests.index},
       {"history", digests.history.hex()},
       {"state", digests.state.hex()}});
  want_repair(
      fmt::format("the state differed from the majority's at entry {}", digests.index.value()));
}

void Node::on_damaged() {
  if (repair_.wanted()) return;
  ports_.log.critical("damaged: " + store_->table().damage(), {{"event", "damaged"}});
  want_repair(store_->table().damage());
}

void Node::want_repair(std::string cause) {
  repair_.want(std::move(cause));
  if (phase_ != Phase::kServing && phase_ != Phase::kRepairing) {
    phase_ = Phase::kEnded;  // it was about to: its next start finds the same
    return;
  }
  phase_ = Phase::kRepairing;
  if (!damaged()) transfer_leadership(kNoNode);
}

Status Node::renew_store() {
  const auto mark = repair_.begin(engine_->replica);
  if (!mark) return std::unexpected(mark.error());
  if (*mark) KV_TRY(store_->begin_repair(**mark));
  return reopen();
}

// What the lost data directory had voted and acknowledged binds the new one, as if it were damaged.
Status Node::take_place(const replica::GenesisOffer& offer) {
  storage::RepairMark mark;
  mark.floor = offer.floor;
  mark.configuration = offer.configuration;
  replica::encode(offer.genesis, mark.genesis);
  // Where nothing is committed but what the cluster began with, nobody was lost.
  const bool is_first = offer.genesis.predecessor && offer.floor == offer.genesis.entry();
  return give_up(std::move(mark), is_first
                                      ? "this node is new, and its cluster begins with a backup"
                                      : "this node's data directory is new");
}

Status Node::give_up(storage::RepairMark found, std::string cause) {
  const auto mark = repair_.give_up(std::move(found), std::move(cause));
  if (!mark) return std::unexpected(mark.error());
  KV_TRY(store_->begin_repair(*mark));
  return reopen();
}

// Closes and opens all that stands on the data directory, as at a start.
Status Node::reopen() {
  // Clients that wait here would wait for ever: what they asked is forgotten with the replica, and
  // a state that is still empty would answer what they ask now.
  ports_.clients.close_all();
  ports_.clients.batch().clear();
  close_store();
  auto opened = open_store();
  if (!opened) return std::unexpected(std::move(opened).error());
  return begin(std::move(opened->restored), opened->state_machine_meta);
}

// Recomputing the digest is slow, so it is normally left to the scrub. It is done at startup only
// for a file that could not be verified, and for a restored backup, which no peer can repair.
std::string Node::judge_state(const kv::StateMachine& state) const {
  if (!store_->checkpoints().environment()->tree().verified()) {
    ports_.log.warn("skipped the page check of the checkpoint: unknown LMDB data version",
                    {{"event", "page_check_skipped"}});
  } else if (store_->identity().cluster != replica::kNoCluster) {
    return {};
  }
  const Instant begin = now();
  const bool same = state.recompute_state_digest() == state.digests().state;
  const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(now() - begin);
  ports_.log.info(fmt::format("the state was compared with its digest in {} ms", took.count()),
                  {{"event", "verified"}, {"keys", state.key_count()}});
  if (damaged()) return store_->table().damage();
  if (same) return {};
  return fmt::format("the records of the checkpoint at entry {} do not give its digest",
                     state.applied().value());
}

// --- until it is whole ---

Status Node::announce_repair() const {
  const storage::RepairMark& mark = *repair_.mark();
  ports_.log.warn(
      "log and state are being replaced from the peers: " + mark.cause,
      {{"event", "repair"}, {"floor_term", mark.floor.term}, {"floor", mark.floor.index}});
  if (!mark.genesis.empty() || store_->identity().cluster != replica::kNoCluster) return {};
  return kvcluster::fail(ErrorCode::kCorruption,
                         fmt::format("{}; which cluster this node belongs to is lost with it: "
                                     "see 'A dead node' in the operations guide",
                                     mark.cause));
}

Status Node::review_repair() {
  if (!repair_.mark()) return {};
  if (!told_hopeless_ && repair_is_hopeless()) {
    told_hopeless_ = true;
    ports_.log.critical(explain_repair(), {{"event", "repair_hopeless"}});
  }
  switch (repair_.review(engine_->replica, engine_->checkpoints.counters().checkpoint_index)) {
    case Repair::Step::kNone:
      return {};
    case Repair::Step::kNeedsCheckpoint:
      engine_->checkpoints.want();
      return {};
    case Repair::Step::kRegained:
      break;
  }
  const auto meta = checkpoint_meta(*engine_->state);
  if (!meta) return std::unexpected(meta.error());
  KV_TRY(store_->end_repair(*meta));
  repair_.ended();
  ports_.peers.local().log_repaired();
  if (!repair_.due() && phase_ == Phase::kRepairing) phase_ = Phase::kServing;
  ports_.log.info("repaired: the state is the majority's again",
                  {{"event", "repaired"}, {"index", engine_->replica.core().status().applied}});
  return {};
}

bool Node::repair_is_hopeless() const {
  if (!repair_.mark() || !engine_) return false;
  return std::ranges::all_of(
      engine_->replica.core().configuration().members, [this](const raft::Member& member) {
        if (member.id == options_.store.node) return true;
        const auto& hello = ports_.peers.table()[member.id].hello;
        return hello && ports_.peers.table()[member.id].connected && hello->log_lost;
      });
}

std::string Node::explain_repair() const {
  const storage::RepairMark& mark = *repair_.mark();
  if (repair_is_hopeless()) {
    return fmt::format(
        "cannot be repaired: {}; and every other member has lost its log or state too: restore the "
        "data directories from a copy",
        mark.cause);
  }
  return fmt::format(
      "this node serves nothing until it is repaired from its peers: {}; it waits for a leader "
      "that holds entry {} of term {}",
      mark.cause, mark.floor.index.value(), mark.floor.term.value());
}

}  // namespace kvcluster::node
