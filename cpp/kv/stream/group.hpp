// A consumer group tracks its read position in a stream, its consumers, and its pending (delivered
// but unacknowledged) entries.
//
// All groups of a stream share one sequence. Group and consumer numbers are varints starting at 1:
//   0 | group name              -> varint group | id last delivered | varint read + 1 | [1]
//   group | 'c' | consumer name -> varint consumer | varint time seen | [varint time active]
//   group | 'n' | consumer      -> consumer name
//   group | 'o' | consumer | id -> nothing: the consumer owns this pending entry
//   group | 'p' | id            -> varint time | varint deliveries | varint consumer
//   group | 't' | time | id     -> nothing: the time index of the pending entries
// With this layout, a count is the difference of two ranks and a group is erased as one range. Both
// take O(log n). Times are in cluster time, so wall clock steps do not affect idle times.
//
// Only XREADGROUP CLAIM needs the time index, so a group gets it with its first such read. The
// final 1 records that. The index may omit the entries that were deleted from the stream.
//
// Invariant: every 'p' item has exactly one 'o' item, whose consumer exists.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "kv/stream/stream.hpp"

namespace kvcluster::kv {

// Pending entries refer to a consumer by number, so their size does not depend on its name.
enum class ConsumerId : std::uint64_t { kNone = 0 };

struct GroupPosition {
  StreamId last_delivered{};
  // Number of entries added up to last_delivered, or nullopt if unknown.
  std::optional<std::uint64_t> entries_read{};
};

struct ConsumerTimes {
  std::int64_t seen_at_ms = 0;                 // the last attempt to read or claim
  std::optional<std::int64_t> active_at_ms{};  // the last time that it gained a pending entry
};

struct PendingEntry {
  StreamId id{};
  ConsumerId consumer{};
  std::int64_t delivered_at_ms = 0;
  std::uint64_t deliveries = 1;
};

// The stream and the name must outlive the Group. Visitors return false to stop.
class Group {
 public:
  Group(const Stream& stream, BytesView name);

  [[nodiscard]] static std::uint64_t count(const Stream& stream);
  static void visit_all(const Stream& stream, const std::function<bool(const Group&)>& visitor);

  // Must be true for all other methods, except MutableGroup::set_position().
  [[nodiscard]] bool exists() const { return number_ != 0; }
  [[nodiscard]] BytesView name() const { return name_; }
  [[nodiscard]] const GroupPosition& position() const { return position_; }
  // Returns the ranks of the entries not yet delivered to the group.
  [[nodiscard]] RankRange unread() const;
  // Computes the lag from the counters, as Redis does. Returns nullopt if deletions make it
  // unknown.
  [[nodiscard]] std::optional<std::uint64_t> lag() const;

  [[nodiscard]] std::uint64_t consumer_count() const;
  [[nodiscard]] ConsumerId find_consumer(BytesView consumer) const;
  [[nodiscard]] BytesView consumer_name(ConsumerId consumer) const;
  using ConsumerVisitor = std::function<bool(BytesView consumer, const ConsumerTimes& times)>;
  void visit_consumers(const ConsumerVisitor& visitor) const;

  // Filters by consumer name. nullopt matches all consumers.
  using Owner = std::optional<BytesView>;
  [[nodiscard]] std::uint64_t pending_count(Owner owner = {}) const;
  [[nodiscard]] std::optional<PendingEntry> pending(StreamId id) const;
  struct PendingSummary {
    std::uint64_t count = 0;
    IdRange ids{};  // the lowest and the highest, if count > 0
    // The consumers that have pending entries, with their number of entries, ordered by name.
    std::vector<std::pair<BytesView, std::uint64_t>> owners{};
  };
  // The cost does not depend on the number of consumers without pending entries.
  [[nodiscard]] PendingSummary pending_summary() const;
  using PendingVisitor = std::function<bool(const PendingEntry&)>;
  void visit_pending(Owner owner, IdRange range, const PendingVisitor& visitor) const;
  [[nodiscard]] bool has_time_index() const { return has_time_index_; }
  // Visits the longest idle entries first. Requires: has_time_index().
  void visit_pending_by_time(const PendingVisitor& visitor) const;

 protected:
  [[nodiscard]] Bytes prefix() const;
  [[nodiscard]] Bytes consumer_key(BytesView consumer) const;
  [[nodiscard]] Bytes numbered_key(char kind, ConsumerId consumer) const;
  [[nodiscard]] Bytes pending_prefix(Owner owner = {}) const;
  [[nodiscard]] Bytes time_key(const PendingEntry& entry) const;

  const Stream& stream_;
  BytesView name_;
  std::uint64_t number_ = 0;
  GroupPosition position_;
  bool has_time_index_ = false;
};

class MutableGroup : public Group {
 public:
  MutableGroup(MutableStream& stream, BytesView group_name)
      : Group(stream, group_name), mutable_stream_(stream) {}

  // Creates the group if it does not exist.
  void set_position(const GroupPosition& target);
  // Marks entries as delivered. Requires: `ids` are the first unread entries.
  void advance_past(std::span<const StreamId> ids);
  void destroy();

  // Creates the consumer if it does not exist. Keeps its active time if `times` has none.
  ConsumerId touch_consumer(BytesView consumer, ConsumerTimes times);
  // Also removes the consumer's pending entries, one at a time, and returns their number.
  std::uint64_t remove_consumer(BytesView consumer);

  // Adds or updates a pending entry, transferring it from its previous owner if necessary.
  void set_pending(const PendingEntry& entry);
  // Returns false if the entry was not pending.
  bool acknowledge(StreamId id);

  // Has no effect if the index exists. Requires: feature level 2.
  void create_time_index();
  void remove_from_time_index(const PendingEntry& entry);

 private:
  MutableStream& mutable_stream_;
};

}  // namespace kvcluster::kv
