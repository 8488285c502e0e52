#include "replica/apply/applier.hpp"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <iterator>
#include <utility>

#include "kv/codec/command_entry.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/machine/rehearsal.hpp"
#include "replica/apply/apply_entry.hpp"
#include "replica/apply/delayed_reply.hpp"

namespace kvcluster::replica {
namespace {

constexpr std::uint64_t kMaxBatchWork = std::uint64_t{4} << 20U;  // in bytes processed
constexpr std::size_t kMaxGroupEntries = 256;
constexpr std::size_t kPrefetchGroup = kv::StateMachine::kPrefetchBatchSize;

bool is_in_session(const raft::Entry& entry) {
  BytesView request = kv::decode_command_entry(entry.payload.view()).value().request;
  kv::take_acl_check(request);
  return kv::peek_operation(request) == kv::Operation::kOnce;
}

// A short request can replay a saved reply of many megabytes. The node of the client builds that
// reply itself, and only for a client that is still there.
bool needs_full_reply(const Options& options, bool in_session, const Origin& writer) {
  return writer.is_local() ? options.wants_reply(writer.id, in_session) : !in_session;
}

}  // namespace

void Applier::enqueue(std::vector<raft::Entry> committed) {
  if (queue_.empty()) return queue_.swap(committed);
  std::ranges::move(committed, std::back_inserter(queue_));
}

void Applier::apply_batch(std::size_t max_entries) {
  const kv::StateMachine& state = context_.state;
  const auto batch = std::span(queue_).subspan(next_, std::min(max_entries, queue_.size() - next_));
  const std::uint64_t work_before = state.work();
  const auto users = state.users();
  context_.outbox.reserve_replies(std::min(batch.size(), responder_.size()));
  for (std::size_t i = 0; i < batch.size(); ++i, ++next_) {
    if (state.work() - work_before >= kMaxBatchWork || is_blocked() || state.users() != users)
      break;
    if (i % kPrefetchGroup == 0) {
      prefetch(batch.subspan(i));
      context_.stopwatch.reset();
    }
    const raft::Entry& entry = batch[i];
    const bool may_be_cold = context_.rehearser.is_active() && entry.index > ready_through_;
    if ((may_be_cold || !group_.waits.empty()) && !request_records()) break;
    if (entry.index <= state.applied()) continue;  // a snapshot covered it
    const bool begins_term = entry.term > state.applied_term();
    Origin* writer = responder_.writer_of(entry);
    if (writer == nullptr) writer = forwarded_.writer_of(entry);
    if (!sequencer_.before_apply(entry, writer)) break;
    deliver_result(entry, apply_for(entry, writer), begins_term);
  }
  if (2 * next_ >= queue_.size()) {  // amortizes the cost of moving the remaining entries
    queue_.erase(queue_.begin(), queue_.begin() + static_cast<std::ptrdiff_t>(next_));
    next_ = 0;
  }
}

// The size of an entry approximates what it writes (Executor::end_entry()). A purge ends a group.
void Applier::start_group() {
  using kv::Executor;
  group_.started_at = context_.now;
  for (const raft::Entry& entry : std::span(queue_).subspan(next_)) {
    if (group_.waits.size() == kMaxGroupEntries || group_.reclaim_budget >= Executor::kPurgeBudget)
      break;
    const bool is_skipped = entry.kind != raft::EntryKind::kCommand;
    group_.waits.push_back({.is_over = is_skipped});
    if (is_skipped) continue;
    const kv::CommandEntry command = kv::decode_command_entry(entry.payload.view()).value();
    group_.time = std::max(group_.time, command.time);
    group_.reclaim_budget +=
        command.is_purge() ? Executor::kPurgeBudget
                           : Executor::kEntryBudget + 2 * kv::record_cost(command.request.size());
  }
}

bool Applier::request_records() {
  if (group_.waits.empty()) start_group();
  context_.rehearser.renew_budget();
  Instant retry_at = Instant::max();
  const auto poll = [&](ColdWait& wait, const auto& rehearse) {
    if (!context_.rehearser.is_ready(wait, rehearse)) retry_at = std::min(retry_at, wait.retry_at);
  };
  const auto entries = std::span(queue_).subspan(next_, group_.waits.size());
  for (std::size_t i = 0; i < entries.size(); ++i)
    poll(group_.waits[i], [&](kv::Rehearsal& rehearsal) { rehearse_entry(rehearsal, entries[i]); });
  poll(group_.reclaim_wait, [&](kv::Rehearsal& rehearsal) {
    rehearsal.run_reclaim(group_.time, group_.reclaim_budget);
  });
  if (retry_at != Instant::max()) {
    retry_at_ = retry_at;
    return false;
  }
  ready_through_ = entries.back().index;
  last_wait_ = context_.now - std::exchange(group_, {}).started_at;
  context_.stopwatch.reset();
  return true;
}

void Applier::report_write_stall() {
  const Options& options = context_.options;
  const bool is_stalled =
      context_.is_leader() ? options.writes_must_wait() : options.apply_must_wait();
  if (context_.core.leader() == kNoNode || !is_stalled) return next_stall_report_.reset();
  if (next_stall_report_) {
    if (context_.now < *next_stall_report_) return;
    context_.announce_backlog();
  }
  next_stall_report_ = context_.now + options.election_wait / 2;
}

void Applier::prefetch(std::span<const raft::Entry> entries) const {
  absl::InlinedVector<BytesView, kPrefetchGroup> commands;
  for (const raft::Entry& entry : entries.first(std::min(entries.size(), kPrefetchGroup))) {
    if (entry.kind == raft::EntryKind::kCommand) commands.push_back(entry.payload.view());
  }
  context_.state.prefetch_entries(commands);
}

// The delay since this node sent the write is measured on the local clock, because the cluster time
// is underestimated after a pause. A duplicate in a session adds the time since the original.
kv::Reply Applier::apply_for(const raft::Entry& entry, Origin* writer) {
  const bool in_session = writer != nullptr && is_in_session(entry);
  const bool needs_reply =
      writer != nullptr && needs_full_reply(context_.options, in_session, *writer);
  const auto apply = [&] {
    kv::Reply result = measure_and_apply(entry, writer, needs_reply);
    if (auto* observer = context_.options.observer)
      observer->on_applied(entry.id(), needs_reply ? &result : nullptr);
    return result;
  };
  if (writer == nullptr) return apply();
  const Duration waited =
      context_.service.is_overdue(writer->sent_at) ? context_.now - writer->sent_at : Duration{};
  if (!in_session && (!needs_reply || waited <= kMaxReplyDelay)) return apply();
  kv::StateMachine& state = context_.state;
  kv::Reply result;
  if (in_session) result = apply();
  const kv::Deadlines deadlines =
      in_session ? state.session_deadlines() : state.deadlines_set_by([&] { result = apply(); });
  if (deadlines.empty()) return result;
  const Duration delay =
      waited + std::chrono::milliseconds(state.cluster_time() - deadlines.set_at);
  return delayed_reply_error(deadlines, delay, in_session, context_.long_absence())
      .value_or(std::move(result));
}

kv::Reply Applier::measure_and_apply(const raft::Entry& entry, Origin* writer, bool needs_reply) {
  kv::StateMachine& state = context_.state;
  if (writer != nullptr) {
    context_.stopwatch.start();
    kv::Reply result = apply_entry(state, entry, needs_reply);
    writer->execution_time += context_.stopwatch.stop();
    return result;
  }
  context_.stopwatch.reset();
  if (entry.kind != raft::EntryKind::kCommand || !kv::is_purge_entry(entry.payload.view())) {
    return apply_entry(state, entry, needs_reply);
  }
  const Instant begin = context_.read_clock();
  kv::Reply result = apply_entry(state, entry);
  const auto due = state.expiry_deadline(state.cluster_time());
  // Later entries and reads have waited for its records too.
  const Duration wait = entry.index == ready_through_ ? last_wait_ : Duration{};
  purges_.on_applied(wait + (context_.read_clock() - begin), due && *due <= state.cluster_time());
  return result;
}

void Applier::deliver_result(const raft::Entry& entry, kv::Reply result, bool begins_term) {
  if (begins_term) {  // writes of earlier terms that are not applied by now never will be
    responder_.on_term_applied(entry.term);
    forwarded_.on_term_applied(entry.term);
  }
  forwarded_.on_applied(entry, result);
  responder_.on_applied(entry, result);
  if (auto report = hash_check_.on_applied(context_.state)) {
    context_.outbox.send(report->to, std::move(report->message));
  }
}

}  // namespace kvcluster::replica
