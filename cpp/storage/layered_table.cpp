#include "storage/layered_table.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::storage {
namespace {

// Walks a space of a memtable; an absent one is empty.
class CellCursor {
 public:
  CellCursor(const Memtable* table, kv::Space space, BytesView from) {
    if (table == nullptr) return;
    const CellOrder& cells = table->ordered(space);
    at_ = cells.from(from);
    end_ = cells.end();
  }
  [[nodiscard]] bool valid() const { return at_ != end_; }
  [[nodiscard]] const Cell& cell() const { return *at_; }
  [[nodiscard]] BytesView key() const { return at_->key(); }
  void next() { ++at_; }

 private:
  CellOrder::Iterator at_;
  CellOrder::Iterator end_;
};

}  // namespace

Result<std::unique_ptr<LayeredTable>> LayeredTable::open(std::shared_ptr<Environment> base) {
  auto view = ReadTransaction::begin(std::move(base));
  if (!view) return std::unexpected(std::move(view).error());
  return std::unique_ptr<LayeredTable>(new LayeredTable(std::move(*view)));
}

LayeredTable::LayeredTable(ReadTransaction base)
    : active_(std::make_shared<Memtable>()), base_(std::move(base)) {}

const Cell* LayeredTable::find_cell(kv::Space space, BytesView key) const {
  const Cell* const cell = active_->find(space, key);
  if (cell != nullptr || frozen_ == nullptr || active_->hides_below()) return cell;
  return frozen_->find(space, key);
}

bool LayeredTable::hides_base() const {
  return active_->hides_below() || (frozen_ != nullptr && frozen_->hides_below());
}

std::optional<BytesView> LayeredTable::get(kv::Space space, BytesView key) const {
  const auto found = get_noted(space, key);
  return found ? std::optional(found->value) : std::nullopt;
}

std::optional<kv::Table::Noted> LayeredTable::get_noted(kv::Space space, BytesView key) const {
  if (const Cell* const cell = find_cell(space, key)) {
    if (cell->erased()) return std::nullopt;
    return Noted{.value = cell->value(), .note = cell->note()};
  }
  const auto value = hides_base() ? std::nullopt : base_.get(space, key);
  return value ? std::optional(Noted{.value = *value}) : std::nullopt;
}

void LayeredTable::put(kv::Space space, BytesView key, BytesView value) {
  empty_[std::to_underlying(space)].put(key);
  active_->put(space, key, value);
}

void LayeredTable::put_noted(kv::Space space, BytesView key, BytesView value, const Note& note) {
  empty_[std::to_underlying(space)].put(key);
  active_->put(space, key, value, note);
}

void LayeredTable::note(kv::Space space, BytesView key, const Note& note) {
  active_->note(space, key, note);
}

bool LayeredTable::edit(kv::Space space, BytesView key, const Edit& edit) {
  return active_->edit(space, key, edit);
}

void LayeredTable::erase(kv::Space space, BytesView key) {
  // What came and went since the last checkpoint, as the jobs of a queue do, leaves no trace.
  if (is_below(space, key)) return active_->erase(space, key);
  active_->forget(space, key);
}

bool LayeredTable::is_below(kv::Space space, BytesView key) const {
  if (active_->hides_below()) return false;
  const Cell* const cell = frozen_ != nullptr ? frozen_->find(space, key) : nullptr;
  if (cell != nullptr) return !cell->erased();
  return !hides_base() && base_.get(space, key);
}

void LayeredTable::prefetch(kv::Space space, std::span<const BytesView> keys) const {
  active_->prefetch(space, keys, active_->hides_below() ? nullptr : frozen_.get());
}

// Also what a memtable has: erase() looks whether the checkpoint has it, too.
bool LayeredTable::fetch(kv::Space space, std::span<const BytesView> keys,
                         std::size_t records) const {
  return hides_base() || base_.fetch(space, keys, records);
}

void LayeredTable::clear() { active_->clear(); }

struct LayeredTable::ErasedRun {
  static constexpr std::size_t kFewKeys = 8;  // to pass them takes about as long as a leap

  // Gives where to go on, if that is known.
  [[nodiscard]] std::optional<BytesView> pass(BytesView key) {
    if (keys++ == 0) first = key;
    last = key;
    return keys % kFewKeys == 0 ? known.end_of(key) : std::nullopt;
  }
  void end() {
    if (std::exchange(keys, 0) >= 2 * kFewKeys) known.add(first, last);
  }

  EmptyRanges& known;
  BytesView first{};  // of cells
  BytesView last{};
  std::size_t keys = 0;
};

void LayeredTable::scan(kv::Space space, BytesView from, const Visitor& visitor) const {
  ErasedRun run{empty_[std::to_underlying(space)]};
  auto further = walk(space, from, visitor, run);
  while (further) further = walk(space, *further, visitor, run);
  run.end();
}

std::optional<Bytes> LayeredTable::walk(kv::Space space, BytesView from, const Visitor& visitor,
                                        ErasedRun& run) const {
  const Memtable* frozen = active_->hides_below() ? nullptr : frozen_.get();
  CellCursor top(active_.get(), space, from);
  CellCursor middle(frozen, space, from);
  std::optional<ReadCursor> bottom;
  if (!hides_base()) bottom.emplace(base_, space).seek(from);

  for (;;) {
    // The smallest key of the three; of equal ones the upper layer's.
    std::optional<BytesView> key;
    if (top.valid()) key = top.key();
    if (middle.valid() && (!key || middle.key() < *key)) key = middle.key();
    if (bottom && bottom->valid() && (!key || bottom->key() < *key)) key = bottom->key();
    if (!key) return std::nullopt;

    const bool in_top = top.valid() && top.key() == *key;
    const bool in_middle = middle.valid() && middle.key() == *key;
    const bool in_bottom = bottom && bottom->valid() && bottom->key() == *key;
    const Cell* cell = in_top ? &top.cell() : in_middle ? &middle.cell() : nullptr;
    if (cell == nullptr || !cell->erased()) {
      run.end();
      if (!visitor(*key, cell != nullptr ? cell->value() : bottom->value())) return std::nullopt;
    } else if (const auto further = run.pass(cell->key())) {
      return Bytes(*further);
    }
    if (in_top) top.next();
    if (in_middle) middle.next();
    if (in_bottom) bottom->next();
  }
}

std::shared_ptr<const Memtable> LayeredTable::take_written() {
  return written_ ? std::exchange(frozen_, nullptr) : nullptr;
}

std::shared_ptr<const Memtable> LayeredTable::freeze() {
  KV_CHECK(frozen_ == nullptr || written_, "one checkpoint at a time");
  written_ = false;
  empty_ = {};
  active_->freeze();
  frozen_ = std::move(active_);
  active_ = std::make_shared<Memtable>();
  return frozen_;
}

void LayeredTable::thaw() {
  KV_CHECK(frozen_ != nullptr && !written_ && frozen_.use_count() == 1,
           "what is being written does not change");
  const auto thawed = std::const_pointer_cast<Memtable>(std::exchange(frozen_, nullptr));
  thawed->merge(*active_);
  active_ = thawed;
}

Status LayeredTable::checkpoint_done() {
  if (!frozen_ || written_) return {};
  KV_TRY(base_.renew());
  written_ = true;
  return {};
}

Status LayeredTable::grow_base() {
  base_.release();
  const Status grown = base_.environment()->grow();
  KV_TRY(base_.renew());
  return grown;
}

Result<OldLayers> LayeredTable::move_base(std::shared_ptr<Environment> base) {
  auto view = ReadTransaction::begin(std::move(base));
  if (!view) return std::unexpected(std::move(view).error());
  const ReadTransaction old = std::exchange(base_, std::move(*view));
  return OldLayers{.base = old.environment(), .file_bytes = old.space().file_bytes};
}

Result<OldLayers> LayeredTable::replace_base(std::shared_ptr<Environment> base) {
  auto old = move_base(std::move(base));
  if (!old) return old;
  old->active = std::exchange(active_, std::make_shared<Memtable>());
  old->frozen = std::exchange(frozen_, nullptr);
  empty_ = {};
  written_ = false;
  return old;
}

std::size_t LayeredTable::memory_bytes() const {
  return active_->memory_bytes() + (frozen_ && !written_ ? frozen_->memory_bytes() : 0);
}

std::uint64_t LayeredTable::next_checkpoint_bytes() const { return bytes_of(*active_, space()); }

bool LayeredTable::next_checkpoint_rewrites_all() const {
  const TreeSpace file = space();
  // Half as many again as there are pages: some fall on the same one.
  return (active_->entries() + 1) * file.change_bytes >= file.used_bytes + file.used_bytes / 2;
}

std::uint64_t LayeredTable::unwritten_checkpoint_bytes() const {
  TreeSpace file = space();
  if (frozen_ == nullptr || written_) return bytes_of(*active_, file);
  const std::uint64_t under_way = bytes_of(*frozen_, file);
  file.used_bytes += frozen_->memory_bytes();
  return under_way + bytes_of(*active_, file);
}

std::uint64_t LayeredTable::bytes_of(const Memtable& changes, const TreeSpace& file) {
  const std::uint64_t touched = (changes.entries() + 1) * file.change_bytes;  // and the meta record
  return changes.memory_bytes() + std::min(touched, file.used_bytes);
}

void LayeredTable::set_room(std::uint64_t bytes) {
  file_ = space();
  room_bytes_ = bytes;
}

// What a checkpoint replaces is written to again only after the next one, and one that finds no
// room is tried again together with the next. So two must fit, with as much to spare: for what
// holds the records together, and for the entry that goes beyond the limit.
bool LayeredTable::full() const {
  if (room_bytes_ == UINT64_MAX || active_->entries() == 0) return false;
  const std::uint64_t room = (room_bytes_ + file_.unused_bytes()) / 2;
  const std::uint64_t replaced = frozen_ ? std::min(room, bytes_of(*frozen_, file_)) : 0;
  return bytes_of(*active_, file_) >= std::min(room / 2, room - replaced);
}

std::uint64_t LayeredTable::environment_number() const { return base_.environment()->number(); }

}  // namespace kvcluster::storage
