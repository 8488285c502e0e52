// The B-trees in an environment's file: one a space, and one for the meta record. They hold keys
// and stored bytes and are changed by transactions; what the bytes mean is known above
// (environment.hpp).
//
// There are two kinds. LMDB's need a directory of the file system, which they map. On any other
// disk stand flat ones (flat_tree.hpp): small, and as deterministic as the disk.
//
// Thread-safety: views may be taken and used on any thread, each by one at a time, and so may the
// one change.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "storage/disk.hpp"
#include "storage/rest.hpp"

namespace kvcluster::storage {

// The file in an environment's directory that holds its trees.
inline constexpr const char* kPagesFile = "data.mdb";

struct TreeRecord {
  BytesView key;
  BytesView stored;
};

// Of an environment's file; what is not used is written to again, by and by.
struct TreeSpace {
  std::uint64_t file_bytes = 0;
  std::uint64_t used_bytes = 0;  // by the records of a view
  // What a change writes for each record at most, beside the record.
  std::uint64_t change_bytes = 0;

  [[nodiscard]] std::uint64_t unused_bytes() const {
    return file_bytes - std::min(file_bytes, used_bytes);
  }
};

enum class Found : std::uint8_t {
  kYes,
  kNone,
  kDamaged,  // the file cannot be followed to where it would be
};

// Walks one tree in ascending order; lives inside its view.
class TreeCursor {
 public:
  virtual ~TreeCursor() = default;
  // To the first key >= `from`.
  [[nodiscard]] virtual Found seek(BytesView from, TreeRecord& record) = 0;
  // Requires: a record was found before.
  [[nodiscard]] virtual Found next(TreeRecord& record) = 0;
};

// The newest commit at the time it was taken. What it gives lives until release() or its end.
// `space`: of a kv::Space, or kMetaSpace.
class TreeView {
 public:
  virtual ~TreeView() = default;
  [[nodiscard]] virtual Found find(std::uint8_t space, BytesView key, BytesView& stored) const = 0;
  [[nodiscard]] virtual std::unique_ptr<TreeCursor> walk(std::uint8_t space) const = 0;
  // See kv::Table::fetch(). Requires: one key at least.
  [[nodiscard]] virtual bool fetch(std::uint8_t space, std::span<const BytesView> keys,
                                   std::size_t records) const = 0;
  [[nodiscard]] virtual TreeSpace space() const = 0;
  virtual void release() = 0;
  // Requires: released. Errors: kIo, kCorruption.
  [[nodiscard]] virtual Status renew() = 0;
};

// All or nothing; without a commit it is undone.
// Errors of all: kLimitExceeded when the map is full, kDiskFull, kIo, kCorruption.
class TreeChange {
 public:
  virtual ~TreeChange() = default;
  // Room for `bytes` stored bytes under `key`, to be filled before the next call. `last`: the key
  // is after all others of its space.
  [[nodiscard]] virtual Result<char*> place(std::uint8_t space, BytesView key, std::size_t bytes,
                                            bool last) = 0;
  [[nodiscard]] virtual Status erase(std::uint8_t space, BytesView key) = 0;
  [[nodiscard]] virtual Status clear(std::uint8_t space) = 0;
  // Nothing may follow.
  [[nodiscard]] virtual Status commit() = 0;
};

class Tree {
 public:
  virtual ~Tree() = default;
  [[nodiscard]] virtual Result<std::unique_ptr<TreeView>> view() = 0;
  [[nodiscard]] virtual Result<std::unique_ptr<TreeChange>> change() = 0;

  // The number of the newest commit; each has one more than the one before.
  [[nodiscard]] virtual std::uint64_t commits() const = 0;
  // Makes all commits durable. See Environment::sync().
  [[nodiscard]] virtual Status sync(const Rest& rest) = 0;

  // See Environment::shrink_away().
  virtual void shrink_away(const Rest& rest) = 0;

  // How large the file may become.
  [[nodiscard]] virtual std::uint64_t map_bytes() const = 0;
  // Requires: no view is held.
  [[nodiscard]] virtual Status set_map_bytes(std::uint64_t bytes) = 0;
};

// Empty trees in an existing directory of the disk, durable but for their name. Errors: kDiskFull,
// kIo.
[[nodiscard]] Result<std::unique_ptr<Tree>> make_tree(Disk& disk, const std::string& directory,
                                                      std::uint64_t map_bytes);
// The trees as they were after `commit`. It was durable; of a later one, which goes, only a part
// may have reached the disk. All that the commit holds is read and checked. Errors: kCorruption,
// naming file and offset; kVersionMismatch, kIo, kDiskFull.
[[nodiscard]] Result<std::unique_ptr<Tree>> open_tree(Disk& disk, const std::string& directory,
                                                      std::uint64_t commit,
                                                      std::uint64_t map_bytes);

}  // namespace kvcluster::storage
