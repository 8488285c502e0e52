#include "kv/state/keyspace.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/reused_buffer.hpp"
#include "kv/record/root_pages.hpp"
#include "kv/record/stream_record.hpp"
#include "kv/state/cluster_settings.hpp"
#include "kv/state/overflow.hpp"

namespace kvcluster::kv {
namespace {

// A deadline in the past, so that pending garbage is collected immediately.
constexpr WallMillis kGarbageDeadline = 1;

// Expired keys stay in the expiry index during an import, so its deadline stays in the past. Purge
// entries at this interval advance the time of an idle cluster, which hides keys from readers.
constexpr WallMillis kHeldExpiryIntervalMs = 100;

RootPages root_pages(const KeyLookup& lookup) {
  return may_have_pages(lookup.record.type) ? root_pages_of(lookup.record) : RootPages();
}

}  // namespace

Keyspace::Keyspace(const Keyspace& base, Table& overlay, StateChecksum& hash)
    : table_(overlay, base.meter(), base.sizes()),
      records_(table_, hash),
      expiry_(base.expiry_, table_),
      garbage_(base.garbage_, table_),
      anchors_(base.anchors_, table_),
      sessions_(base.sessions_, records_, table_),
      pending_pops_(base.pending_pops_, records_),
      redelivers_pops_(base.redelivers_pops_),
      import_state_(base.import_state_, named_records_),
      deletions_(base.deletions_, records_),
      databases_(base.databases_),
      level_(base.level_),
      base_counters_(&base.counters_),
      usage_(base.usage_) {}

KeyLookup Keyspace::find(Database database, BytesView key, WallMillis now) const {
  const Partition partition = databases_.partitions[database];
  KeyLookup lookup{.key = key,
                   .stored = table_.get(Space::kData, TableKey(partition, key).view()),
                   .record = {},
                   .live = false,
                   .partition = partition};
  if (lookup.stored) {
    lookup.record = decode_record(extract_value(key, *lookup.stored));
    lookup.live = !has_expired(lookup.record, now);
  }
  return lookup;
}

KeyLookup Keyspace::look_up(Database database, BytesView key, WallMillis now) const {
  KeyLookup lookup = find(database, key, now);
  ++(lookup.live ? counters_.hits : counters_.misses);
  return lookup;
}

bool Keyspace::try_read(WallMillis due_by, absl::FunctionRef<void()> read) {
  const Counters before = counters_;
  due_by_ = due_by;
  met_due_deadline_ = false;
  read();
  if (met_due_deadline_) counters_ = before;
  return !met_due_deadline_;
}

Deadlines Keyspace::deadlines_set_by(absl::FunctionRef<void()> write) {
  std::optional<WrittenKeys> outer = std::exchange(written_, WrittenKeys());
  write();
  const WrittenKeys written = *std::exchange(written_, std::move(outer));
  if (written_) {
    std::ranges::copy(written.positions, std::back_inserter(written_->positions));
    written_->has_ttl |= written.has_ttl;
  }
  Deadlines first;
  if (!written.has_ttl) return first;
  for (const auto& [position, kind] : written.positions) {
    const auto stored = table_.get(Space::kData, position);
    if (!stored) continue;
    const WallMillis expiry = decode_record(decode_pair(position, *stored).value).final_expiry();
    if (expiry != 0 && (first.*kind == 0 || expiry < first.*kind)) first.*kind = expiry;
  }
  return first;
}

void Keyspace::report_lookups_since(const Counters& before) const {
  if (base_counters_ == nullptr) return;
  base_counters_->hits += counters_.hits - before.hits;
  base_counters_->misses += counters_.misses - before.misses;
}

std::uint64_t Keyspace::last_revision(const KeyLookup& lookup) const {
  const std::uint64_t replaced = databases_.replaced_at[*databases_.owner_of(lookup.partition)];
  return std::max(lookup.record.revision, replaced);
}

void Keyspace::report_change(ChangeKind kind, const KeyLookup& lookup, BytesView value) {
  const auto database = databases_.owner_of(lookup.partition);
  if (database) events_.key_changed({kind, lookup.key, value, *database}, lookup.live);
}

void Keyspace::report_expired_key(const KeyLookup& lookup) {
  const auto database = databases_.owner_of(lookup.partition);
  if (!database) return;
  if (lookup.record.final_expiry() == lookup.record.expire_at_ms) {
    ++counters_.expired;
    report_change(ChangeKind::kExpire, lookup);
  } else {
    counters_.expired_fields += record_item_count(lookup.record);
    events_.last_field_expired(*database, lookup.key);
  }
}

void Keyspace::report_expired_fields(const KeyLookup& lookup, std::uint64_t count) {
  counters_.expired_fields += count;
  report_change(ChangeKind::kExpireFields, lookup, type_name(RecordType::kHash));
}

void Keyspace::reconfigure() {
  events_.configure(named().get(Space::kSetting, kNotifySetting));
  redelivers_pops_ = setting_text(*this, kRedeliverSetting) == "yes";
  eviction_policy_ = setting_text(*this, kEvictionPolicySetting);
  eviction_databases_ = setting_text(*this, kEvictionDatabasesSetting);
  max_data_bytes_.reset();
  if (!setting_text(*this, kMaxDataSetting).empty())
    max_data_bytes_ = setting_count(*this, kMaxDataSetting);
  sessions_.set_timeout(1000 * setting_count(*this, kSessionTimeoutSetting));
}

void Keyspace::write(const KeyLookup& lookup, const Record& record, bool is_new_collection) {
  if (lookup.stored && !lookup.live) report_expired_key(lookup);
  // Report first, because the new value may be a view into the old record.
  if (record.type == RecordType::kString) {
    report_change(ChangeKind::kPut, lookup, record.value);
  } else if (record.type == RecordType::kChunkedString) {
    report_change(ChangeKind::kPutChunked, lookup);
  } else if (!is_stream(record.type)) {
    report_change(ChangeKind::kCollection, lookup, type_name(record.type));
  } else if (events_.has_observer()) {
    report_change(ChangeKind::kStream, lookup, decode_stream(record).last_id.text());
  }
  replace_record(lookup, record, is_new_collection);
}

void Keyspace::replace_record(const KeyLookup& lookup, const Record& record,
                              bool is_new_collection) {
  // Read the old record now, because the first change of the table invalidates its views.
  const WallMillis old_expiry = lookup.record.first_expiry();
  const WallMillis new_expiry = record.first_expiry();
  const bool is_renewal = written_ && record.final_expiry() != lookup.record.final_expiry();
  const auto database = databases_.owner_of(lookup.partition);
  if (database) databases_.expiring[*database].update(lookup.record, record);
  const bool keeps_pages = may_have_pages(record.type) && !is_new_collection;
  const RootPages pages = keeps_pages ? RootPages() : root_pages(lookup);
  begin_stored_value(lookup.key, buffer_);
  encode(record, buffer_);
  const TableKey position(lookup.partition, lookup.key);
  records_.replace(Space::kData, position.view(), lookup.stored, buffer_);
  recycle(buffer_);
  expiry_.update(position.view(), old_expiry, new_expiry);
  if (written_ && (!lookup.live || is_renewal)) {
    written_->positions.emplace_back(position.view(),
                                     lookup.live ? &Deadlines::of_renewal : &Deadlines::of_new_key);
    written_->has_ttl |= new_expiry != 0;
  }
  if (!lookup.stored) {
    ++databases_.keys[*database];
    anchors_.key_added(lookup.partition, position.view(), record.revision);
  }
  for (const std::uint64_t page : pages) garbage_.push_tree(page);
}

bool Keyspace::erase(const KeyLookup& lookup, bool without_pages) {
  const bool was_live = lookup.live;
  const RootPages pages = without_pages ? RootPages() : root_pages(lookup);
  if (lookup.stored) {
    const WallMillis old_expiry = lookup.record.first_expiry();
    was_live ? report_change(ChangeKind::kDelete, lookup) : report_expired_key(lookup);
    const auto database = databases_.owner_of(lookup.partition);
    if (database) {
      --databases_.keys[*database];
      databases_.expiring[*database].update(lookup.record, {});
    }
    const TableKey position(lookup.partition, lookup.key);
    records_.erase(Space::kData, position.view(), *lookup.stored);
    expiry_.update(position.view(), old_expiry, 0);
    anchors_.key_deleted(lookup.partition, position.view(), database.has_value());
    if (database) deletions_.add(*database, lookup.key, lookup.record.revision);
  }
  for (const std::uint64_t page : pages) garbage_.push_tree(page);
  return was_live;
}

KeyLookup Keyspace::find_at(BytesView position, Bytes& key) const {
  const auto stored = table_.get(Space::kData, position);
  KV_CHECK(stored, "an indexed key must exist");
  const StoredPair pair = decode_pair(position, *stored);
  key = pair.key;  // a long key is a view into the record, which is about to change
  return {.key = key,
          .stored = stored,
          .record = decode_record(pair.value),
          .live = true,
          .partition = pair.partition};
}

std::size_t Keyspace::erase_at(BytesView position) {
  Bytes key;
  const KeyLookup lookup = find_at(position, key);
  return erase(lookup) ? lookup.stored->size() : 0;
}

std::size_t Keyspace::expire(const ExpiryIndex::Entry& due, WallMillis now, std::uint64_t budget,
                             FieldPurger purger) {
  Bytes key;
  KeyLookup lookup = find_at(due.key, key);
  KV_CHECK(due.time == lookup.record.first_expiry(),
           "the expiry index must match the key's expiry time");
  const bool is_flushed = !databases_.owner_of(lookup.partition);
  if (is_flushed || lookup.record.is_expired(now)) {
    lookup.live = false;
    erase(lookup);
    return lookup.stored->size();
  }
  const PurgedFields purged = purger(*this, lookup.record.value, now, budget);
  lookup = find_at(due.key, key);  // page writes invalidated the lookup
  report_expired_fields(lookup, purged.count);
  Record record = lookup.record;
  record.value = purged.value;
  replace_record(lookup, record, /*is_new_collection=*/false);
  return lookup.stored->size() + purged.cost;
}

void Keyspace::scan(Partition partition, BytesView from, Visitor visitor) const {
  const TableKey first(partition, {});
  table_.scan(Space::kData, std::max(from, first.view()),
              [&](BytesView position, BytesView stored) {
                const StoredPair pair = decode_pair(position, stored);
                return pair.partition == partition &&
                       visitor({position, pair.key, decode_record(pair.value)});
              });
}

std::uint64_t Keyspace::reclaim(WallMillis now, std::uint64_t budget, FieldPurger purger) {
  const bool is_held = now < import_state_.holds_expiry_until();
  std::uint64_t cost = 0;
  while (cost < budget) {
    if (const auto due = is_held ? std::nullopt : expiry_.first_due(now)) {
      cost += record_cost(expire(*due, now, budget - cost, purger));
    } else if (const auto freed = sessions_.free_first_due(now)) {
      cost += record_cost(*freed);
    } else if (const auto top = garbage_.pop()) {
      cost += record_cost(free_garbage(*top));
    } else {
      break;
    }
  }
  if (level_ >= kSixthLevel) anchors_.sweep_if_due(now, garbage_);
  events_.notify(nullptr);
  return cost;
}

std::size_t Keyspace::free_garbage(const Garbage::Item& item) {
  if (item.kind == Garbage::Kind::kTree) return free_root(item.id);
  if (item.kind == Garbage::Kind::kSweep) return anchors_.continue_sweep(item, garbage_);
  return free_first_key(Partition{item.id}, item.resume_at);
}

std::size_t Keyspace::free_root(std::uint64_t number) {
  const Page page = pages_.get(number);
  std::vector<std::uint64_t> children;
  append_owned_pages(page, 0, page.size(), children);
  pages_.erase(number);
  for (const std::uint64_t child : children) garbage_.push_tree(child);
  return page.bytes().size();
}

std::size_t Keyspace::free_first_key(Partition partition, BytesView from) {
  Bytes position;
  scan(partition, from, [&](const ScannedKey& first) {
    position = first.position;
    return false;
  });
  if (position.empty()) return 0;
  garbage_.push_partition(partition, position);
  return erase_at(position);
}

std::optional<WallMillis> Keyspace::expiry_deadline(WallMillis now, WallMillis cluster_time) const {
  if (is_freeing()) return kGarbageDeadline;
  WallMillis expiry = expiry_.deadline(now);
  if (expiry <= cluster_time && cluster_time < import_state_.holds_expiry_until())
    expiry = cluster_time + kHeldExpiryIntervalMs;
  expiry = std::min(expiry, sessions_.deadline(now));
  return expiry == kNoDeadline ? std::nullopt : std::optional(expiry);
}

}  // namespace kvcluster::kv
