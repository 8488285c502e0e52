// Settles the pending pops of this node (kv/commands/queue/redelivery.hpp).
//
// Each connection reports whether it could send its element (pop_delivery.hpp). An *orphan* is a
// pending pop that no connection has reported, as after a restart or an unknown outcome. Its
// element is returned. A settlement is repeated until it succeeds.
//
// A leader without a majority can still append entries, and commits them if it is reelected. The
// worker may meanwhile have failed to record its job. A timed confirmation therefore waits for a
// linearizable read, which shows that the leader has heard from a majority since it fell due.
//
// Invariant: a pop that is being returned is never confirmed by a later settlement.
// Invariant: poll() has at most one request in flight.
//
// Thread-safety: none.
#pragma once

#include <absl/container/btree_map.h>
#include <absl/container/btree_set.h>
#include <absl/container/flat_hash_map.h>

#include <chrono>
#include <vector>

#include "frontend/node_view.hpp"
#include "kv/commands/queue/redelivery.hpp"

namespace kvcluster::frontend {

class PopLedger {
 public:
  // Lets a worker record its job through another connection, as Celery does.
  static constexpr Duration kConfirmDelay = std::chrono::milliseconds(100);

  PopLedger(const NodeView& view, replica::RequestBatch& batch) : view_(view), batch_(batch) {}

  [[nodiscard]] bool is_enabled() const {
    return view_.state() != nullptr && view_.state()->keyspace().redelivers_pops();
  }
  // Registers the pop at `index`. Returns false if it already counts as an orphan.
  [[nodiscard]] bool add(Index index, bool is_stream = false);
  [[nodiscard]] bool is_pending(Index index) const;
  // Settles a registered pop after `delay`. A return can only be replaced by an earlier one.
  void settle(kv::SettledPop pop, Duration delay = {});
  // Returns the elements of all registered pops. The pop of a stream first waits for `move_wait`,
  // in which the stream's next node can confirm it. The result is false if all of them were being
  // returned already.
  [[nodiscard]] bool return_pops(Duration move_wait);
  [[nodiscard]] bool is_returned(Index index) const {
    return is_pending(index) && pops_.at(index).is_returned;
  }
  // Inserts a confirmation before the last request of the batch, as a request of its connection.
  // Requires: is_pending(index).
  void confirm_before_last_request(Index index);

  // Submits a settlement if one is due. Node::iterate() runs often enough to find orphans.
  void poll(Instant now);
  [[nodiscard]] Instant next_poll() const { return pops_.empty() ? Instant::max() : next_poll_; }
  // Receives the completions of the ledger's requests, whose IDs belong to connection 0.
  void complete(const replica::Completion& completion);
  // Called when the node drops its pending requests.
  void forget_request() { request_.reset(); }

  // A stopping node starts no new pops, so that it can settle the others before it exits.
  void stop() { is_stopping_ = true; }
  [[nodiscard]] bool is_stopping() const { return is_stopping_; }
  [[nodiscard]] std::size_t size() const { return pops_.size(); }

 private:
  struct Pop {
    Instant due = Instant::max();
    bool is_returned = false;
    bool is_confirming = false;  // is in confirmations_
    bool is_stream = false;
  };

  void adopt_orphans(const kv::StateMachine& state);
  void on_settled(Index index);
  void submit_settlement(Instant now);
  void submit_read();
  std::uint64_t commit_request(std::uint64_t connection, replica::RequestBatch::Mode mode);

  const NodeView& view_;
  replica::RequestBatch& batch_;
  absl::btree_map<Index, Pop> pops_;
  absl::flat_hash_map<std::uint64_t, Index> confirmations_;  // of connections, by request ID
  Index completed_to_;  // the requests that were applied up to this index have completed
  Index adopted_to_;    // Invariant: pops_ has every pending pop of this node up to this index
  // The settled pops after adopted_to_. A follower can learn of a settlement before it applies it,
  // so its state may still list them as pending.
  absl::btree_set<Index> settled_;
  bool is_caught_up_ = false;  // all pops from before a restart have been applied
  // The request of poll() that is in flight: a settlement, or else a linearizable read.
  std::optional<std::uint64_t> request_;
  std::vector<kv::SettledPop> settling_;
  Instant read_sent_at_{};
  Instant last_read_at_ = Instant::min();  // read_sent_at_, if no request has failed since then
  std::uint64_t request_count_ = 0;
  Instant next_poll_{};
  bool is_stopping_ = false;
};

}  // namespace kvcluster::frontend
