#include "storage/directory/data_directory.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <set>
#include <system_error>
#include <utility>

#include "base/check.hpp"
#include "storage/checkpoint/lmdb_tree.hpp"
#include "storage/directory/restored_directory.hpp"
#include "storage/directory/temporary_data.hpp"
#include "storage/file_mode.hpp"
#include "storage/posix_disk.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::size_t kMaxIdentityBytes = 4096;

Status errno_status(const std::string& what) {
  const int saved_errno = errno;
  return std::unexpected(system_error(what, saved_errno));
}

Status sync_path(const std::string& path) {
  const int descriptor = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (descriptor < 0) return errno_status("cannot open the directory " + path);
  const int synced = ::fsync(descriptor);
  const int saved_errno = errno;
  ::close(descriptor);
  errno = saved_errno;
  return synced == 0 ? Status{} : errno_status("cannot sync the directory " + path);
}

// Durably creates one directory. Requires: its parent exists.
Status create_one_directory(const std::string& path, std::size_t slash) {
  if (::mkdir(path.c_str(), kDirectoryMode) != 0) {
    if (errno == EEXIST) return {};
    return errno_status("cannot create the data directory " + path);
  }
  if (slash == std::string::npos) return sync_path(".");
  return sync_path(slash == 0 ? "/" : path.substr(0, slash));
}

Status create_path(const std::string& path) {
  const auto slash = path.find_last_of('/');
  const bool has_parent = slash != std::string::npos && slash != 0;
  if (has_parent && ::access(path.substr(0, slash).c_str(), F_OK) != 0) {
    KV_TRY(create_path(path.substr(0, slash)));
  }
  return create_one_directory(path, slash);
}

std::string without_trailing_slashes(std::string path) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  return path;
}

// Locks the directory and returns the descriptor that holds the lock.
Result<int> lock_directory(const std::string& path) {
  const std::string name = path + "/" + kLockFile;
  const int lock_fd = ::open(name.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, kFileMode);
  if (lock_fd < 0) return std::unexpected(errno_status("cannot open " + name).error());
  if (::flock(lock_fd, LOCK_EX | LOCK_NB) != 0) {
    const int saved_errno = errno;
    char pid[32] = {};
    const ssize_t count = ::pread(lock_fd, pid, sizeof(pid) - 1, 0);
    ::close(lock_fd);
    if (saved_errno != EWOULDBLOCK)
      return std::unexpected(system_error("cannot lock " + name, saved_errno));
    const std::string_view digits(pid, count > 0 ? static_cast<std::size_t>(count) : 0);
    return fail(ErrorCode::kBusy, fmt::format("the data directory {} is in use by process {}. Stop "
                                              "that node or choose another directory. A Kubernetes "
                                              "Deployment needs `strategy: Recreate`",
                                              path, digits.substr(0, digits.find('\n'))));
  }
  // The PID is only informational, so a full disk does not prevent startup.
  const std::string pid = fmt::format("{}\n", ::getpid());
  if (::ftruncate(lock_fd, 0) != 0 ||
      (::pwrite(lock_fd, pid.data(), pid.size(), 0) < 0 && errno != ENOSPC && errno != EDQUOT)) {
    const Status status = errno_status("cannot write " + name);
    ::close(lock_fd);
    return std::unexpected(status.error());
  }
  return lock_fd;
}

// A directory without an identity file may contain only the leftovers of an interrupted first
// startup. This prevents a mistyped path from turning an unrelated directory into a data directory.
Status check_no_foreign_files(Disk& disk) {
  const auto has_identity = disk.exists(kIdentityFile);
  if (!has_identity) return std::unexpected(has_identity.error());
  if (*has_identity) return {};
  const auto names = disk.list("");
  if (!names) return std::unexpected(names.error());
  if (std::ranges::count(*names, kRestoreMarkerFile) != 0) {
    return fail(
        ErrorCode::kInvalidArgument,
        fmt::format(
            "the restore into {} did not finish (found {}). Empty the directory, and restore again",
            disk.path(), kRestoreMarkerFile));
  }
  for (const std::string& name : *names) {
    const bool recognized = name == kLockFile || name == "wal" || name == "CURRENT" ||
                            name == "MIN_REVISION" || name.starts_with("checkpoint-") ||
                            name.ends_with(".new") || name == kLostAndFound ||
                            name == kTemporaryFile;
    if (!recognized && std::ranges::count(*names, "CURRENT") != 0) {
      return fail(
          ErrorCode::kCorruption,
          disk.path() +
              " has a node's data, but no identity file. Restore the file (an empty one suffices "
              "for `kvcluster recover`), or see docs/runbooks/members.md#a-dead-node");
    }
    if (!recognized) {
      return fail(ErrorCode::kInvalidArgument,
                  fmt::format("{} is not a data directory and contains other files ({}). Choose an "
                              "empty or new directory",
                              disk.path(), name));
    }
  }
  return {};
}

dev_t device_of(const std::string& path) {
  struct stat status{};
  return ::stat(path.c_str(), &status) == 0 ? status.st_dev : 0;
}

Result<Identity> read_identity_at(const std::string& path) {
  const auto disk = open_posix_disk(path);
  if (!disk) return std::unexpected(disk.error());
  return read_identity_file(**disk, kIdentityFile);
}

}  // namespace

Result<Identity> read_identity_file(Disk& disk, const char* name) {
  const auto raw = read_file(disk, name, kMaxIdentityBytes);
  KV_TRY(raw);
  return decode_identity(*raw);
}

DataDirectory::~DataDirectory() {
  if (lock_fd_ < 0) return;
  // Unlock explicitly, because a forked child may still share the descriptor.
  static_cast<void>(::flock(lock_fd_, LOCK_UN));
  ::close(lock_fd_);
}

Result<std::unique_ptr<DataDirectory>> DataDirectory::open(const std::string& path, NodeId node) {
  auto directory = lock(path);
  if (directory) KV_TRY((*directory)->read_identity(node));
  return directory;
}

Result<std::unique_ptr<DataDirectory>> DataDirectory::lock(const std::string& raw_path) {
  KV_TRY(check_lmdb_version());
  const std::string path = without_trailing_slashes(raw_path);
  KV_TRY(create_path(path));
  auto disk = open_posix_disk(path);
  if (!disk) return std::unexpected(std::move(disk).error());
  KV_TRY(check_no_foreign_files(**disk));
  const auto lock_fd = lock_directory(path);
  if (!lock_fd) return std::unexpected(lock_fd.error());
  std::unique_ptr<DataDirectory> directory(new DataDirectory(*lock_fd, std::move(*disk)));
  if (::chmod(path.c_str(), kDirectoryMode) != 0) {
    return std::unexpected(errno_status("cannot restrict access to " + path).error());
  }
  return directory;
}

Result<std::unique_ptr<DataDirectory>> DataDirectory::open(Disk& disk, NodeId node) {
  KV_TRY(check_no_foreign_files(disk));
  std::unique_ptr<DataDirectory> directory(new DataDirectory(disk));
  KV_TRY(directory->read_identity(node));
  return directory;
}

Status DataDirectory::check_not_replaced() const {
  if (lock_fd_ < 0) return {};
  struct stat locked{};
  struct stat current{};
  const std::string name = path() + "/" + kLockFile;
  if (::fstat(lock_fd_, &locked) != 0) return errno_status("cannot stat " + name);
  const bool exists = ::stat(name.c_str(), &current) == 0;
  if (exists && locked.st_dev == current.st_dev && locked.st_ino == current.st_ino) return {};
  if (!exists && errno != ENOENT) return errno_status("cannot stat " + name);
  return fail(ErrorCode::kBusy,
              fmt::format("{} is no longer the data directory that this node opened. It was moved, "
                          "or a volume was mounted or unmounted there. Restart the node",
                          path()));
}

Status DataDirectory::read_identity(NodeId node) {
  const auto has_identity = disk_.exists(kIdentityFile);
  if (!has_identity) return std::unexpected(has_identity.error());
  if (!*has_identity) return {};
  const auto raw = read_file(disk_, kIdentityFile, kMaxIdentityBytes);
  if (!raw) return std::unexpected(raw.error());
  auto identity = decode_identity(*raw);
  if (!identity) {
    return fail(identity.error().code, fmt::format("{}: {}", path(), identity.error().context));
  }
  if (identity->node != node) {
    return fail(
        ErrorCode::kWrongIdentity,
        fmt::format(
            "the data directory {0} belongs to node {1}, not to node {2}. To use "
            "its data, set --id (KVSTORE_ID) to {1}. Otherwise give node {2} an empty directory "
            "of its own",
            path(), identity->node.value(), node.value()));
  }
  identity_ = *identity;
  return {};
}

Status DataDirectory::write_identity(const Identity& identity) {
  KV_CHECK(!identity_ ||
               (identity_->node == identity.node && identity_->incarnation == identity.incarnation),
           "the node ID and incarnation of a data directory must not change");
  Bytes raw;
  encode(identity, raw);
  KV_TRY(replace_file(disk_, kIdentityFile, raw));
  identity_ = identity;
  return {};
}

std::size_t count_colocated_nodes(const std::string& path, const Identity& self) {
  std::set<NodeId> nodes = {self.node};
  const dev_t device = device_of(path);
  std::error_code error;
  for (std::filesystem::directory_iterator sibling(path + "/..", error), end; sibling != end;
       sibling.increment(error)) {
    if (device_of(sibling->path() / kIdentityFile) != device) continue;
    const auto other = read_identity_at(sibling->path());
    // While a cluster forms, the other members may not have stored its id yet.
    if (other && (other->cluster == self.cluster || other->cluster == ClusterId{}))
      nodes.insert(other->node);
  }
  return nodes.size();
}

}  // namespace kvcluster::storage
