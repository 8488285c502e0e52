// Invariants that are checked after every step, including in release builds. They cover the safety
// properties of the dissertation's figure 3.2, as far as a single server can verify them.
#include "base/check.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {

Core::Impl::PreviousState Core::Impl::capture_state() const {
  return {role(), term, voted_for, leader, commit_index, applied, log.last_index()};
}

void Core::Impl::check_invariants(const PreviousState& previous) const {
  KV_CHECK(term >= previous.term, "term decreased");
  KV_CHECK(term > previous.term || previous.voted_for == kNoNode || voted_for == previous.voted_for,
           "voted twice in one term");
  KV_CHECK(commit_index >= previous.commit_index, "commit index decreased");
  KV_CHECK(applied >= previous.applied, "applied index decreased");

  KV_CHECK(log.base().index <= applied, "compacted an unapplied entry");
  KV_CHECK(applied <= emitted && emitted <= commit_index, "applied an uncommitted entry");
  KV_CHECK(commit_index <= log.last_index(), "commit index is past the end of the log");
  KV_CHECK(tracker.durable_index() <= log.last_index(), "durable index is past the end of the log");
  KV_CHECK(log.last().term <= term, "last log term exceeds the current term");
  KV_CHECK(!configurations.empty(), "no configuration");

  KV_CHECK(role() != Role::kLeader || leader == config.self,
           "a leader must record itself as leader");
  KV_CHECK(role() == Role::kLeader || leader != config.self,
           "only a leader may record itself as leader");
  KV_CHECK(role() != Role::kLeader || previous.role != Role::kLeader || term != previous.term ||
               log.last_index() >= previous.last_index,
           "a leader must not truncate its log");
  for (const Progress& peer : followers()) {
    KV_CHECK(peer.match_index < peer.next_index, "next_index must exceed match_index");
    KV_CHECK(peer.match_index <= log.last_index(), "match_index is past the end of the log");
  }
}

}  // namespace kvcluster::raft
