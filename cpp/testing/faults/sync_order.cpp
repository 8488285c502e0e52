#include "testing/faults/sync_order.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <initializer_list>
#include <string_view>

#include "testing/faults/disk_control.hpp"

// This file must not allocate memory, because the intercepted write may come from the allocator.
namespace kvcluster::faults {
namespace {

constexpr std::size_t kMaxNameBytes = 48;
constexpr std::size_t kMaxUnsyncedFiles = 256;  // additional unsynced files are not tracked
constexpr std::size_t kMaxFindings = 128;

struct Name {
  std::array<char, kMaxNameBytes> text{};
  [[nodiscard]] std::string_view view() const { return {text.data()}; }
};

// Returns the last component of `path` with each number replaced by '#'.
Name normalized_name(std::string_view path) {
  path.remove_prefix(std::min(path.rfind('/') + 1, path.size()));
  Name name;
  std::size_t size = 0;
  for (const char c : path) {
    if (size + 1 == kMaxNameBytes) break;
    const bool digit = c >= '0' && c <= '9';
    if (digit && size > 0 && name.text[size - 1] == '#') continue;
    name.text[size++] = digit ? '#' : c;
  }
  return name;
}

Name name_of(int fd) {
  char link[32] = "/proc/self/fd/";
  char digits[12];
  std::size_t count = 0;
  for (int remaining = fd; count == 0 || remaining > 0; remaining /= 10) {
    digits[count++] = static_cast<char>('0' + remaining % 10);
  }
  char* end = link + std::strlen(link);
  while (count > 0) *end++ = digits[--count];
  char path[4096];
  const ssize_t size = ::readlink(link, path, sizeof(path));
  return normalized_name(size > 0 ? std::string_view(path, static_cast<std::size_t>(size)) : "?");
}

struct FileId {
  dev_t device = 0;
  ino_t inode = 0;
  friend bool operator==(const FileId&, const FileId&) = default;
};

struct UnsyncedFile {
  FileId file;
  Name name;
  bool used = false;
};

class Lock {
 public:
  Lock() {
    while (locked.test_and_set(std::memory_order_acquire)) ::sched_yield();
  }
  ~Lock() { locked.clear(std::memory_order_release); }
  Lock(const Lock&) = delete;
  Lock& operator=(const Lock&) = delete;

 private:
  static inline std::atomic_flag locked;
};

// Guarded by Lock.
std::array<UnsyncedFile, kMaxUnsyncedFiles> unsynced;
std::array<std::uint64_t, kMaxFindings> reported_hashes;
std::size_t reported_count = 0;

// This thread's most recent unsynced directory change.
struct DirectoryChange {
  FileId directory;
  Name name;
  const char* kind = nullptr;  // null if there is no such change
};
thread_local DirectoryChange unsynced_change;

FileId file_id_of(const struct stat& info) { return {info.st_dev, info.st_ino}; }

// Appends a finding to the report, unless it was reported before.
void report(std::string_view kind, const Name& unsynced_file, std::string_view operation,
            const Name& operand) {
  const char* control = std::getenv(kControlVariable);
  if (control == nullptr) return;
  std::array<char, 4 * kMaxNameBytes> line;
  std::size_t size = 0;
  for (const std::string_view field : {kind, unsynced_file.view(), operation, operand.view()}) {
    size += field.copy(line.data() + size, kMaxNameBytes - 1);
    line[size++] = '\t';
  }
  line[size - 1] = '\n';
  std::uint64_t hash = 14695981039346656037ULL;
  for (std::size_t i = 0; i < size; ++i) {
    hash = (hash ^ static_cast<unsigned char>(line[i])) * 1099511628211ULL;
  }
  const auto end = reported_hashes.begin() + static_cast<std::ptrdiff_t>(reported_count);
  if (reported_count == kMaxFindings || std::find(reported_hashes.begin(), end, hash) != end)
    return;
  reported_hashes[reported_count++] = hash;
  char path[4096];
  const std::size_t length = std::strlen(control);
  if (length + sizeof(kOrderSuffix) > sizeof(path)) return;
  std::copy_n(control, length, path);
  std::copy_n(kOrderSuffix, sizeof(kOrderSuffix), path + length);
  const auto file = static_cast<int>(
      ::syscall(SYS_openat, AT_FDCWD, path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  if (file < 0) return;
  ::syscall(SYS_write, file, line.data(), size);
  ::syscall(SYS_close, file);
}

// Reports an unsynced directory change, since the thread's next operation may depend on it.
void check_directory_synced(std::string_view operation, const Name& file) {
  if (unsynced_change.kind == nullptr) return;
  const Lock lock;
  report(unsynced_change.kind, unsynced_change.name, operation, file);
  unsynced_change.kind = nullptr;
}

// Restores errno on scope exit.
class SavedErrno {
 public:
  ~SavedErrno() { errno = saved_; }

 private:
  int saved_ = errno;
};

void on_directory_change(int dir_fd, const char* path, std::string_view operation,
                         const char* kind) {
  const Name name = normalized_name(path);
  check_directory_synced(operation, name);
  char directory[4096];
  const std::string_view full_path(path);
  const std::size_t slash = full_path.rfind('/');
  const std::string_view parent =
      slash == std::string_view::npos ? "." : full_path.substr(0, std::max<std::size_t>(slash, 1));
  if (parent.size() >= sizeof(directory)) return;
  parent.copy(directory, parent.size());
  directory[parent.size()] = '\0';
  struct stat info{};
  if (::fstatat(dir_fd, directory, &info, 0) != 0) return;
  unsynced_change = {file_id_of(info), name, kind};
}

}  // namespace

void on_write(int fd) {
  const SavedErrno saved;
  struct stat info{};
  if (::fstat(fd, &info) != 0 || !S_ISREG(info.st_mode)) return;
  const FileId file = file_id_of(info);
  const Lock lock;
  auto found = std::find_if(unsynced.begin(), unsynced.end(), [&](const UnsyncedFile& entry) {
    return entry.used && entry.file == file;
  });
  if (found != unsynced.end()) return;
  found = std::find_if(unsynced.begin(), unsynced.end(),
                       [](const UnsyncedFile& entry) { return !entry.used; });
  if (found != unsynced.end()) *found = {file, name_of(fd), true};
}

void on_sync(int fd) {
  const SavedErrno saved;
  struct stat info{};
  if (::fstat(fd, &info) != 0) return;
  const FileId file = file_id_of(info);
  if (S_ISDIR(info.st_mode)) {
    if (unsynced_change.directory == file) unsynced_change.kind = nullptr;
    return;
  }
  check_directory_synced("SYNC", name_of(fd));
  const Lock lock;
  for (UnsyncedFile& entry : unsynced) {
    if (entry.used && entry.file == file) entry.used = false;
  }
}

void untrack(int dir_fd, const char* path) {
  const SavedErrno saved;
  struct stat info{};
  if (::fstatat(dir_fd, path, &info, AT_SYMLINK_NOFOLLOW) != 0) return;
  const FileId file = file_id_of(info);
  const Lock lock;
  for (UnsyncedFile& entry : unsynced) {
    if (entry.used && entry.file == file) entry.used = false;
  }
}

void on_rename(int to_dir_fd, const char* to) {
  const SavedErrno saved;
  struct stat info{};
  if (::fstatat(to_dir_fd, to, &info, AT_SYMLINK_NOFOLLOW) != 0) return;
  {
    const FileId file = file_id_of(info);
    const Name name = normalized_name(to);
    const Lock lock;
    for (const UnsyncedFile& entry : unsynced) {
      if (!entry.used) continue;
      const bool same_file = entry.file == file;
      report(same_file ? "OWN_CONTENTS" : "OTHER_CONTENTS", same_file ? name : entry.name, "RENAME",
             name);
    }
  }
  on_directory_change(to_dir_fd, to, "RENAME", "NEW_NAME");
}

void on_remove(int dir_fd, const char* path) {
  const SavedErrno saved;
  on_directory_change(dir_fd, path, "REMOVE", "REMOVAL");
}

}  // namespace kvcluster::faults
