// One node of a cluster, but for threads, sockets and files: all that it decides. The server runs
// it in a loop of its own (server/driver.hpp), the simulator many of them in one thread.
//
//   start.cpp    from what the data directory holds, or from nothing with its first members
//   turn.cpp     one turn: what came is proposed, persisted, sent, answered, and applied
//   mend.cpp     damage, a state that differs from the majority's, a full disk
//   stop.cpp     the lead is handed over, clients are let go, the rest is answered
//
// Use: open(), then for ever: tell it what has happened, and call turn(). Deterministic: the same
// calls, clock, seed and disk give the same output.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "kv/state_machine.hpp"
#include "node/change_feed.hpp"
#include "node/checkpoints.hpp"
#include "node/disk_space.hpp"
#include "node/log_writer.hpp"
#include "node/phase.hpp"
#include "node/ports.hpp"
#include "node/repair.hpp"
#include "replica/change_ring.hpp"
#include "replica/replica.hpp"
#include "storage/store.hpp"

namespace kvcluster::node {

class Node final : public kv::Progress {
 public:
  struct Options {
    replica::Options replica;
    storage::StoreOptions store;
    Checkpoints::Options checkpoints;
    std::size_t watch_buffer_bytes = 0;  // for the newest changes; 0: none are kept
    std::size_t little_unsettled = kv::StateMachine::kLittleUnsettled;
    LogWriter::Options log;
    std::uint64_t seed = 0;  // for election timeouts
  };

  Node(Options options, const Ports& ports);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // Opens the data directory. A member of a cluster takes part from now on; an empty node is to be
  // given its addresses by Peers::open(), and then waits for its cluster.
  // Errors: those of storage::Store::open(); kWrongIdentity: another cluster's directory.
  [[nodiscard]] Status open();

  // --- what has happened; each is followed by a turn

  void log_written(const LogWritten& written);
  void worked(CheckpointerReport report);
  void connection_closed(std::uint64_t connection);
  // kNoNode: to the best follower. Nothing when this node does not lead.
  void transfer_leadership(NodeId to);
  void set_limits(const kv::Limits& limits);
  // A client takes a backup. Requires: serves(phase()).
  void back_up(const BackupRequest& request) { engine_->checkpoints.ask(request); }
  // See replica::Replica. Errors: also kUnavailable when this node is no member.
  [[nodiscard]] Result<raft::Configuration> change_members(const raft::MemberChange& change,
                                                           bool dry_run);
  // Hands over, answers, ends. Again: nothing.
  void stop();
  // Ends with this turn.
  void end() { phase_ = Phase::kEnded; }

  // --- the loop

  void turn();
  // Extends the timeouts of the peers. Call it before long work that does not report progress.
  void announce_busy() override;
  // When it wants the next one at the latest.
  [[nodiscard]] Instant next_turn() const;

  // --- what others see

  [[nodiscard]] Phase phase() const { return phase_; }
  // Why it has ended, unless it was told to.
  [[nodiscard]] const std::optional<Error>& failure() const { return failure_; }
  // nullptr while this node is no member.
  [[nodiscard]] const replica::Replica* replica() const {
    return engine_ ? &engine_->replica : nullptr;
  }
  [[nodiscard]] const kv::StateMachine* state() const {
    return engine_ ? engine_->state.get() : nullptr;
  }
  // Leads, and may serve.
  [[nodiscard]] bool leads() const { return engine_ && serves(phase_) && engine_->replica.leads(); }
  // The newest changes of the state; nullptr while they cannot be trusted.
  [[nodiscard]] const replica::ChangeRing* changes() const;
  // nullptr when its opening has failed.
  [[nodiscard]] storage::Store* store() const { return store_.get(); }
  [[nodiscard]] const LogWriter* log() const { return log_ ? &*log_ : nullptr; }
  [[nodiscard]] CheckpointCounters checkpoints() const;
  [[nodiscard]] const DiskSpace& disk_space() const { return disk_space_; }
  [[nodiscard]] const std::optional<storage::RepairMark>& repair() const { return repair_.mark(); }
  // Why there is no leader, why a write waits, what is being repaired.
  [[nodiscard]] replica::Condition why() const;

  void want_checkpoint();

 private:
  // What exists only while the node is a member of its cluster.
  struct Engine {
    Engine(Node& node, std::unique_ptr<kv::StateMachine> machine, raft::Restored restored,
           std::uint64_t log_bytes);
    ChangeFeed feed;
    std::unique_ptr<kv::StateMachine> state;
    replica::Replica replica;
    Checkpoints checkpoints;
  };

  [[nodiscard]] Instant now() const { return ports_.machine.now(); }
  void fail(Error error);

  // start.cpp
  // The store and whoever works on it.
  [[nodiscard]] Result<storage::OpenedStore> open_store();
  void close_store();
  [[nodiscard]] Status form(const replica::Genesis& genesis);
  // The directory holds a backup, and no cluster: a new one is to begin with that.
  [[nodiscard]] Status hold_backup(BytesView state_machine_meta);
  [[nodiscard]] Status form_with_backup(const replica::Genesis& genesis);
  [[nodiscard]] Status take_place(const replica::GenesisOffer& offer);
  [[nodiscard]] Status begin(raft::Restored restored, BytesView state_machine_meta);

  // turn.cpp
  Instant report_progress() override;
  void end_long_work();
  // True when another pass has something to do at once.
  [[nodiscard]] Result<bool> pass();
  [[nodiscard]] Result<bool> exchange();
  // True when the replica was told something that ends in another pass.
  [[nodiscard]] Result<bool> perform(replica::Output& out);
  [[nodiscard]] bool send(std::vector<replica::Outgoing>& messages);
  void tell_changes();
  [[nodiscard]] Status housekeeping(Instant now);

  // mend.cpp
  void judge_disk_space();
  // Of room, since that was judged.
  [[nodiscard]] bool log_ran_short() const;
  // Since the disk was looked at: a part of the reserve.
  [[nodiscard]] bool much_is_logged() const;
  void tell_disk_space();
  void set_checkpoint_room(std::uint64_t free_bytes);
  [[nodiscard]] std::string explain_disk_space() const;
  [[nodiscard]] bool is_outdated_and_in_the_way();
  // May open the storage anew.
  [[nodiscard]] Status drop_what_is_outdated();
  void on_diverged();
  void on_damaged();
  [[nodiscard]] bool damaged() const { return store_->table().damaged(); }
  // Log and state are to be given up as soon as nothing is being written.
  void want_repair(std::string cause);
  // Nothing is being written: opens the storage anew, after a repair or for one.
  [[nodiscard]] Status renew_store();
  [[nodiscard]] Status give_up(storage::RepairMark mark, std::string cause);
  [[nodiscard]] Status reopen();
  // Why the checkpoint's state cannot be used; empty: it can.
  [[nodiscard]] std::string judge_state(const kv::StateMachine& state) const;
  [[nodiscard]] Status announce_repair() const;
  [[nodiscard]] Status review_repair();
  // Every member has lost its log: nobody is left to take it from.
  [[nodiscard]] bool repair_is_hopeless() const;
  [[nodiscard]] std::string explain_repair() const;

  // stop.cpp
  void go_on_stopping();
  void drained(Instant now);

  Options options_;
  Ports ports_;
  Phase phase_ = Phase::kBootstrapping;
  std::optional<Error> failure_;

  std::unique_ptr<storage::Store> store_;
  Bytes backup_;  // the state machine's meta in a restored directory, until its cluster is formed
  std::optional<LogWriter> log_;
  replica::ChangeRing changes_;
  Index changes_told_;  // to those who watch
  DiskSpace disk_space_;
  Repair repair_;
  bool told_hopeless_ = false;
  std::unique_ptr<Engine> engine_;

  bool busy_ = false;  // the last turn left something to do at once
  bool refusing_writes_ = false;
  std::uint64_t judged_at_bytes_ = 0;   // of the log
  std::optional<Instant> stuck_since_;  // a committed entry finds no room
  Instant next_deadline_{};
  Instant next_housekeeping_{};
  // The first progress report of this turn, and the last Busy message.
  std::optional<Instant> work_began_;
  std::optional<Instant> announced_busy_;

  // While it stops.
  Instant stop_deadline_{};
  Instant stop_earliest_{};
  Instant next_share_{};  // of the clients that are let go
};

// The log of a new cluster: its first entry, which every member makes durable before it votes.
[[nodiscard]] raft::PersistBatch first_batch(const replica::Genesis& genesis);

}  // namespace kvcluster::node
