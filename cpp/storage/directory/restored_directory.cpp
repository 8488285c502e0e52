#include "storage/directory/restored_directory.hpp"

#include <fmt/format.h>

#include <filesystem>
#include <sstream>
#include <system_error>
#include <utility>

#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "kv/state/scan_anchors.hpp"
#include "storage/wal/wal.hpp"

namespace kvcluster::storage {
namespace {

constexpr const char* kMinRevisionFile = "MIN_REVISION";
constexpr const char* kResumeTimeFile = "RESUME_TTLS";

Bytes encode_number_file(std::uint64_t number) {
  Bytes out;
  Encoder encoder(out);
  encoder.u64(number);
  encoder.u32(crc32c(out));
  return out;
}

// Returns nullopt if the file does not exist.
Result<std::optional<std::uint64_t>> read_number_file(Disk& disk, const char* name) {
  const auto raw = read_file(disk, name, encode_number_file(0).size());
  if (!raw && raw.error().code == ErrorCode::kNotFound) return std::nullopt;
  if (!raw) return std::unexpected(raw.error());
  const std::uint64_t number = Decoder(*raw).u64();
  if (*raw == encode_number_file(number)) return number;
  return fail(ErrorCode::kCorruption,
              fmt::format("{}/{} is corrupt. Restore the backup again into a new directory",
                          disk.path(), name));
}

Status check_is_empty(const DataDirectory& directory) {
  const auto names = directory.disk().list("");
  if (!names) return std::unexpected(names.error());
  for (const std::string& name : *names) {
    if (name == "LOCK" || name == kLostAndFound) continue;
    return fail(ErrorCode::kInvalidArgument,
                fmt::format("cannot restore: {} is not empty (found {}). Choose another directory, "
                            "or remove this one",
                            directory.path(), name));
  }
  return {};
}

}  // namespace

Result<Index> read_min_revision(Disk& disk) {
  const auto number = read_number_file(disk, kMinRevisionFile);
  if (!number) return std::unexpected(number.error());
  return Index(number->value_or(0));
}

Result<std::optional<WallMillis>> read_resume_time(Disk& disk) {
  return read_number_file(disk, kResumeTimeFile);
}

Result<std::map<Bytes, Bytes>> read_settings(Disk& disk) {
  const auto text = read_file(disk, kSettingsFile, kMaxSettingsBytes);
  if (!text && text.error().code != ErrorCode::kNotFound) return std::unexpected(text.error());
  std::map<Bytes, Bytes> values;
  std::istringstream lines(text.value_or(""));
  for (Bytes name; std::getline(lines, name, '=');) std::getline(lines, values[name]);
  return values;
}

RestoredDirectory::RestoredDirectory(std::unique_ptr<DataDirectory> directory,
                                     const Identity& identity, bool created)
    : identity_(identity), created_(created), directory_(std::move(directory)) {}

RestoredDirectory::~RestoredDirectory() {
  if (finished_) return;
  writer_.reset();
  checkpoints_.reset();
  const std::filesystem::path path = directory_->path();
  std::error_code ignored;  // best effort: leftovers do not form a valid data directory
  for (const auto& entry : std::filesystem::directory_iterator(path, ignored)) {
    if (entry.path().filename() == kLostAndFound) continue;
    std::filesystem::remove_all(entry.path(), ignored);
  }
  directory_.reset();
  if (created_) std::filesystem::remove(path, ignored);
}

Result<std::unique_ptr<RestoredDirectory>> RestoredDirectory::begin(
    const std::string& path, NodeId node, const raft::Incarnation& incarnation,
    Index min_revision) {
  if (min_revision > kMinRevisionLimit) {
    return fail(ErrorCode::kInvalidArgument,
                fmt::format("the minimum revision {} exceeds the limit of {}", min_revision.value(),
                            kMinRevisionLimit.value()));
  }
  std::error_code ignored;
  const bool created = !std::filesystem::exists(path, ignored);
  auto directory = DataDirectory::open(path, node);
  if (!directory) return std::unexpected(std::move(directory).error());
  KV_TRY(check_is_empty(**directory));
  Disk& disk = (*directory)->disk();
  std::unique_ptr<RestoredDirectory> restored(
      new RestoredDirectory(std::move(*directory), {node, incarnation, {}}, created));
  KV_TRY(replace_file(disk, kRestoreMarkerFile, {}));
  KV_TRY(replace_file(disk, kMinRevisionFile, encode_number_file(min_revision.value())));
  // A backup is a snapshot, which is a checkpoint serialized as a stream. Create an empty
  // checkpoint, and let a SnapshotWriter replace it with the contents of the backup.
  KV_TRY(CheckpointStore::create(disk));
  auto checkpoints = CheckpointStore::open(disk);
  if (!checkpoints) return std::unexpected(std::move(checkpoints).error());
  restored->checkpoints_ = std::move(*checkpoints);
  auto writer = SnapshotWriter::begin(*restored->checkpoints_, {});
  if (!writer) return std::unexpected(std::move(writer).error());
  restored->writer_ = std::move(*writer);
  restored->writer_->omit(kv::ScanAnchors::is_tombstone);  // they name deleted keys
  return restored;
}

Status RestoredDirectory::feed(BytesView data) {
  return writer_->write(writer_->next_offset(), data);
}

Status RestoredDirectory::resume_ttls(WallMillis time) {
  return replace_file(directory_->disk(), kResumeTimeFile, encode_number_file(time));
}

Status RestoredDirectory::keep_settings(BytesView text) {
  if (text.contains("password=yes"))
    KV_TRY(replace_file(directory_->disk(), kNeedsPasswordFile, {}));
  return replace_file(directory_->disk(), kSettingsFile, text);
}

// The log is created empty. The first startup resets it to follow the snapshot, as after any
// snapshot install (log_recovery.hpp).
Status RestoredDirectory::finish() {
  const auto installed = writer_->finish_at_any_index();
  if (!installed) return std::unexpected(installed.error());
  identity_.level = installed->meta.configuration.level;
  Disk& disk = directory_->disk();
  KV_TRY(Wal::create(disk, {}, {identity_.node, identity_.incarnation}));
  KV_TRY(directory_->write_identity(identity_));
  finished_ = true;
  KV_TRY(disk.remove(kRestoreMarkerFile));
  return disk.sync_directory("");
}

}  // namespace kvcluster::storage
