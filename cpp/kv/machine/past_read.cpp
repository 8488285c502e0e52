#include "kv/machine/past_read.hpp"

#include <algorithm>
#include <bit>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/mutant.hpp"
#include "kv/machine/executor.hpp"

namespace kvcluster::kv {
namespace {

// Each of PastReads::Numbers is versioned as a record of this space, with its position as the key.
constexpr Space kNumberSpace{kSpaceCount};
constexpr std::size_t kTimeNumber = kDatabases;
constexpr std::size_t kWallOffsetNumber = kDatabases + 1;

class ReadOnlyTable : public Table {
 public:
  void put(Space /*space*/, BytesView /*key*/, BytesView /*value*/) final { clear(); }
  bool edit(Space /*space*/, BytesView /*key*/, const Edit& /*edit*/) final { return false; }
  void erase(Space /*space*/, BytesView /*key*/) final { clear(); }
  void clear() final { KV_CHECK(false, "a read must not change the table"); }
};

// The table before the entry `write`. The spaces that are not hashed have no old versions. Of
// those, reads use only the scan anchors, which determine where a scan starts and ends.
class PastTable final : public ReadOnlyTable {
 public:
  PastTable(const Table& present, const OldVersions& versions, Index write)
      : present_(present), versions_(versions), write_(write) {}

  [[nodiscard]] std::optional<BytesView> get(Space space, BytesView key) const override {
    const auto old = versions_.lower_bound(space, key, write_);
    return old && old->key == key ? old->value : present_.get(space, key);
  }

  void scan(Space space, BytesView from, const Visitor& visitor) const override {
    auto old = first_changed(space, from);
    bool wants_more = true;
    const auto visit_old = [&] {
      if (old->value) wants_more = visitor(old->key, *old->value);
      old = first_changed(space, Bytes(old->key) + '\0');
    };
    present_.scan(space, from, [&](BytesView key, BytesView value) {
      bool is_changed = false;
      for (; wants_more && old && old->key <= key; visit_old()) is_changed = old->key == key;
      if (wants_more && !is_changed) wants_more = visitor(key, value);
      return wants_more;
    });
    while (wants_more && old) visit_old();
  }

 private:
  [[nodiscard]] std::optional<OldVersions::Version> first_changed(Space space,
                                                                  BytesView from) const {
    auto old = versions_.lower_bound(space, from, write_);
    while (old && old->replaced_at < write_) old = versions_.lower_bound(space, old->key, write_);
    return old;
  }

  const Table& present_;
  const OldVersions& versions_;
  Index write_;
};

// The present table, which notes whether a read has seen only unchanged keys and their pages.
class CheckedTable final : public ReadOnlyTable {
 public:
  CheckedTable(const Table& present, absl::FunctionRef<bool(const Record&)> is_unchanged)
      : present_(present), is_unchanged_(is_unchanged) {}

  [[nodiscard]] std::optional<BytesView> get(Space space, BytesView key) const override {
    const auto stored = present_.get(space, key);
    if (space != Space::kData) {
      is_doubtful_ |= space != Space::kPage && space != Space::kDatabase;
    } else {
      has_read_key_ = true;
      is_doubtful_ |= !stored || !is_unchanged_(decode_record(decode_pair(key, *stored).value));
    }
    return stored;
  }
  void scan(Space /*space*/, BytesView /*from*/, const Visitor& /*visitor*/) const override {
    is_doubtful_ = true;
  }
  // A read without a key, such as DBSIZE, depends on the state outside the table.
  [[nodiscard]] bool is_exact() const { return has_read_key_ && !is_doubtful_; }

 private:
  const Table& present_;
  absl::FunctionRef<bool(const Record&)> is_unchanged_;
  mutable bool has_read_key_ = false;
  mutable bool is_doubtful_ = false;
};

Reply lost_read_reply(const Result<Request>& request) {
  if (!request || request->operation != Operation::kRevisions) {
    return Reply::error(
        "ERR the reply to this read was lost when its node failed, and its keys may have changed "
        "since. Repeat the read.");
  }
  // No key has the revision 1, which is that of the genesis.
  std::vector<Reply> revisions(2 * request->args.size(), Reply::integer(0));
  for (std::size_t i = 0; i < revisions.size(); i += 2) revisions[i] = Reply::integer(1);
  return Reply::array(std::move(revisions));
}

}  // namespace

auto PastReads::numbers() const -> Numbers {
  Numbers numbers{};
  std::ranges::copy(keyspace_.databases().keys, numbers.begin());
  numbers[kTimeNumber] = meta_.time;
  numbers[kWallOffsetNumber] = static_cast<std::uint64_t>(meta_.wall_offset);
  return numbers;
}

void PastReads::begin_entry(Index index, bool is_proxied) {
  if (is_proxied && !versions_.is_recording()) before_entry_ = numbers();
  versions_.begin_entry(index, is_proxied);
}

void PastReads::end_entry(Index index) {
  const std::uint64_t expired_fields = keyspace_.counters().expired_fields;
  if (std::exchange(expired_fields_, expired_fields) != expired_fields) fields_expired_at_ = index;
  if (!versions_.is_recording()) return;
  const auto update = [this](std::size_t i, std::uint64_t number) {
    if (before_entry_[i] == number || !versions_.is_recording()) return;
    const auto key = static_cast<char>(i);
    const auto old = std::bit_cast<std::array<char, 8>>(std::exchange(before_entry_[i], number));
    versions_.add(kNumberSpace, {&key, 1}, BytesView(old.data(), old.size()));
  };
  update(kTimeNumber, meta_.time);
  update(kWallOffsetNumber, static_cast<std::uint64_t>(meta_.wall_offset));
  const KeyCounts& keys = keyspace_.databases().keys;
  if (std::equal(keys.begin(), keys.end(), before_entry_.begin())) return;
  for (std::size_t i = 0; i < keys.size(); ++i) update(i, keys[i]);
}

void PastReads::restart() {
  versions_.clear(meta_.index);
  fields_expired_at_ = meta_.index;
}

auto PastReads::numbers_before(Index write) const -> Numbers {
  Numbers past = numbers();
  for (std::size_t i = 0; i < past.size(); ++i) {
    // As without a move, the read has the time that the write has set.
    const Bytes key(1, static_cast<char>(i));
    const auto old =
        versions_.lower_bound(kNumberSpace, key, i == kTimeNumber ? write.next() : write);
    if (old && old->key == key) past[i] = Decoder(*old->value).u64();
  }
  return past;
}

Reply PastReads::run(Table& view, const Numbers& numbers, Index write, BytesView request,
                     const Limits& limits, ScriptEngine* scripts) const {
  StateChecksum hash = hash_.counting_copy();
  Keyspace keyspace(keyspace_, view, hash);
  KeyCounts keys{};
  std::copy_n(numbers.begin(), keys.size(), keys.begin());
  keyspace.load_databases(keys);
  WallMillis time = numbers[kTimeNumber];
  auto wall_offset = static_cast<std::int64_t>(numbers[kWallOffsetNumber]);
  // The work differs between any two reads, so they draw different random numbers.
  const ReadTime read_time{.random_seed = keyspace.meter().work()};
  return Executor(keyspace, users_, time, wall_offset)
      .read(write.prev(), nullptr, request, read_time, limits, scripts);
}

Reply PastReads::read(Index write, BytesView request, const Limits& limits, ScriptEngine* scripts) {
  BytesView command = request;
  take_acl_check(command);
  const Result<Request> single = decode_request(command);  // fails for a transaction
  const bool is_hash = single && (single->operation == Operation::kHash ||
                                  single->operation == Operation::kFullHash);
  if (is_hash || write > meta_.index) return lost_read_reply(single);
  if (mutated(Mutant::kPastReadTooEarly)) write = write.prev();
  if (versions_.covers(write)) {
    versions_.index_from(write, keyspace_.meter());
    PastTable view(table_, versions_, write);
    return run(view, numbers_before(write), write, request, limits, scripts);
  }
  // A transaction or script could hide a read without a key.
  if (!single || find_operation(single->operation)->runs_lua ||
      keyspace_.databases().replaced_at[single->database] >= write.value())
    return lost_read_reply(single);
  // The consumer groups of a stream change without its revision.
  const auto is_unchanged = [&](const Record& record) {
    if (mutated(Mutant::kChangedKeyReadAgain)) return true;
    return record.revision < write.value() && !is_stream(record.type) &&
           !has_passed(record.first_expiry(), meta_.time) &&
           (record.type != RecordType::kHash || fields_expired_at_ < write);
  };
  CheckedTable view(table_, is_unchanged);
  Reply reply = run(view, numbers(), write, request, limits, scripts);
  return view.is_exact() ? std::move(reply) : lost_read_reply(single);
}

}  // namespace kvcluster::kv
