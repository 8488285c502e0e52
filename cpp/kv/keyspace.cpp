#include "kv/keyspace.hpp"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "base/digest.hpp"
#include "kv/big_endian.hpp"
#include "kv/cluster_settings.hpp"
#include "kv/collection/collection.hpp"
#include "kv/collection/page.hpp"
#include "kv/stream/legacy_record.hpp"
#include "kv/stream/stream_record.hpp"

namespace kvcluster::kv {
namespace {

constexpr WallMillis kNever = std::numeric_limits<WallMillis>::max();
constexpr std::size_t kTimeBytes = sizeof(WallMillis);
constexpr std::size_t kKeyHashBytes = 16;  // in a key of kExpiry
// What a purge takes has seldom been used for long: it may have to come from the disk.
constexpr std::uint64_t kPurgedInBytes = 16U << 10U;
constexpr WallMillis kAbandoned = 1;  // long ago
// A record is busy when no more entries than these came since its last change. A long one never is:
// to hash many of them at once would hold the node up.
constexpr std::uint64_t kBusyEntries = 256;
constexpr std::size_t kLongestBusyBytes = 1024;

// u8 space | key
Bytes located(Space space, BytesView key) {
  Bytes bytes;
  bytes.reserve(1 + key.size());
  Encoder encoder(bytes);
  encoder.u8(static_cast<std::uint8_t>(space));
  encoder.raw(key);
  return bytes;
}

// The time; then as much of a hash as tells records of the same time apart, because a key with a
// time before it could pass 511 bytes.
Bytes expiry_key(WallMillis time, BytesView located_key) {
  Bytes key;
  append_big_endian(time, kTimeBytes, key);
  key.append(blake2b_256(located_key).view().substr(0, kKeyHashBytes));
  return key;
}

WallMillis expiry_time(BytesView key) {
  KV_CHECK(key.size() == kTimeBytes + kKeyHashBytes, "an entry of the expiry index is damaged");
  return big_endian(key.substr(0, kTimeBytes));
}

std::size_t place_among_erased(const Slot& slot) {
  return (crc32c(slot.key) ^ std::to_underlying(slot.partition)) %
         std::tuple_size_v<ErasedRevisions>;
}

// Empty unless the slot holds a legacy stream.
StreamHead head_in(const Slot& slot) {
  const bool is_legacy = slot.stored && slot.record.type == RecordType::kStream;
  return is_legacy ? decode_stream_head(slot.record.value) : StreamHead{};
}

RootPages root_pages(const Slot& slot) {
  return is_collection(slot.record.type) ? pages_of(slot.record) : RootPages();
}

// In kStream a key begins with the length of the stream's key, which is never 0.
Bytes own_key(BytesView name) { return Bytes(2, '\0').append(name); }

// Nor is it 511. The value: u64 time, big-endian | request.
constexpr BytesView kTimerPrefix = "\x01\xFF";

Bytes timer_key(std::uint64_t id) {
  Bytes key(kTimerPrefix);
  append_big_endian(id, sizeof(id), key);
  return key;
}

}  // namespace

Slot Keyspace::find(Partition partition, BytesView key, WallMillis now) const {
  Slot slot{.key = key, .stored = {}, .record = {}, .live = false, .partition = partition};
  const TableKey place(partition, key);
  if (place.bytes().size() <= kMaxKeyBytes)
    slot.stored = table_.get_noted(place.space(), place.bytes());
  if (slot.stored) {
    slot.record = decode_record(slot.stored->value);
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
  if (table_.can_undo()) erased_before_.emplace_back(&newest, newest);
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
  if (!notifications_.enabled()) return;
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

void Keyspace::abandon(std::uint64_t page) {
  const Page content = pages_.get(page);
  if (content.bytes().empty()) return;  // damaged
  if (content.is_leaf()) return pages_.erase(page);
  index_expiry(kAbandoned, Space::kStream, Pages::key_of(page));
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
  if (const auto old = table_.get(Space::kStream, key)) hash_.remove(Space::kStream, key, *old);
  hash_.add(Space::kStream, key, value);
  hashed_bytes_ += value.size();
  table_.put(Space::kStream, key, value);
}

void Keyspace::erase_own_record(BytesView name) { erase_element(own_key(name)); }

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

void Keyspace::index_expiry(WallMillis time, Space space, BytesView key) {
  const Bytes place = located(space, key);
  const Bytes entry = expiry_key(time, place);
  table_.put(Space::kExpiry, entry, place);
  if (entry < expiry_start_.key) expiry_start_ = {time, entry};
}

void Keyspace::unindex_expiry(WallMillis time, Space space, BytesView key) {
  table_.erase(Space::kExpiry, expiry_key(time, located(space, key)));
}

Keyspace::ExpiryStart Keyspace::nothing_expires() {
  return {.time = kNever, .key = Bytes(kTimeBytes, '\xFF')};
}

void Keyspace::set_timer(std::uint64_t id, WallMillis at, BytesView request) {
  cancel_timer(id);
  fresh_.clear();
  append_big_endian(at, kTimeBytes, fresh_);
  replace(Space::kStream, timer_key(id), std::nullopt, 0, fresh_.append(request), at);
}

void Keyspace::cancel_timer(std::uint64_t id) { take_timer(timer_key(id)); }

Bytes Keyspace::take_timer(BytesView key) {
  const auto stored = table_.get_noted(Space::kStream, key);
  if (!stored) return {};
  Bytes request(stored->value.substr(kTimeBytes));
  remove(Space::kStream, key, *stored, big_endian(stored->value.substr(0, kTimeBytes)));
  return request;
}

std::vector<Bytes> Keyspace::timer_keys(std::size_t most) const {
  std::vector<Bytes> keys;
  table_.scan(Space::kStream, kTimerPrefix, [&](BytesView key, BytesView) {
    if (!key.starts_with(kTimerPrefix)) return false;
    keys.emplace_back(key);
    return keys.size() < most;
  });
  return keys;
}

Bytes Keyspace::purge_due(WallMillis now) {
  if (now < expiry_start_.time) return {};
  std::vector<std::pair<WallMillis, Bytes>> due;
  const Bytes from = std::exchange(expiry_start_, nothing_expires()).key;
  table_.scan(Space::kExpiry, from, [&](BytesView key, BytesView place) {
    const WallMillis time = expiry_time(key);
    if (time > now || due.size() == kMaxPurge) {
      expiry_start_ = {time, Bytes(key)};
      return false;
    }
    due.emplace_back(time, place);
    return true;
  });
  std::size_t work = kMaxPurge;
  for (const auto& [time, place] : due) {
    KV_CHECK(place.size() > 1, "an entry of the expiry index is damaged");
    const auto space = static_cast<Space>(place.front());
    const BytesView key = BytesView(place).substr(1);
    const bool is_timer = space == Space::kStream && key.starts_with(kTimerPrefix);
    const std::size_t before = work;
    const bool goes_on = !is_timer && purge(space, key, time, work);
    hashed_bytes_ += (before - work) * kPurgedInBytes;
    if (goes_on) continue;
    // What was abandoned meanwhile may stand before it.
    Bytes entry = expiry_key(time, place);
    if (entry < expiry_start_.key) expiry_start_ = {time, std::move(entry)};
    return is_timer ? take_timer(key) : Bytes();
  }
  return {};
}

// Its children go at once when they are the last below it, else one after the other.
void Keyspace::purge_page(BytesView key, std::size_t& work) {
  const std::uint64_t number = Pages::number_in(key);
  unindex_expiry(kAbandoned, Space::kStream, key);
  std::vector<std::uint64_t> children;
  const Page page = pages_.get(number);
  children.reserve(page.size());
  for (std::size_t at = 0; at < page.size(); ++at) children.push_back(page.child(at));
  pages_.erase(number);
  for (const std::uint64_t child : children) abandon(child);
  work -= std::min(work, 1 + children.size());
}

// In the expiry index a dropped partition is its number alone, which no record has as its key.
void Keyspace::drop(Partition partition) {
  index_expiry(kAbandoned, Space::kStream, Bytes(1, static_cast<char>(partition)));
  purged_up_to_ = {};
}

bool Keyspace::is_dropped(Partition partition) const {
  const Bytes place = located(Space::kStream, Bytes(1, static_cast<char>(partition)));
  return table_.get(Space::kExpiry, expiry_key(kAbandoned, place)).has_value();
}

void Keyspace::purge_partition(Partition partition, std::size_t& work) {
  if (purged_up_to_.first != partition) purged_up_to_ = {partition, {}};
  const std::vector<Bytes> keys = keys_from(partition, purged_up_to_.second, work);
  if (keys.empty())
    unindex_expiry(kAbandoned, Space::kStream, Bytes(1, static_cast<char>(partition)));
  for (const Bytes& key : keys) {
    purged_up_to_.second = key;
    if (work == 0 || !purge_record(find(partition, key, 0), work)) break;
  }
}

bool Keyspace::purge(Space space, BytesView key, WallMillis expected_expiry, std::size_t& work) {
  if (work == 0) return false;
  const bool is_prefixed = space == Space::kStream;
  const auto partition =
      is_prefixed ? Partition{static_cast<std::uint8_t>(key[0])} : Partition::kData;
  if (partition > Partition::kLastPrefix) {
    purge_page(key, work);
    return true;
  }
  if (is_prefixed && key.size() == 1) {
    purge_partition(partition, work);
    return false;  // it may have erased other keys that were found due
  }
  const auto stored = table_.get_noted(space, key);
  if (table_.damaged()) return true;  // index and records need not agree any more
  KV_CHECK(stored, "the expiry index names what is not there");
  const WallMillis expiry = space == Space::kSession
                                ? session_expiry_ms(decode_session(stored->value).last_used_ms)
                                : decode_record(stored->value).expire_at_ms;
  KV_CHECK(expiry == expected_expiry, "the expiry index names another time than the record");
  if (space == Space::kSession) {
    remove(space, key, *stored, expiry);
    --work;
    return true;
  }
  return purge_record({.key = key.substr(is_prefixed ? 1 : 0),
                       .stored = stored,
                       .record = decode_record(stored->value),
                       .live = false,
                       .partition = partition},
                      work);
}

bool Keyspace::purge_record(const Slot& slot, std::size_t& work) {
  const StreamHead head = head_in(slot);
  if (head.length() < work) {
    work -= 1 + static_cast<std::size_t>(head.length());
    erase(slot);
    return true;
  }
  // The oldest go first; what is left is a shorter stream, due as it was.
  Bytes shorter;
  encode(StreamHead{.first = head.first + work, .last = head.last}, shorter);
  Record record = slot.record;
  record.value = shorter;
  put(slot, record);
  erase_elements(slot.key, head.first, head.first + work);
  work = 0;
  return false;
}

std::optional<WallMillis> Keyspace::expiry_deadline(WallMillis now) const {
  if (expiry_start_.time <= now) {
    const Bytes from = std::exchange(expiry_start_, nothing_expires()).key;
    table_.scan(Space::kExpiry, from, [&](BytesView key, BytesView) {
      expiry_start_ = {expiry_time(key), Bytes(key)};
      return false;
    });
  }
  if (expiry_start_.time == kNever) return std::nullopt;
  return expiry_start_.time;
}

}  // namespace kvcluster::kv
