// The operations that replace whole databases: flush, swap and restore.
//
// All records are stored in one ordered key-value map, the table. Each database keeps its keys in a
// separate key range of the table, called a partition (see databases.hpp). A small flush erases
// keys one by one. A large flush clears the table or assigns the database a new partition.
#include <utility>
#include <vector>

#include "kv/state/keyspace.hpp"

namespace kvcluster::kv {
namespace {

// Holds Databases::encode(). Absent while every database still has its initial partition.
constexpr BytesView kDatabasesRecord = "partitions";

bool is_small_database(const Keyspace& keyspace, Database database) {
  if (keyspace.databases().keys[database] > Keyspace::kSmallFlushRecords) return false;
  std::uint64_t bytes = 0;
  keyspace.scan(keyspace.databases().partitions[database], {}, [&](const ScannedKey& scanned) {
    bytes += scanned.key.size() + scanned.record.value.size();
    return bytes <= Keyspace::kSmallFlushBytes;
  });
  return bytes <= Keyspace::kSmallFlushBytes;
}

bool is_small_keyspace(const Keyspace& keyspace) {
  return keyspace.key_count() <= Keyspace::kSmallFlushRecords &&
         keyspace.sizes().keys + keyspace.sizes().pending_pops <= Keyspace::kSmallFlushBytes;
}

}  // namespace

void Keyspace::flush_keys(Database database) {
  const std::uint64_t keys = databases_.keys[database];
  const Partition partition = databases_.partitions[database];
  std::vector<Bytes> table_keys;
  if (keys > 0) {
    scan(partition, {}, [&](const ScannedKey& scanned) {
      table_keys.emplace_back(scanned.position);
      return table_keys.size() < keys;
    });
  }
  for (const Bytes& table_key : table_keys) erase_at(table_key);
  sweep_tombstones(partition);
}

void Keyspace::sweep_tombstones(Partition partition) {
  if (level_ >= kSixthLevel) anchors_.sweep_partition(partition, garbage_);
}

void Keyspace::flush_all(std::uint64_t revision) {
  if (!is_small_keyspace(*this)) return flush_table(revision);
  pending_pops_.discard(std::nullopt);
  for (Database database = 0; database < kDatabases; ++database) flush_keys(database);
}

void Keyspace::flush(Database database, std::uint64_t revision) {
  pending_pops_.discard(database);
  const std::uint64_t keys = databases_.keys[database];
  if (database == 0 && keys == key_count() && !is_small_keyspace(*this) &&
      pending_pops_.counts().empty()) {
    // Database 0 holds every key and no pending pop would be lost, so clear the whole table.
    flush_table(revision);
  } else if (is_small_database(*this, database)) {
    flush_keys(database);
  } else {
    // Switch to an empty partition. The old one is garbage collected later.
    sweep_tombstones(databases_.partitions[database]);
    garbage_.push_partition(
        std::exchange(databases_.partitions[database], databases_.unused_partition()));
    databases_.keys[database] = 0;
    databases_.expiring[database] = {};
    mark_replaced(database, revision);
  }
}

// Clears the table, so the cost does not depend on the number of records.
void Keyspace::flush_table(std::uint64_t revision) {
  events_.database_replaced();
  records_.clear();
  reload_components();
  deletions_.restore({.earlier_revision = revision});  // any key may have existed
}

void Keyspace::swap_databases(Database first, Database second, std::uint64_t revision) {
  if (first == second) return;
  pending_pops_.discard(first);
  pending_pops_.discard(second);
  if (databases_.keys[first] + databases_.keys[second] == 0) return;
  std::swap(databases_.partitions[first], databases_.partitions[second]);
  std::swap(databases_.keys[first], databases_.keys[second]);
  std::swap(databases_.expiring[first], databases_.expiring[second]);
  mark_replaced(first, revision);
  mark_replaced(second, revision);
}

void Keyspace::mark_replaced(Database database, std::uint64_t revision) {
  databases_.replaced_at[database] = revision;
  named_records_.put(Space::kDatabase, kDatabasesRecord, databases_.encode());
  events_.database_replaced();
}

Counts Keyspace::counts() const {
  return {databases_.keys, databases_.expiring, sessions_.size(), deletions_.current(), sizes(),
          level_};
}

void Keyspace::restore(const Counts& counts) {
  reload_components();
  level_ = counts.level;
  table_.restore(counts.sizes);
  databases_.keys = counts.keys;
  databases_.expiring = counts.expiring;
  sessions_.restore(counts.sessions);
  deletions_.restore(counts.deletions);
  import_state_.reload();
  reconfigure();
}

void Keyspace::reload_components() {
  expiry_.reload();
  garbage_.reload();
  anchors_.reload();
  pending_pops_.reload();
  load_databases({});
}

void Keyspace::load_databases(const KeyCounts& keys) {
  databases_ = {};
  databases_.keys = keys;
  if (const auto stored = named_records_.get(Space::kDatabase, kDatabasesRecord))
    databases_.decode(*stored);
}

}  // namespace kvcluster::kv
