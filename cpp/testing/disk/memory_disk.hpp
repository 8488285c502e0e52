// An in-memory Disk with fault injection. A crash loses or tears unsynced writes and discards
// unsynced directory entries. Tests can also fail individual operations and flip bits. The same
// calls with the same seed always produce the same contents.
//
// After a crash, each unsynced 512-byte sector independently holds its old contents, its new
// contents, or a prefix of the new followed by the rest of the old. A prefix of the unsynced
// directory changes survives, as in a journaling file system.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "storage/disk.hpp"

namespace kvcluster::storage {

class MemoryDisk final : public Disk {
 public:
  MemoryDisk();
  ~MemoryDisk() override;

  [[nodiscard]] std::string path() const override { return {}; }
  Result<std::unique_ptr<File>> open(const std::string& name, OpenMode mode) override;
  Result<std::unique_ptr<Tree>> open_tree(const std::string& directory, OpenMode mode) override;
  Status rename(const std::string& from, const std::string& to) override;
  Status remove(const std::string& name) override;
  Result<std::vector<std::string>> list(const std::string& directory) override;
  Status sync_directory(const std::string& directory) override;
  Status make_directory(const std::string& name) override;
  Result<bool> exists(const std::string& name) override;

  // Simulates a power failure and reboot. Files opened earlier return kIo from now on. Clears the
  // failures injected by fail_at() and fail_from().
  void crash(std::uint64_t seed);
  // Like crash(), but all unsynced data survives, as when only the process is killed.
  void crash_without_loss();
  // Simulates replacing the disk with an empty one.
  void wipe();
  // Simulates a crash that rolls the disk back to `copy`, losing even synced writes.
  void crash_and_revert_to(const MemoryDisk& copy);

  // Returns the number of mutating operations (write, fill, sync, rename, remove, mkdir, create)
  // since the disk was created.
  [[nodiscard]] std::uint64_t operations() const;
  enum class Kind : std::uint8_t { kWrite, kSync, kDirectorySync, kRename, kRemove, kCreate };
  // `observer` is called before each of these operations, with the name of its file. It may call
  // fail_at() and fail_from().
  void set_observer(std::function<void(Kind, const std::string&)> observer);
  // Makes operation number `operation` fail with `code`. A failed write is partially applied. After
  // a failed sync the data remains readable but is not durable.
  void fail_at(std::uint64_t operation, ErrorCode code);
  // Simulates a failed directory sync that marks the pages clean. The unsynced changes stay
  // visible, but no later sync makes them durable.
  void fail_directory_changes() { changes_.clear(); }
  // Cancels the pending failures injected by fail_at().
  void clear_failures();
  // Makes `operation` and all later operations fail with kIo and no effect, as after a power loss.
  void fail_from(std::uint64_t operation);

  // Limits the total size of all files. Writes beyond the limit fail with kDiskFull.
  void set_capacity(std::uint64_t bytes);
  [[nodiscard]] std::uint64_t free_bytes() const;
  [[nodiscard]] std::uint64_t used_bytes() const;

  // Makes trees report one in `interval` records as cold, at random. They must be opened
  // afterwards.
  void set_cold_interval(std::uint64_t interval) { cold_interval_ = interval; }

  // These permanently corrupt stored data. Requires: the affected bytes exist.
  void flip_bit(const std::string& name, std::uint64_t offset, unsigned bit);
  void overwrite(const std::string& name, std::uint64_t offset, BytesView bytes);

  // Returns the file's contents, including unsynced writes. Requires: the file exists.
  [[nodiscard]] const Bytes& contents(const std::string& name) const;

  // Returns a deep copy that includes unsynced state but no injected failures.
  [[nodiscard]] std::unique_ptr<MemoryDisk> clone() const;

 private:
  struct Inode;
  struct SharedState;
  class OpenFile;
  using Names = std::map<std::string, std::shared_ptr<Inode>>;
  struct DirectoryChange {  // an unsynced directory change
    std::string directory;
    std::string name;
    std::shared_ptr<Inode> inode;  // null for a removal
    std::string from;              // old name for a rename, otherwise empty
  };

  void change(DirectoryChange change);
  static void apply(const DirectoryChange& change, Names& names);
  void restart();

  std::shared_ptr<SharedState> shared_;  // shared with the open files
  Names live_;
  Names durable_;
  std::vector<DirectoryChange> changes_;
  std::uint64_t cold_interval_ = 0;  // 0 means never
};

}  // namespace kvcluster::storage
