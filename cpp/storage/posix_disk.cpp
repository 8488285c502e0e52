#include "storage/posix_disk.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "storage/checkpoint/lmdb_tree.hpp"
#include "storage/file_mode.hpp"

namespace kvcluster::storage {

Error system_error(const std::string& what, int error_number) {
  const std::string reason = std::generic_category().message(error_number);
  switch (error_number) {
    case ENOSPC:
    case EDQUOT:
      return {ErrorCode::kDiskFull, fmt::format("{}: {}", what, reason)};
    case ENOENT:
      return {ErrorCode::kNotFound, fmt::format("{}: {}", what, reason)};
    case EACCES:
    case EPERM:
      return {ErrorCode::kIo,
              fmt::format("{}: {}. User {} must own this path and be allowed to write there", what,
                          reason, ::geteuid())};
    default:
      return {ErrorCode::kIo, fmt::format("{}: {}", what, reason)};
  }
}

int start_writeback(int descriptor, std::uint64_t end) {
  constexpr unsigned int kFlags = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE;
  if (::sync_file_range(descriptor, 0, static_cast<off_t>(end), kFlags) == 0) return 0;
  // Some sandboxes lack the call. A write error must count, because the kernel reports it only
  // once.
  return errno == ENOSYS || errno == EPERM ? 0 : errno;
}

namespace {

// Owns a file descriptor and closes it on destruction.
class Descriptor {
 public:
  explicit Descriptor(int fd) : fd_(fd) {}
  ~Descriptor() {
    if (fd_ >= 0) ::close(fd_);
  }
  Descriptor(Descriptor&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;
  [[nodiscard]] int get() const { return fd_; }
  [[nodiscard]] int release() { return std::exchange(fd_, -1); }

 private:
  int fd_;
};

class PosixFile final : public File {
 public:
  PosixFile(Descriptor descriptor, std::string path)
      : descriptor_(std::move(descriptor)), path_(std::move(path)) {}

  Result<std::size_t> read_at(std::uint64_t offset, std::span<char> out) override {
    std::size_t done = 0;
    while (done < out.size()) {
      const ssize_t count = ::pread(descriptor_.get(), out.data() + done, out.size() - done,
                                    static_cast<off_t>(offset + done));
      if (count < 0 && errno == EINTR) continue;
      if (count < 0) return std::unexpected(system_error("cannot read " + path_, errno));
      if (count == 0) break;
      done += static_cast<std::size_t>(count);
    }
    return done;
  }

  void disable_read_ahead() override {
    ::posix_fadvise(descriptor_.get(), 0, 0, POSIX_FADV_RANDOM);
  }

  Status write_at(std::uint64_t offset, BytesView bytes) override {
    while (!bytes.empty()) {
      const ssize_t count =
          ::pwrite(descriptor_.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
      if (count < 0 && errno == EINTR) continue;
      if (count < 0) return std::unexpected(system_error("cannot write " + path_, errno));
      bytes.remove_prefix(static_cast<std::size_t>(count));
      offset += static_cast<std::uint64_t>(count);
    }
    return {};
  }

  Status write_paced(std::uint64_t offset, BytesView bytes) override {
    while (!bytes.empty()) {
      const BytesView slice = bytes.substr(0, kWritebackBytes - offset % kWritebackBytes);
      KV_TRY(write_at(offset, slice));
      bytes.remove_prefix(slice.size());
      offset += slice.size();
      const int error = offset % kWritebackBytes == 0 ? start_writeback(descriptor_.get()) : 0;
      if (error != 0) return std::unexpected(system_error("cannot write " + path_, error));
    }
    return {};
  }

  Status sync_data() override {
    // Never retry a failed sync. The kernel may have marked the unwritten pages clean.
    if (::fdatasync(descriptor_.get()) != 0) {
      return std::unexpected(system_error("cannot sync " + path_, errno));
    }
    return {};
  }

  Result<std::uint64_t> size() const override {
    struct stat info{};
    if (::fstat(descriptor_.get(), &info) != 0) {
      return std::unexpected(system_error("cannot read the size of " + path_, errno));
    }
    return static_cast<std::uint64_t>(info.st_size);
  }

  Status fill_zero(std::uint64_t from, std::uint64_t to) override {
    static const Bytes kZeroes(256U << 10U, '\0');
    const auto old_size = size();
    if (!old_size) return std::unexpected(old_size.error());
    while (from < to) {
      const auto count = std::min<std::uint64_t>(to - from, kZeroes.size());
      const Status written =
          write_at(from, BytesView(kZeroes).substr(0, static_cast<std::size_t>(count)));
      if (!written) {
        // Release the partial allocation so that other files can use the space.
        if (written.error().code == ErrorCode::kDiskFull &&
            ::ftruncate(descriptor_.get(), static_cast<off_t>(*old_size)) != 0) {
          return std::unexpected(system_error("cannot truncate " + path_, errno));
        }
        return written;
      }
      from += count;
    }
    return {};
  }

 private:
  Descriptor descriptor_;
  std::string path_;
};

class PosixDisk final : public Disk {
 public:
  PosixDisk(Descriptor root, std::string path) : root_(std::move(root)), path_(std::move(path)) {}

  [[nodiscard]] std::string path() const override { return path_; }

  Result<std::unique_ptr<File>> open(const std::string& name, OpenMode mode) override {
    const int flags = O_RDWR | O_CLOEXEC | (mode == OpenMode::kCreateNew ? O_CREAT | O_TRUNC : 0);
    Descriptor descriptor(::openat(root_.get(), name.c_str(), flags, kFileMode));
    if (descriptor.get() < 0) return errno_error("cannot open", name);
    return std::make_unique<PosixFile>(std::move(descriptor), full_path(name));
  }

  Result<std::unique_ptr<Tree>> open_tree(const std::string& directory, OpenMode mode) override {
    return open_lmdb_tree(*this, directory, mode);
  }

  Status rename(const std::string& from, const std::string& to) override {
    if (::renameat(root_.get(), from.c_str(), root_.get(), to.c_str()) != 0) {
      return errno_error("cannot rename", from);
    }
    return {};
  }

  Status remove(const std::string& name) override {
    if (::unlinkat(root_.get(), name.c_str(), 0) == 0 || errno == ENOENT) return {};
    if (errno == EISDIR && (::unlinkat(root_.get(), name.c_str(), AT_REMOVEDIR) == 0)) return {};
    return errno_error("cannot remove", name);
  }

  // A sync waits while the file system frees blocks. If a step fails, closing frees the rest.
  Status remove_in_steps(const std::string& name) override {
    constexpr off_t kStepBytes = 4U << 20U;
    const Descriptor file(::openat(root_.get(), name.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW));
    KV_TRY(remove(name));
    struct stat info{};
    if (::fstat(file.get(), &info) != 0 || info.st_nlink > 0) return {};
    for (off_t size = info.st_size - kStepBytes; size > 0; size -= kStepBytes) {
      if (::ftruncate(file.get(), size) != 0) break;
    }
    return {};
  }

  Result<std::vector<std::string>> list(const std::string& directory) override {
    auto descriptor = open_directory(directory);
    if (!descriptor) return std::unexpected(std::move(descriptor).error());
    const std::unique_ptr<DIR, int (*)(DIR*)> stream(::fdopendir(descriptor->get()), ::closedir);
    if (!stream) return errno_error("cannot list", directory);
    static_cast<void>(descriptor->release());  // the stream owns it now
    std::vector<std::string> names;
    for (;;) {
      errno = 0;
      const dirent* entry = ::readdir(stream.get());
      if (entry == nullptr) break;
      const std::string name = entry->d_name;
      if (name != "." && name != "..") names.push_back(name);
    }
    if (errno != 0) return errno_error("cannot list", directory);
    std::sort(names.begin(), names.end());
    return names;
  }

  Status sync_directory(const std::string& directory) override {
    const auto descriptor = open_directory(directory);
    if (!descriptor) return std::unexpected(descriptor.error());
    if (::fsync(descriptor->get()) != 0) return errno_error("cannot sync the directory", directory);
    return {};
  }

  Status make_directory(const std::string& name) override {
    if (::mkdirat(root_.get(), name.c_str(), kDirectoryMode) == 0 || errno == EEXIST) return {};
    return errno_error("cannot create the directory", name);
  }

  Result<bool> exists(const std::string& name) override {
    struct stat info{};
    if (::fstatat(root_.get(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0) return true;
    if (errno == ENOENT || errno == ENOTDIR) return false;
    return errno_error("cannot stat", name);
  }

  // Counts each page as a request. The blocks include read-ahead, but not every kernel counts them.
  [[nodiscard]] std::uint64_t read_requests() const override {
    constexpr int kBlockBytes = 512;
    ::rusage usage{};
    ::getrusage(RUSAGE_THREAD, &usage);
    return static_cast<std::uint64_t>(
        usage.ru_inblock > 0 ? usage.ru_inblock * kBlockBytes / ::getpagesize() : usage.ru_majflt);
  }

 private:
  [[nodiscard]] std::string full_path(const std::string& name) const {
    return name.empty() ? path_ : path_ + "/" + name;
  }
  [[nodiscard]] std::unexpected<Error> errno_error(const char* what,
                                                   const std::string& name) const {
    const int saved_errno = errno;
    return std::unexpected(system_error(fmt::format("{} {}", what, full_path(name)), saved_errno));
  }
  Result<Descriptor> open_directory(const std::string& name) {
    Descriptor descriptor(::openat(root_.get(), name.empty() ? "." : name.c_str(),
                                   O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (descriptor.get() < 0) return errno_error("cannot open the directory", name);
    return descriptor;
  }

  Descriptor root_;
  std::string path_;
};

}  // namespace

Result<std::unique_ptr<Disk>> open_posix_disk(const std::string& path) {
  Descriptor root(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (root.get() < 0) {
    const int saved_errno = errno;
    return std::unexpected(system_error("cannot open the directory " + path, saved_errno));
  }
  return std::make_unique<PosixDisk>(std::move(root), path);
}

}  // namespace kvcluster::storage
