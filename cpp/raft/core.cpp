#include "raft/core.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {

Core::Impl::Impl(const Config& config_in, Restored restored, std::uint64_t seed, Instant start,
                 const LogCacheOptions& cache)
    : config(config_in),
      random(seed),
      now(start),
      term(restored.hard_state.current_term),
      voted_for(restored.hard_state.voted_for),
      log(restored.log_base, std::move(restored.entries), cache),
      tracker(log.last_index()),
      repair_floor(restored.repair_floor),
      commit_index(
          std::max(restored.applied, std::min(restored.hard_state.commit_index, log.last_index()))),
      emitted(restored.applied),
      applied(restored.applied),
      last_heard(start),  // assume a lease promise made just before the restart (lease.cpp)
      campaigns_early(config_in.primary) {
  KV_CHECK(config.self != kNoNode, "node ID must be set");
  KV_CHECK(config.election_timeout_min <= config.election_timeout_max &&
               config.heartbeat_interval < config.election_timeout_min &&
               config.heartbeat_interval > Duration::zero(),
           "expected 0 < heartbeat_interval < election_timeout_min <= election_timeout_max");
  KV_CHECK(config.lease_drift_percent < 100, "lease_drift_percent must be below 100");
  KV_CHECK(applied >= log.base().index && applied <= log.last_index(),
           "applied index is outside the log");
  KV_CHECK(log.last().term <= term, "last log term exceeds the current term");
  configurations.push_back({applied, std::move(restored.configuration)});
  for (Index index = applied; index < log.last_index(); index = index.next()) {
    const Entry entry = *log.at(index.next());
    if (entry.kind != EntryKind::kConfiguration) continue;
    auto decoded = decode_configuration(entry.payload.view());
    KV_CHECK(decoded.has_value(), "malformed configuration entry");
    configurations.push_back({entry.index, *std::move(decoded)});
  }
  log.evict(applied);
  maybe_clear_repair_floor();
  restart_election_timer();
  maybe_campaign_early();
  // A sole voter has no leader to wait for, and no timeout to report.
  if (configuration().voter_count() == 1 && may_campaign()) {
    election_deadline = std::max(now, promised_until());
    std::get<Follower>(state).leader_lost = true;
  }
}

Core::Core(const Config& config, Restored restored, std::uint64_t seed, Instant now,
           const LogCacheOptions& cache)
    : impl_(std::make_unique<Impl>(config, std::move(restored), seed, now, cache)) {}
Core::~Core() = default;
Core::Core(Core&&) noexcept = default;
Core& Core::operator=(Core&&) noexcept = default;

Effects Core::step(Instant now, Event event) { return impl_->step(now, std::move(event)); }

CoreStatus Core::status() const { return impl_->status(); }
Role Core::role() const { return impl_->role(); }
Term Core::term() const { return impl_->term; }
NodeId Core::leader() const { return impl_->leader; }
Index Core::commit_index() const { return impl_->commit_index; }
Index Core::last_index() const { return impl_->log.last_index(); }
Index Core::durable_index() const { return impl_->tracker.durable_index(); }
EntryId Core::committed() const {
  const Index index = impl_->commit_index;
  return {impl_->log.term_at(index).value_or(Term(0)), index};
}

bool Core::is_missing_committed(Term peer_term, const EntryId& committed) const {
  const Log& log = impl_->log;
  return role() == Role::kLeader && peer_term <= impl_->term &&
         committed.index >= log.base().index && !log.contains(committed);
}

std::size_t Core::log_memory_bytes() const { return impl_->log.memory_bytes(); }
bool Core::ready() const { return impl_->ready(); }
bool Core::is_confirmed_by(NodeId follower) const { return impl_->is_confirmed_by(follower); }
bool Core::may_propose() const { return impl_->may_propose(); }
bool Core::quorum_may_have_space() const { return impl_->quorum_may_have_space(); }
std::size_t Core::unapplied_bytes() const {
  return impl_->log.bytes_between(impl_->applied, impl_->log.last_index());
}
Instant Core::next_deadline() const { return impl_->next_deadline(); }
const Configuration& Core::configuration() const { return impl_->configuration(); }
Index Core::configuration_index() const { return impl_->configurations.back().index; }

Result<Configuration> Core::plan_change(const MemberChange& change) const {
  return impl_->plan_change(change);
}

std::optional<Entry> Core::entry(Index index) const {
  if (index <= impl_->log.base().index || index > impl_->log.last_index()) return std::nullopt;
  return impl_->log.at(index);
}

}  // namespace kvcluster::raft
