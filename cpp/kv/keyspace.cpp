#include "kv/keyspace.hpp"

#include <algorithm>
#include <new>
#include <utility>

#include "base/check.hpp"
#include "base/crc32c.hpp"
#include "kv/cluster_settings.hpp"
#include "kv/collection/collection.hpp"
#include "kv/stream/legacy_record.hpp"
#include "kv/stream/stream_record.hpp"

namespace kvcluster::kv {
namespace {

// A record is busy when no more entries than these came since its last change. A long one never is:
// to hash many of them at once would hold the node up.
constexpr std::uint64_t kBusyEntries = 256;
constexpr std::size_t kLongestBusyBytes = 1024;

std::size_t place_among_erased(const Slot& slot) {
  return (crc32c(slot.key) ^ std::to_underlying(slot.partition)) %
         std::tuple_size_v<ErasedRevisions>;
}

RootPages root_pages(const Slot& slot) {
  return is_collection(slot.record.type) ? pages_of(slot.record) : RootPages();
}

// In kStream a key begins with the length of the stream's key, which is never 0.
Bytes own_key(BytesView name) { return Bytes(2, '\0').append(name); }

}  // namespace

Keyspace::Keyspace(const Keyspace& base, Table& overlay, StateHash& hash)
    : table_(overlay, base.meter()),
      hash_(hash),
      databases_(base.databases_),
      purged_up_to_(base.purged_up_to_),
      session_count_(base.session_count_),
      own_count_(base.own_count_),
      longest_value_(base.longest_value_),
      erased_(base.erased_),
      expiry_start_(base.expiry_start_) {}

StreamHead Keyspace::head_in(const Slot& slot) {
  const bool is_legacy = slot.stored && slot.record.type == RecordType::kStream;
  return is_legacy ? decode_stream_head(slot.record.value) : StreamHead{};
}

// Each part is made where it is returned: to copy what was just written stalls the processor.
Slot Keyspace::find(Partition partition, BytesView key, WallMillis now) const {
  const TableKey place(partition, key);
  const bool fits = place.bytes().size() <= kMaxKeyBytes;
  Slot slot{.key = key,
            .stored = fits ? table_.get_noted(place.space(), place.bytes()) : std::nullopt,
            .record = {},
            .live = false,
            .partition = partition};
  if (slot.stored) {
    new (&slot.record) Record(decode_record(slot.stored->value));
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

void Keyspace::reconfigure() { notifications_.configure(setting_text(*this, kNotifySetting)); }

void Keyspace::write(const Slot& slot, const Record& record, bool another) {
  if (slot.stored && !slot.live) {  // it is due, and no purge has come to it yet
    tell(ChangeKind::kExpire, slot);
    ++counters_.expired;
  }
  // Before the change: the record's value may be a view that it ends.
  if (record.type == RecordType::kString) {
    tell(ChangeKind::kPut, slot, record.value);
  } else if (!is_stream(record.type)) {
    tell(ChangeKind::kCollection, slot, type_name(record.type));
  } else if (observer_ != nullptr) {
    tell(ChangeKind::kStream, slot, decode_stream(record).last_id.text());
  }
  put(slot, record, another);
}

void Keyspace::put(const Slot& slot, const Record& record, bool another) {
  // Read before the first change of the table ends the slot's views.
  const StreamHead replaced = record.type == RecordType::kStream ? StreamHead{} : head_in(slot);
  const bool goes_on = is_collection(record.type) && !another;
  const RootPages pages = goes_on ? RootPages() : root_pages(slot);
  longest_value_ = std::max(longest_value_, std::uint64_t{record.value.size()});
  fresh_.clear();
  encode(record, fresh_);
  const TableKey place(slot.partition, slot.key);
  const bool is_busy = slot.stored && record.revision - slot.record.revision <= kBusyEntries &&
                       fresh_.size() <= kLongestBusyBytes;
  replace(place.space(), place.bytes(), slot.stored, slot.record.expire_at_ms, fresh_,
          record.expire_at_ms, is_busy);
  if (!slot.stored) {
    ++databases_.keys[*databases_.owner_of(slot.partition)];
    marks_.key_added(slot.partition, slot.key);
  }
  erase_elements(slot.key, replaced.first, replaced.last + 1);
  for (const std::uint64_t page : pages) abandon(page);
}

bool Keyspace::erase(const Slot& slot, bool without_pages) {
  const bool was_live = slot.live;
  const StreamHead head = head_in(slot);
  const RootPages pages = without_pages ? RootPages() : root_pages(slot);
  if (slot.stored) {
    tell(was_live ? ChangeKind::kDelete : ChangeKind::kExpire, slot);
    if (const auto database = databases_.owner_of(slot.partition)) {
      --databases_.keys[*database];
      if (!was_live) ++counters_.expired;
      note_erased(slot);
    }
    const TableKey place(slot.partition, slot.key);
    remove(place.space(), place.bytes(), *slot.stored, slot.record.expire_at_ms);
    marks_.key_deleted(slot.partition, slot.key);
  }
  erase_elements(slot.key, head.first, head.last + 1);
  for (const std::uint64_t page : pages) abandon(page);
  return was_live;
}

void Keyspace::scan(Partition partition, BytesView from, const Visitor& visitor) const {
  const TableKey prefix(partition, {});
  const TableKey first(partition, from.substr(0, kMaxKeyBytes - prefix.bytes().size()));
  table_.scan(first.space(), first.bytes(), [&](BytesView key, BytesView stored) {
    if (!key.starts_with(prefix.bytes())) return false;
    key.remove_prefix(prefix.bytes().size());
    return key < from || visitor(key, decode_record(stored));
  });
}

std::optional<BytesView> Keyspace::own_record(BytesView name) const {
  return table_.get(Space::kStream, own_key(name));
}

void Keyspace::write_own_record(BytesView name, BytesView value) {
  const Bytes key = own_key(name);
  if (const auto old = table_.get(Space::kStream, key)) {
    hash_.remove(Space::kStream, key, *old);
  } else {
    ++own_count_;
  }
  hash_.add(Space::kStream, key, value);
  hashed_bytes_ += value.size();
  table_.put(Space::kStream, key, value);
}

void Keyspace::erase_own_record(BytesView name) {
  erase_element(own_key(name));
  --own_count_;
}

void Keyspace::scan_own_records(const OwnVisitor& visitor) const {
  const Bytes first = own_key({});
  table_.scan(Space::kStream, first, [&](BytesView key, BytesView value) {
    if (!key.starts_with(first)) return false;
    visitor(key.substr(first.size()), value);
    return true;
  });
}

void Keyspace::add_element(BytesView key, std::uint64_t sequence, BytesView value) {
  const Bytes element = stream_element_key(key, sequence);
  changed_bytes_ += value.size();
  hash_.add(Space::kStream, element, value);
  table_.put(Space::kStream, element, value);
}

void Keyspace::announce_message(BytesView key, StreamId id, BytesView fields) {
  if (observer_ != nullptr) observer_->message_added(key, id, fields);
}

void Keyspace::erase_element(BytesView element_key) {
  const auto stored = table_.get(Space::kStream, element_key);
  if (!stored && table_.damaged()) return;
  KV_CHECK(stored, "a stream has all the elements that its record names");
  changed_bytes_ += element_key.size() + stored->size();
  hash_.remove(Space::kStream, element_key, *stored);
  table_.erase(Space::kStream, element_key);
}

void Keyspace::erase_elements(BytesView key, std::uint64_t first, std::uint64_t end) {
  for (std::uint64_t sequence = first; sequence < end; ++sequence) {
    erase_element(stream_element_key(key, sequence));
  }
}

void Keyspace::scan_elements(BytesView key, std::uint64_t first, std::uint64_t last,
                             const ElementVisitor& visitor) const {
  const Bytes end = stream_element_key(key, last);
  table_.scan(Space::kStream, stream_element_key(key, first),
              [&](BytesView element, BytesView value) {
                return element <= end && visitor(stream_sequence(element), value);
              });
}

std::optional<Session> Keyspace::session(BytesView client) const {
  const auto stored = table_.get(Space::kSession, client);
  if (!stored) return std::nullopt;
  return decode_session(*stored);
}

void Keyspace::write_session(BytesView client, const Session& session) {
  const auto old = table_.get_noted(Space::kSession, client);
  const WallMillis old_expiry =
      old ? session_expiry_ms(decode_session(old->value).last_used_ms) : 0;
  fresh_.clear();
  encode(session, fresh_);
  replace(Space::kSession, client, old, old_expiry, fresh_,
          session_expiry_ms(session.last_used_ms));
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
    const bool is_page = space == Space::kStream && Pages::is_key(key);
    hash.remove(UnsettledRecords::kNoTerm);
    hash.add(space, key, is_page ? pages_.newest(Pages::number_in(key), stored) : stored);
  });
  return hash;
}

}  // namespace kvcluster::kv
