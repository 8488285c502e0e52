#include "kv/commands/generic/eviction.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "base/mutant.hpp"
#include "base/random.hpp"
#include "kv/collection/collection.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/record/root_pages.hpp"
#include "kv/state/overflow.hpp"

namespace kvcluster::kv {
namespace {

// Redis's default for maxmemory-samples.
constexpr std::size_t kSamplesPerVictim = 5;
// Neighboring keys often have similar ages, so a sample needs about 16 ranges.
constexpr std::size_t kMinSampleKeys = 16 * ScanAnchors::kKeysPerAnchor;
// Bounds the time to take a sample, and to apply its entry, to a few milliseconds.
constexpr std::size_t kMaxExaminedKeys = 4096;
constexpr std::size_t kMaxVictims = kMaxExaminedKeys / kSamplesPerVictim;
// Keeps may_evict_bytes() well below a second, at about a microsecond per key or page.
constexpr std::size_t kMaxMeasuredRecords = 100'000;

Reply evict(const WriteContext& context, const Request& request) {
  Keyspace& keyspace = context.keyspace;
  if (context.now < keyspace.import_state().holds_expiry_until()) return Reply::ok();
  // Every node must evict the same keys, so only settings stored by CONFIG SET can exclude a key.
  const EvictionPolicy policy(eviction_settings(keyspace, {.policy = "allkeys-lru"}));
  auto sampled_at = static_cast<std::uint64_t>(request.numbers[0]);
  if (mutated(Mutant::kChangedKeyEvicted)) sampled_at = UINT64_MAX;
  Bytes key;
  for (const BytesView position : request.args) {
    if (!keyspace.records().table().get(Space::kData, position)) continue;
    KeyLookup lookup = keyspace.find_at(position, key);
    const auto database = keyspace.databases().owner_of(lookup.partition);
    if (!database || !policy.allows(*database, lookup.record)) continue;
    if (keyspace.last_revision(lookup) > sampled_at) continue;
    lookup.live = !lookup.record.is_expired(context.now);
    skip_if_cold([&] {
      if (keyspace.erase(lookup)) keyspace.count_eviction();
    });
  }
  return Reply::ok();
}

bool is_valid_eviction(const Request& request) {
  return std::ranges::all_of(request.args, [](BytesView position) {
    return !position.empty() && position.size() <= TableKey::kMaxBytes;
  });
}

}  // namespace

constexpr CommandFamily kEvictionCommands = {
    // number: index of the sample; args: table keys; internal to the leader
    {{.code = Operation::kEvict,
      .write = evict,
      .write_path = exempt,
      .args = {1, kMaxVictims, KeyPositions::kNone},
      .number_count = 1,
      .validate = is_valid_eviction,
      .events = {'e', "evicted", Events::kInsteadOfDel}}},
};

bool may_evict_bytes(const Keyspace& keyspace, const EvictionPolicy& policy, Index before,
                     std::uint64_t bytes) {
  // The table key of a page or of an expiry index entry starts with a 64-bit number.
  constexpr std::uint64_t kNumberedOverhead = DataSizes::kRecordOverhead + sizeof(std::uint64_t);
  if (keyspace.is_freeing()) return true;
  std::uint64_t found = 0;
  std::size_t records = 0;
  Bytes key;
  const auto needs_more = [&] { return found < bytes && records < kMaxMeasuredRecords; };
  const auto measure = [&](BytesView position) {
    ++records;
    const KeyLookup lookup = keyspace.find_at(position, key);
    const auto database = keyspace.databases().owner_of(lookup.partition);
    if (!database || !policy.allows(*database, lookup.record) ||
        lookup.record.revision >= before.value())
      return needs_more();
    found += DataSizes::kRecordOverhead + position.size() + lookup.stored.value().size();
    if (lookup.record.first_expiry() != 0) found += kNumberedOverhead + position.size();
    const RootPages roots = root_pages_of(lookup.record);
    for (std::vector pages(roots.begin(), roots.end()); !pages.empty() && needs_more(); ++records) {
      const Page page = keyspace.pages().get(pages.back());
      pages.pop_back();
      found += kNumberedOverhead + page.bytes().size();
      append_owned_pages(page, 0, page.size(), pages);
    }
    return needs_more();
  };
  if (policy.needs_ttl) {
    (void)keyspace.expiry_index().scan({}, measure);
  } else {
    for (Database database = 0; database < kDatabases; ++database) {
      if (!policy.databases[database]) continue;
      keyspace.scan(keyspace.databases().partitions[database], {},
                    [&](const ScannedKey& entry) { return measure(entry.position); });
    }
  }
  return !needs_more();
}

// The candidates for one eviction.
class EvictionSampler::Sample {
 public:
  Sample(const Keyspace& state, const EvictionPolicy& rules, Index applied, std::uint64_t bytes)
      : keyspace(state), policy(rules), random(applied.value()), wanted_bytes_(bytes) {}

  // Returns true if the sample can take more keys.
  bool examine(Database database, const ScannedKey& entry) {
    if (policy.allows(database, entry.record) &&
        ranks_.try_emplace(Bytes(entry.position), rank(database, entry)).second)
      bytes_ += record_bytes(entry.position, entry.record);
    return ++examined_ < kMaxExaminedKeys;
  }
  void skip_range() { examined_ += ScanAnchors::kKeysPerAnchor; }
  [[nodiscard]] bool is_small() const { return ranks_.size() < kMinSampleKeys; }
  [[nodiscard]] bool is_complete() const {
    return examined_ >= kMaxExaminedKeys ||
           (!is_small() && bytes_ / kSamplesPerVictim >= wanted_bytes_);
  }

  // Returns the positions of the keys to evict. They are views into the sample.
  [[nodiscard]] std::vector<BytesView> victims() const {
    constexpr std::uint64_t kSampledItems = 16;
    std::vector<std::pair<KeyUsage::Rank, BytesView>> ranked;
    ranked.reserve(ranks_.size());
    for (const auto& [position, rank] : ranks_) ranked.emplace_back(rank, position);
    std::ranges::sort(ranked);
    const std::size_t limit =
        std::clamp<std::size_t>(ranked.size() / kSamplesPerVictim, 1, kMaxVictims);
    std::vector<BytesView> chosen;
    std::uint64_t freed = 0;
    Bytes key;
    for (const auto& [rank, position] : ranked) {
      if (chosen.size() == limit || freed >= wanted_bytes_) break;
      const Record record = keyspace.find_at(position, key).record;
      freed += record_bytes(position, record);
      if (may_have_pages(record.type))
        skip_if_cold([&] { freed += estimate_page_bytes(keyspace, record, kSampledItems); });
      chosen.push_back(position);
    }
    return chosen;
  }

  const Keyspace& keyspace;
  const EvictionPolicy& policy;
  Random random;

 private:
  static std::uint64_t record_bytes(BytesView position, const Record& record) {
    const std::uint64_t copies = record.first_expiry() == 0 ? 1 : 2;  // with the expiry index
    return copies * (DataSizes::kRecordOverhead + position.size()) + record.value.size();
  }
  KeyUsage::Rank rank(Database database, const ScannedKey& entry) {
    if (policy.order == EvictionPolicy::Order::kRandom) return {random.next(), 0};
    if (policy.order == EvictionPolicy::Order::kEarliestExpiry)
      return {entry.record.expire_at_ms, 0};
    return keyspace.usage().rank(keyspace.databases().partitions[database], entry.key,
                                 entry.record.revision);
  }

  std::uint64_t wanted_bytes_;
  std::map<Bytes, KeyUsage::Rank> ranks_;  // by position
  std::uint64_t bytes_ = 0;
  std::size_t examined_ = 0;
};

// Chooses the database of each range in proportion to its size, so that every key has the same
// chance to be examined.
void EvictionSampler::sample_ranges(Sample& sample) {
  const Keyspace& keyspace = sample.keyspace;
  const ScanAnchors& anchors = keyspace.anchors();
  std::set<std::pair<Database, Bytes>> visited;
  std::array<std::uint64_t, kDatabases> ranges{};
  std::uint64_t all_ranges = 0;
  for (Database database = 0; database < kDatabases; ++database) {
    if (!sample.policy.has_candidates(keyspace, database)) continue;
    ranges[database] = 1 + keyspace.databases().keys[database] / ScanAnchors::kKeysPerAnchor;
    all_ranges += ranges[database];
  }
  while (all_ranges > 0 && !sample.is_complete()) {
    Database database = 0;
    for (std::uint64_t draw = sample.random.below(all_ranges); draw >= ranges[database]; ++database)
      draw -= ranges[database];
    const Partition partition = keyspace.databases().partitions[database];
    // The keys before the first anchor form the last range, which has an empty start.
    const Bytes start = anchors.first_from(partition, next_anchor_[database]).value_or(Bytes());
    if (!visited.emplace(database, start).second) {
      all_ranges -= std::exchange(ranges[database], 0);
      continue;
    }
    next_anchor_[database] = start.empty() ? 0 : anchors.at(partition, start).value().number + 1;
    const auto examine = [&](const ScannedKey& entry) {
      if (entry.position != start && anchors.at(partition, entry.position)) return false;
      return sample.examine(database, entry);
    };
    if (!skip_if_cold([&] { keyspace.scan(partition, start, examine); })) sample.skip_range();
  }
}

// Finds the keys with a TTL even if they are rare among the others.
void EvictionSampler::sample_expiry_index(Sample& sample) {
  const Keyspace& keyspace = sample.keyspace;
  std::size_t remaining = kMaxExaminedKeys;
  Bytes key;
  next_expiry_entry_ = keyspace.expiry_index().scan(next_expiry_entry_, [&](BytesView position) {
    skip_if_cold([&] {
      const KeyLookup lookup = keyspace.find_at(position, key);
      if (const auto database = keyspace.databases().owner_of(lookup.partition))
        sample.examine(*database, {position, key, lookup.record});
    });
    return --remaining > 0 && sample.is_small();
  });
}

std::optional<Bytes> EvictionSampler::next_request(const Keyspace& keyspace, Index applied,
                                                   const EvictionPolicy& policy,
                                                   std::uint64_t bytes) {
  Sample sample(keyspace, policy, applied, bytes);
  sample_ranges(sample);
  if (policy.needs_ttl && sample.is_small()) sample_expiry_index(sample);
  const std::vector<BytesView> victims = sample.victims();
  if (victims.empty()) return std::nullopt;
  Bytes request;
  encode({.operation = Operation::kEvict,
          .numbers = {static_cast<std::int64_t>(applied.value())},
          .args = {victims.begin(), victims.end()}},
         request);
  return request;
}

}  // namespace kvcluster::kv
