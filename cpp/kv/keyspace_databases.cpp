// What happens to whole databases: flushed, swapped, restored.
#include <utility>
#include <vector>

#include "kv/keyspace.hpp"
#include "kv/scan_cursor.hpp"

namespace kvcluster::kv {
namespace {

// Databases::encode(); missing while each database has its first partition.
constexpr BytesView kDatabasesRecord = "@databases";

}  // namespace

std::vector<Bytes> Keyspace::keys_from(Partition partition, BytesView from,
                                       std::size_t most) const {
  std::vector<Bytes> keys;
  scan(partition, from, [&](BytesView key, const Record&) {
    keys.emplace_back(key);
    return keys.size() < most;
  });
  return keys;
}

std::uint64_t Keyspace::bytes_to_flush(Database database) const {
  std::uint64_t bytes = 0;
  if (level_ < kLongValuesLevel || databases_.keys[database] == 0) return bytes;
  scan(partition_of(database), {}, [&](BytesView, const Record& record) {
    bytes += record.value.size();
    return bytes <= kFewBytes;
  });
  return bytes;
}

bool Keyspace::flushes_one_by_one() const {
  const std::uint64_t staying = session_count_ + (level_ >= kLongValuesLevel ? own_count_ : 0);
  if (hash_.count() > staying + kFewRecords) return false;
  std::uint64_t bytes = 0;
  for (Database database = 0; database < kDatabases && bytes <= kFewBytes; ++database) {
    bytes += bytes_to_flush(database);
  }
  return bytes <= kFewBytes;
}

void Keyspace::flush_one_by_one(Database database) {
  if (databases_.keys[database] == 0) return;
  for (const Bytes& key : keys_from(partition_of(database), {}, databases_.keys[database])) {
    erase(find(database, key, 0));
  }
}

void Keyspace::flush_all(std::uint64_t revision) {
  if (!flushes_one_by_one()) return flush_at_once(revision);
  for (const Bytes& key : timer_keys(kFewRecords)) take_timer(key);
  for (Database database = 0; database < kDatabases; ++database) flush_one_by_one(database);
}

bool Keyspace::flush(Database database, std::uint64_t revision) {
  const std::uint64_t keys = databases_.keys[database];
  if (database == 0 && keys == key_count() && !flushes_one_by_one() && timer_keys(1).empty()) {
    flush_at_once(revision);
  } else if (keys <= kFewRecords && bytes_to_flush(database) <= kFewBytes) {
    flush_one_by_one(database);
  } else {
    const auto fresh = free_partition();
    if (!fresh) return false;
    drop(std::exchange(databases_.partitions[database], *fresh));
    databases_.keys[database] = 0;
    note_replaced(database, revision);
  }
  return true;
}

// Leaves the same state as if they were erased one by one, and takes no longer for more of them.
void Keyspace::flush_at_once(std::uint64_t revision) {
  std::vector<std::pair<Bytes, Bytes>> sessions;
  table_.scan(Space::kSession, {}, [&](BytesView client, BytesView stored) {
    sessions.emplace_back(client, stored);
    return true;
  });
  std::vector<std::pair<Bytes, Bytes>> own;
  scan_own_records([&](BytesView name, BytesView value) {
    if (name != kDatabasesRecord) own.emplace_back(name, value);
  });
  if (observer_ != nullptr) observer_->flushed();
  table_.clear();
  hash_.remove_records();
  unsettled_.forget();
  pages_.restored();
  databases_ = {};
  session_count_ = own_count_ = longest_value_ = 0;
  expiry_start_ = {};
  erased_.fill(revision);  // nothing is known of each
  for (const auto& [client, stored] : sessions) {
    replace(Space::kSession, client, std::nullopt, 0, stored,
            session_expiry_ms(decode_session(stored).last_used_ms));
  }
  for (const auto& [name, value] : own) write_own_record(name, value);
}

std::optional<Partition> Keyspace::free_partition() const {
  for (auto number = std::to_underlying(Partition::kFirstPrefix);
       Partition{number} <= Partition::kLastPrefix; ++number) {
    const Partition partition{number};
    if (!databases_.owner_of(partition) && !is_dropped(partition)) return partition;
  }
  return std::nullopt;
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
  write_own_record(kDatabasesRecord, databases_.encode());
  if (observer_ != nullptr) observer_->flushed();
}

void Keyspace::restore(const KeyCounts& keys, std::uint64_t sessions, std::uint64_t longest_value,
                       const ErasedRevisions& erased) {
  longest_value_ = longest_value;
  databases_ = {};
  if (const auto stored = own_record(kDatabasesRecord)) databases_.decode(*stored);
  databases_.keys = keys;
  session_count_ = sessions;
  own_count_ = 0;
  scan_own_records([this](BytesView, BytesView) { ++own_count_; });
  erased_ = erased;
  expiry_start_ = {};
  purged_up_to_ = {};
  reconfigure();
  unsettled_.forget();
  pages_.restored();
  if (marks_.first_from(Partition::kData, 0)) return;
  // Few keys, or a state that was saved before there were marks.
  std::vector<Bytes> marks;
  table_.scan(Space::kData, {}, [&](BytesView key, BytesView) {
    if (mark_number(key) != 0) marks.emplace_back(key);
    return true;
  });
  for (const Bytes& key : marks) marks_.key_added(Partition::kData, key);
}

}  // namespace kvcluster::kv
