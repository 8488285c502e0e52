#include <algorithm>

#include "kv/rdb/packed.hpp"
#include "kv/rdb/writer.hpp"
#include "kv/stream/group.hpp"

namespace kvcluster::kv::rdb {
namespace {

void pack_entry(StreamId base, StreamId id, BytesView fields, ListpackWriter& block) {
  std::uint64_t words = 0;
  for (Decoder in(fields); in.remaining() > 0; ++words) in.bytes();
  block.add_integer(0);  // flags
  block.add_integer(id.ms - base.ms);
  block.add_integer(id.sequence - base.sequence);
  block.add_integer(words / 2);
  for (Decoder in(fields); in.remaining() > 0;) block.add_string(in.bytes());
  block.add_integer(words + 4);
}

class StreamWriter {
 public:
  StreamWriter(const KeyspaceView& view, const Record& record, Output& out)
      : stream_(view.keyspace, {.key = {}, .stored = {}, .record = record, .live = true}),
        wall_offset_(view.wall_offset),
        out_(out) {}

  void write() {
    std::uint64_t blocks = 0;
    for (RankRange ranks; next_block(ranks);) ++blocks;
    out_.length(blocks);
    for (RankRange ranks; next_block(ranks);) write_block(ranks);
    out_.length(stream_.size());
    write_id(stream_.record().last_id);
    write_id(stream_.first_id());
    write_id(stream_.record().max_deleted_id);
    out_.length(stream_.record().added);
    out_.length(Group::count(stream_));
    Group::visit_all(stream_, [this](const Group& group) {
      write_group(group);
      return true;
    });
  }

 private:
  // Advances `ranks` to the entries of the next listpack. Returns false at the end of the stream.
  // A listpack is built in memory, so it ends early if its entries are large.
  bool next_block(RankRange& ranks) const {
    constexpr std::uint64_t kMaxBlockEntries = 100;
    constexpr std::size_t kTargetBlockBytes = 64U << 10U;
    ranks = {.first = ranks.first + ranks.count};
    const std::uint64_t count = std::min(kMaxBlockEntries, stream_.size() - ranks.first);
    std::size_t bytes = 0;
    stream_.visit({ranks.first, count}, [&](StreamId /*id*/, BytesView fields) {
      ++ranks.count;
      bytes += fields.size();
      return bytes < kTargetBlockBytes;
    });
    return ranks.count > 0;
  }

  void write_id(StreamId id) {
    out_.length(id.ms);
    out_.length(id.sequence);
  }

  void write_time(std::int64_t cluster_ms) {
    out_.u64(static_cast<std::uint64_t>(cluster_ms + wall_offset_));
  }

  void write_block(RankRange ranks) {
    ListpackWriter block([this] { return out_.use_new_listpack_encoding(); });
    block.add_integer(ranks.count);
    block.add_integer(0);  // deleted
    block.add_integer(0);  // common fields
    block.add_integer(0);
    StreamId base;
    std::size_t node_bytes = 0;
    stream_.visit(ranks, [&](StreamId id, BytesView fields) {
      if (base == StreamId()) base = id;
      // Charge for two temporary copies: the block and the result of finish().
      stream_.meter().charge(2 * fields.size());
      node_bytes += 2 * fields.size();
      pack_entry(base, id, fields, block);
      return true;
    });
    out_.string(base.key());
    out_.string(block.finish());
    stream_.meter().release(node_bytes);
  }

  void write_group(const Group& group) {
    out_.string(group.name());
    write_id(group.position().last_delivered);
    out_.length(group.position().entries_read.value_or(UINT64_MAX));
    out_.length(group.pending_count());
    group.visit_pending({}, {}, [this](const PendingEntry& entry) {
      out_.raw(entry.id.key());
      write_time(entry.delivered_at_ms);
      out_.length(entry.deliveries);
      return true;
    });
    out_.length(group.consumer_count());
    group.visit_consumers([&](BytesView consumer, const ConsumerTimes& times) {
      out_.string(consumer);
      write_time(times.seen_at_ms);
      out_.length(group.pending_count(consumer));
      group.visit_pending(consumer, {}, [this](const PendingEntry& entry) {
        out_.raw(entry.id.key());
        return true;
      });
      return true;
    });
  }

  Stream stream_;
  std::int64_t wall_offset_;
  Output& out_;
};

}  // namespace

void write_stream(const KeyspaceView& view, const Record& record, Output& out) {
  StreamWriter(view, record, out).write();
}

}  // namespace kvcluster::kv::rdb
