#include "storage/checkpoint/closed_marker.hpp"

#include <sys/stat.h>

#include <cerrno>
#include <cstdint>

#include "base/codec.hpp"
#include "storage/checkpoint/page_check.hpp"
#include "storage/checkpoint/tree.hpp"
#include "storage/posix_disk.hpp"

namespace kvcluster::storage {
namespace {

std::string closed_marker_name(const std::string& directory) { return directory + "/closed"; }

// The attributes reveal that a program has copied or changed the file. The checksum identifies the
// commit, and covers the pages that the scrub does not verify.
Result<Bytes> closed_marker_for(Disk& disk, const std::string& directory) {
  const std::string name = directory + "/" + kDataFile;
  const auto check = check_pages(disk, name, CheckScope::kRoots);
  KV_TRY(check);
  if (check->skipped) return fail(ErrorCode::kCorruption, name + " has an unknown data version");
  const std::string path = disk.path() + "/" + name;
  struct stat info{};
  if (::stat(path.c_str(), &info) != 0) {
    const int saved_errno = errno;
    return std::unexpected(system_error("cannot stat " + path, saved_errno));
  }
  Bytes marker;
  Encoder encoder(marker);
  encoder.u64(info.st_ino);
  encoder.u64(static_cast<std::uint64_t>(info.st_size));
  encoder.u64(static_cast<std::uint64_t>(info.st_mtim.tv_sec));
  encoder.u32(static_cast<std::uint32_t>(info.st_mtim.tv_nsec));
  encoder.u32(check->roots_checksum);
  return marker;
}

}  // namespace

Status write_closed_marker(Disk& disk, const std::string& directory) {
  const auto marker = closed_marker_for(disk, directory);
  KV_TRY(marker);
  const auto file = disk.open(closed_marker_name(directory), OpenMode::kCreateNew);
  if (!file) return std::unexpected(file.error());
  return (*file)->write_at(0, *marker);
}

Result<bool> take_closed_marker(Disk& disk, const std::string& directory) {
  constexpr std::size_t kMarkerBytes = 32;
  const auto stored = read_file(disk, closed_marker_name(directory), kMarkerBytes);
  if (!stored && stored.error().code == ErrorCode::kNotFound) return false;
  KV_TRY(disk.remove(closed_marker_name(directory)));
  KV_TRY(disk.sync_directory(directory));
  const auto expected = closed_marker_for(disk, directory);  // the full check reports any error
  return stored && expected && *stored == *expected;
}

}  // namespace kvcluster::storage
