// Runs the reads of this node's clients, and keeps each connection's reads and writes in order. It
// works in the same way on a leader and on a follower.
//
// A write starts at once, and the log orders it. A read waits here until the earlier writes of its
// connection are applied on this node and the read is confirmed (reads/read_index.hpp). At the
// latest, it runs just before this node applies the connection's next write. That needs no
// confirmation, because the write was logged after the read had arrived. A pipeline therefore takes
// a few round trips, however it mixes reads and writes.
//
// A read that meets a key that is due (kv/state/read_time.hpp) keeps its place, and runs again once
// the log has caught up with the leader's clock. A read just before a write cannot wait. It uses
// the timestamp of that write, which is committed and was taken after the read had arrived.
//
// A read of a cold record also keeps its place (rehearser.hpp), and holds the later writes back.
//
// Reads pause while their client has unread replies. A read cannot pause once a later write has
// started, and a write's reply cannot wait at all. A *window* limits the number of such requests
// (pipeline_window.hpp).
#pragma once

#include <absl/container/node_hash_map.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <vector>

#include "replica/context/context.hpp"
#include "replica/ordering/pipeline_window.hpp"
#include "replica/reads/read_index.hpp"
#include "replica/routing/queued_write.hpp"

namespace kvcluster::replica {

// The frontend's limits on pipeline depth and client memory bound the requests that wait here.
class Sequencer {
 public:
  // See kv::StateMachine::try_read().
  using Evaluate = std::function<std::optional<kv::Reply>(BytesView request, const kv::ReadTime&)>;

  Sequencer(const Context& context, const Timekeeper& timekeeper, ReadIndex& read_index,
            Evaluate evaluate)
      : context_(context),
        timekeeper_(timekeeper),
        read_index_(read_index),
        evaluate_(std::move(evaluate)) {}

  // A read with `min_index` is not linearizable, and waits for that index instead.
  void add_read(const Origin& origin, Slice request, std::optional<Index> min_index, bool is_brief);
  // Returns true if the write may start. Otherwise `write` is moved here, until advance() returns
  // it.
  [[nodiscard]] bool add_write(QueuedWrite& write);

  // Runs or fails the reads whose wait is over, and returns the writes that may now start. The work
  // of one call is bounded.
  [[nodiscard]] std::vector<QueuedWrite> advance();
  [[nodiscard]] Instant next_deadline() const { return next_deadline_; }

  // Runs the reads that must precede `entry`. `writer` is the client that waits for
  // the entry, if any. Returns false if reads remain, in which case the entry must not be applied
  // yet.
  [[nodiscard]] bool before_apply(const raft::Entry& entry, const Origin* writer);
  // Must be called once for each local write that has started.
  void on_completed(const Origin& write, Outcome outcome, Index index, std::size_t reply_bytes);
  void on_snapshot_installed();
  // Discards the connection's reads, and its writes that have not started.
  // Requires: no further request of the connection is added.
  void on_connection_closed(std::uint64_t id);

  [[nodiscard]] std::size_t size() const { return waiting_; }

 private:
  struct Read {
    Origin origin;
    Slice request;
    std::optional<Index> min_index;
    bool is_brief = false;       // see RequestBatch::Item
    bool awaits_expiry = false;  // it has met a key that is due
    ColdWait cold_wait{};
  };
  // A write that has started, until it has failed or this node has applied it.
  struct Write {
    std::uint64_t sequence = 0;
    Instant started_at{};
    std::size_t position = 0;  // in Connection::writes at that time, counted from 1
    bool has_short_reply = false;
    bool is_done = false;
  };
  // Invariant: each queue is sorted by sequence number, and `held` follows `writes`.
  struct Connection {
    std::deque<Read> reads;
    std::deque<Write> writes;     // Invariant: the first is not done.
    std::list<QueuedWrite> held;  // writes that wait for the window
    // The reads that were confirmed when one of them met a due key. They keep their time, or keys
    // that expire continually would make them wait again and again.
    ReadIndex::Reads delayed;
    Instant delayed_until{};  // when they time out
    // A brief read that has timed out. Until it is confirmed, later ones would time out as well.
    std::uint64_t missed_read = 0;
    PipelineWindow window;
    std::size_t long_replies = 0;  // Invariant: counts the incomplete writes without a short reply.
    bool has_failed = false;       // its last write found no leader, or timed out
    // The client has hung up, and a request has failed or outlasted an outage. No write starts.
    bool is_abandoned = false;
    Instant next_client_check{};  // when to ask again whether its reads still wait for a leader
    bool is_active = false;       // Invariant: true if and only if it is in active_.
  };

  // Returns nullptr if the connection has closed.
  [[nodiscard]] Connection* find(const Origin& origin);
  void activate(std::uint64_t id, Connection& connection);
  [[nodiscard]] static bool fits_window(const Connection& connection, const QueuedWrite& write);
  [[nodiscard]] bool may_start(Connection& connection, const QueuedWrite& write) const;
  // Rehearses the reads that are next. Returns false if one that arrived before the sequence number
  // `before` waits for the disk.
  [[nodiscard]] bool request_records(Connection& connection, std::uint64_t before) const;
  void start(Connection& connection, QueuedWrite& write) const;
  [[nodiscard]] static Write& find_write(Connection& connection, const Origin& write);
  static void finish(Connection& connection, const Origin& write);
  void finish_first_unapplied();
  void start_held(std::uint64_t id, Connection& connection, std::vector<QueuedWrite>& started);
  void resize_window(Connection& connection, std::size_t reply_bytes) const;

  // Returns true unless the first read waits for its index or for an expiry.
  [[nodiscard]] bool can_run_first_read(const Connection& connection) const;
  [[nodiscard]] bool has_budget(std::uint64_t work_before) const;
  // Returns false if a read that could run remains, because the budget is spent.
  bool run_reads(std::uint64_t id, Connection& connection, std::uint64_t work_before);
  // `next_entry_time` is set if the read must run before an entry, and is that entry's timestamp.
  void run_first_read(Connection& connection, std::optional<WallMillis> next_entry_time);
  // Returns when the first read stops waiting for a leader, unless its client then waits longer.
  [[nodiscard]] Instant leader_deadline(Connection& connection) const;
  void expire_reads(Connection& connection);
  [[nodiscard]] Origin pop_read(Connection& connection);
  void fail_reads(Connection& connection, std::uint64_t before);

  Context context_;
  const Timekeeper& timekeeper_;
  ReadIndex& read_index_;
  Evaluate evaluate_;
  absl::node_hash_map<std::uint64_t, Connection> connections_;  // never iterated
  // Served round-robin. Invariant: it has every connection with reads or held writes. After
  // advance(), it has no others.
  std::vector<std::uint64_t> active_;
  // The writes that the leader has answered but this node has not applied, if reads depend on them.
  // Invariant: each index is above the applied index.
  std::map<Index, Origin> unapplied_;
  std::size_t waiting_ = 0;  // Invariant: counts all reads and held writes.
  Instant next_deadline_ = Instant::max();
};

}  // namespace kvcluster::replica
