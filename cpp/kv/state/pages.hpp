// Stores the pages of collections that are too large for their key's record. Pages are addressed by
// numbers that are never reused, so renaming or deleting a key does not touch them.
//
// Space::kPage: u64 number, big-endian -> the page (page.hpp)
// Number 0 holds the highest page number, as a varint.
//
// Pages change often, so they are edited in place.
//
// Thread-safety: none; one owner.
#pragma once

#include <array>
#include <cstdint>
#include <utility>

#include "base/bytes.hpp"
#include "kv/record/page.hpp"
#include "kv/state/hashed_table.hpp"

namespace kvcluster::kv {

class Pages {
 public:
  explicit Pages(HashedTable& records) : records_(records) {}

  // While a CacheScope exists, get() remembers recent pages until the next write. A command often
  // descends a tree several times, and each read of a checkpointed page searches LMDB and verifies
  // a checksum. Requires: only this keyspace changes the table during the scope. A scope must
  // therefore not outlast a command, because the end of a checkpoint invalidates all views.
  class CacheScope {
   public:
    explicit CacheScope(const Pages& pages)
        : pages_(pages), was_caching_(std::exchange(pages.is_caching_, true)) {
      ++pages.scopes_;
    }
    ~CacheScope() { pages_.is_caching_ = was_caching_; }
    CacheScope(const CacheScope&) = delete;
    CacheScope& operator=(const CacheScope&) = delete;

   private:
    const Pages& pages_;
    bool was_caching_;
  };

  // The view is valid until the next change of the table. Requires: the page exists.
  [[nodiscard]] Page get(std::uint64_t number) const;
  // Returns the number of the new page.
  std::uint64_t add(BytesView page);
  void write(std::uint64_t number, BytesView page);
  // Edits a leaf whose current content is `old`. Requires: the result fits in Page::kMaxBytes.
  void splice(std::uint64_t number, const Page& old, const Page::Splice& splice);
  // Adds `delta` to the item count of one child of a branch.
  void adjust_count(std::uint64_t number, std::size_t child, std::int64_t delta);
  void erase(std::uint64_t number);

  // A reusable buffer for encoding a short entry or record.
  [[nodiscard]] Bytes& scratch() { return scratch_; }

 private:
  struct CachedPage {
    std::uint64_t number = 0;
    std::uint64_t generation = 0;  // the number of scopes and writes when the page was read
    BytesView bytes;
  };

  HashedTable& records_;
  Bytes scratch_;
  // Indexed by page number, modulo the size. The branches of 50,000 short items fit.
  mutable std::array<CachedPage, 64> cache_{};
  mutable std::uint64_t scopes_ = 0;
  mutable bool is_caching_ = false;
};

}  // namespace kvcluster::kv
