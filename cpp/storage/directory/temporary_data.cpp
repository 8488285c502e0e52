#include "storage/directory/temporary_data.hpp"

#include <filesystem>
#include <system_error>

#include "storage/directory/data_directory.hpp"
#include "storage/posix_disk.hpp"

namespace kvcluster::storage {

bool is_temporary(Disk& disk) {
  const auto mark = read_identity_file(disk, kTemporaryFile);
  const auto identity = read_identity_file(disk, kIdentityFile);
  return mark && identity && mark->incarnation == identity->incarnation;
}

Status set_temporary(Disk& disk, bool temporary) {
  if (!temporary) return remove_file(disk, kTemporaryFile);
  const auto identity = read_file(disk, kIdentityFile, kIdentityBytes);
  KV_TRY(identity);
  return replace_file(disk, kTemporaryFile, *identity);
}

Status delete_if_temporary(const std::string& path) {
  const auto directory = DataDirectory::lock(path);
  if (!directory) return std::unexpected(directory.error());
  Disk& disk = (*directory)->disk();
  if (!is_temporary(disk)) return {};
  const auto names = disk.list("");
  KV_TRY(names);
  std::error_code error;
  for (const std::string& name : *names) {
    if (name == kIdentityFile || name == kTemporaryFile || name == kLockFile) continue;
    if (name != kLostAndFound) std::filesystem::remove_all(disk.path() + "/" + name, error);
    if (error) return std::unexpected(system_error("cannot empty " + path, error.value()));
  }
  KV_TRY(disk.sync_directory(""));  // after an earlier crash, the mark lets a start continue here
  for (const char* name : {kIdentityFile, kTemporaryFile, kLockFile}) KV_TRY(disk.remove(name));
  return disk.sync_directory("");
}

}  // namespace kvcluster::storage
