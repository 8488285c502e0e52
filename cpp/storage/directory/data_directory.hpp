// A node's data directory. It belongs to one node permanently and is locked by one process at a
// time.
//
//   LOCK           locked with flock() by the running process, and contains its PID
//   identity       node and cluster IDs, written last when the directory is created
//   CURRENT        name of the active checkpoint directory
//   FENCED         exists if a peer has shown that this node must not serve
//   MEMBERS        peers to contact if both the log and the checkpoint are corrupt
//   checkpoint-N/  LMDB environment
//   wal/           write-ahead log segments
//
// Directories have mode 0700 and files 0600.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/result.hpp"
#include "storage/directory/identity.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

// Exists at the root of an ext4 volume and belongs to fsck. Nodes never read or remove it.
inline constexpr const char* kLostAndFound = "lost+found";
inline constexpr const char* kLockFile = "LOCK";
inline constexpr const char* kIdentityFile = "identity";

// Errors: kNotFound, kCorruption, kVersionMismatch, kIo.
[[nodiscard]] Result<Identity> read_identity_file(Disk& disk, const char* name);

class DataDirectory {
 public:
  // Creates the directory and its parents if necessary, locks it, and reads its identity.
  // Errors: kBusy if another process holds the lock (the message includes its PID); kWrongIdentity
  // if it belongs to another node; kVersionMismatch; kCorruption; kIo.
  [[nodiscard]] static Result<std::unique_ptr<DataDirectory>> open(const std::string& path,
                                                                   NodeId node);
  // Like open(), but does not read the identity.
  [[nodiscard]] static Result<std::unique_ptr<DataDirectory>> lock(const std::string& path);
  // Opens `disk` without locking. The disk must not be shared and must outlive this object.
  [[nodiscard]] static Result<std::unique_ptr<DataDirectory>> open(Disk& disk, NodeId node);
  ~DataDirectory();
  DataDirectory(const DataDirectory&) = delete;
  DataDirectory& operator=(const DataDirectory&) = delete;

  [[nodiscard]] std::string path() const { return disk_.path(); }
  [[nodiscard]] Disk& disk() const { return disk_; }
  // Returns nullopt if initialization never completed, which means that no node has run here.
  [[nodiscard]] const std::optional<Identity>& identity() const { return identity_; }
  // Checks that path() still refers to the directory that was opened. Mounting or unmounting a
  // volume can change that. Errors: kBusy.
  [[nodiscard]] Status check_not_replaced() const;
  // Durably writes the identity file. Requires: the node ID and incarnation never change.
  [[nodiscard]] Status write_identity(const Identity& identity);

 private:
  explicit DataDirectory(Disk& disk) : disk_(disk) {}
  DataDirectory(int lock_fd, std::unique_ptr<Disk> disk)
      : lock_fd_(lock_fd), owned_disk_(std::move(disk)), disk_(*owned_disk_) {}

  [[nodiscard]] Status read_identity(NodeId node);

  int lock_fd_ = -1;
  std::unique_ptr<Disk> owned_disk_;
  Disk& disk_;
  std::optional<Identity> identity_;
};

// Counts the nodes of `self.cluster` whose data directories have the same parent and file system as
// `path`, including the node at `path`. Unreadable directories are ignored.
[[nodiscard]] std::size_t count_colocated_nodes(const std::string& path, const Identity& self);

}  // namespace kvcluster::storage
