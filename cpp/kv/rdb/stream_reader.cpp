#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <utility>
#include <vector>

#include "base/integer.hpp"
#include "kv/rdb/packed.hpp"
#include "kv/rdb/stream.hpp"
#include "kv/state/operation.hpp"

namespace kvcluster::kv::rdb {
namespace {

class StreamReader {
 public:
  StreamReader(Reader& in, std::uint8_t type, ValueVisitor& visitor)
      : in_(in), type_(type), visitor_(visitor) {}

  void read() {
    in_.repeat([this] { read_block(); });
    read_counters();
    in_.repeat([this] { read_group(); });
    if (type_ >= kIdempotentStreamType) skip_idempotency_state();
  }

 private:
  static constexpr std::size_t kKeyBytes = 16;
  static constexpr std::string_view kBadBlock = "invalid stream entries";
  static constexpr std::string_view kBadPending = "inconsistent pending entries";
  static constexpr ConsumerId kHasOwner{1};

  StreamId decode_id(BytesView key) {
    return in_.require(key.size() == kKeyBytes, kBadBlock) ? StreamId::from_key(key) : StreamId();
  }
  StreamId read_id() { return {.ms = in_.length(), .sequence = in_.length()}; }
  static std::int64_t to_time(std::uint64_t timestamp) {
    return static_cast<std::int64_t>(std::min(timestamp, kMaxTimeMs));
  }

  Bytes take_element() {
    in_.meter().tick();
    return in_.require(!block_.at_end(), kBadBlock) ? block_.next() : Bytes();
  }

  std::vector<Bytes> take_elements(std::uint64_t count) {
    // A compressed block could otherwise demand over 1,000 times its size in memory.
    constexpr std::uint64_t kMaxEntryWords = 1U << 21U;
    if (count > kMaxEntryWords) {
      in_.set_error(
          ErrorCode::kLimitExceeded,
          fmt::format("stream entry exceeds the limit of {} fields and values", kMaxEntryWords));
    }
    std::vector<Bytes> elements;
    while (elements.size() < count && in_.ok()) elements.push_back(take_element());
    return elements;
  }

  std::uint64_t take_integer() {
    const auto number = parse_integer(take_element());
    in_.require(number.has_value(), kBadBlock);
    return static_cast<std::uint64_t>(number.value_or(0));
  }

  void read_block() {
    const StreamId base = decode_id(in_.string());
    const BytesView packed = in_.string();
    std::size_t block_bytes = 0;  // in the worst case, one entry has all the elements
    const auto measure = [&](BytesView element) {
      in_.meter().tick_bytes(element.size());
      block_bytes += 2 * sizeof(Bytes) + element.size();  // allow for vector growth
      return true;
    };
    if (!in_.require(unpack_listpack(packed, measure), kBadBlock)) return;
    in_.meter().charge(block_bytes);
    block_ = ListpackCursor(packed);
    take_elements(2);  // skip the live and deleted counts
    const auto common_fields = take_elements(take_integer());
    in_.require(take_integer() == 0, kBadBlock);
    while (!block_.at_end() && in_.ok()) read_entry(base, common_fields);
    in_.meter().release(block_bytes);
  }

  void read_entry(StreamId base, std::span<const Bytes> common_fields) {
    constexpr std::uint64_t kDeleted = 1;
    constexpr std::uint64_t kHasCommonFields = 2;
    const std::uint64_t flags = take_integer();
    const StreamId id{.ms = base.ms + take_integer(), .sequence = base.sequence + take_integer()};
    const bool only_values = (flags & kHasCommonFields) != 0;
    const auto stored = take_elements(only_values ? common_fields.size() : 2 * take_integer());
    take_integer();  // skip the size, which is only used for reverse iteration
    if ((flags & kDeleted) != 0) return;
    if (!in_.require(!stored.empty() && id > highest_id_, kBadBlock)) return;
    words_.clear();
    for (std::size_t i = 0; i < stored.size(); ++i) {
      if (only_values) words_.emplace_back(common_fields[i]);
      words_.emplace_back(stored[i]);
    }
    if (entries_++ == 0) first_id_ = id;
    highest_id_ = id;
    visitor_.stream_entry(id, words_);
  }

  void read_counters() {
    const std::uint64_t length = in_.length();
    counters_ = {.last_id = read_id(), .added = length};
    if (type_ >= kStreamType) {
      read_id();  // skip the first entry's ID
      counters_.max_deleted_id = read_id();
      counters_.added = in_.length();
    }
    in_.require(length == entries_ && counters_.last_id >= highest_id_ && counters_.added >= length,
                "inconsistent stream counters");
    if (in_.ok()) visitor_.stream_counters(counters_);
  }

  // The oldest encoding lacks the counter, which can be inferred only at the ends of the stream.
  std::optional<std::uint64_t> read_entries_read(StreamId last_delivered) {
    if (type_ >= kStreamType) {
      const std::uint64_t count = in_.length();
      return count == UINT64_MAX ? std::nullopt : std::optional(count);
    }
    if (entries_ == 0 || last_delivered == counters_.last_id) return entries_;
    if (last_delivered > first_id_) return std::nullopt;
    return last_delivered == first_id_ ? 1U : 0U;
  }

  void read_group() {
    const Bytes name(in_.string());
    GroupPosition position{.last_delivered = read_id()};
    position.entries_read = read_entries_read(position.last_delivered);
    if (in_.ok()) visitor_.stream_group(name, position);
    in_.repeat([this] { read_pending_entry(); });
    in_.repeat([this] { read_consumer(); });
    if (type_ >= kNackStreamType) {
      // An entry released by XNACK has no owner. XPENDING shows an empty consumer name for it.
      if (in_.ok() && has_unowned_entries()) visitor_.stream_consumer("", {});
      in_.repeat([this] { read_owned_id(); });
    }
    in_.require(!has_unowned_entries(), kBadPending);
    in_.meter().release(pending_.size() * sizeof(PendingEntry));
    pending_.clear();
  }

  [[nodiscard]] bool has_unowned_entries() const {
    return std::ranges::any_of(pending_,
                               [](const auto& entry) { return entry.consumer != kHasOwner; });
  }

  void read_pending_entry() {
    const PendingEntry entry{.id = decode_id(in_.raw(kKeyBytes)),
                             .delivered_at_ms = to_time(in_.u64()),
                             .deliveries = in_.length()};
    in_.require(pending_.empty() || pending_.back().id < entry.id, kBadPending);
    in_.meter().charge(sizeof(entry));
    pending_.push_back(entry);
  }

  void read_consumer() {
    const Bytes name(in_.string());
    const std::uint64_t seen = in_.u64();
    const std::uint64_t active = type_ >= kActiveTimeStreamType ? in_.u64() : seen;
    ConsumerTimes times{.seen_at_ms = to_time(seen)};
    if (active != UINT64_MAX) times.active_at_ms = to_time(active);
    if (in_.ok()) visitor_.stream_consumer(name, times);
    in_.repeat([this] { read_owned_id(); });
  }

  void read_owned_id() {
    const StreamId id = decode_id(in_.raw(kKeyBytes));
    const auto entry = std::ranges::lower_bound(pending_, id, {}, &PendingEntry::id);
    const bool found = entry != pending_.end() && entry->id == id;
    if (!in_.require(found && entry->consumer != kHasOwner, kBadPending)) return;
    visitor_.stream_pending(*entry);
    entry->consumer = kHasOwner;
  }

  void skip_idempotency_state() {
    bool has_producers = false;
    in_.length();  // the retention time
    in_.length();  // the capacity
    in_.repeat([&] {
      has_producers = true;
      in_.skip_string();
      in_.repeat([this] {
        in_.skip_string();
        read_id();
      });
    });
    in_.length();  // the number of added entries
    in_.length();  // the number of duplicates
    if (has_producers && in_.ok()) visitor_.skipped_metadata("stream idempotency state");
  }

  Reader& in_;
  std::uint8_t type_;
  ValueVisitor& visitor_;
  ListpackCursor block_;
  std::vector<BytesView> words_;
  std::uint64_t entries_ = 0;
  StreamId first_id_;
  StreamId highest_id_;
  StreamCounters counters_;
  std::deque<PendingEntry> pending_;  // of the current group, ordered by ID
};

}  // namespace

void read_stream(Reader& in, std::uint8_t type, ValueVisitor& visitor) {
  StreamReader(in, type, visitor).read();
}

}  // namespace kvcluster::kv::rdb
