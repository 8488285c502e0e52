#include "storage/disk.hpp"

#include <fmt/format.h>

namespace kvcluster::storage {

Status replace_file(Disk& disk, const std::string& name, BytesView bytes) {
  const std::string temp_name = name + ".new";
  {
    auto file = disk.open(temp_name, OpenMode::kCreateNew);
    if (!file) return std::unexpected(std::move(file).error());
    KV_TRY((*file)->write_at(0, bytes));
    KV_TRY((*file)->sync_data());
  }
  KV_TRY(disk.rename(temp_name, name));
  return disk.sync_directory("");
}

Result<std::unique_ptr<File>> open_or_create(Disk& disk, const std::string& name) {
  auto file = disk.open(name, OpenMode::kExisting);
  if (file || file.error().code != ErrorCode::kNotFound) return file;
  file = disk.open(name, OpenMode::kCreateNew);
  if (file) KV_TRY(disk.sync_directory(name.substr(0, name.rfind('/'))));
  return file;
}

Status remove_file(Disk& disk, const std::string& name) {
  const auto exists = disk.exists(name);
  KV_TRY(exists);
  if (!*exists) return {};
  KV_TRY(disk.remove(name));
  return disk.sync_directory("");
}

Result<Bytes> read_file(Disk& disk, const std::string& name, std::size_t max_bytes) {
  auto file = disk.open(name, OpenMode::kExisting);
  if (!file) return std::unexpected(std::move(file).error());
  const auto size = (*file)->size();
  if (!size) return std::unexpected(size.error());
  if (*size > max_bytes) {
    return fail(
        ErrorCode::kCorruption,
        fmt::format("{} is corrupt: it has {} bytes, and the limit is {}", name, *size, max_bytes));
  }
  Bytes bytes(static_cast<std::size_t>(*size), '\0');
  const auto count = (*file)->read_at(0, bytes);
  if (!count) return std::unexpected(count.error());
  bytes.resize(*count);
  return bytes;
}

}  // namespace kvcluster::storage
