// Change events, emitted while an entry is applied. KV.WATCH clients and blocked stream readers
// consume them. They are derived from the replicated state, but are not part of it.
#pragma once

#include <cstdint>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "kv/record/stream_id.hpp"
#include "kv/state/databases.hpp"

namespace kvcluster::kv {

enum class ChangeKind : std::uint8_t {
  kPut = 0,     // a string was written, or its expiry changed; value: the string
  kDelete = 1,  // no value
  kExpire = 2,  // the key expired and was removed; no value
  kStream = 3,  // a stream's entries, groups or expiry changed; value: last ID
  // A hash, list, set or sorted set, or its expiry, changed. The value is the type name.
  kCollection = 4,
  kPutChunked = 5,    // like kPut, for a chunked string; no value
  kExpireFields = 6,  // like kCollection, for a hash whose expired fields were removed
};

// The views are valid only during the observer call.
struct Change {
  ChangeKind kind = ChangeKind::kPut;
  BytesView key;
  BytesView value;
  Database database = 0;
};

// A message from PUBLISH, SPUBLISH or a keyspace notification. It is not stored in the state.
struct Publication {
  Bytes channel;
  Bytes message;
  bool is_sharded = false;
};

// Change history that is saved across restarts. The rows are opaque to everything but their
// producer.
struct WatchHistory {
  Index oldest;  // the history is complete for log indexes in [oldest, last]
  Index last;
  std::vector<Slice> rows;
  // The size of all rows that the producer has ever added. Rows are only added at the end and
  // removed from the front, so this identifies the new rows.
  std::uint64_t added_bytes = 0;
};

class ChangeObserver {
 public:
  // Called for each change, in order. An entry's changes precede its applied() call.
  virtual void changed(const Change& change) = 0;
  // Called after the corresponding changed() call. `fields` is in the stored format.
  virtual void stream_entry_added(BytesView /*stream*/, StreamId /*id*/, BytesView /*fields*/) {}
  // Called for each key of a blocking pop by a client of `node`.
  virtual void pop_attempted(Database /*database*/, BytesView /*key*/, NodeId /*node*/,
                             bool /*succeeded*/) {}
  virtual void published(const Publication& /*publication*/) {}
  // Called when too many keys were deleted or swapped to report individually. The changes reported
  // for this entry are incomplete.
  virtual void flushed() = 0;
  virtual void applied(Index index) = 0;
  // Called when a checkpoint or snapshot replaced the state. The differences are not reported.
  virtual void restored(Index index) = 0;

 protected:
  ~ChangeObserver() = default;
};

}  // namespace kvcluster::kv
