// The interfaces through which the RDB decoder reports what it reads. Views are valid only during
// the call. Times are Unix times in milliseconds. A visitor may throw to cancel the decoding.
//
// The decoder streams, so a visitor may see the beginning of a value that turns out to be corrupt.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "base/bytes.hpp"
#include "kv/record/record.hpp"
#include "kv/stream/group.hpp"

namespace kvcluster::kv::rdb {

// An element of a list, set, hash or sorted set. The decoder does not detect duplicates.
struct Element {
  BytesView name{};               // the list element, member or field
  BytesView value{};              // hashes only
  double score = 0;               // sorted sets only; never NaN
  std::int64_t expire_at_ms = 0;  // hashes only; 0 means no TTL
};

struct StreamCounters {
  StreamId last_id{};
  StreamId max_deleted_id{};
  std::uint64_t added = 0;
};

class ValueVisitor {
 public:
  // Precedes the contents of a value. `type` is never kChunkedString.
  virtual void begin_value(RecordType /*type*/) {}
  // Reports a value that has no equivalent here, such as "module type ReJSON-RL", instead of
  // begin_value().
  virtual void unsupported_value(BytesView /*description*/) {}
  // Reports data that is skipped without affecting the contents of any key, such as "stream
  // idempotency state" or "data of module ft_index0". May be called outside of a key.
  virtual void skipped_metadata(BytesView /*description*/) {}

  // Called at least once for a string of `size` bytes. A string of up to 1 MiB has one part.
  virtual void string_part(BytesView /*part*/, std::uint64_t /*offset*/, std::uint64_t /*size*/) {}

  // Old servers could save an empty collection, so this may not be called at all.
  virtual void element(const Element& /*element*/) {}

  // A stream is reported as: entry* counters (group (consumer pending*)*)*
  // Entries have ascending IDs. `words` alternates fields and values.
  virtual void stream_entry(StreamId /*id*/, std::span<const BytesView> /*words*/) {}
  virtual void stream_counters(const StreamCounters& /*counters*/) {}
  virtual void stream_group(BytesView /*name*/, const GroupPosition& /*position*/) {}
  // Entries released by XNACK come last, under an additional consumer with an empty name.
  virtual void stream_consumer(BytesView /*name*/, const ConsumerTimes& /*times*/) {}
  // The entry belongs to the preceding consumer. `entry.consumer` is not set.
  virtual void stream_pending(const PendingEntry& /*entry*/) {}

 protected:
  ~ValueVisitor() = default;
};

struct KeyHeader {
  std::uint64_t database = 0;
  BytesView name{};  // valid until end_key() returns
  std::optional<std::int64_t> expire_at_ms{};
};

class FileVisitor : public ValueVisitor {
 public:
  // Reports a property of the file, such as "redis-ver" or "repl-stream-db".
  virtual void aux_field(BytesView /*name*/, BytesView /*value*/) {}
  virtual void function_library(BytesView /*source*/) {}
  // These two enclose each value, including an unsupported one.
  virtual void begin_key(const KeyHeader& /*key*/) {}
  virtual void end_key() {}

 protected:
  ~FileVisitor() = default;
};

}  // namespace kvcluster::kv::rdb
