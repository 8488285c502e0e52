#include <algorithm>

#include "kv/rdb/packed.hpp"
#include "kv/rdb/stream.hpp"
#include "kv/rdb/value.hpp"
#include "kv/stream/group.hpp"

namespace kvcluster::kv::rdb {
namespace {

void pack_message(StreamId base, StreamId id, BytesView fields, ListpackWriter& node) {
  std::uint64_t words = 0;
  for (Decoder in(fields); in.remaining() > 0; ++words) in.bytes();
  node.add_integer(0);  // flags
  node.add_integer(id.ms - base.ms);
  node.add_integer(id.sequence - base.sequence);
  node.add_integer(words / 2);
  for (Decoder in(fields); in.remaining() > 0;) node.add_string(in.bytes());
  node.add_integer(words + 4);
}

class StreamWriter {
 public:
  StreamWriter(const Reading& reading, const Slot& slot)
      : reading_(reading), stream_(reading.keyspace, slot) {}

  std::optional<Bytes> write() && {
    constexpr std::uint64_t kMessagesOfANode = 100;
    const std::uint64_t size = stream_.size();
    Encoder(body_).u8(kStreamType);
    append_length((size + kMessagesOfANode - 1) / kMessagesOfANode, body_);
    for (std::uint64_t first = 0; first < size && pay(); first += kMessagesOfANode) {
      write_node({.first = first, .count = std::min(kMessagesOfANode, size - first)});
    }
    append_length(size, body_);
    write_id(stream_.record().last_id);
    write_id(stream_.first_id());
    write_id(stream_.record().max_deleted_id);
    append_length(stream_.record().added, body_);
    append_length(Group::count(stream_), body_);
    Group::visit_all(stream_, [this](const Group& group) {
      write_group(group);
      return pay(kWorkOfALookUp);
    });
    if (!pay()) return std::nullopt;
    return std::move(body_);
  }

 private:
  static constexpr std::size_t kWorkOfALookUp = 4;

  // Once it has failed, it always does.
  bool pay(std::size_t records = 1) { return reading_.budget.look(records); }

  void write_id(StreamId id) {
    append_length(id.ms, body_);
    append_length(id.sequence, body_);
  }

  void write_time(std::int64_t cluster_ms) {
    Encoder(body_).u64(static_cast<std::uint64_t>(cluster_ms + reading_.wall_ahead));
  }

  void write_node(Part ranks) {
    ListpackWriter node;
    node.add_integer(ranks.count);
    node.add_integer(0);  // deleted
    node.add_integer(0);  // common fields
    node.add_integer(0);
    StreamId base;
    stream_.visit(ranks, [&](StreamId id, BytesView fields) {
      if (base == StreamId()) base = id;
      pack_message(base, id, fields, node);
      return pay(1 + fields.size() / kBytesOfARecord);
    });
    append_string(base.key(), body_);
    append_string(node.finish(), body_);
  }

  void write_group(const Group& group) {
    append_string(group.name(), body_);
    write_id(group.position().last_delivered);
    append_length(group.position().read.value_or(UINT64_MAX), body_);
    append_length(group.pending_count(), body_);
    group.visit_pending({}, {}, [this](const PendingMessage& message) {
      body_ += message.id.key();
      write_time(message.delivered_at_ms);
      append_length(message.deliveries, body_);
      return pay();
    });
    append_length(group.consumer_count(), body_);
    group.visit_consumers([&](BytesView consumer, std::int64_t seen_at_ms) {
      append_string(consumer, body_);
      write_time(seen_at_ms);
      append_length(group.pending_count(consumer), body_);
      group.visit_pending(consumer, {}, [this](const PendingMessage& message) {
        body_ += message.id.key();
        return pay(kWorkOfALookUp);
      });
      return pay(kWorkOfALookUp);
    });
  }

  const Reading& reading_;
  Stream stream_;
  Bytes body_;
};

}  // namespace

std::optional<Bytes> write_stream(const Reading& reading, const Slot& slot) {
  return StreamWriter(reading, slot).write();
}

}  // namespace kvcluster::kv::rdb
