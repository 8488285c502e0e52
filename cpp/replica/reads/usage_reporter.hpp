// Keeps the usage of keys (kv/state/key_usage.hpp) current, and reports a follower's reads to the
// leader, which chooses the keys to evict. A lost report is not repeated.
#pragma once

#include <cstddef>
#include <utility>

#include "base/mutant.hpp"
#include "replica/context/context.hpp"

namespace kvcluster::replica {

class UsageReporter {
 public:
  explicit UsageReporter(const Context& context) : context_(context) {}

  // Called in each event loop iteration, before reads are served. The leader's heartbeats cause
  // iterations, so this class needs no timer.
  void advance() {
    const kv::Keyspace& keyspace = context_.state.keyspace();
    kv::KeyUsage& usage = keyspace.usage();
    BytesView policy = keyspace.eviction_policy();
    if (policy.empty()) policy = context_.options.eviction.policy;
    usage.update(kv::EvictionPolicy::order_of(policy), context_.state.applied(),
                 keyspace.key_count());

    if (usage.report_bytes() < (context_.now < next_report_ ? kBatchBytes : 1)) return;
    next_report_ = context_.now + context_.options.raft.heartbeat_interval;
    Bytes report = usage.take_report();
    const NodeId leader = context_.core.leader();
    if (context_.is_leader() || leader == kNoNode) return;
    if (mutated(Mutant::kFollowerReadsUnreported)) return;
    context_.outbox.send(leader, UsageReport{Slice::of(std::move(report))});
  }

 private:
  // A report of 1,024 reads is sent at once. The message then costs little per read.
  static constexpr std::size_t kBatchBytes = 8U << 10U;

  Context context_;
  Instant next_report_{};
};

}  // namespace kvcluster::replica
