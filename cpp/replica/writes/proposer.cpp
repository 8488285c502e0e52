#include "replica/writes/proposer.hpp"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <memory>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/machine/dry_run.hpp"

namespace kvcluster::replica {
namespace {

// A direct write has a bounded cost. It must not fail on a limit only because the quota needed a
// dry run.
constexpr kv::Limits kNoLimits = {.max_request_bytes = kv::kMaxRequestLimit,
                                  .max_memory_bytes = SIZE_MAX,
                                  .max_execution_time = std::chrono::hours(1)};

// A batch closes after this much evaluation, so that its clients get their replies.
constexpr Duration kMaxBatchTime = std::chrono::milliseconds(10);

kv::CommandEntry entry_for(const QueuedWrite& write, WallMillis time) {
  return {.time = time,
          .sender = write.origin.node,
          .forward_id = write.origin.id,
          .request = write.encoded.view()};
}

}  // namespace

Proposal Proposer::admit(std::vector<QueuedWrite> requests) {
  KV_CHECK(context_.is_leader(), "only a leader may admit writes");
  quota_.refresh();
  std::uint64_t size = quota_.projected_bytes();
  for (QueuedWrite& request : requests) {
    request.max_growth = request.is_fence() ? 0 : kv::max_direct_growth(request.encoded.view());
    request.needs_dry_run = !request.max_growth || !quota_.fits(size, *request.max_growth);
    size += request.max_growth.value_or(0);
  }

  Proposal proposal{dry_run_queue_.admit(std::move(requests), context_.options.writes_must_wait())};
  if (proposal.requests.empty() || !timekeeper_.may_propose()) return proposal;
  stamp_writes(proposal);
  std::uint64_t growth = 0;
  for (const QueuedWrite& request : proposal.requests) growth += request.max_growth.value_or(0);
  quota_.reserve(proposal.entries.size(), growth);
  return proposal;
}

// Local writes are stamped in place. The others are copied into one shared buffer.
void Proposer::stamp_writes(Proposal& proposal) {
  const WallMillis time = timekeeper_.time(context_.now);
  static_assert(sizeof(time) == kv::StateMachine::kEntryTimeBytes);
  std::size_t copied_bytes = 0;
  for (const QueuedWrite& request : proposal.requests) {
    if (request.stamp == nullptr) {
      copied_bytes += request.encoded.size() + kv::CommandEntry::kMaxHeaderBytes;
    }
  }
  const auto copies = std::make_shared<Bytes>();
  copies->reserve(copied_bytes);  // must not reallocate, because slices point into it
  proposal.entries.reserve(proposal.requests.size());
  for (QueuedWrite& request : proposal.requests) {
    if (request.stamp != nullptr) {
      // A second timestamp would change an entry that is already in the log.
      KV_CHECK(request.payload.owner() != nullptr && request.payload.view().data() == request.stamp,
               "a write must be stamped only once, in its own payload");
      std::memcpy(request.stamp, &time, sizeof(time));
    } else {
      const std::size_t begin = copies->size();
      encode(entry_for(request, time), *copies);
      KV_CHECK(copies->size() <= copied_bytes, "the copied writes must fit in the reserved buffer");
      request.payload = Slice(copies, BytesView(*copies).substr(begin));
    }
    proposal.entries.push_back({raft::EntryKind::kCommand, std::move(request.payload)});
  }
}

bool Proposer::can_evaluate() const {
  if (dry_run_queue_.needed_bytes() > 0 && evictor_.awaits_disk()) return false;
  return !dry_run_queue_.empty() && timekeeper_.may_propose() && is_log_applied();
}

bool Proposer::is_log_applied() const {
  if (mutated(Mutant::kEarlyDryRun)) return true;
  return context_.state.applied() == context_.core.last_index();
}

Proposer::Verdict Proposer::check_quota(std::uint64_t size, const kv::Evaluation& evaluation,
                                        const kv::Keyspace& after, Index index) {
  const bool is_direct = dry_run_queue_.front().max_growth.has_value();
  auto error = quota_.check(size, evaluation, is_direct);
  if (!error) return Verdict::kAccepted;
  const auto growth = static_cast<std::uint64_t>(std::max<std::int64_t>(evaluation.growth, 0));
  if (!quota_.fits_on_disks(size + growth, evaluation.request.size()) ||
      !evictor_.can_free(growth) || !evictor_.may_make_room(evaluation, is_direct, after, index)) {
    context_.outbox.refuse(dry_run_queue_.pop().origin, *std::move(error));
    return Verdict::kRefused;
  }
  if (evictor_.has_credit(growth)) {
    evictor_.use_credit(growth);
    return Verdict::kAccepted;
  }
  dry_run_queue_.set_needed_bytes(growth);
  return Verdict::kWaitsForEviction;
}

// A large write can need many evictions, so it is not evaluated again after each one.
bool Proposer::waits_for_eviction() const {
  const std::uint64_t needed = dry_run_queue_.needed_bytes();
  return needed > 0 && quota_.data_bytes() + needed > quota_.max_data_bytes() &&
         !evictor_.has_credit(needed) && evictor_.can_free(needed);
}

std::optional<std::string> Proposer::quota_error() const {
  auto error = quota_.error();
  if (error && quota_.fits_on_disks(quota_.data_bytes() + 1, 0) && evictor_.can_free(0))
    return std::nullopt;
  return error;
}

bool Proposer::fill_batch(Proposal& batch, Instant deadline) {
  KV_CHECK(batch.entries.empty() && is_log_applied(),
           "a dry run must start from the state that its entries are applied to");
  const Options& options = context_.options;
  const std::uint64_t max_bytes =
      std::min<std::uint64_t>(options.max_iteration_bytes, quota_.max_entry_bytes());
  kv::DryRun dry_run = context_.state.dry_run(&scripts_);
  const std::uint64_t size_before = dry_run.keyspace().sizes().total();
  std::uint64_t size = size_before;  // an upper bound on the data after the batch
  bool skipped_write = false;        // the dry run lacks a direct write of the batch
  std::uint64_t bytes = 0;
  bool refused = false;
  Instant current_time = context_.read_clock();
  for (bool closed = false; !closed && !dry_run_queue_.empty();) {
    const std::optional<std::uint64_t> max_growth = dry_run_queue_.front().max_growth;
    const bool is_measured = !max_growth || !quota_.fits(size, *max_growth);
    if (is_measured && skipped_write) break;
    kv::CommandEntry entry =
        entry_for(dry_run_queue_.front(), timekeeper_.begin_dry_run(current_time));
    kv::Evaluation evaluation;
    if (is_measured) {
      const Origin::ConnectionKey connection = dry_run_queue_.front().origin.connection_key();
      const Instant begin = options.clock();
      evaluation = dry_run.evaluate(entry, max_growth ? kNoLimits : options.limits);
      dry_run_queue_.add_execution_time(options.clock() - begin);
      context_.outbox.report_execution(dry_run_queue_.front().origin);
      entry.request = evaluation.request;
      const Index index = context_.core.last_index().plus(1 + batch.entries.size());
      const Verdict verdict = check_quota(size, evaluation, dry_run.keyspace(), index);
      if (verdict != Verdict::kWaitsForEviction) served_.insert(connection);
      refused = verdict == Verdict::kRefused;
      // The dry run holds the changes of this write, so it cannot continue unless they are logged.
      if (verdict != Verdict::kAccepted) break;
      if (options.observer != nullptr) {
        options.observer->on_evaluated({context_.core.term(), index}, dry_run, evaluation.reply);
      }
    } else if (dry_run_queue_.needs_dry_run_after_front()) {
      dry_run.run_direct(entry);
    } else {
      skipped_write = true;
      size += *max_growth;
    }
    if (!skipped_write && !evaluation.aborted) size = dry_run.keyspace().sizes().total();
    Bytes payload;
    encode(entry, payload);
    bytes += payload.size();
    batch.entries.push_back({raft::EntryKind::kCommand, Slice::of(std::move(payload))});
    current_time = context_.read_clock();
    closed = evaluation.aborted || bytes >= max_bytes || current_time >= deadline;
    batch.requests.push_back(dry_run_queue_.pop());
  }
  quota_.reserve(batch.entries.size(), size - std::min(size, size_before));
  return !refused;
}

Proposal Proposer::evaluate_batch() {
  KV_CHECK(context_.is_leader(), "only a leader may evaluate writes");
  quota_.refresh();
  evictor_.refresh();
  // This happens only now, so that the writes that arrived during the last batch go first too.
  dry_run_queue_.move_to_back(std::exchange(served_, {}));
  const Instant deadline = context_.read_clock() + kMaxBatchTime;
  Proposal batch;
  // An empty batch can continue after a refusal, with a new dry run.
  while (!waits_for_eviction() && !fill_batch(batch, deadline) && batch.entries.empty() &&
         context_.read_clock() < deadline) {
  }
  KV_CHECK(batch.entries.size() == batch.requests.size(),
           "each evaluated write must have one entry");
  timekeeper_.announce_time();
  if (dry_run_queue_.empty()) {
    served_.clear();
  } else {  // the queue is moving, so nothing in it should time out
    context_.announce_backlog();
  }
  return batch;
}

std::vector<QueuedWrite> Proposer::take_unproposed() {
  std::vector<QueuedWrite> requests;
  while (!dry_run_queue_.empty()) requests.push_back(dry_run_queue_.pop());
  return requests;
}

void Proposer::decline(NodeId peer) {
  for (const QueuedWrite& write : dry_run_queue_.take_from(peer))
    context_.outbox.report_outcome(write.origin, Outcome::kNotLeader);
}

void Proposer::expire() {
  while (dry_run_queue_.next_deadline() <= context_.timeouts.cutoff(context_.now)) {
    context_.outbox.refuse(dry_run_queue_.pop().origin,
                           "TRYAGAIN the leader could not commit earlier writes in time; this "
                           "command was not applied");
  }
}

Instant Proposer::next_deadline() const {
  return can_evaluate() ? context_.now : context_.timeouts.extended(dry_run_queue_.next_deadline());
}

}  // namespace kvcluster::replica
