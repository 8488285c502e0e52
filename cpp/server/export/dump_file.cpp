#include "server/export/dump_file.hpp"

#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <system_error>
#include <utility>

#include "base/codec.hpp"
#include "storage/posix_disk.hpp"

namespace kvcluster::server {
namespace {

namespace fs = std::filesystem;

constexpr const char* kDumpList = "dumps";

// The node removes this file without a check. Backup jobs often use the plain suffix ".tmp".
fs::path temporary_path(const DumpFile& dump) { return dump.path.string() + ".kvcluster.tmp"; }

// Returns the file's line for kDumpList, or an empty string if the file cannot be read.
std::string describe_dump(const fs::path& path) {
  std::error_code error;
  const std::uintmax_t size = fs::file_size(path, error);
  if (error) return {};
  std::array<char, 8> checksum{};
  std::ifstream file(path, std::ios::binary);
  file.seekg(-std::ssize(checksum), std::ios::end);
  if (!file.read(checksum.data(), std::ssize(checksum))) return {};
  std::string line = fmt::format("{} ", size);
  for (const char byte : checksum) line += fmt::format("{:02x}", static_cast<unsigned char>(byte));
  return line + '\n';
}

// Returns the line of kDumpList that matches the current file, or an empty string.
std::string listed_line(const DumpFile& dump) {
  std::string current = describe_dump(dump.path);
  std::ifstream list(dump.data_directory / kDumpList);
  for (std::string line; std::getline(list, line);) {
    if (line + '\n' == current) return current;
  }
  return {};
}

bool on_different_disks(const fs::path& first, const fs::path& second) {
  struct stat one{};
  struct stat other{};
  return ::stat(first.c_str(), &one) == 0 && ::stat(second.c_str(), &other) == 0 &&
         one.st_dev != other.st_dev;
}

Result<std::unique_ptr<storage::Disk>> open_parent(const fs::path& path) {
  return storage::open_posix_disk(path.has_parent_path() ? path.parent_path() : ".");
}

}  // namespace

std::optional<WallMillis> DumpFile::written_at() const {
  struct stat info{};
  if (listed_line(*this).empty() || ::stat(path.c_str(), &info) != 0) return std::nullopt;
  return static_cast<WallMillis>(info.st_mtime) * 1000;
}

bool DumpFile::is_foreign() const {
  std::error_code ignored;
  return fs::is_regular_file(path, ignored) && !written_at();
}

// A copy has a new modification time, so this reads the time that Redis records. A node records
// none.
bool DumpFile::is_newer_than_load() const {
  constexpr BytesView kTimeField = "\xfa\5ctime\xc2";  // a u32 follows
  constexpr std::size_t kHeaderBytes = 256;  // only the version and the word size precede it
  if (!loaded_at) return false;
  Bytes header(kHeaderBytes, '\0');
  std::ifstream(path, std::ios::binary).read(header.data(), std::ssize(header));
  const std::size_t field = header.find(kTimeField);
  return field != Bytes::npos &&
         Decoder(BytesView(header).substr(field + kTimeField.size())).u32() >= *loaded_at;
}

std::string DumpFile::size_and_checksum() const { return describe_dump(path); }

void DumpFile::remove_temporary() const {
  std::error_code ignored;
  fs::remove(temporary_path(*this), ignored);
}

Result<bool> DumpFile::has_foreign_manifest() const {
  if (link.empty()) return false;
  const auto directory = open_parent(link);
  if (!directory) return std::unexpected(directory.error());
  const auto names = (*directory)->list("");
  KV_TRY(names);
  // Redis changes the manifest whenever it uses it. Other servers may share the directory.
  const Bytes manifest = fmt::format("file {} seq 1 type b\n", link.filename().string());
  const auto is_manifest = [&](const std::string& name) {
    return name.ends_with(".manifest") &&
           storage::read_file(**directory, name, manifest.size() + 1) == manifest;
  };
  return std::ranges::none_of(*names, is_manifest);
}

Status DumpFile::create_link() const {
  if (link.empty()) return {};
  const auto directory = open_parent(link);
  if (!directory) return std::unexpected(directory.error());
  const auto is_replaced = has_foreign_manifest();
  KV_TRY(is_replaced);
  if (*is_replaced)
    return fail(ErrorCode::kIo, "another program changed the manifest in " + (*directory)->path());
  std::error_code error;
  fs::create_hard_link(path, link, error);
  if (error) {
    return fail(ErrorCode::kIo,
                fmt::format("cannot create the hard link {}: {}", link.string(), error.message()));
  }
  return (*directory)->sync_directory("");
}

Status DumpFile::remove_link() const {
  if (link.empty()) return {};
  const auto directory = open_parent(link);
  if (!directory) return std::unexpected(directory.error());
  KV_TRY((*directory)->remove(link.filename()));
  return (*directory)->sync_directory("");
}

Status DumpWriter::open() {
  auto directory = open_parent(dump_.path);
  if (!directory) return std::unexpected(std::move(directory).error());
  directory_ = std::move(*directory);
  if (on_different_disks(dump_.path.parent_path(), dump_.data_directory)) min_free_bytes_ = 0;
  dump_.remove_temporary();
  auto file = directory_->open(temporary_path(dump_).filename(), storage::OpenMode::kCreateNew);
  if (!file) return std::unexpected(std::move(file).error());
  file_ = std::move(*file);
  // A backup job that could read the previous dump must be able to read this one. Some file
  // systems have no permissions.
  struct stat previous{};
  if (::stat(dump_.path.c_str(), &previous) != 0 || !S_ISREG(previous.st_mode)) return {};
  const fs::path temporary = temporary_path(dump_);
  const bool has_group = ::lchown(temporary.c_str(), ::geteuid(), previous.st_gid) == 0;
  ::chmod(temporary.c_str(), previous.st_mode & (has_group ? 0777U : 0707U));
  return {};
}

Status DumpWriter::append(BytesView chunk) {
  struct statvfs disk{};
  if (::statvfs(directory_->path().c_str(), &disk) == 0 &&
      std::uint64_t{disk.f_bavail} * disk.f_frsize < min_free_bytes_ + chunk.size()) {
    return fail(ErrorCode::kDiskFull, "the dump would take disk space that the node needs");
  }
  const std::uint64_t offset = std::exchange(size_, size_ + chunk.size());
  return is_paced_ ? file_->write_paced(offset, chunk) : file_->write_at(offset, chunk);
}

Result<std::string> DumpWriter::commit() {
  KV_TRY(file_->sync_data());
  const auto data = storage::open_posix_disk(dump_.data_directory);
  if (!data) return std::unexpected(data.error());
  const fs::path temporary = temporary_path(dump_);
  const std::string new_line = describe_dump(temporary);
  if (new_line.empty()) return fail(ErrorCode::kIo, "cannot read " + temporary.string());
  // Such a dump must stay in place, where it stops this run and the next start.
  const auto check_not_stale = [this]() -> Status {
    if (!dump_.is_newer_than_load()) return {};
    return fail(ErrorCode::kIo, "Redis has saved " + dump_.path.string() + " since the load");
  };
  KV_TRY(check_not_stale());
  const std::string old_line = listed_line(dump_);
  // Once the list exists, a dump that it lacks stops the next start. That dump must go first.
  Result<std::string> moved_to = old_line.empty() ? move_aside() : std::string();
  if (!moved_to) return moved_to;
  KV_TRY(storage::replace_file(**data, kDumpList, old_line + new_line));
  KV_TRY(check_not_stale());  // the list has taken two syncs
  KV_TRY(directory_->rename(temporary.filename(), dump_.path.filename()));
  KV_TRY(directory_->sync_directory(""));
  KV_TRY(storage::replace_file(**data, kDumpList, new_line));
  return moved_to;
}

Result<std::string> DumpWriter::move_aside() {
  const std::string name = dump_.path.filename();
  std::error_code ignored;
  if (fs::is_directory(dump_.path, ignored))
    return fail(ErrorCode::kIo, dump_.path.string() + " is a directory");
  std::string unused = name;
  for (std::uint64_t number = 1;; ++number) {
    const auto exists = directory_->exists(unused);
    if (!exists) return std::unexpected(exists.error());
    if (!*exists) break;
    unused = fmt::format("{}.old-{}", name, number);
  }
  if (unused == name) return {};
  KV_TRY(directory_->rename(name, unused));
  KV_TRY(directory_->sync_directory(""));
  return (dump_.path.parent_path() / unused).string();
}

}  // namespace kvcluster::server
