// Finds the readers that a change concerns, so that other readers cost a write nothing.
//
// The index reads each change of the node::ChangeRing once, and marks its revision for the readers
// of its key. A reader then skips the unmarked revisions. A marked revision may have no change that
// concerns the reader.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "node/change_ring.hpp"

namespace kvcluster::frontend {

class ChangeReader;

class ChangeIndex {
 public:
  using Table = std::multimap<BytesView, ChangeReader*>;

  // Marks the revisions that were applied since the last call.
  void scan(const node::ChangeRing& ring);

  // The connections that may have something to send. A connection stays until settle() is called.
  [[nodiscard]] const std::set<std::uint64_t>& pending() const { return pending_; }
  void settle(std::uint64_t connection) { pending_.erase(connection); }
  // Returns true if a reader has got a backlog by ChangeReader::rewind() since the last call.
  [[nodiscard]] bool take_rewound() { return std::exchange(rewound_, false); }

 private:
  friend class ChangeReader;

  Table keys_;
  Table prefixes_;
  std::set<ChangeReader*> readers_;
  std::set<std::uint64_t> pending_;
  node::ChangeRing::Cursor unscanned_{};
  bool rewound_ = false;
};

// A cursor in the ring, and the revisions after it that the index has marked.
class ChangeReader {
 public:
  // An entry of the index, which lasts as long as this object. `name` must outlive it.
  class Interest {
   public:
    Interest(ChangeIndex::Table& table, BytesView name, ChangeReader* reader)
        : table_(table), entry_(table.emplace(name, reader)) {}
    ~Interest() { table_.erase(entry_); }
    Interest(const Interest&) = delete;
    Interest& operator=(const Interest&) = delete;

   private:
    ChangeIndex::Table& table_;
    ChangeIndex::Table::iterator entry_;
  };

  // Requires: `index` outlives the reader.
  ChangeReader(ChangeIndex& index, const node::ChangeRing& ring, std::uint64_t connection,
               Index from);
  ~ChangeReader() { index_.readers_.erase(this); }
  ChangeReader(const ChangeReader&) = delete;
  ChangeReader& operator=(const ChangeReader&) = delete;

  // These two affect only the revisions that have not been scanned yet.
  void follow_key(BytesView key, std::optional<Interest>& interest) {
    interest.emplace(index_.keys_, key, this);
  }
  void follow_prefix(BytesView prefix);
  // Marks all scanned revisions from the cursor on.
  void rewind();
  // Makes the connection pending.
  void wake() { index_.pending_.insert(connection_); }

  // Moves the cursor past the unmarked revisions, up to and including `limit`.
  void skip(Index limit = Index(UINT64_MAX));
  // Returns true if no unread revision is marked.
  [[nodiscard]] bool is_idle() const { return marks_.empty() || marks_.back().last < cursor.next; }
  [[nodiscard]] std::size_t memory_bytes() const {
    return sizeof(*this) + marks_.capacity() * sizeof(Range);
  }

  node::ChangeRing::Cursor cursor;

 private:
  friend class ChangeIndex;

  struct Range {
    node::ChangeRing::Cursor first;
    Index last;
  };

  void mark(const Range& range);

  ChangeIndex& index_;
  std::uint64_t connection_;
  std::vector<Range> marks_;  // Invariant: ascending and disjoint
  std::map<Bytes, std::optional<Interest>, std::less<>> prefixes_;
};

}  // namespace kvcluster::frontend
