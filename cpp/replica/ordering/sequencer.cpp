#include "replica/ordering/sequencer.hpp"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/codec/request_format.hpp"

namespace kvcluster::replica {

namespace {

// The reads between two polls of the sockets may do this much work, which takes a few milliseconds.
constexpr std::uint64_t kMaxReadWork = std::uint64_t{4} << 20U;
// A cold read costs far more CPU time than a cached one, so pipelines then yield to single reads
// sooner.
constexpr std::uint64_t kMaxColdPipelineWork = kMaxReadWork / 16;
constexpr std::size_t kPrefetchedReads = kv::StateMachine::kPrefetchBatchSize;

// A node that is receiving a snapshot cannot serve reads however soon the cluster's long operations
// end. Its reads fail on time, so that their clients can try another node.
Instant read_deadline(const Context& context, Instant deadline) {
  return context.core.is_receiving_snapshot() ? deadline : context.timeouts.extended(deadline);
}

}  // namespace

Sequencer::Connection* Sequencer::find(const Origin& origin) {
  const auto found = connections_.find(origin.connection);
  return found == connections_.end() ? nullptr : &found->second;
}

// --- writes ---

bool Sequencer::fits_window(const Connection& connection, const QueuedWrite& write) {
  const std::size_t used = connection.long_replies + (write.has_short_reply ? 0 : 1);
  const PipelineWindow& window = connection.window;
  if (used > std::min(window.size(), window.max_writes())) return false;
  const std::size_t max_reads = window.size() - used;
  return connection.reads.size() <= max_reads ||
         connection.reads[max_reads].origin.sequence > write.origin.sequence;
}

bool Sequencer::may_start(Connection& connection, const QueuedWrite& write) const {
  return fits_window(connection, write) && request_records(connection, write.origin.sequence);
}

void Sequencer::start(Connection& connection, QueuedWrite& write) const {
  KV_CHECK(connection.writes.empty() || connection.writes.back().sequence < write.origin.sequence,
           "the writes of a connection must start in order of arrival");
  write.origin.is_sequenced = true;
  connection.writes.push_back(
      {write.origin.sequence, context_.now, connection.writes.size() + 1, write.has_short_reply});
  if (!write.has_short_reply) ++connection.long_replies;
}

bool Sequencer::add_write(QueuedWrite& write) {
  Connection& connection = connections_[write.origin.connection];
  if (connection.held.empty() && connection.writes.empty()) connection.window.on_idle();
  if (connection.held.empty() && !connection.is_abandoned && may_start(connection, write)) {
    start(connection, write);
    return true;
  }
  activate(write.origin.connection, connection);
  connection.held.push_back(std::move(write));
  return false;
}

void Sequencer::start_held(std::uint64_t id, Connection& connection,
                           std::vector<QueuedWrite>& started) {
  for (; connection.is_abandoned && !connection.held.empty(); connection.held.pop_front()) {
    context_.outbox.report_outcome(connection.held.front().origin, Outcome::kNoLeader);
    --waiting_;
    next_deadline_ = context_.now;  // a later read may be able to run
  }
  if (connection.held.empty() || context_.options.has_unread_replies(id)) return;
  while (!connection.held.empty() && may_start(connection, connection.held.front())) {
    QueuedWrite& write = started.emplace_back(std::move(connection.held.front()));
    connection.held.pop_front();
    --waiting_;
    start(connection, write);
    // A long pipeline times out only if it makes no progress.
    if (connection.has_failed) continue;
    write.leader_deadline = context_.leader_deadline();
    write.origin.retry_deadline = context_.request_deadline();
  }
}

void Sequencer::resize_window(Connection& connection, std::size_t reply_bytes) const {
  if (!connection.held.empty()) connection.window.grow(context_.options.max_reply_bytes);
  connection.window.fit(reply_bytes, context_.options.max_reply_bytes);
}

void Sequencer::on_completed(const Origin& write, Outcome outcome, Index index,
                             std::size_t reply_bytes) {
  Connection* const found = find(write);
  if (found == nullptr) return;
  Connection& connection = *found;
  const Write& started = find_write(connection, write);
  KV_CHECK(started.has_short_reply || connection.long_replies > 0,
           "a write with a long reply must be counted until it completes");
  if (!started.has_short_reply) --connection.long_replies;
  if (outcome == Outcome::kReplied) {
    connection.window.on_latency(context_.now - started.started_at, started.position);
  } else {
    connection.window.on_failure();
  }
  if (!started.has_short_reply) resize_window(connection, reply_bytes);
  connection.has_failed = outcome == Outcome::kNoLeader || outcome == Outcome::kUncertain;
  if (!connection.is_abandoned) {
    const auto has_hung_up = [&] { return context_.has_hung_up(write.connection); };
    connection.is_abandoned = connection.has_failed
                                  ? has_hung_up()
                                  : context_.service.is_abandoned(started.started_at, has_hung_up);
  }
  if (connection.is_active) next_deadline_ = context_.now;

  if (outcome == Outcome::kUncertain) {
    fail_reads(connection, UINT64_MAX);
  } else if (outcome == Outcome::kReplied && index > context_.state.applied() &&
             !connection.reads.empty()) {
    if (const auto [unapplied, is_new] = unapplied_.try_emplace(index, write); is_new) {
      unapplied->second.retry_deadline = context_.request_deadline();
      return;
    }
    fail_reads(connection, UINT64_MAX);  // a faulty peer has reported one index for two writes
  }
  // A read that arrives from now on gets an index that covers this write.
  finish(connection, write);
}

Sequencer::Write& Sequencer::find_write(Connection& connection, const Origin& write) {
  std::deque<Write>& writes = connection.writes;
  KV_CHECK(!writes.empty(), "a write must start before it finishes");
  auto found = writes.begin();
  if (found->sequence != write.sequence)  // most writes complete in order
    found = std::ranges::lower_bound(writes, write.sequence, {}, &Write::sequence);
  KV_CHECK(found != writes.end() && found->sequence == write.sequence && !found->is_done,
           "a write must finish only once, and only after it has started");
  return *found;
}

void Sequencer::finish(Connection& connection, const Origin& write) {
  find_write(connection, write).is_done = true;
  std::deque<Write>& writes = connection.writes;
  while (!writes.empty() && writes.front().is_done) writes.pop_front();
}

void Sequencer::finish_first_unapplied() {
  const Origin write = unapplied_.extract(unapplied_.begin()).mapped();
  if (Connection* const connection = find(write)) finish(*connection, write);
}

bool Sequencer::before_apply(const raft::Entry& entry, const Origin* writer) {
  KV_CHECK(unapplied_.empty() || unapplied_.begin()->first >= entry.index,
           "an answered write must finish when its index is applied");
  const bool was_answered = !unapplied_.empty() && unapplied_.begin()->first == entry.index;
  if (was_answered) writer = &unapplied_.begin()->second;
  bool has_reads = waiting_ > 0 && writer != nullptr && writer->is_sequenced;
  if (mutated(Mutant::kReadEvaluatedLate)) has_reads &= was_answered;
  if (mutated(Mutant::kFollowerWriteOvertakes)) has_reads &= !was_answered;

  if (Connection* const found = has_reads ? find(*writer) : nullptr) {
    // The writes of a connection are applied in order, so an earlier write that is still incomplete
    // will never be applied. The reads need not wait for it.
    Connection& connection = *found;
    WallMillis time =
        kv::decode_command_entry(entry.payload.view()).value_or(kv::CommandEntry{}).time;
    if (mutated(Mutant::kPipelinedReadOnOldTime)) time = 0;
    const std::uint64_t work_before = context_.state.work();
    while (!connection.reads.empty() &&
           connection.reads.front().origin.sequence < writer->sequence) {
      if (!has_budget(work_before)) return false;
      run_first_read(connection, time);
    }
  }
  if (was_answered) finish_first_unapplied();
  return true;
}

// The snapshot may contain any write that has started, and its log index is unknown here.
void Sequencer::on_snapshot_installed() {
  for (const std::uint64_t id : active_) {
    Connection& connection = connections_.at(id);
    if (!connection.writes.empty()) fail_reads(connection, connection.writes.back().sequence);
  }
  while (!unapplied_.empty() && unapplied_.begin()->first <= context_.state.applied()) {
    finish_first_unapplied();
  }
}

// The held writes are the last of their pipeline, so the executed writes still form a prefix.
void Sequencer::on_connection_closed(std::uint64_t id) {
  auto closed = connections_.extract(id);
  if (closed.empty() || !closed.mapped().is_active) return;
  const std::size_t discarded = closed.mapped().reads.size() + closed.mapped().held.size();
  KV_CHECK(discarded <= waiting_, "every read and held write must be counted");
  waiting_ -= discarded;
  std::erase(active_, id);
}

// --- reads ---

void Sequencer::activate(std::uint64_t id, Connection& connection) {
  ++waiting_;
  if (!std::exchange(connection.is_active, true)) active_.push_back(id);
}

void Sequencer::add_read(const Origin& origin, Slice request, std::optional<Index> min_index,
                         bool is_brief) {
  Connection& connection = connections_[origin.connection];
  activate(origin.connection, connection);
  KV_CHECK(connection.reads.empty() || connection.reads.back().origin.sequence < origin.sequence,
           "the reads of a connection must be added in order of arrival");
  connection.reads.push_back({origin, std::move(request), min_index, is_brief});
  if (!min_index) read_index_.on_read(origin.sequence);
}

Origin Sequencer::pop_read(Connection& connection) {
  KV_CHECK(connection.is_active && waiting_ > 0, "a waiting read must be counted");
  const Origin origin = connection.reads.front().origin;
  connection.reads.pop_front();
  --waiting_;
  return origin;
}

bool Sequencer::can_run_first_read(const Connection& connection) const {
  const Read& read = connection.reads.front();
  if (read.awaits_expiry) return !context_.state.may_have_due_keys(connection.delayed.time);
  return read.min_index ? *read.min_index <= context_.state.applied()
                        : read.origin.sequence <= read_index_.confirmed().sequence;
}

bool Sequencer::request_records(Connection& connection, std::uint64_t before) const {
  if (!context_.rehearser.is_active()) return true;
  std::size_t lookahead = 0;  // counts from the first read that waits
  for (Read& read : connection.reads) {
    if (lookahead == 0 ? read.origin.sequence >= before : lookahead > Rehearser::kLookahead) break;
    if (!context_.rehearser.is_request_ready(read.cold_wait, read.request.view(), read.origin) ||
        lookahead > 0)
      ++lookahead;
  }
  context_.stopwatch.reset();
  return lookahead == 0;
}

bool Sequencer::has_budget(std::uint64_t work_before) const {
  return context_.state.work() - work_before < kMaxReadWork &&
         context_.outbox.reply_bytes() < context_.options.max_reply_bytes;
}

void Sequencer::run_first_read(Connection& connection, std::optional<WallMillis> next_entry_time) {
  Read& read = connection.reads.front();
  if (!context_.options.wants_reply(read.origin.id, /*is_optional=*/false))
    return context_.outbox.reply(pop_read(connection), kv::Reply::nil());
  // A follower that does not proxy still serves kAppliedIndex, which it needs to catch up.
  if (!context_.options.forward_to_leader && !context_.is_leader() && !read.min_index &&
      kv::peek_operation(read.request.view()) != kv::Operation::kAppliedIndex) {
    return context_.outbox.report_outcome(pop_read(connection), Outcome::kNotLeader);
  }
  const bool is_delayed = read.origin.sequence <= connection.delayed.sequence;
  const ReadIndex::Reads confirmed = is_delayed ? connection.delayed : read_index_.confirmed();
  kv::ReadTime time{.estimate = timekeeper_.estimate()};
  if (read.cold_wait.is_over) time.random_seed = read.origin.random_seed();
  if (next_entry_time) {
    time.expired_by = *next_entry_time;
  } else if (read.min_index) {
    time.expired_by = time.estimate;  // like a Redis replica
  } else {
    time.due_by = confirmed.time;
  }
  if (mutated(Mutant::kReadFindsDueKey)) time.due_by = 0;

  const std::uint64_t work_before = context_.state.work();
  context_.stopwatch.start();
  std::optional<kv::Reply> reply = evaluate_(read.request.view(), time);
  read.origin.execution_time += context_.stopwatch.stop();
  if (!reply) {
    read.awaits_expiry = true;
    connection.delayed = confirmed;
    if (!is_delayed) connection.delayed_until = context_.request_deadline();
    return;
  }
  const std::size_t bytes_before = context_.outbox.reply_bytes();
  context_.outbox.reply(pop_read(connection), *std::move(reply));
  // Slow reads shrink the window too, because apply waits for the reads in it.
  resize_window(connection, std::max<std::size_t>(context_.outbox.reply_bytes() - bytes_before,
                                                  context_.state.work() - work_before));
}

bool Sequencer::run_reads(std::uint64_t id, Connection& connection, std::uint64_t work_before) {
  std::uint64_t next_write =
      connection.held.empty() ? UINT64_MAX : connection.held.front().origin.sequence;
  bool awaits_write = !connection.writes.empty();
  if (mutated(Mutant::kReadSkipsOwnWrite)) awaits_write = false;
  if (mutated(Mutant::kFollowerReadOvertakes)) awaits_write &= unapplied_.empty();
  if (awaits_write) next_write = connection.writes.front().sequence;
  std::deque<Read>& reads = connection.reads;
  const auto can_run = [&] {
    return !reads.empty() && reads.front().origin.sequence < next_write &&
           can_run_first_read(connection);
  };

  if (!can_run() || context_.options.has_unread_replies(id)) return true;
  if (context_.rehearser.is_active() && reads.size() > 1 &&
      context_.state.work() - work_before >= kMaxColdPipelineWork)
    return false;
  context_.stopwatch.reset();
  for (std::size_t count = 0; can_run(); ++count) {
    if (!has_budget(work_before)) return false;
    if (!request_records(connection, reads.front().origin.sequence + 1)) break;
    if (count % kPrefetchedReads == 0 && reads.size() > 1) {
      absl::InlinedVector<BytesView, kPrefetchedReads> requests;
      for (std::size_t i = 0; i < std::min(reads.size(), kPrefetchedReads); ++i)
        requests.push_back(reads[i].request.view());
      context_.state.prefetch_reads(requests);
    }
    run_first_read(connection, std::nullopt);
  }
  return true;
}

Instant Sequencer::leader_deadline(Connection& connection) const {
  const Options& options = context_.options;
  const Origin& read = connection.reads.front().origin;
  const Instant arrival = read.retry_deadline - options.request_timeout;
  Instant deadline =
      std::max(context_.service.election_deadline(arrival), connection.next_client_check);
  if (deadline <= context_.now && options.client_wait(read.connection) == ClientWait::kOutage)
    deadline = connection.next_client_check = context_.now + options.raft.heartbeat_interval;
  return std::min(deadline, context_.service.unavailable_from());
}

// A read does not time out while it waits for writes, which have their own timeouts.
void Sequencer::expire_reads(Connection& connection) {
  while (!connection.reads.empty() && !can_run_first_read(connection)) {
    const Read& read = connection.reads.front();
    const bool has_index = read.min_index || read_index_.has_index(read.origin.sequence);
    Instant deadline = read_deadline(
        context_, read.awaits_expiry ? connection.delayed_until : read.origin.retry_deadline);
    if (!has_index && !context_.service.has_leader())
      deadline = std::min(deadline, leader_deadline(connection));
    if (read.is_brief) {
      deadline = std::min({deadline, read.origin.arrived_at + context_.options.election_wait,
                           context_.service.election_deadline()});
    }
    const bool has_waited =
        read.is_brief && read_index_.confirmed().sequence < connection.missed_read;
    if (context_.now < deadline && !has_waited) {
      next_deadline_ = std::min(next_deadline_, deadline);
      return;
    }
    if (read.is_brief && !has_waited) connection.missed_read = read.origin.sequence;
    next_deadline_ = context_.now;  // the next read may be able to run
    if (read.awaits_expiry) {
      context_.outbox.refuse(
          pop_read(connection),
          "TRYAGAIN timed out waiting for the leader to log the expiry of a key");
    } else if (has_index || has_waited) {
      context_.outbox.refuse(pop_read(connection),
                             "TRYAGAIN timed out waiting for this node to reach the read index");
    } else {
      connection.is_abandoned |= context_.has_hung_up(read.origin.connection);
      context_.outbox.report_outcome(pop_read(connection), Outcome::kNoLeader);
    }
  }
}

// Fails the reads that arrived before the request with the sequence number `before`.
void Sequencer::fail_reads(Connection& connection, std::uint64_t before) {
  if (mutated(Mutant::kReadAfterUnknownWrite)) return;
  while (!connection.reads.empty() && connection.reads.front().origin.sequence < before) {
    context_.outbox.refuse(
        pop_read(connection),
        "TRYAGAIN this node cannot order this read among the writes of its connection");
  }
}

std::vector<QueuedWrite> Sequencer::advance() {
  next_deadline_ = Instant::max();
  while (!unapplied_.empty()) {
    const Origin& write = unapplied_.begin()->second;
    next_deadline_ = read_deadline(context_, write.retry_deadline);
    if (context_.now < next_deadline_) break;
    next_deadline_ = Instant::max();
    if (Connection* const connection = find(write)) fail_reads(*connection, UINT64_MAX);
    finish_first_unapplied();
  }

  std::vector<QueuedWrite> started;
  const std::uint64_t work_before = context_.state.work();
  std::size_t kept = 0;
  std::optional<std::size_t> first_unserved;
  for (const std::uint64_t id : active_) {
    Connection& connection = connections_.at(id);
    const std::size_t reads_before = connection.reads.size();
    const bool is_served = run_reads(id, connection, work_before);
    expire_reads(connection);
    if (!is_served) next_deadline_ = context_.now;
    if (!is_served && !first_unserved)
      first_unserved = kept + (connection.reads.size() != reads_before ? 1 : 0);
    start_held(id, connection, started);
    connection.is_active = !connection.reads.empty() || !connection.held.empty();
    if (connection.is_active) active_[kept++] = id;
  }
  active_.resize(kept);
  KV_CHECK(active_.empty() == (waiting_ == 0),
           "exactly the connections with waiting requests must be active");
  KV_CHECK(first_unserved.value_or(0) <= kept, "an unserved connection must stay active");
  std::ranges::rotate(active_,
                      active_.begin() + static_cast<std::ptrdiff_t>(first_unserved.value_or(0)));
  return started;
}

}  // namespace kvcluster::replica
