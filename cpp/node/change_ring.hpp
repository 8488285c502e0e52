// A size-limited buffer of the most recent key changes, in log order, from which watchers are
// served. It is filled as entries are applied. At startup it is loaded from the checkpoint before
// the log is replayed.
//
// A *revision* is the index of the log entry that made a change. A reader receives all changes of a
// revision together, with no gaps or duplicates. If its next revision is below oldest(), that
// history has been evicted.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "kv/state/events/change.hpp"

namespace kvcluster::node {

class ChangeRing final : public kv::ChangeObserver {
 public:
  // If `max_bytes` is 0, no changes are retained.
  explicit ChangeRing(std::size_t max_bytes);

  void changed(const kv::Change& change) override;
  // Invalidates all cursors up to and including the entry being applied.
  void flushed() override;
  void applied(Index index) override;
  // Discards all changes. The history restarts after `index`.
  void restored(Index index) override;

  // Returns the contents for a checkpoint. The open chunk is copied, and the others are shared.
  [[nodiscard]] kv::WatchHistory save();
  // Loads saved changes through last(). Ignores them if they end earlier, which would leave a gap.
  // Requires: nothing has been applied since the state was restored.
  void load(const kv::WatchHistory& saved);

  // The last applied index.
  [[nodiscard]] Index last() const { return last_; }
  // The history is complete from this revision on. At most last() + 1.
  [[nodiscard]] Index oldest() const { return oldest_; }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }

  // A reader's position. Callers set only `next`, the first unread revision. read() maintains the
  // other fields.
  struct Cursor {
    Index next;
    std::uint64_t chunk = 0;  // chunk ID, or 0 if not yet located
    std::size_t offset = 0;
  };
  // Visits the changes of the first non-empty revision at or after the cursor, advances the cursor
  // past it, and returns the revision. If there is none, advances past last() and returns nullopt.
  // The views in a change are valid only during the callback.
  // Requires: cursor.next >= oldest(), and no entry is being applied.
  using Visitor = std::function<void(const kv::Change& change)>;
  std::optional<Index> read(Cursor& cursor, const Visitor& visitor) const;

 private:
  // A sequence of changes, each stored as a ChangeHeader, the key and the value.
  struct Chunk {
    std::uint64_t id = 0;
    Index last;  // revision of its newest change
    std::shared_ptr<Bytes> data;
    bool shared = false;  // returned by save(), so the buffer must not be reused
  };
  struct Position {
    std::size_t chunk = 0;  // index into chunks_
    std::size_t offset = 0;
  };

  [[nodiscard]] Position locate(const Cursor& cursor) const;
  void add_chunk();
  void evict(Index current_revision);

  std::size_t max_bytes_;
  std::size_t chunk_bytes_;
  std::deque<Chunk> chunks_;
  std::uint64_t next_chunk_ = 1;
  std::size_t bytes_ = 0;
  std::uint64_t added_bytes_ = 0;  // since construction
  Index last_;
  Index oldest_{1};
  std::shared_ptr<Bytes> spare_;  // an evicted buffer, kept for reuse
};

}  // namespace kvcluster::node
