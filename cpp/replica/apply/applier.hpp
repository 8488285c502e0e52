// Queues committed entries, applies them in batches of bounded size, and delivers their results.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <vector>

#include "replica/apply/divergence_check.hpp"
#include "replica/clock/purge_schedule.hpp"
#include "replica/context/context.hpp"
#include "replica/ordering/sequencer.hpp"
#include "replica/routing/forward_outcomes.hpp"
#include "replica/writes/responder.hpp"

namespace kvcluster::replica {

class Applier {
 public:
  Applier(const Context& context, Sequencer& sequencer, Responder& responder,
          ForwardOutcomes& forwarded, DivergenceCheck& hash_check, PurgeSchedule& purges)
      : context_(context),
        sequencer_(sequencer),
        responder_(responder),
        forwarded_(forwarded),
        hash_check_(hash_check),
        purges_(purges) {}

  void enqueue(std::vector<raft::Entry> committed);
  [[nodiscard]] bool empty() const { return queue_.empty(); }
  [[nodiscard]] bool awaits_disk() const { return context_.now < retry_at_; }
  // True if replies must be sent, or a checkpoint or a read of the disk must finish, before the
  // next entry is applied.
  [[nodiscard]] bool is_blocked() const {
    return context_.outbox.reply_bytes() >= context_.options.max_reply_bytes ||
           context_.options.apply_must_wait() || awaits_disk();
  }
  // Applies up to `max_entries`. Stops early when blocked, after a change to the users, or after a
  // few milliseconds of work.
  void apply_batch(std::size_t max_entries);
  // Extends the request timeouts while writes wait for a checkpoint. The wait is
  // backpressure, so it should not make requests fail.
  void report_write_stall();

 private:
  // Consecutive entries whose cold records are read together.
  struct Group {
    std::vector<ColdWait> waits;  // one for each entry
    ColdWait reclaim_wait;        // for the expired keys and garbage that the entries free
    std::uint64_t reclaim_budget = 0;
    WallMillis time = 0;
    Instant started_at{};
  };

  void start_group();
  // Returns true if the next entry need not wait for the disk.
  [[nodiscard]] bool request_records();
  void prefetch(std::span<const raft::Entry> entries) const;
  // Applies the entry, and returns the reply for `writer`, which may be null.
  [[nodiscard]] kv::Reply apply_for(const raft::Entry& entry, Origin* writer);
  // Applies the entry. Adds the elapsed time to `writer`, if there is one, or reports it to the
  // PurgeSchedule for a purge entry.
  [[nodiscard]] kv::Reply measure_and_apply(const raft::Entry& entry, Origin* writer,
                                            bool needs_reply);
  void deliver_result(const raft::Entry& entry, kv::Reply result, bool begins_term);

  Context context_;
  Sequencer& sequencer_;
  Responder& responder_;
  ForwardOutcomes& forwarded_;
  DivergenceCheck& hash_check_;
  PurgeSchedule& purges_;
  std::vector<raft::Entry> queue_;
  std::size_t next_ = 0;  // position in queue_ of the first unapplied entry
  Group group_;           // starts at next_, and is empty unless it waits
  Instant retry_at_{};    // of group_
  Index ready_through_;   // the end of the last group whose wait is over
  Duration last_wait_{};  // of that group
  std::optional<Instant> next_stall_report_;
};

}  // namespace kvcluster::replica
