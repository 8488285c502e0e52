#include "replica/proposer.hpp"

#include <fmt/format.h>

#include <chrono>
#include <cstring>
#include <memory>

#include "base/mutant.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/machine/dry_run.hpp"

namespace kvcluster::replica {
namespace {

// A batch closes after this much evaluation, so that its clients get their replies.
constexpr Duration kMaxBatchTime = std::chrono::milliseconds(10);

kv::CommandEntry entry_for(const Request& write, WallMillis time) {
  return {.time = time,
          .sender = write.origin.node,
          .forward_id = write.origin.id,
          .request = write.encoded.view()};
}

}  // namespace

Proposal Proposer::admit(std::vector<Request> requests) {
  const auto space_error = quota_error();
  std::size_t pending_bytes = context_.core.unapplied_bytes();
  std::erase_if(requests, [&](const Request& request) {
    if (!request.is_write) return false;
    if (refuse_for_space(request.origin, request.encoded.view(), space_error, pending_bytes))
      return true;
    pending_bytes += request.encoded.size();
    return false;
  });
  for (Request& request : requests) {
    request.needs_dry_run =
        request.is_write && !request.is_fence() && kv::needs_dry_run(request.encoded.view());
  }
  Proposal proposal{barrier_.admit(std::move(requests))};
  if (!proposal.requests.empty() && timekeeper_.may_propose()) stamp_writes(proposal);
  return proposal;
}

// Local writes are stamped in place. The others are copied into one shared buffer.
void Proposer::stamp_writes(Proposal& proposal) {
  const WallMillis time = timekeeper_.time(context_.now);
  static_assert(sizeof(time) == kv::StateMachine::kEntryTimeBytes);
  std::size_t copied_bytes = 0;
  for (const Request& request : proposal.requests) {
    if (request.is_write && request.stamp == nullptr) {
      copied_bytes += request.encoded.size() + kv::CommandEntry::kMaxHeaderBytes;
    }
  }
  const auto copies = std::make_shared<Bytes>();
  copies->reserve(copied_bytes);  // must not reallocate, because slices point into it
  proposal.entries.reserve(proposal.requests.size());
  for (Request& request : proposal.requests) {
    if (!request.is_write) continue;
    if (request.stamp != nullptr) {
      std::memcpy(request.stamp, &time, sizeof(time));
    } else {
      const std::size_t begin = copies->size();
      encode(entry_for(request, time), *copies);
      request.payload = Slice(copies, BytesView(*copies).substr(begin));
    }
    proposal.entries.push_back({raft::EntryKind::kCommand, std::move(request.payload)});
  }
}

bool Proposer::can_evaluate() const {
  if (barrier_.empty() || !timekeeper_.may_propose()) return false;
  if (mutated(Mutant::kBarrierSkipped)) return true;
  return !barrier_.needs_dry_run() || context_.state.applied() == context_.core.last_index();
}

Proposal Proposer::evaluate_batch() {
  const Options& options = context_.options;
  const auto space_error = quota_error();
  const Instant begin = context_.read_clock();

  kv::DryRun dry_run = context_.state.dry_run(&scripts_);
  Proposal batch;
  std::size_t bytes = 0;
  Instant current_time = begin;
  for (bool closed = false; !closed && !barrier_.empty();) {
    Request request = barrier_.pop();
    if (request.is_write) {
      kv::CommandEntry entry = entry_for(request, timekeeper_.time(current_time));
      kv::Evaluation evaluation;
      if (request.needs_dry_run) {
        evaluation = dry_run.evaluate(entry, options.limits);
        entry.request = evaluation.request;
        // The dry run now holds changes that will not be logged, so the batch ends here.
        if (refuse_for_space(request.origin, entry.request, space_error, bytes)) break;
        if (options.observer != nullptr) {
          const Index index = context_.core.last_index().plus(1 + batch.entries.size());
          options.observer->on_evaluated({context_.core.term(), index}, dry_run, evaluation.reply);
        }
      } else if (barrier_.needs_dry_run()) {
        dry_run.run_direct(entry);
      }
      Bytes payload;
      encode(entry, payload);
      bytes += payload.size();
      batch.entries.push_back({raft::EntryKind::kCommand, Slice::of(std::move(payload))});
      current_time = context_.read_clock();
      closed = evaluation.aborted || bytes >= options.max_turn_bytes ||
               current_time - begin >= kMaxBatchTime;
    }
    batch.requests.push_back(std::move(request));
  }

  if (!barrier_.empty()) {  // the queue is moving, so nothing in it should time out
    context_.timeouts.restart(context_.now);
    context_.broadcast(Busy{});
  }
  return batch;
}

std::vector<Request> Proposer::take_unproposed() {
  std::vector<Request> requests;
  while (!barrier_.empty()) requests.push_back(barrier_.pop());
  return requests;
}

std::optional<std::string> Proposer::quota_error() const {
  if (quota_.refusal || context_.core.quorum_may_have_space()) return quota_.refusal;
  return "OOM disk full on too many nodes to form a quorum (KV.WHY on a follower shows its free "
         "space). Delete keys or add disk space.";
}

bool Proposer::refuse_for_space(const Origin& origin, BytesView write,
                                const std::optional<std::string>& error,
                                std::size_t pending_bytes) {
  const std::size_t bytes = pending_bytes + write.size();
  if ((!error && bytes <= quota_.max_pending_bytes) || !kv::grows_data(write)) return false;
  context_.outbox.refuse(
      origin, error.value_or(fmt::format(
                  "OOM disk almost full on node {}: pending writes need {} bytes, but only {} are "
                  "available. Write less at once, delete keys or add disk space.",
                  context_.options.raft.self.value(), bytes, quota_.max_pending_bytes)));
  return true;
}

void Proposer::expire() {
  while (barrier_.next_deadline() <= context_.timeouts.cutoff(context_.now)) {
    context_.outbox.refuse(barrier_.pop().origin,
                           "TRYAGAIN the leader could not commit earlier writes in time; this "
                           "command was not applied");
  }
}

Instant Proposer::next_deadline() const {
  return can_evaluate() ? context_.now : context_.timeouts.extended(barrier_.next_deadline());
}

}  // namespace kvcluster::replica
