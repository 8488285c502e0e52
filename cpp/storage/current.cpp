#include "storage/current.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <string_view>

#include "base/crc32c.hpp"
#include "storage/environment.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::size_t kMaxCurrentBytes = 64;

// "checkpoint-<n> <commit> <crc32c of what is before it, 8 hex digits>\n": readable, and damage is
// noticed.
std::string line_of(const Current& current) {
  const std::string names =
      fmt::format("{} {}", Environment::name_of(current.environment), current.commit);
  return fmt::format("{} {:08x}\n", names, crc32c(names));
}

}  // namespace

Result<Current> read_current(Disk& disk) {
  const auto line = read_file(disk, kCurrentFile, kMaxCurrentBytes);
  if (!line) return std::unexpected(line.error());
  const std::string_view text = *line;
  const std::size_t space = std::min(text.find(' '), text.size());
  const auto number = Environment::number_of(text.substr(0, space));
  Current current{number.value_or(0), 0};
  std::from_chars(text.data() + std::min(space + 1, text.size()), text.data() + text.size(),
                  current.commit);
  if (!number || text != line_of(current)) {
    return fail(ErrorCode::kCorruption, fmt::format("{} does not name a checkpoint", kCurrentFile));
  }
  return current;
}

Status reserve_current(Disk& disk, std::uint64_t more) {
  auto file = disk.open(replacement_of(kCurrentFile), OpenMode::kCreateNew);
  if (!file) return std::unexpected(std::move(file).error());
  KV_TRY((*file)->fill_zero(0, kMaxCurrentBytes));
  std::uint64_t taken = kMaxCurrentBytes;
  for (std::uint64_t step = more; taken < more && step >= kMaxCurrentBytes;) {
    const std::uint64_t end = std::min(more, taken + step);
    const Status filled = (*file)->fill_zero(taken, end);
    if (!filled && filled.error().code != ErrorCode::kDiskFull) return filled;
    if (filled) taken = end;
    step /= 2;
  }
  return {};
}

Result<std::uint64_t> reserved_beyond_current(Disk& disk) {
  const auto file = disk.open(replacement_of(kCurrentFile), OpenMode::kExisting);
  if (!file && file.error().code == ErrorCode::kNotFound) return 0;
  if (!file) return std::unexpected(file.error());
  const auto size = (*file)->size();
  return size && *size <= kMaxCurrentBytes ? 0 : size;
}

Status write_current(Disk& disk, const Current& current) {
  return replace_file(disk, kCurrentFile, line_of(current));
}

}  // namespace kvcluster::storage
