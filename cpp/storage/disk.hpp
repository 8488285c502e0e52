// The file system interface of the storage layer. A Disk is a directory tree in which neither file
// contents nor directory entries are durable until they are synced. PosixDisk uses the real file
// system. MemoryDisk injects lost writes, torn writes and I/O errors for tests.
//
// Names are relative to the root, use '/' as the separator, and must not contain "..".
//
// Thread-safety: a Disk may be used concurrently as long as the threads access different files. A
// File must be used by one thread at a time.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"

namespace kvcluster::storage {

class Tree;

// A sync of the WAL queues behind all earlier requests to its device. Background writes are
// therefore "paced": they wait for one slice before they start the next. An ordinary cloud disk
// writes a slice in about 2 ms.
inline constexpr std::uint64_t kWritebackBytes = 128U << 10U;

// An open file. Error messages include the file name.
//
// Errors: kIo. Calls that extend the file can also return kDiskFull. After a failed write or sync,
// the contents are undefined. The kernel may have marked unwritten pages clean, so a successful
// retry does not imply durability.
class File {
 public:
  virtual ~File() = default;
  File(const File&) = delete;
  File& operator=(const File&) = delete;

  // Reads up to out.size() bytes and returns the count. A short read means end of file.
  [[nodiscard]] virtual Result<std::size_t> read_at(std::uint64_t offset, std::span<char> out) = 0;
  // Hints that reads should fetch only the bytes that they ask for.
  virtual void disable_read_ahead() {}
  // Writes all of `bytes`, extending the file if necessary.
  [[nodiscard]] virtual Status write_at(std::uint64_t offset, BytesView bytes) = 0;
  // Like write_at(), for a large file that is written in order. Passes the data to the device in
  // slices of kWritebackBytes. Makes nothing durable.
  [[nodiscard]] virtual Status write_paced(std::uint64_t offset, BytesView bytes) {
    return write_at(offset, bytes);
  }
  // Makes the written data and the file size durable, like fdatasync().
  [[nodiscard]] virtual Status sync_data() = 0;
  [[nodiscard]] virtual Result<std::uint64_t> size() const = 0;
  // Writes zeros to [from, to). This allocates the blocks, so syncing a later write to the range
  // needs no metadata update. On kDiskFull, the file keeps its original size.
  [[nodiscard]] virtual Status fill_zero(std::uint64_t from, std::uint64_t to) = 0;

 protected:
  File() = default;
};

enum class OpenMode : std::uint8_t {
  kExisting,   // fails with kNotFound if the file does not exist
  kCreateNew,  // truncates an existing file
  // Like kExisting, but open_tree() does not read the records of a tree that matches its last
  // Tree::mark().
  kTrustClosed,
};

// Receives the number of pages that a check has verified, and their total.
using CheckObserver = std::function<void(std::uint64_t done, std::uint64_t total)>;

class Disk {
 public:
  virtual ~Disk() = default;
  Disk(const Disk&) = delete;
  Disk& operator=(const Disk&) = delete;

  // Returns the path of the root directory, or "" for an in-memory disk.
  [[nodiscard]] virtual std::string path() const = 0;

  [[nodiscard]] virtual Result<std::unique_ptr<File>> open(const std::string& name,
                                                           OpenMode mode) = 0;
  // Opens and verifies the checkpoint database (checkpoint/tree.hpp) in an existing directory, or
  // creates an empty one. Its contents are durable on return, but new file names are not.
  // Errors: kCorruption, kDiskFull, kIo.
  [[nodiscard]] virtual Result<std::unique_ptr<Tree>> open_tree(const std::string& directory,
                                                                OpenMode mode) = 0;
  // Replaces `to` if it exists.
  [[nodiscard]] virtual Status rename(const std::string& from, const std::string& to) = 0;
  // Removes a file or an empty directory. Succeeds if `name` does not exist.
  [[nodiscard]] virtual Status remove(const std::string& name) = 0;
  // Like remove(), for a large file that nothing reads. It takes longer, but delays the syncs of
  // other files less.
  [[nodiscard]] virtual Status remove_in_steps(const std::string& name) { return remove(name); }
  // Returns the sorted base names of the entries in `directory` ("" for the root).
  [[nodiscard]] virtual Result<std::vector<std::string>> list(const std::string& directory) = 0;
  // Makes creations, renames and removals in a directory durable.
  [[nodiscard]] virtual Status sync_directory(const std::string& directory) = 0;
  // Succeeds if the directory already exists.
  [[nodiscard]] virtual Status make_directory(const std::string& name) = 0;
  [[nodiscard]] virtual Result<bool> exists(const std::string& name) = 0;
  // Returns an upper bound on the read requests that the calling thread has sent to any device.
  [[nodiscard]] virtual std::uint64_t read_requests() const { return 0; }

  CheckObserver on_check_progress;  // of open_tree(); may be null
  // Whether checkpoints and compactions are paced. Any thread may change it at any time.
  std::atomic<bool> paces_checkpoints = false;

 protected:
  Disk() = default;
};

// Atomically and durably replaces a small file by renaming a temporary file over it. After a crash
// or an error, the file has either the old or the new contents.
// Requires: `name` is in the root directory.
// Errors: kIo, kDiskFull.
[[nodiscard]] Status replace_file(Disk& disk, const std::string& name, BytesView bytes);
// Durably removes a file in the root directory, if it exists.
[[nodiscard]] Status remove_file(Disk& disk, const std::string& name);

// Opens a file without truncating it, or durably creates it. Requires: `name` is in a subdirectory.
[[nodiscard]] Result<std::unique_ptr<File>> open_or_create(Disk& disk, const std::string& name);

// Reads an entire file. Errors: kNotFound; kCorruption if it is larger than `max_bytes`, the
// maximum size of its format.
[[nodiscard]] Result<Bytes> read_file(Disk& disk, const std::string& name, std::size_t max_bytes);

}  // namespace kvcluster::storage
