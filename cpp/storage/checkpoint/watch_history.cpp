#include "storage/checkpoint/watch_history.hpp"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <memory>
#include <utility>

#include "base/codec.hpp"
#include "base/crc32c.hpp"

namespace kvcluster::storage {
namespace {

// docs/internals/format.md, "changes".
constexpr BytesView kChangesMagic = "KVCH";
constexpr std::uint16_t kChangesVersion = 2;
constexpr std::uint16_t kSingleBlockVersion = 1;  // its block has no length
// The file is truncated if it is this many times larger than the history, as after FLUSHALL.
constexpr std::uint64_t kMaxSizeFactor = 4;

std::string history_file_name(const std::string& directory) {
  return directory + "/" + kWatchHistoryFile;
}

Result<std::unique_ptr<File>> open_for_overwrite(Disk& disk, const std::string& name,
                                                 std::uint64_t max_bytes) {
  auto file = disk.open(name, OpenMode::kExisting);
  if (file && (*file)->size().value_or(UINT64_MAX) <= max_bytes) return file;
  return disk.open(name, OpenMode::kCreateNew);
}

}  // namespace

Status WatchHistoryWriter::write(const std::string& directory,
                                 const std::optional<kv::WatchHistory>& history) {
  if (history && write_block(directory, *history)) return {};
  end_ = {};
  return disk_.remove(history_file_name(directory));
}

Status WatchHistoryWriter::write_block(const std::string& directory,
                                       const kv::WatchHistory& history) {
  std::uint64_t total = 0;
  for (const Slice& rows : history.rows) total += rows.size();
  const std::uint64_t added = history.added_bytes - end_.added_bytes;
  const bool appends =
      directory == end_.directory && added < total && end_.offset + added <= 2 * total;
  if (!appends) end_ = {.directory = directory};
  end_.added_bytes = history.added_bytes;

  const std::string name = history_file_name(directory);
  const auto file = appends ? disk_.open(name, OpenMode::kExisting)
                            : open_for_overwrite(disk_, name, kMaxSizeFactor * total);
  if (!file) return std::unexpected(file.error());
  const auto write = [&](BytesView bytes) {
    end_.checksum = crc32c(bytes, end_.checksum);
    const std::uint64_t offset = std::exchange(end_.offset, end_.offset + bytes.size());
    return disk_.paces_checkpoints ? (*file)->write_paced(offset, bytes)
                                   : (*file)->write_at(offset, bytes);
  };
  std::uint64_t skip = appends ? total - added : 0;
  Bytes header;
  Encoder encoder(header);
  encoder.raw(kChangesMagic);
  encoder.u16(kChangesVersion);
  encoder.u64(history.oldest.value());
  encoder.u64(history.last.value());
  encoder.u64(total - skip);
  KV_TRY(write(header));
  for (const Slice& rows : history.rows) {
    const std::uint64_t skipped = std::min<std::uint64_t>(skip, rows.size());
    skip -= skipped;
    if (skipped < rows.size()) KV_TRY(write(rows.view().substr(skipped)));
  }
  Bytes trailer;
  Encoder(trailer).u32(end_.checksum);
  return (*file)->write_at(std::exchange(end_.offset, end_.offset + trailer.size()), trailer);
}

std::optional<kv::WatchHistory> read_watch_history(Disk& disk, const std::string& directory) {
  constexpr std::size_t kNoLimit = std::numeric_limits<std::size_t>::max();
  auto bytes = read_file(disk, history_file_name(directory), kNoLimit);
  if (!bytes) return std::nullopt;
  const auto owner = std::make_shared<const Bytes>(std::move(*bytes));
  kv::WatchHistory history;
  std::uint32_t checksum = 0;
  for (Decoder in(*owner); in.remaining() > 0;) {
    const BytesView block = BytesView(*owner).substr(owner->size() - in.remaining());
    if (in.raw(kChangesMagic.size()) != kChangesMagic) break;
    const std::uint16_t version = in.u16();
    if (version != kChangesVersion && version != kSingleBlockVersion) break;
    const Index oldest(in.u64());
    const Index last(in.u64());
    const BytesView rows =
        in.raw(version == kChangesVersion ? in.u64() : in.remaining() - sizeof(checksum));
    checksum = crc32c(block.substr(0, block.size() - in.remaining()), checksum);
    if (in.u32() != checksum || !in.ok()) break;
    history.oldest = oldest;
    history.last = last;
    history.rows.emplace_back(owner, rows);
  }
  if (history.rows.empty()) return std::nullopt;
  return history;
}

}  // namespace kvcluster::storage
