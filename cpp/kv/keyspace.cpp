#include "kv/keyspace.hpp"

#include <algorithm>
#include <new>
#include <utility>

#include "base/check.hpp"
#include "base/crc32c.hpp"
#include "kv/cluster_settings.hpp"
#include "kv/collection/collection.hpp"
#include "kv/stream/stream_record.hpp"
#include "kv/string_value.hpp"

namespace kvcluster::kv {
namespace {

// A record is busy when no more entries than these came since its last change. A long one never is:
// to hash many of them at once would hold the node up.
constexpr std::uint64_t kBusyEntries = 256;
constexpr std::size_t kLongestBusyBytes = 1024;

// Spaces other than kData have a single partition.
constexpr Partition kOwnPartition{};

std::size_t place_among_erased(const Slot& slot) {
  return (crc32c(slot.key) ^ std::to_underlying(slot.partition)) %
         std::tuple_size_v<ErasedRevisions>;
}

RootPages root_pages(const Slot& slot) {
  return may_have_pages(slot.record.type) ? pages_of(slot.record) : RootPages();
}

}  // namespace

Keyspace::Keyspace(const Keyspace& base, Table& overlay, StateHash& hash)
    : table_(overlay, base.meter()),
      hash_(hash),
      databases_(base.databases_),
      session_count_(base.session_count_),
      session_timeout_ms_(base.session_timeout_ms_),
      longest_value_(base.longest_value_),
      erased_(base.erased_),
      expiry_start_(base.expiry_start_),
      garbage_start_(base.garbage_start_) {}

// Each part is made where it is returned: to copy what was just written stalls the processor.
Slot Keyspace::find(Partition partition, BytesView key, WallMillis now) const {
  Slot slot{.key = key,
            .stored = table_.get_noted(Space::kData, TableKey(partition, key).view()),
            .record = {},
            .live = false,
            .partition = partition};
  if (slot.stored) {
    new (&slot.record) Record(decode_record(value_in_stored(key, slot.stored->value)));
    slot.live = !slot.record.due(now);
  }
  return slot;
}

Slot Keyspace::look_up(Database database, BytesView key, WallMillis now) const {
  Slot slot = find(database, key, now);
  ++(slot.live ? counters_.found : counters_.missed);
  return slot;
}

std::uint64_t Keyspace::last_revision(const Slot& slot) const {
  const std::uint64_t erased = slot.live ? 0 : erased_[place_among_erased(slot)];
  const std::uint64_t replaced = databases_.replaced_at[*databases_.owner_of(slot.partition)];
  return std::max({slot.record.revision, erased, replaced});
}

void Keyspace::note_erased(const Slot& slot) {
  std::uint64_t& newest = erased_[place_among_erased(slot)];
  newest = std::max(newest, slot.record.revision);
}

void Keyspace::tell(ChangeKind kind, const Slot& slot, BytesView value) {
  const auto database = databases_.owner_of(slot.partition);
  if (observer_ == nullptr || !database) return;
  const Change change{kind, slot.key, value, *database};
  observer_->changed(change);
  if (notifications_.enabled()) notifications_.changed(change, slot.live);
}

void Keyspace::publish(const Publication& publication) {
  changed_bytes_ += publication.channel.size() + publication.message.size();
  if (observer_ != nullptr) observer_->published(publication);
}

void Keyspace::notify(const Request* cause) {
  if (!notifications_.enabled() || observer_ == nullptr) return;
  for (const Publication& each : notifications_.take(cause)) observer_->published(each);
}

void Keyspace::reconfigure() {
  notifications_.configure(setting_text(*this, kNotifySetting));
  session_timeout_ms_ = 1000 * setting_count(*this, kSessionTimeoutSetting);
}

void Keyspace::write(const Slot& slot, const Record& record, bool another) {
  if (slot.stored && !slot.live) {  // it is due, and no purge has come to it yet
    tell(ChangeKind::kExpire, slot);
    ++counters_.expired;
  }
  // Before the change: the record's value may be a view that it ends.
  if (record.type == RecordType::kString) {
    tell(ChangeKind::kPut, slot, record.value);
  } else if (record.type == RecordType::kChunkedString) {
    tell(ChangeKind::kPutChunked, slot);
    note_length(decode_chunked_string(record.value).size);
  } else if (!is_stream(record.type)) {
    tell(ChangeKind::kCollection, slot, type_name(record.type));
  } else if (observer_ != nullptr) {
    tell(ChangeKind::kStream, slot, decode_stream(record).last_id.text());
  }
  // Read before the first change of the table ends the slot's views.
  const bool goes_on = may_have_pages(record.type) && !another;
  const RootPages pages = goes_on ? RootPages() : root_pages(slot);
  longest_value_ = std::max(longest_value_, std::uint64_t{record.value.size()});
  begin_stored_value(slot.key, fresh_);
  encode(record, fresh_);
  const TableKey position(slot.partition, slot.key);
  const bool is_busy = slot.stored && record.revision - slot.record.revision <= kBusyEntries &&
                       fresh_.size() <= kLongestBusyBytes;
  replace(Space::kData, position.view(), slot.stored, slot.record.expire_at_ms, fresh_,
          record.expire_at_ms, is_busy);
  if (!slot.stored) {
    ++databases_.keys[*databases_.owner_of(slot.partition)];
    marks_.key_added(slot.partition, position.view(), record.revision);
  }
  for (const std::uint64_t page : pages) abandon(page);
}

bool Keyspace::erase(const Slot& slot, bool without_pages) {
  const bool was_live = slot.live;
  const RootPages pages = without_pages ? RootPages() : root_pages(slot);
  if (slot.stored) {
    tell(was_live ? ChangeKind::kDelete : ChangeKind::kExpire, slot);
    const auto database = databases_.owner_of(slot.partition);
    if (database) {
      --databases_.keys[*database];
      if (!was_live) ++counters_.expired;
      note_erased(slot);
    }
    const TableKey position(slot.partition, slot.key);
    remove(Space::kData, position.view(), *slot.stored, slot.record.expire_at_ms);
    marks_.key_deleted(slot.partition, position.view(), database.has_value());
  }
  for (const std::uint64_t page : pages) abandon(page);
  return was_live;
}

void Keyspace::erase_at(BytesView position, const Table::Noted& stored, WallMillis now) {
  const StoredPair pair = decode_pair(position, stored.value);
  const Bytes key(pair.key);  // a long key is a view into the record that is being erased
  const Record record = decode_record(pair.value);
  erase({.key = key,
         .stored = stored,
         .record = record,
         .live = !record.due(now),
         .partition = pair.partition});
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

std::vector<Bytes> Keyspace::positions_from(Partition partition, BytesView from,
                                            std::size_t max_count) const {
  std::vector<Bytes> positions;
  scan(partition, from, [&](const ScannedKey& each) {
    positions.emplace_back(each.position);
    return positions.size() < max_count;
  });
  return positions;
}

std::optional<BytesView> Keyspace::own_record(Space space, BytesView name) const {
  const auto stored = table_.get(space, TableKey(kOwnPartition, name).view());
  if (!stored) return std::nullopt;
  return value_in_stored(name, *stored);
}

void Keyspace::write_own_record(Space space, BytesView name, BytesView value) {
  const TableKey key(kOwnPartition, name);
  begin_stored_value(name, fresh_);
  replace(space, key.view(), table_.get_noted(space, key.view()), 0, fresh_.append(value), 0);
}

void Keyspace::erase_own_record(Space space, BytesView name) {
  const TableKey key(kOwnPartition, name);
  if (const auto stored = table_.get_noted(space, key.view()))
    remove(space, key.view(), *stored, 0);
}

void Keyspace::scan_own_records(Space space, OwnVisitor visitor) const {
  table_.scan(space, {}, [&](BytesView key, BytesView stored) {
    const StoredPair pair = decode_pair(key, stored);
    visitor(pair.key, pair.value);
    return true;
  });
}

void Keyspace::announce_message(BytesView key, StreamId id, BytesView fields) {
  if (observer_ != nullptr) observer_->message_added(key, id, fields);
}

void Keyspace::replace(Space space, BytesView key, const std::optional<Table::Noted>& old,
                       WallMillis old_expiry, BytesView fresh, WallMillis fresh_expiry,
                       bool is_busy) {
  // The hash first: `old` is a view that the first change of the table ends.
  changed_bytes_ += fresh.size() + (old ? old->value.size() : 0);
  if (fresh.size() > Pages::kLongBytes) long_bytes_ += fresh.size();
  if (!old && space == Space::kSession) ++session_count_;
  if (!is_busy || !old || !UnsettledRecords::contains(*old)) {
    if (old) unhash(space, key, *old);
    if (is_busy) unsettled_.add(space, key);
  }
  const Table::Note term = is_busy ? UnsettledRecords::kNoTerm : hash_.add(space, key, fresh);
  hashed_bytes_ += fresh.size();
  if (old_expiry != fresh_expiry) {
    if (old_expiry != 0) unindex_expiry(old_expiry, space, key);
    if (fresh_expiry != 0) index_expiry(fresh_expiry, space, key);
  }
  table_.put_noted(space, key, fresh, term);
}

void Keyspace::remove(Space space, BytesView key, const Table::Noted& old, WallMillis old_expiry) {
  changed_bytes_ += old.value.size();
  unhash(space, key, old);
  if (space == Space::kSession) --session_count_;
  if (old_expiry != 0) unindex_expiry(old_expiry, space, key);
  table_.erase(space, key);
}

void Keyspace::unhash(Space space, BytesView key, const Table::Noted& old) {
  if (old.note == nullptr) hashed_bytes_ += old.value.size();
  hash_.remove(space, key, old);
}

void Keyspace::settle(std::size_t left) {
  pages_.write_back();
  unsettled_.settle(left);
}

StateHash Keyspace::settled_hash() const {
  StateHash hash = hash_;
  unsettled_.visit([&](Space space, BytesView key, BytesView stored) {
    const bool is_page = space == Space::kPage;
    hash.remove(UnsettledRecords::kNoTerm);
    hash.add(space, key, is_page ? pages_.newest(Pages::number_in(key), stored) : stored);
  });
  return hash;
}

}  // namespace kvcluster::kv
