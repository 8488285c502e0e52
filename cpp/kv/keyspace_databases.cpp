// What happens to whole databases: flushed, swapped, restored.
#include <tuple>
#include <utility>
#include <vector>

#include "kv/keyspace.hpp"

namespace kvcluster::kv {
namespace {

// Databases::encode(); missing while each database has its first partition.
constexpr BytesView kDatabasesRecord = "partitions";

}  // namespace

bool Keyspace::is_small(Database database) const {
  if (databases_.keys[database] > kFewRecords) return false;
  std::uint64_t bytes = 0;
  scan(partition_of(database), {}, [&](const ScannedKey& each) {
    bytes += each.key.size() + each.record.value.size();
    return bytes <= kFewBytes;
  });
  return bytes <= kFewBytes;
}

bool Keyspace::flushes_one_by_one() const {
  if (key_count() > kFewRecords) return false;
  std::size_t records = 0;
  std::uint64_t bytes = 0;
  const auto are_few = [&] { return records <= kFewRecords && bytes <= kFewBytes; };
  for (const Space space : kHashedSpaces) {
    if (spec_of(space).survives_flush) continue;
    table_.scan(space, {}, [&](BytesView, BytesView stored) {
      ++records;
      bytes += stored.size();
      return are_few();
    });
  }
  return are_few();
}

void Keyspace::flush_one_by_one(Database database) {
  const std::uint64_t keys = databases_.keys[database];
  if (keys == 0) return;
  for (const Bytes& position : positions_from(partition_of(database), {}, keys)) {
    if (const auto stored = table_.get_noted(Space::kData, position))
      erase_at(position, *stored, 0);
  }
}

void Keyspace::flush_all(std::uint64_t revision) {
  if (!flushes_one_by_one()) return flush_at_once(revision);
  for (const Bytes& key : timer_keys(kFewRecords)) take_timer(key);
  for (Database database = 0; database < kDatabases; ++database) flush_one_by_one(database);
}

void Keyspace::flush(Database database, std::uint64_t revision) {
  const std::uint64_t keys = databases_.keys[database];
  if (database == 0 && keys == key_count() && !flushes_one_by_one() && timer_keys(1).empty()) {
    flush_at_once(revision);
  } else if (is_small(database)) {
    flush_one_by_one(database);
  } else {
    drop(std::exchange(databases_.partitions[database], databases_.unused_partition()));
    databases_.keys[database] = 0;
    note_replaced(database, revision);
  }
}

// Leaves the same state as if they were erased one by one, and takes no longer for more of them.
void Keyspace::flush_at_once(std::uint64_t revision) {
  std::vector<std::tuple<Space, Bytes, Bytes>> survivors;
  for (const SpaceSpec& spec : kSpaces) {
    if (!spec.survives_flush) continue;
    table_.scan(spec.space, {}, [&](BytesView key, BytesView stored) {
      survivors.emplace_back(spec.space, key, stored);
      return true;
    });
  }
  if (observer_ != nullptr) observer_->flushed();
  table_.clear();
  hash_.remove_records();
  unsettled_.forget();
  pages_.restored();
  databases_ = {};
  session_count_ = longest_value_ = 0;
  expiry_start_ = {};
  erased_.fill(revision);  // nothing is known of each
  for (const auto& [space, key, stored] : survivors) {
    if (!spec_of(space).is_hashed) {
      table_.put(space, key, stored);
      continue;
    }
    const WallMillis expiry = space == Space::kSession ? decode_session(stored).expire_at_ms : 0;
    replace(space, key, std::nullopt, 0, stored, expiry);
  }
}

void Keyspace::swap_databases(Database one, Database other, std::uint64_t revision) {
  if (one == other || databases_.keys[one] + databases_.keys[other] == 0) return;
  std::swap(databases_.partitions[one], databases_.partitions[other]);
  std::swap(databases_.keys[one], databases_.keys[other]);
  note_replaced(one, revision);
  note_replaced(other, revision);
}

void Keyspace::note_replaced(Database database, std::uint64_t revision) {
  databases_.replaced_at[database] = revision;
  write_own_record(Space::kDatabase, kDatabasesRecord, databases_.encode());
  if (observer_ != nullptr) observer_->flushed();
}

void Keyspace::restore(const KeyCounts& keys, std::uint64_t sessions, std::uint64_t longest_value,
                       const ErasedRevisions& erased) {
  longest_value_ = longest_value;
  databases_ = {};
  if (const auto stored = own_record(Space::kDatabase, kDatabasesRecord))
    databases_.decode(*stored);
  databases_.keys = keys;
  session_count_ = sessions;
  erased_ = erased;
  expiry_start_ = {};
  garbage_start_.clear();
  reconfigure();
  unsettled_.forget();
  pages_.restored();
}

}  // namespace kvcluster::kv
