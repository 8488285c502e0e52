// One environment: a directory with the records of a state, in a tree a space, and the meta record.
// What is read is what was written there: every record has a checksum.
//
// Thread-safety: transactions may be opened on any thread; each is used by one. There is one
// WriteTransaction at a time.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/table.hpp"
#include "storage/disk.hpp"
#include "storage/tree.hpp"

namespace kvcluster::storage {

struct EnvironmentOptions {
  // Address space, not memory or disk: the file grows as it fills. Doubled when it is full.
  std::uint64_t map_bytes = 64ULL << 30U;
};

class Environment;

// A stable view of the newest commit. Views into it die with it, and on renew().
class ReadTransaction {
 public:
  // Errors: kIo, kCorruption, kLimitExceeded (too many readers).
  [[nodiscard]] static Result<ReadTransaction> begin(std::shared_ptr<Environment> environment);
  ~ReadTransaction();
  ReadTransaction(ReadTransaction&& other) noexcept;
  ReadTransaction& operator=(ReadTransaction&& other) noexcept;

  // nullopt: not there, or damaged.
  [[nodiscard]] std::optional<BytesView> get(kv::Space space, BytesView key) const;
  [[nodiscard]] std::optional<BytesView> meta() const;
  // Visits in ascending order from the first key >= `from` until the visitor returns false.
  void scan(kv::Space space, BytesView from, const kv::Table::Visitor& visitor) const;
  // See kv::Table::fetch().
  [[nodiscard]] bool fetch(kv::Space space, std::span<const BytesView> keys,
                           std::size_t records) const;

  [[nodiscard]] TreeSpace space() const;

  // Not empty: a record that was read is not what was written there, and was given as absent. What
  // was computed since must not be used. A sentence that names the file.
  [[nodiscard]] const std::string& damage() const { return damage_; }

  // Lets go of the view, and takes the newest one.
  void release();
  [[nodiscard]] Status renew();

  [[nodiscard]] const std::shared_ptr<Environment>& environment() const { return environment_; }

 private:
  friend class ReadCursor;
  // `view` is counted already.
  ReadTransaction(std::shared_ptr<Environment> environment, std::unique_ptr<TreeView> view);
  void note_damage(std::string_view what) const;
  [[nodiscard]] std::optional<BytesView> find(std::uint8_t space, BytesView key) const;
  // The value, without its checksum. nullopt: it is damaged, which is noted.
  [[nodiscard]] std::optional<BytesView> checked(std::uint8_t space, BytesView key,
                                                 BytesView stored) const;

  std::shared_ptr<Environment> environment_;
  std::unique_ptr<TreeView> view_;
  bool holds_view_ = false;
  mutable std::string damage_;
  // Long records whose checksum was right in this view: they are not read as a whole again each
  // time that somebody asks for their length, or a scan ends at them.
  mutable absl::flat_hash_set<const char*> checked_;
};

// Walks one space in ascending order; lives inside its ReadTransaction, and not over renew(). Ends
// where a record is damaged.
class ReadCursor {
 public:
  ReadCursor(const ReadTransaction& transaction, kv::Space space);

  // To the first key >= `from`.
  void seek(BytesView from) { check(cursor_->seek(from, record_)); }
  void next() { check(cursor_->next(record_)); }
  [[nodiscard]] bool valid() const { return valid_; }
  [[nodiscard]] BytesView key() const { return record_.key; }
  [[nodiscard]] BytesView value() const { return value_; }

 private:
  void check(Found found);

  const ReadTransaction& transaction_;
  std::uint8_t space_;
  std::unique_ptr<TreeCursor> cursor_;
  bool valid_ = false;
  TreeRecord record_;
  BytesView value_;
};

// All or nothing; aborted unless committed.
// Errors of all: kLimitExceeded when the map is full, kDiskFull, kIo, kCorruption.
class WriteTransaction {
 public:
  [[nodiscard]] static Result<WriteTransaction> begin(Environment& environment);

  [[nodiscard]] Status put(kv::Space space, BytesView key, BytesView value);
  // Requires: `key` is after all keys of the space.
  [[nodiscard]] Status append(kv::Space space, BytesView key, BytesView value);
  [[nodiscard]] Status erase(kv::Space space, BytesView key);
  [[nodiscard]] Status clear(kv::Space space);
  [[nodiscard]] Status put_meta(BytesView meta);
  // Seen by views that begin from now on; durable only after Environment::sync().
  [[nodiscard]] Status commit();

 private:
  explicit WriteTransaction(std::unique_ptr<TreeChange> change);
  // With its checksum behind it.
  [[nodiscard]] Status store(std::uint8_t space, BytesView key, BytesView value, bool last);

  std::unique_ptr<TreeChange> change_;
};

class Environment {
 public:
  // The directory of the environment with this number, "checkpoint-<n>", and back.
  [[nodiscard]] static std::string name_of(std::uint64_t number);
  [[nodiscard]] static std::optional<std::uint64_t> number_of(std::string_view name);

  // A new one, empty. Its pages are durable, but not the names of its directory and its files.
  // Errors: kIo, kDiskFull.
  [[nodiscard]] static Result<std::shared_ptr<Environment>> make(Disk& disk, std::uint64_t number,
                                                                 const EnvironmentOptions& options);
  // As it was after `commit`, which is durable. Of a later one maybe only a part is: that one is
  // undone. Errors: kCorruption (damaged), kVersionMismatch, kIo, kDiskFull.
  [[nodiscard]] static Result<std::shared_ptr<Environment>> open(Disk& disk, std::uint64_t number,
                                                                 std::uint64_t commit,
                                                                 const EnvironmentOptions& options);

  [[nodiscard]] std::uint64_t number() const { return number_; }
  // Doubles the map. Errors: kBusy while any transaction holds a view; kIo.
  [[nodiscard]] Status grow();

  // The number of the newest commit; each has one more than the one before.
  [[nodiscard]] std::uint64_t commits() const { return tree_->commits(); }
  // Makes all that was committed durable; with a `rest`, in small parts with one after each, so
  // that the log on the same disk has its turn. Errors: kDiskFull, kIo: commits since the last sync
  // may be lost, and no other sync finds them.
  [[nodiscard]] Status sync(const Rest& rest = {}) { return tree_->sync(rest); }
  // Lets go of it. If nobody else holds it and its file has no name any more, that is given back in
  // small parts with a `rest` after each: the log's syncs wait while a disk discards blocks.
  static void shrink_away(std::shared_ptr<Environment> environment, const Rest& rest);

 private:
  friend class ReadTransaction;
  friend class WriteTransaction;
  Environment(const Disk& disk, std::uint64_t number, std::unique_ptr<Tree> tree);

  std::string path_;  // of its directory, for sentences
  std::uint64_t number_;
  std::unique_ptr<Tree> tree_;
  // No view may begin between the look at `views_` and the resizing of the map.
  std::mutex views_mutex_;
  int views_ = 0;  // guarded by views_mutex_; transactions that hold a view of the map
};

}  // namespace kvcluster::storage
