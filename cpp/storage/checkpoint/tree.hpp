// A transactional, ordered store with one B-tree per key space and one for metadata. The server
// uses LMDB (lmdb_tree.hpp), and the simulator a deterministic substitute.
//
// `space` is always a kv::Space or kMetaSpace.
//
// Thread-safety: any number of views (read transactions) and one writer may be open at once, each
// used by one thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "base/bytes.hpp"
#include "base/result.hpp"

namespace kvcluster::storage {

// The file in an LMDB environment's directory that holds the B-trees.
inline constexpr const char* kDataFile = "data.mdb";

// The maximum size of that file.
inline constexpr std::uint64_t kMaxTreeBytes = 1ULL << 40U;

// Records of at least this size are read ahead, and verified only once per read transaction.
inline constexpr std::size_t kLargeRecordBytes = std::size_t{16} << 10U;

struct TreeRecord {
  BytesView key;
  BytesView stored;  // value and checksum
};

// Disk usage of the file. Later commits reuse the unused part.
struct TreeUsage {
  std::uint64_t file_bytes = 0;
  std::uint64_t used_bytes = 0;  // occupied by the records of the view
  // The maximum that a commit writes per changed record, in addition to the record itself.
  std::uint64_t write_overhead_bytes = 0;

  [[nodiscard]] std::uint64_t unused_bytes() const {
    return file_bytes - std::min(file_bytes, used_bytes);
  }
};

enum class LookupResult : std::uint8_t {
  kFound,
  kNotFound,
  kCorrupt,  // the path to the record is corrupt
};

// The place where a search for a key ended. A corrupt key can mislead a search, which then misses a
// record without reading it. A key is therefore missing only if the search ended between two intact
// records that enclose it. The caller must verify the checksums of both.
struct TreeSearch {
  std::optional<TreeRecord> before;  // not set if `is_match`
  std::optional<TreeRecord> at_or_after;
  bool is_match = false;
  bool is_corrupt = false;  // a page is corrupt, or the records do not enclose the key
};

// How much of a file was verified when it was opened.
enum class TreeCheck : std::uint8_t {
  kFull,
  kRootsOnly,  // the file matches its last Tree::mark()
  kNone,       // its data version is unknown
};

// What a node is doing with its file. The values are stored (closed_marker.hpp).
enum class TreeState : std::uint8_t { kWriting = 1, kIdle = 2, kClosed = 3 };

// Iterates over one tree in ascending key order. It must not outlive its view.
class TreeCursor {
 public:
  virtual ~TreeCursor() = default;
  // Positions the cursor at the first key >= `from`.
  [[nodiscard]] virtual TreeSearch seek(BytesView from) = 0;
  // Requires: the previous call found a record.
  [[nodiscard]] virtual LookupResult next(TreeRecord& record) = 0;
  // Like TreeView::request(), for next(). The longer the scan, the more pages it requests.
  [[nodiscard]] virtual bool request_next() { return true; }
};

// A snapshot of one commit. Returned bytes are valid until the view is destroyed. Pages freed by
// later commits cannot be reused while it exists.
class TreeView {
 public:
  virtual ~TreeView() = default;
  [[nodiscard]] virtual TreeSearch find(std::uint8_t space, BytesView key) const = 0;
  [[nodiscard]] virtual std::unique_ptr<TreeCursor> new_cursor(std::uint8_t space) const = 0;
  // Hints that all of a large record is about to be read.
  virtual void read_ahead(BytesView /*stored*/) const {}
  // Hints that `keys` are about to be read or written. May wait while their pages are read
  // together.
  virtual void read_ahead_keys(std::uint8_t /*space*/, std::span<const BytesView> /*keys*/) const {}
  // Returns true if a search for `key` and reading the records that it returns would not wait for
  // the disk. Otherwise starts the next of those reads, so a caller must ask again. Never waits.
  [[nodiscard]] virtual bool request(std::uint8_t /*space*/, BytesView /*key*/) const {
    return true;
  }
  [[nodiscard]] virtual TreeUsage usage() const = 0;
};

// A write transaction. It is aborted unless committed.
// Errors: kDiskFull, kIo, kCorruption.
class TreeWriter {
 public:
  virtual ~TreeWriter() = default;
  // Bounds the memory for modified pages to about `bytes` plus one record. Further pages are
  // written to unused parts of the file before the commit.
  virtual void limit_memory(std::uint64_t /*bytes*/) {}
  // Stores `value` followed by its record_checksum(). `append` promises that `key` is greater than
  // all keys of the space.
  [[nodiscard]] virtual Status put(std::uint8_t space, BytesView key, BytesView value,
                                   bool append) = 0;
  [[nodiscard]] virtual Status erase(std::uint8_t space, BytesView key) = 0;
  // Erases the records of the spaces that do not survive a flush (kv/table/space.hpp).
  [[nodiscard]] virtual Status clear() = 0;
  // Atomic, and durable on return. Must be the last call.
  [[nodiscard]] virtual Status commit() = 0;
};

class Tree {
 public:
  virtual ~Tree() = default;
  // Frees the last `bytes` of a deleted file that is larger than that, or returns false. Closing
  // the file frees the rest. Requires: the tree will not be used again.
  [[nodiscard]] virtual bool shrink_deleted(std::uint64_t /*bytes*/) { return false; }
  [[nodiscard]] virtual Result<std::unique_ptr<TreeView>> begin_read() = 0;
  [[nodiscard]] virtual Result<std::unique_ptr<TreeWriter>> begin_write() = 0;
  [[nodiscard]] virtual TreeCheck check() const = 0;
  // Allows OpenMode::kTrustClosed to skip the records if the process is killed in `state`. Only
  // kClosed outlasts the destruction of the tree.
  [[nodiscard]] virtual Status mark(TreeState /*state*/) { return {}; }
  // Cancels all earlier and later marks of this object. Thread-safe.
  virtual void distrust() {}
};

}  // namespace kvcluster::storage
