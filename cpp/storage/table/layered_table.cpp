#include "storage/table/layered_table.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::storage {
namespace {

// Iterates over one key space of a memtable. A null memtable is treated as empty.
class EntryCursor {
 public:
  EntryCursor(const Memtable* table, kv::Space space, BytesView from) {
    if (table == nullptr) return;
    const EntryOrder& entries = table->ordered(space);
    it_ = entries.lower_bound(from);
    end_ = entries.end();
  }
  [[nodiscard]] bool valid() const { return it_ != end_; }
  [[nodiscard]] const MemtableEntry& entry() const { return *it_; }
  [[nodiscard]] BytesView key() const { return it_->key(); }
  void next() { ++it_; }

 private:
  EntryOrder::Iterator it_;
  EntryOrder::Iterator end_;
};

}  // namespace

Result<std::unique_ptr<LayeredTable>> LayeredTable::open(std::shared_ptr<Environment> base) {
  auto view = ReadTransaction::begin(std::move(base));
  if (!view) return std::unexpected(std::move(view).error());
  return std::unique_ptr<LayeredTable>(new LayeredTable(std::move(*view)));
}

LayeredTable::LayeredTable(ReadTransaction base)
    : active_(std::make_shared<Memtable>()), base_(std::move(base)), base_usage_(base_.usage()) {}

const MemtableEntry* LayeredTable::find_entry(kv::Space space, BytesView key) const {
  const MemtableEntry* const entry = active_->find(space, key);
  if (entry != nullptr || frozen_ == nullptr || active_->hides_lower_layers(space)) return entry;
  return frozen_->find(space, key);
}

bool LayeredTable::hides_base(kv::Space space) const {
  return active_->hides_lower_layers(space) ||
         (frozen_ != nullptr && frozen_->hides_lower_layers(space));
}

std::optional<BytesView> LayeredTable::get(kv::Space space, BytesView key) const {
  if (const MemtableEntry* const entry = find_entry(space, key)) {
    if (entry->is_tombstone()) return std::nullopt;
    return entry->value();
  }
  return hides_base(space) ? std::nullopt : base_.get(space, key);
}

void LayeredTable::put(kv::Space space, BytesView key, BytesView value) {
  ++version_;
  empty_ranges_[std::to_underlying(space)].exclude(key);
  active_->put(space, key, value);
}

bool LayeredTable::edit(kv::Space space, BytesView key, const Edit& edit) {
  ++version_;
  return active_->edit(space, key, edit);
}

void LayeredTable::erase(kv::Space space, BytesView key) {
  ++version_;
  // A key created and deleted between checkpoints, such as a queued job, needs no tombstone.
  if (exists_in_lower_layer(space, key)) return active_->erase(space, key);
  active_->remove_entry(space, key);
}

bool LayeredTable::exists_in_lower_layer(kv::Space space, BytesView key) const {
  if (active_->hides_lower_layers(space)) return false;
  const MemtableEntry* const entry = frozen_ != nullptr ? frozen_->find(space, key) : nullptr;
  if (entry != nullptr) return !entry->is_tombstone();
  return !hides_base(space) && base_.get(space, key);
}

void LayeredTable::prefetch(kv::Space space, std::span<const BytesView> keys) const {
  active_->prefetch(space, keys);
  if (frozen_ != nullptr) frozen_->prefetch(space, keys);
}

// erase() looks below the active memtable even if that has the key.
bool LayeredTable::request(kv::Space space, BytesView key, Access access) const {
  if (access == Access::kGet && find_entry(space, key) != nullptr) return true;
  return hides_base(space) || base_.request(space, key);
}

void LayeredTable::clear() {
  ++version_;
  active_->clear();
}

struct LayeredTable::TombstoneRange {
  static constexpr std::size_t kKeysPerSeek = 8;  // stepping over 8 keys costs about one seek

  // Adds a tombstone to this range. Returns the key to skip to, if a cached range covers `key`.
  [[nodiscard]] std::optional<BytesView> extend(BytesView key) {
    if (keys++ == 0) first = key;
    last = key;
    return keys % kKeysPerSeek == 0 ? empty_ranges.end_of(key) : std::nullopt;
  }
  void finish() {
    if (std::exchange(keys, 0) >= 2 * kKeysPerSeek) empty_ranges.add(first, last);
  }

  EmptyRanges& empty_ranges;
  BytesView first{};  // `first` and `last` point into memtable entries
  BytesView last{};
  std::size_t keys = 0;
};

void LayeredTable::scan(kv::Space space, BytesView from, const Visitor& visitor) const {
  scan_layers(space, from, visitor, /*may_wait=*/true);
}

bool LayeredTable::try_scan(kv::Space space, BytesView from, const Visitor& visitor) const {
  return kv::skip_if_cold([&] { scan_layers(space, from, visitor, /*may_wait=*/false); });
}

void LayeredTable::scan_layers(kv::Space space, BytesView from, const Visitor& visitor,
                               bool may_wait) const {
  TombstoneRange tombstones{empty_ranges_[std::to_underlying(space)]};
  auto resume_key = scan_until_gap(space, from, visitor, tombstones, may_wait);
  while (resume_key) resume_key = scan_until_gap(space, *resume_key, visitor, tombstones, may_wait);
  tombstones.finish();
}

std::optional<Bytes> LayeredTable::scan_until_gap(kv::Space space, BytesView from,
                                                  const Visitor& visitor,
                                                  TombstoneRange& tombstones, bool may_wait) const {
  const Memtable* frozen = active_->hides_lower_layers(space) ? nullptr : frozen_.get();
  EntryCursor top(active_.get(), space, from);
  EntryCursor middle(frozen, space, from);
  std::optional<ReadCursor> bottom;
  if (!hides_base(space)) {
    if (!may_wait && !base_.request(space, from)) throw kv::ColdRecord();
    bottom.emplace(base_, space).seek(from);
  }

  for (;;) {
    // Pick the smallest key of the three layers. On a tie, the highest layer wins.
    std::optional<BytesView> key;
    if (top.valid()) key = top.key();
    if (middle.valid() && (!key || middle.key() < *key)) key = middle.key();
    if (bottom && bottom->valid() && (!key || bottom->key() < *key)) key = bottom->key();
    if (!key) return std::nullopt;

    const bool in_top = top.valid() && top.key() == *key;
    const bool in_middle = middle.valid() && middle.key() == *key;
    const bool in_bottom = bottom && bottom->valid() && bottom->key() == *key;
    const MemtableEntry* entry = in_top ? &top.entry() : in_middle ? &middle.entry() : nullptr;
    if (entry == nullptr || !entry->is_tombstone()) {
      tombstones.finish();
      if (!visitor(*key, entry != nullptr ? entry->value() : bottom->value())) return std::nullopt;
    } else if (const auto resume_key = tombstones.extend(entry->key())) {
      return Bytes(*resume_key);
    }
    if (in_top) top.next();
    if (in_middle) middle.next();
    if (!in_bottom) continue;
    if (!may_wait && !bottom->request_next()) throw kv::ColdRecord();
    bottom->next();
  }
}

std::shared_ptr<const Memtable> LayeredTable::freeze() {
  KV_CHECK(frozen_ == nullptr, "a checkpoint is already in progress");
  empty_ranges_ = {};
  active_->freeze();
  frozen_ = std::move(active_);
  active_ = std::make_shared<Memtable>();
  return frozen_;
}

Status LayeredTable::checkpoint_done() {
  if (!frozen_) return {};
  KV_TRY(base_.renew());
  base_usage_ = base_.usage();
  frozen_.reset();
  return {};
}

Result<OldLayers> LayeredTable::move_base(std::shared_ptr<Environment> base) {
  auto view = ReadTransaction::begin(std::move(base));
  if (!view) return std::unexpected(std::move(view).error());
  const ReadTransaction old = std::exchange(base_, std::move(*view));
  base_usage_ = base_.usage();
  return OldLayers{.base = old.environment(), .file_bytes = old.usage().file_bytes};
}

Result<OldLayers> LayeredTable::replace_base(std::shared_ptr<Environment> base) {
  ++version_;
  auto old = move_base(std::move(base));
  if (!old) return old;
  old->active = std::exchange(active_, std::make_shared<Memtable>());
  old->frozen = std::exchange(frozen_, nullptr);
  empty_ranges_ = {};
  return old;
}

std::size_t LayeredTable::memory_bytes() const {
  return active_->memory_bytes() + (frozen_ ? frozen_->memory_bytes() : 0);
}

// Assumes random keys: each record dirties its own leaf and branch page until all are dirty, and
// new pages are half full. The frozen memtable will be part of the tree by then.
std::uint64_t LayeredTable::dirty_page_bytes() const {
  constexpr std::uint64_t kLeavesPerBranch = 64;
  const std::uint64_t tree = base_usage_.used_bytes + (frozen_ ? 2 * frozen_->memory_bytes() : 0);
  const std::uint64_t touched = active_->entries() * base_usage_.write_overhead_bytes;
  return std::min(touched, tree) + std::min(touched, tree / kLeavesPerBranch) + 2 * active_bytes();
}

std::uint64_t LayeredTable::next_checkpoint_bytes() const {
  return max_write_bytes(*active_, usage());
}

std::uint64_t LayeredTable::unwritten_checkpoint_bytes() const {
  TreeUsage file = usage();
  if (frozen_ == nullptr) return max_write_bytes(*active_, file);
  const std::uint64_t in_progress = max_write_bytes(*frozen_, file);
  file.used_bytes += frozen_->memory_bytes();
  return in_progress + max_write_bytes(*active_, file);
}

std::uint64_t LayeredTable::max_write_bytes(const Memtable& changes, const TreeUsage& file) {
  // A checkpoint also rewrites the meta record.
  const std::uint64_t touched = (changes.entries() + 1) * file.write_overhead_bytes;
  return changes.memory_bytes() + std::min(touched, file.used_bytes);
}

std::uint64_t LayeredTable::environment_number() const { return base_.environment()->number(); }

}  // namespace kvcluster::storage
