// A consumer group: how far it has read its stream, its consumers, and the messages that they were
// given and have not acknowledged.
//
// All groups of a stream share one sequence. Each group has a number, a varint from 1 on:
//   0 | group name                          -> varint number | id last delivered | varint read + 1
//   number | 'c' | consumer name            -> varint time last seen
//   number | 'o' | bytes consumer name | id -> nothing: the consumer owns this pending message
//   number | 'p' | id                       -> varint time | varint deliveries | consumer name
// So every count is a difference of two ranks, and a group is erased as a range: both O(log n).
// Times are cluster time, so a step of the wall clock makes no message idle.
//
// Invariant: every 'p' item has exactly one 'o' item, whose consumer exists.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "kv/stream/stream.hpp"

namespace kvcluster::kv {

// Of a group or a consumer: several keys must fit into a page.
inline constexpr std::size_t kMaxGroupNameBytes = 256;

struct GroupPosition {
  StreamId last_delivered{};
  std::optional<std::uint64_t> read{};  // how many messages were added up to it; nullopt: unknown
};

struct PendingMessage {
  StreamId id{};
  Bytes consumer{};
  std::int64_t delivered_at_ms = 0;
  std::uint64_t deliveries = 1;
};

// The stream and the name must outlive it. Visitors end a visit by returning false.
class Group {
 public:
  Group(const Stream& stream, BytesView name);

  [[nodiscard]] static std::uint64_t count(const Stream& stream);
  static void visit_all(const Stream& stream, const std::function<bool(const Group&)>& visitor);

  // All other methods require it, except ChangingGroup::move_to().
  [[nodiscard]] bool exists() const { return number_ != 0; }
  [[nodiscard]] BytesView name() const { return name_; }
  [[nodiscard]] const GroupPosition& position() const { return position_; }
  // The ranks of the messages that it has not been given yet.
  [[nodiscard]] Part unread() const;
  // As Redis computes it from its counters; nullopt where deletions have made them useless.
  [[nodiscard]] std::optional<std::uint64_t> lag() const;

  [[nodiscard]] std::uint64_t consumer_count() const;
  [[nodiscard]] bool has_consumer(BytesView consumer) const;
  using ConsumerVisitor = std::function<bool(BytesView consumer, std::int64_t seen_at_ms)>;
  void visit_consumers(const ConsumerVisitor& visitor) const;

  // One consumer; nullopt: any.
  using Owner = std::optional<BytesView>;
  [[nodiscard]] std::uint64_t pending_count(Owner owner = {}) const;
  [[nodiscard]] std::optional<PendingMessage> pending(StreamId id) const;
  // The lowest and the highest id. Requires: pending_count() > 0.
  [[nodiscard]] IdRange pending_ends() const;
  using PendingVisitor = std::function<bool(const PendingMessage&)>;
  void visit_pending(Owner owner, IdRange range, const PendingVisitor& visitor) const;

 protected:
  [[nodiscard]] Bytes prefix() const;
  [[nodiscard]] Bytes consumer_key(BytesView consumer) const;
  [[nodiscard]] Bytes pending_prefix(Owner owner = {}) const;

  const Stream& stream_;
  BytesView name_;
  std::uint64_t number_ = 0;
  GroupPosition position_;
};

class ChangingGroup : public Group {
 public:
  ChangingGroup(ChangingStream& stream, BytesView group_name)
      : Group(stream, group_name), changing_(stream) {}

  // Creates the group if it does not exist.
  void move_to(const GroupPosition& target);
  // Requires: the ids of the first unread messages.
  void advance_over(std::span<const StreamId> ids);
  void destroy();

  // Creates the consumer if it does not exist.
  void touch_consumer(BytesView consumer, std::int64_t now_ms);
  // With its pending messages, one by one.
  void remove_consumer(BytesView consumer);

  // Takes the message from the consumer that had it. The caller touches the new one.
  void set_pending(const PendingMessage& message);
  // False: it was not pending.
  bool acknowledge(StreamId id);

 private:
  void erase_item(BytesView key);

  ChangingStream& changing_;
};

}  // namespace kvcluster::kv
