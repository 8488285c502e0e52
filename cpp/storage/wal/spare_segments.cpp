#include "storage/wal/spare_segments.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "storage/wal/wal_recovery.hpp"

namespace kvcluster::storage {
namespace {

// The name of a spare while it is being zero-filled.
constexpr const char* kPartialSpareName = "wal/spare-half-made";
// Each step is synced separately, so that a log write never waits behind an entire segment.
constexpr std::uint64_t kFillStepBytes = std::uint64_t{4} << 20U;

constexpr const char* kPreallocatedPrefix = "wal/spare-made-";

}  // namespace

Status SpareSegments::adopt(const std::string& name) {
  auto file = disk_.open(name, OpenMode::kExisting);
  if (!file) return std::unexpected(std::move(file).error());
  const auto size = (*file)->size();
  if (!size) return std::unexpected(size.error());
  const bool unfinished = name == kTempSegmentName || name == kPartialSpareName;
  if (unfinished || !is_reusable(*size) || full()) return disk_.remove(name);
  add({name, !name.starts_with(kPreallocatedPrefix), *size});
  return {};
}

void SpareSegments::add_retired(std::string name, std::uint64_t bytes) {
  const std::scoped_lock lock(mutex_);
  (is_reusable(bytes) ? spares_ : obsolete_).push_back({std::move(name), true, bytes});
}

void SpareSegments::add(Spare spare) {
  const std::scoped_lock lock(mutex_);
  spares_.push_back(std::move(spare));
}

Status SpareSegments::preallocate(const std::function<bool()>& should_continue) {
  if (full()) return {};
  const auto run = [&]() -> Status {
    KV_TRY(fill(should_continue));
    if (filled_ < segment_bytes_) return {};
    auto name = unused_name();
    if (!name) return std::unexpected(std::move(name).error());
    KV_TRY(disk_.rename(kPartialSpareName, *name));
    add({std::move(*name), false, segment_bytes_});
    filled_ = 0;
    return {};
  };
  const Status status = run();
  if (!status) {
    static_cast<void>(disk_.remove(kPartialSpareName));  // report the original error
    filled_ = 0;
  }
  return status;
}

Status SpareSegments::fill(const std::function<bool()>& should_continue) {
  const OpenMode mode = filled_ == 0 ? OpenMode::kCreateNew : OpenMode::kExisting;
  auto file = disk_.open(kPartialSpareName, mode);
  if (!file) return std::unexpected(std::move(file).error());
  while (filled_ < segment_bytes_ && (!should_continue || should_continue())) {
    const std::uint64_t end = std::min(filled_ + kFillStepBytes, segment_bytes_);
    KV_TRY((*file)->fill_zero(filled_, end));
    KV_TRY((*file)->sync_data());
    filled_ = end;
  }
  return {};
}

// Checks the disk rather than the pool, because a file returned by take() keeps its name until it
// becomes a segment.
Result<std::string> SpareSegments::unused_name() const {
  for (std::size_t number = 1;; ++number) {
    std::string name = fmt::format("{}{}", kPreallocatedPrefix, number);
    const auto exists = disk_.exists(name);
    if (!exists) return std::unexpected(exists.error());
    if (!*exists) return name;
  }
}

std::optional<SpareSegments::Spare> SpareSegments::take(std::uint64_t min_bytes) {
  const std::scoped_lock lock(mutex_);
  const auto found =
      std::ranges::find_if(spares_.rbegin(), spares_.rend(),
                           [&](const Spare& spare) { return spare.bytes >= min_bytes; });
  if (found == spares_.rend()) return std::nullopt;
  Spare spare = std::move(*found);
  spares_.erase(std::next(found).base());
  return spare;
}

bool SpareSegments::has(std::uint64_t min_bytes) const {
  const std::scoped_lock lock(mutex_);
  return std::ranges::any_of(spares_, [&](const Spare& spare) { return spare.bytes >= min_bytes; });
}

void SpareSegments::shrink() {
  const std::scoped_lock lock(mutex_);
  for (; spares_.size() > max_spares_; spares_.pop_back())
    obsolete_.push_back(std::move(spares_.back()));
}

bool SpareSegments::has_obsolete() const {
  const std::scoped_lock lock(mutex_);
  return !obsolete_.empty();
}

std::optional<SpareSegments::Spare> SpareSegments::take_obsolete() {
  const std::scoped_lock lock(mutex_);
  if (obsolete_.empty()) return std::nullopt;
  Spare file = std::move(obsolete_.back());
  obsolete_.pop_back();
  return file;
}

Status SpareSegments::remove_obsolete(std::uint64_t max_bytes) {
  while (const auto file = take_obsolete()) {
    KV_TRY(disk_.remove_in_steps(file->name));
    if (file->bytes >= max_bytes) break;
    max_bytes -= file->bytes;
  }
  return {};
}

Status SpareSegments::remove_all() {
  while (const auto spare = take()) KV_TRY(disk_.remove(spare->name));
  return remove_obsolete();
}

std::uint64_t SpareSegments::file_bytes() const {
  const std::scoped_lock lock(mutex_);
  std::uint64_t bytes = 0;
  for (const Spare& file : spares_) bytes += file.bytes;
  for (const Spare& file : obsolete_) bytes += file.bytes;
  return bytes;
}

std::size_t SpareSegments::count() const {
  const std::scoped_lock lock(mutex_);
  return spares_.size();
}

}  // namespace kvcluster::storage
