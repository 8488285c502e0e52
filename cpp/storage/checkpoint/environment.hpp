// An environment, in LMDB's terminology, is a directory that holds one database file (tree.hpp).
// Its transactions verify the checksum of every record that they read, and throw
// kv::CorruptRecord if it is wrong.
//
// Thread-safety: transactions may be opened on any thread, but each must be used by only one
// thread. At most one WriteTransaction may be open at a time.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/table/table.hpp"
#include "storage/checkpoint/tree.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

class Environment;

// A stable view of the newest commit. Returned bytes are valid until renew() or destruction.
class ReadTransaction {
 public:
  // Errors: kIo, kCorruption, kLimitExceeded (too many readers).
  [[nodiscard]] static Result<ReadTransaction> begin(std::shared_ptr<Environment> environment);
  ~ReadTransaction() = default;
  ReadTransaction(ReadTransaction&& other) noexcept = default;
  ReadTransaction& operator=(ReadTransaction&& other) noexcept;

  [[nodiscard]] std::optional<BytesView> get(kv::Space space, BytesView key) const;
  [[nodiscard]] std::optional<BytesView> meta() const;

  // See TreeView.
  [[nodiscard]] bool request(kv::Space space, BytesView key) const {
    return view_->request(std::to_underlying(space), key);
  }
  void read_ahead_keys(kv::Space space, std::span<const BytesView> keys) const {
    view_->read_ahead_keys(std::to_underlying(space), keys);
  }

  [[nodiscard]] TreeUsage usage() const { return view_->usage(); }

  // Moves to the newest commit.
  [[nodiscard]] Status renew();

  [[nodiscard]] const std::shared_ptr<Environment>& environment() const { return environment_; }

 private:
  friend class ReadCursor;
  ReadTransaction(std::shared_ptr<Environment> environment, std::unique_ptr<TreeView> view);
  [[noreturn]] void throw_corrupt(std::string_view what) const;
  [[nodiscard]] std::optional<BytesView> find(std::uint8_t space, BytesView key) const;
  // Verifies both records, and returns the value of `search.at_or_after`, if any.
  [[nodiscard]] BytesView verify(std::uint8_t space, const TreeSearch& search) const;
  // Verifies and strips the checksum.
  [[nodiscard]] BytesView verify(std::uint8_t space, BytesView key, BytesView stored) const;

  std::shared_ptr<Environment> environment_;  // must outlive view_
  std::unique_ptr<TreeView> view_;
  // The address and the key's CRC of each large record that this transaction has verified. Its
  // value is not verified again, so that commands that need only its length stay cheap.
  mutable absl::flat_hash_set<std::pair<const char*, std::uint32_t>> verified_records_;
};

// Iterates over one space in ascending order. It must not outlive its transaction or a call to
// renew(), and must not be used after it has thrown.
class ReadCursor {
 public:
  ReadCursor(const ReadTransaction& transaction, kv::Space space);

  // Positions the cursor at the first key >= `from`.
  void seek(BytesView from);
  void next();
  // See TreeCursor. Requires: valid().
  [[nodiscard]] bool request_next() { return cursor_->request_next(); }
  [[nodiscard]] bool valid() const { return valid_; }
  [[nodiscard]] BytesView key() const { return record_.key; }
  [[nodiscard]] BytesView value() const { return value_; }

 private:
  const ReadTransaction& transaction_;
  std::uint8_t space_;
  std::unique_ptr<TreeCursor> cursor_;
  bool valid_ = false;
  TreeRecord record_;
  BytesView value_;
};

// An atomic update. It is aborted on destruction unless commit() was called.
// Errors: kDiskFull, kIo, kCorruption.
class WriteTransaction {
 public:
  [[nodiscard]] static Result<WriteTransaction> begin(Environment& environment);

  // See TreeWriter.
  void limit_memory(std::uint64_t bytes) { writer_->limit_memory(bytes); }
  [[nodiscard]] Status put(kv::Space space, BytesView key, BytesView value);
  // Requires: `key` is greater than all keys in `space`.
  [[nodiscard]] Status append(kv::Space space, BytesView key, BytesView value);
  [[nodiscard]] Status erase(kv::Space space, BytesView key);
  // Erases all records, including the meta record.
  [[nodiscard]] Status clear();
  [[nodiscard]] Status put_meta(BytesView meta);
  // Durable on return.
  [[nodiscard]] Status commit();

 private:
  explicit WriteTransaction(std::unique_ptr<TreeWriter> writer);

  std::unique_ptr<TreeWriter> writer_;
};

class Environment {
 public:
  // Convert between an environment number and its directory name, "checkpoint-<n>".
  [[nodiscard]] static std::string name_of(std::uint64_t number);
  [[nodiscard]] static std::optional<std::uint64_t> number_of(std::string_view name);

  // Opens or creates the environment. See Disk::open_tree().
  [[nodiscard]] static Result<std::shared_ptr<Environment>> open(Disk& disk, std::uint64_t number,
                                                                 OpenMode mode);

  [[nodiscard]] std::uint64_t number() const { return number_; }
  // The path of the data file, for error messages.
  [[nodiscard]] const std::string& path() const { return path_; }
  [[nodiscard]] Tree& tree() const { return *tree_; }

 private:
  Environment(const Disk& disk, std::uint64_t number, std::unique_ptr<Tree> tree);

  std::string path_;
  std::uint64_t number_;
  std::unique_ptr<Tree> tree_;
};

}  // namespace kvcluster::storage
