#include "storage/checkpoint/watch_history.hpp"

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
constexpr std::uint16_t kChangesVersion = 1;
constexpr const char* kTempSuffix = ".new";

std::string history_file_name(const std::string& directory) {
  return directory + "/" + kWatchHistoryFile;
}

Status write_rows(Disk& disk, const std::string& name, const kv::WatchHistory& history) {
  auto file = disk.open(name, OpenMode::kCreateNew);
  if (!file) return std::unexpected(std::move(file).error());
  Bytes header;
  Encoder encoder(header);
  encoder.raw(kChangesMagic);
  encoder.u16(kChangesVersion);
  encoder.u64(history.oldest.value());
  encoder.u64(history.last.value());
  std::uint64_t offset = 0;
  std::uint32_t checksum = 0;
  const auto write = [&](BytesView bytes) {
    checksum = crc32c(bytes, checksum);
    return (*file)->write_at(std::exchange(offset, offset + bytes.size()), bytes);
  };
  KV_TRY(write(header));
  for (const Slice& rows : history.rows) {
    KV_TRY(write(rows.view()));
  }
  Bytes trailer;
  Encoder(trailer).u32(checksum);
  return write(trailer);
}

}  // namespace

Status write_watch_history(Disk& disk, const std::string& directory,
                           const kv::WatchHistory& history) {
  const std::string temp_name = history_file_name(directory) + kTempSuffix;
  if (write_rows(disk, temp_name, history) && disk.rename(temp_name, history_file_name(directory)))
    return {};
  return remove_watch_history(disk, directory);
}

Status remove_watch_history(Disk& disk, const std::string& directory) {
  KV_TRY(disk.remove(history_file_name(directory) + kTempSuffix));
  return disk.remove(history_file_name(directory));
}

std::optional<kv::WatchHistory> read_watch_history(Disk& disk, const std::string& directory) {
  constexpr std::size_t kNoLimit = std::numeric_limits<std::size_t>::max();
  auto bytes = read_file(disk, history_file_name(directory), kNoLimit);
  if (!bytes) return std::nullopt;
  const auto owner = std::make_shared<const Bytes>(std::move(*bytes));
  BytesView in = *owner;
  if (in.size() < sizeof(std::uint32_t)) return std::nullopt;
  Decoder checksum(in.substr(in.size() - sizeof(std::uint32_t)));
  in.remove_suffix(sizeof(std::uint32_t));
  if (checksum.u32() != crc32c(in)) return std::nullopt;
  Decoder decoder(in);
  if (decoder.raw(kChangesMagic.size()) != kChangesMagic || decoder.u16() != kChangesVersion)
    return std::nullopt;
  kv::WatchHistory history;
  history.oldest = Index(decoder.u64());
  history.last = Index(decoder.u64());
  if (!decoder.ok()) return std::nullopt;
  history.rows.emplace_back(owner, decoder.raw(decoder.remaining()));
  return history;
}

}  // namespace kvcluster::storage
