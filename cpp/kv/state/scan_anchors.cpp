#include "kv/state/scan_anchors.hpp"

#include <utility>

#include "base/crc32c.hpp"
#include "kv/big_endian.hpp"

namespace kvcluster::kv {
namespace {

// The first byte of a key in Space::kScanAnchor. All values are `varint stamp | target`.
enum class AnchorRecord : char {
  kLive = 'm',       // partition, number -> creating revision, position
  kTombstone = 't',  // partition, number -> sequence number, position
  kRingEntry = 'r',  // sequence number modulo ring size -> sequence number, key of a tombstone
  kRingHead = 'h',   // -> next sequence number
  kSchedule = 's',   // -> Schedule::deadline, varint Schedule::before
};

Bytes record_key(AnchorRecord kind) { return {std::to_underlying(kind)}; }

struct AnchorValue {
  std::uint64_t stamp = 0;
  BytesView target{};
};

Bytes anchor_prefix(AnchorRecord kind, std::uint64_t id) {
  Bytes key = record_key(kind);
  Encoder(key).varint(id);
  return key;
}

Bytes anchor_key(AnchorRecord kind, Partition partition, std::uint32_t number) {
  Bytes key = anchor_prefix(kind, std::to_underlying(partition));
  append_big_endian(number, sizeof(number), key);
  return key;
}

Bytes ring_entry_key(std::uint64_t index) {
  Bytes key = record_key(AnchorRecord::kRingEntry);
  append_big_endian(index, sizeof(std::uint32_t), key);
  return key;
}

AnchorValue decode_anchor(BytesView stored) {
  Decoder in(stored);
  return {.stamp = in.varint(), .target = in.raw(in.remaining())};
}

std::optional<AnchorValue> get_anchor(const MeteredTable& table, BytesView key) {
  return table.get(Space::kScanAnchor, key).transform(decode_anchor);
}

void put_anchor(MeteredTable& table, BytesView key, const AnchorValue& value) {
  Bytes stored;
  Encoder(stored).varint(value.stamp);
  table.put(Space::kScanAnchor, key, stored.append(value.target));
}

// Returns 0 if the key is not selected as an anchor.
std::uint32_t anchor_number(BytesView position) {
  // A CRC is linear. Without mixing, regular key names would give anchors in clusters.
  const std::uint64_t mixed = (crc32c(position) + std::uint64_t{1}) * 0x9E3779B97F4A7C15U;
  if ((mixed >> 32U) % ScanAnchors::kKeysPerAnchor != 0) return 0;
  return Decoder(blake2b_256(position).view()).u32();
}

}  // namespace

bool ScanAnchors::is_tombstone(Space space, BytesView key) {
  return space == Space::kScanAnchor &&
         key.starts_with(std::to_underlying(AnchorRecord::kTombstone));
}

std::optional<ScanAnchors::Anchor> ScanAnchors::at(Partition partition, BytesView position) const {
  const std::uint32_t number = anchor_number(position);
  if (number == 0) return std::nullopt;
  const auto found = get_anchor(table_, anchor_key(AnchorRecord::kLive, partition, number));
  if (!found || found->target != position) return std::nullopt;
  return Anchor{.number = number, .created = found->stamp};
}

std::optional<Bytes> ScanAnchors::position_of(Partition partition, std::uint32_t number) const {
  for (const AnchorRecord kind : {AnchorRecord::kLive, AnchorRecord::kTombstone}) {
    const auto found = get_anchor(table_, anchor_key(kind, partition, number));
    if (found) return Bytes(found->target);
  }
  return std::nullopt;
}

std::optional<Bytes> ScanAnchors::first_from(Partition partition, std::uint32_t number) const {
  const Bytes prefix = anchor_prefix(AnchorRecord::kLive, std::to_underlying(partition));
  const Bytes from = anchor_key(AnchorRecord::kLive, partition, number);
  std::optional<Bytes> found;
  table_.scan(Space::kScanAnchor, from, [&](BytesView key, BytesView stored) {
    if (key.starts_with(prefix)) found = Bytes(decode_anchor(stored).target);
    return false;
  });
  return found;
}

void ScanAnchors::key_added(Partition partition, BytesView position, std::uint64_t revision) {
  const std::uint32_t number = anchor_number(position);
  if (number == 0) return;
  // On a collision the first key keeps the number, so that cursors keep their meaning.
  if (const auto owner = position_of(partition, number); owner && *owner != position) return;
  put_anchor(table_, anchor_key(AnchorRecord::kLive, partition, number), {revision, position});
}

void ScanAnchors::key_deleted(Partition partition, BytesView position, bool leaves_tombstone) {
  const auto anchor = at(partition, position);
  if (!anchor) return;
  table_.erase(Space::kScanAnchor, anchor_key(AnchorRecord::kLive, partition, anchor->number));
  if (leaves_tombstone) {
    add_tombstone(anchor_key(AnchorRecord::kTombstone, partition, anchor->number), position);
  }
}

void ScanAnchors::add_tombstone(BytesView key, BytesView position) {
  const std::uint64_t sequence = next_sequence();
  // A key that is deleted repeatedly, such as a lock, must not evict all other tombstones.
  const auto existing = get_anchor(table_, key);
  if (existing && sequence - existing->stamp < max_tombstones_ / 2 &&
      existing->stamp >= next_sweep_.before)
    return;

  const Bytes ring_key = ring_entry_key(sequence % max_tombstones_);
  if (const auto oldest = get_anchor(table_, ring_key)) {
    const Bytes evicted(oldest->target);
    const auto tombstone = get_anchor(table_, evicted);
    if (tombstone && tombstone->stamp == oldest->stamp) table_.erase(Space::kScanAnchor, evicted);
  }
  put_anchor(table_, key, {sequence, position});
  put_anchor(table_, ring_key, {sequence, key});
  put_anchor(table_, record_key(AnchorRecord::kRingHead), {sequence + 1});
  if (next_sweep_.deadline != kNoDeadline) return;
  if (sequence > 0) table_.erase(Space::kScanAnchor, record_key(AnchorRecord::kSchedule));
  next_sweep_ = kUnscheduled;
}

std::uint64_t ScanAnchors::next_sequence() const {
  return get_anchor(table_, record_key(AnchorRecord::kRingHead)).value_or(AnchorValue{}).stamp;
}

// The position of a sweep is the length of the prefix that it covers, followed by the next key.
void ScanAnchors::start_sweep(BytesView prefix, std::uint64_t before, Garbage& garbage) {
  bool has_tombstones = false;
  table_.scan(Space::kScanAnchor, prefix, [&](BytesView key, BytesView) {
    has_tombstones = key.starts_with(prefix);
    return false;
  });
  if (has_tombstones) garbage.push_sweep(before, static_cast<char>(prefix.size()) + Bytes(prefix));
}

void ScanAnchors::sweep_partition(Partition partition, Garbage& garbage) {
  start_sweep(anchor_prefix(AnchorRecord::kTombstone, std::to_underlying(partition)),
              next_sequence(), garbage);
}

void ScanAnchors::sweep_if_due(WallMillis now, Garbage& garbage) {
  if (now < next_sweep_.deadline) return;
  const std::uint64_t before = next_sweep_.before;
  if (before > 0) start_sweep(record_key(AnchorRecord::kTombstone), before, garbage);
  const std::uint64_t sequence = next_sequence();
  next_sweep_ = sequence > before ? Schedule{now + kSweepPeriodMs, sequence} : Schedule{};
  Bytes target;
  Encoder(target).varint(next_sweep_.before);
  put_anchor(table_, record_key(AnchorRecord::kSchedule), {next_sweep_.deadline, target});
}

std::size_t ScanAnchors::continue_sweep(const Garbage::Item& sweep, Garbage& garbage) {
  const BytesView from = BytesView(sweep.resume_at).substr(1);
  const BytesView prefix = from.substr(0, static_cast<std::uint8_t>(sweep.resume_at.front()));
  Bytes found;
  std::size_t size = 0;
  bool is_old = false;
  table_.scan(Space::kScanAnchor, from, [&](BytesView key, BytesView stored) {
    if (!key.starts_with(prefix)) return false;
    found = key;
    size = stored.size();
    is_old = decode_anchor(stored).stamp < sweep.id;
    return false;
  });
  if (found.empty()) return 0;
  garbage.push_sweep(sweep.id, sweep.resume_at.front() + found + '\0');
  if (is_old) table_.erase(Space::kScanAnchor, found);
  return size;
}

void ScanAnchors::reload() {
  next_sweep_ = next_sequence() == 0 ? Schedule{} : kUnscheduled;
  if (const auto stored = get_anchor(table_, record_key(AnchorRecord::kSchedule)))
    next_sweep_ = {stored->stamp, Decoder(stored->target).varint()};
}

}  // namespace kvcluster::kv
