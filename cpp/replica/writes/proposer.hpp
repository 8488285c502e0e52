// Turns the leader's writes into log entries. A write that can be logged as it is only gets a
// timestamp. Other writes wait in the dry run queue (dry_run_queue.hpp) and are first evaluated
// without changing the state, in a dry run (kv::DryRun).
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "replica/clock/timekeeper.hpp"
#include "replica/context/context.hpp"
#include "replica/writes/data_quota.hpp"
#include "replica/writes/dry_run_queue.hpp"
#include "replica/writes/evictor.hpp"

namespace kvcluster::replica {

struct Proposal {
  std::vector<QueuedWrite> requests;  // in order
  // Invariant: one entry per write, or none unless Timekeeper::may_propose().
  std::vector<raft::Propose::Item> entries{};
};

class Proposer {
 public:
  Proposer(const Context& context, Timekeeper& timekeeper, kv::ScriptEngine& scripts)
      : context_(context), timekeeper_(timekeeper), scripts_(scripts) {}

  // Returns the requests that need not wait in the dry run queue.
  [[nodiscard]] Proposal admit(std::vector<QueuedWrite> requests);
  [[nodiscard]] bool can_evaluate() const;
  // Evaluates a batch of requests from the dry run queue. The caller must propose the result in the
  // very next step of the Raft core. By log matching (dissertation, 3.5), every node then applies
  // the batch to the same state on which it was evaluated. Requires: can_evaluate().
  [[nodiscard]] Proposal evaluate_batch();
  [[nodiscard]] std::vector<QueuedWrite> take_unproposed();
  // Returns the queued writes of `peer` to it.
  void decline(NodeId peer);
  [[nodiscard]] const DryRunQueue& dry_run_queue() const { return dry_run_queue_; }

  [[nodiscard]] DataQuota& quota() { return quota_; }
  // Returns the error for writes that grow the data, if they fail at present.
  [[nodiscard]] std::optional<std::string> quota_error() const;
  [[nodiscard]] std::vector<raft::Propose::Item> due_evictions() {
    return evictor_.due_evictions(dry_run_queue_.needed_bytes());
  }

  void expire();
  [[nodiscard]] Instant next_deadline() const;

 private:
  enum class Verdict : std::uint8_t { kAccepted, kRefused, kWaitsForEviction };

  // Applies the quota to the first request in the dry run queue, which was evaluated on data of
  // `size` bytes as the entry `index`, with the result `after`. A refused request is removed from
  // the dry run queue.
  Verdict check_quota(std::uint64_t size, const kv::Evaluation& evaluation,
                      const kv::Keyspace& after, Index index);
  [[nodiscard]] bool is_log_applied() const;
  [[nodiscard]] bool waits_for_eviction() const;
  // Moves requests from the dry run queue to `batch`, which has no entries yet. Returns false if
  // the quota refused the last one.
  bool fill_batch(Proposal& batch, Instant deadline);
  void stamp_writes(Proposal& proposal);

  Context context_;
  Timekeeper& timekeeper_;
  kv::ScriptEngine& scripts_;
  DryRunQueue dry_run_queue_;  // Invariant: empty unless this node is the leader.
  // The connections that had a dry run in the last batch, if that batch left writes waiting.
  DryRunQueue::Connections served_;
  DataQuota quota_{context_};
  Evictor evictor_{context_, quota_, timekeeper_};
};

}  // namespace kvcluster::replica
