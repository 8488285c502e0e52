// A node whose log or state is damaged, or whose state differs from the majority's, gives both up
// and takes them anew from its peers: the log from its beginning, or a snapshot. It keeps its term
// and vote, and what it has acknowledged binds it until it holds that again.
//
// A node without room on its disk refuses writes, and goes on with reads and with deletes, which
// make room. If it cannot catch up for want of room, it gives up its log and its state.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "node/directory_state.hpp"
#include "node/node.hpp"

namespace kvcluster::node {

// --- a full disk ---

bool Node::much_is_logged() const {
  constexpr std::uint64_t kReserveShare = 8;
  constexpr std::uint64_t kSegmentShare = 64;
  const std::uint64_t much = std::max(options_.checkpoints.min_free_disk_bytes / kReserveShare,
                                      options_.checkpoints.segment_bytes / kSegmentShare);
  const std::uint64_t logged = log_->counters().logged_bytes - judged_at_bytes_;
  return logged >= much || (logged > 0 && engine_ && engine_->checkpoints.lacks_room());
}

bool Node::log_ran_short() const {
  return (log_->disk_full() && !refusing_writes_) ||
         (log_->reserve_spent() && !disk_space_.spent());
}

void Node::judge_disk_space() {
  judged_at_bytes_ = log_->counters().logged_bytes;
  bool no_segment = false;  // may follow: the log before a checkpoint could not be given back
  if (const auto free = ports_.machine.free_disk_bytes()) {
    const storage::LayeredTable& table = store_->table();
    const storage::WalOptions& wal = options_.store.wal;
    const std::uint64_t reserves = wal.reserve_bytes + wal.entry_reserve_bytes;
    no_segment = !store_->wal().holds_successor() && *free < 2 * reserves &&
                 log_->file_bytes() > 4 * reserves;
    const storage::TreeSpace file = table.space();
    const std::uint64_t disposed = engine_ ? engine_->checkpoints.disposed_bytes() : 0;
    disk_space_.measured({.free_bytes = *free,
                          .held_bytes = engine_ ? engine_->checkpoints.held_bytes() : 0,
                          .file_bytes = file.file_bytes,
                          .unused_bytes = file.unused_bytes() + disposed,
                          .checkpoint_bytes = table.unwritten_checkpoint_bytes(),
                          .segment_bytes = store_->wal().fresh_segment_bytes(),
                          .smallest_segment_bytes = store_->wal().smallest_segment_bytes()});
    if (engine_) set_checkpoint_room(*free);
  }
  disk_space_.append_refused(log_->disk_full(), log_->reserve_spent() || no_segment);
  disk_space_.checkpoint_refused(engine_ && engine_->checkpoints.lacks_room());
  if (!engine_) return;
  disk_space_.applying(now(), store_->table().full(), engine_->state->applied(),
                       engine_->replica.core().commit_index());
  if (disk_space_.full() != refusing_writes_) {
    refusing_writes_ = disk_space_.full();
    tell_disk_space();
  }
  const bool last_reserve = disk_space_.on_last_reserve();
  const replica::Replica::DiskRoom& told = engine_->replica.disk_room();
  if (told.refusal.has_value() == disk_space_.full() && told.spent == disk_space_.spent() &&
      told.scarce == disk_space_.scarce() && told.last_reserve == last_reserve) {
    return;
  }
  store_->wal().stay_small(disk_space_.scarce());
  engine_->replica.set_disk_room(
      {.refusal = disk_space_.full() ? std::optional("OOM " + explain_disk_space()) : std::nullopt,
       .spent = disk_space_.spent(),
       .scarce = disk_space_.scarce(),
       .last_reserve = last_reserve});
}

void Node::set_checkpoint_room(std::uint64_t free_bytes) {
  constexpr std::uint64_t kLogShare = 4;
  const Checkpoints& checkpoints = engine_->checkpoints;
  const std::uint64_t all = free_bytes + checkpoints.held_bytes();
  const std::uint64_t for_log =
      std::max(free_bytes / kLogShare, disk_space_.log_share_bytes(log_->file_bytes()));
  const std::uint64_t room = all - std::min(all, for_log);
  store_->table().set_room(checkpoints.waits_for_deletes() ? UINT64_MAX : room);
}

std::string Node::explain_disk_space() const {
  const std::uint64_t free = disk_space_.free_bytes();
  const std::uint64_t needed = disk_space_.needed_bytes();
  const std::string lack =
      free < needed ? fmt::format("{} are needed", needed) : "too few for what waits to be written";
  return fmt::format("disk full on node {}: {} bytes are free, {}; reads{} go on",
                     options_.store.node.value(), free, lack,
                     disk_space_.spent() ? "" : " and deletes");
}

void Node::tell_disk_space() {
  const std::uint64_t free = disk_space_.free_bytes();
  if (refusing_writes_) {
    ports_.log.error(explain_disk_space(), {{"event", "disk_full"}, {"free_bytes", free}});
  } else {
    ports_.log.info("there is room on the disk again: writes are taken",
                    {{"event", "disk_room"}, {"free_bytes", free}});
  }
}

// A majority has committed more than this node ever acknowledged, so they hold all that counts of
// its log and state; and these leave no room for the rest, be it a snapshot or entries.
bool Node::is_outdated_and_in_the_way() {
  // Entries may wait for a person who makes room: that spares a snapshot.
  constexpr auto kPatience = std::chrono::seconds(10);
  const raft::CoreStatus core = engine_->replica.core().status();
  const auto& mark = repair_.mark();
  if (const auto last = engine_->checkpoints.take_snapshot_without_room()) {
    return *last > core.last_log && (!mark || *last > mark->floor);
  }
  const Index acknowledged = std::max(core.durable_index, mark ? mark->floor.index : Index{});
  const bool stuck = log_->reserve_spent() && core.commit_index > acknowledged &&
                     (mark || engine_->checkpoints.lacks_room());
  if (!stuck || !stuck_since_) stuck_since_ = stuck ? std::optional(now()) : std::nullopt;
  return stuck && now() - *stuck_since_ >= kPatience;
}

Status Node::drop_what_is_outdated() {
  if (!is_outdated_and_in_the_way() || repair_.due() || is_stopping(phase_)) return {};
  stuck_since_.reset();
  // A repair that has taken nothing yet need not begin anew.
  if (repair_.mark()) KV_TRY(store_->drop_set_aside());
  if (engine_->replica.core().status().durable_index == Index{}) return {};
  const Status noted =
      store_->drop_outdated(ports_.machine.free_disk_bytes().value_or(0), log_->file_bytes());
  if (!noted) return noted.error().code == ErrorCode::kDiskFull ? Status{} : noted;
  ports_.log.warn("log and state are deleted: others hold them, and the disk has no room for more",
                  {{"event", "outdated"}});
  busy_ = true;
  return reopen();
}

// --- what is wrong, and when it is given up ---

void Node::on_diverged() {
  if (const auto& mark = repair_.mark()) {
    // The next review begins anew. Should the node end before, no start may keep this state.
    const Status noted = store_->begin_repair(*mark);
    if (!noted && noted.error().code != ErrorCode::kDiskFull) return fail(noted.error());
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

// At a start: the records are walked once, so that no page that is whole but old is served.
std::string Node::judge_state(const kv::StateMachine& state) const {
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
  ports_.peers.log_repaired();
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
        const replica::Hello* hello = ports_.peers.hello(member.id);
        return hello != nullptr && ports_.peers.connected(member.id) && hello->log_lost;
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
