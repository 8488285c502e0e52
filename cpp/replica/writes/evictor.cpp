#include "replica/writes/evictor.hpp"

#include <algorithm>
#include <utility>

#include "kv/machine/rehearsal.hpp"

namespace kvcluster::replica {
namespace {

// Eviction starts at 1/32 below the quota and frees another 1/32, so that one entry serves many
// writes.
constexpr std::uint64_t kHeadroomDivisor = 32;

}  // namespace

void Evictor::refresh() {
  const std::uint64_t size = quota_.data_bytes();
  // The index may lie beyond the log if another leader has replaced the entry.
  if (in_flight_ &&
      std::min(in_flight_->index, context_.core.last_index()) <= context_.state.applied()) {
    credit_bytes_ += (in_flight_->size_before - std::min(size, in_flight_->size_before)) / 2;
    in_flight_.reset();
  }
  if (size <= quota_.max_data_bytes()) credit_bytes_ = 0;
}

bool Evictor::can_free(std::uint64_t growth) const {
  const kv::Keyspace& keyspace = context_.state.keyspace();
  // An import writes a large key in parts, so an eviction in between would leave only its end.
  const bool is_importing =
      context_.state.cluster_time() < keyspace.import_state().holds_expiry_until();
  if (growth >= quota_.max_data_bytes() || is_importing) return false;
  const kv::EvictionPolicy rules = quota_.eviction_policy();
  for (kv::Database database = 0; database < kv::kDatabases; ++database) {
    if (rules.has_candidates(keyspace, database)) return true;
  }
  return rules.databases.any() && keyspace.is_freeing();
}

bool Evictor::may_make_room(const kv::Evaluation& write, bool is_direct, const kv::Keyspace& after,
                            Index index) const {
  // If a write within the headroom cannot fit, every candidate is about to be evicted anyway.
  if (write.aborted ||
      std::cmp_less_equal(write.growth, quota_.max_data_bytes() / kHeadroomDivisor))
    return true;
  const std::uint64_t size = after.sizes().total();
  const std::uint64_t excess = size - std::min(size, quota_.limit_for(write, is_direct));
  return kv::may_evict_bytes(after, quota_.eviction_policy(), index, excess);
}

std::vector<raft::Propose::Item> Evictor::due_evictions(std::uint64_t needed) {
  ColdWait wait = std::exchange(sample_wait_, {});  // ends unless the sample is still needed
  const std::uint64_t limit = quota_.max_data_bytes();
  const std::uint64_t headroom = limit / kHeadroomDivisor;
  const std::uint64_t size = quota_.data_bytes();
  if (limit == 0 || size + needed <= limit - headroom) return {};
  refresh();
  // Unapplied entries of earlier terms may already have freed the space or raised the quota.
  const bool is_current = context_.state.applied_term() == context_.core.term();
  if (in_flight_ || !is_current || !timekeeper_.may_propose() || !can_free(needed)) return {};

  // Garbage counts as data until it is freed, so a purge comes before further evictions.
  const kv::Keyspace& keyspace = context_.state.keyspace();
  std::optional<Bytes> request;
  if (!keyspace.is_freeing()) {
    const auto sample = [&](kv::EvictionSampler& sampler, const kv::Keyspace& keys) {
      return sampler.next_request(keys, context_.state.applied(), quota_.eviction_policy(),
                                  size + needed + 2 * headroom - limit);
    };
    const auto rehearse = [&](kv::Rehearsal& rehearsal) {
      kv::EvictionSampler sampler = sampler_;
      rehearsal.run([&](const kv::Keyspace& copy) { sample(sampler, copy); });
    };
    context_.rehearser.renew_budget();
    if (!context_.rehearser.is_ready(wait, rehearse)) {
      sample_wait_ = wait;
      return {};
    }
    request = sample(sampler_, keyspace);
  }
  const WallMillis time = timekeeper_.time(context_.now);
  Bytes payload;
  if (request) {
    kv::StateMachine::encode_entry(time, *request, payload);
  } else {
    kv::StateMachine::encode_purge_entry(time, payload);
  }
  in_flight_ = {context_.core.last_index().next(), size};
  return {{raft::EntryKind::kCommand, Slice::of(std::move(payload))}};
}

}  // namespace kvcluster::replica
