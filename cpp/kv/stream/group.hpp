// A consumer group: how far it has read its stream, its consumers, and the messages that they were
// given and have not acknowledged.
//
// All groups of a stream share one sequence. Groups and consumers have numbers, varints from 1 on:
//   0 | group name              -> varint group | id last delivered | varint read + 1
//   group | 'c' | consumer name -> varint consumer | varint time last seen
//   group | 'n' | consumer      -> consumer name
//   group | 'o' | consumer | id -> nothing: the consumer owns this pending message
//   group | 'p' | id            -> varint time | varint deliveries | varint consumer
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

// Pending messages refer to a consumer by number, so their size does not depend on its name.
enum class ConsumerId : std::uint64_t { kNone = 0 };

struct GroupPosition {
  StreamId last_delivered{};
  std::optional<std::uint64_t> read{};  // how many messages were added up to it; nullopt: unknown
};

struct PendingMessage {
  StreamId id{};
  ConsumerId consumer{};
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
  [[nodiscard]] ConsumerId find_consumer(BytesView consumer) const;
  [[nodiscard]] BytesView consumer_name(ConsumerId consumer) const;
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
  [[nodiscard]] Bytes numbered_key(char kind, ConsumerId consumer) const;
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
  ConsumerId touch_consumer(BytesView consumer, std::int64_t now_ms);
  // With its pending messages, one by one.
  void remove_consumer(BytesView consumer);

  // Takes the message from the consumer that had it.
  void set_pending(const PendingMessage& message);
  // False: it was not pending.
  bool acknowledge(StreamId id);

 private:
  ChangingStream& changing_;
};

}  // namespace kvcluster::kv
