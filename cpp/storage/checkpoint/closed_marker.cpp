#include "storage/checkpoint/closed_marker.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <utility>

#include "base/codec.hpp"
#include "storage/checkpoint/page_check.hpp"
#include "storage/posix_disk.hpp"

namespace kvcluster::storage {
namespace {

constexpr const char* kClosedFile = "closed";
constexpr std::size_t kClosedFileBytes = 46;
// LMDB trusts the pages that it modifies. A damaged one could make every checkpoint hang or exhaust
// the memory, and the resulting kill runs no signal handler.
constexpr std::uint8_t kMaxUnfinishedWrites = 2;

// Each slot holds the descriptor of a marker's directory plus one, or zero.
constinit std::array<std::atomic<int>, 1024> marked_directories{};

void unlink_closed_file(int directory_fd) {
  if (::unlinkat(directory_fd, kClosedFile, 0) == 0) ::fsync(directory_fd);
}

}  // namespace

ClosedMarker::ClosedMarker(Disk& disk, std::string directory)
    : disk_(disk),
      directory_(std::move(directory)),
      directory_fd_(::open((disk.path() + "/" + directory_).c_str(), O_RDONLY | O_CLOEXEC)) {}

ClosedMarker::~ClosedMarker() {
  if (slot_ != nullptr && state_ != TreeState::kClosed) remove();
  if (slot_ != nullptr) *slot_ = 0;
  if (directory_fd_ >= 0) ::close(directory_fd_);
}

bool ClosedMarker::adopt() {
  const auto stored = read_file(disk_, directory_ + "/" + kClosedFile, kClosedFileBytes);
  if (claim_slot() && stored) {
    Decoder in(*stored);
    const TreeState state{in.u8()};
    unfinished_writes_ = in.u8();
    const auto expected = describe(state);  // the full check reports any error
    if (expected && *expected == *stored && unfinished_writes_ <= kMaxUnfinishedWrites) return true;
  }
  unfinished_writes_ = 0;
  unlink_closed_file(directory_fd_);
  return false;
}

Status ClosedMarker::write(TreeState state) {
  if (removed_) return {};
  if (!claim_slot()) return fail(ErrorCode::kIo, directory_ + ": too many open files");
  if (state_ == TreeState::kWriting) unfinished_writes_ = 0;
  if (state == TreeState::kWriting) ++unfinished_writes_;
  const auto marker = describe(state);
  KV_TRY(marker);
  if (!file_) {
    auto file = open_or_create(disk_, directory_ + "/" + kClosedFile);
    if (!file) return std::unexpected(file.error());
    file_ = std::move(*file);
  }
  KV_TRY(file_->write_at(0, *marker));
  // The marker of a write remains valid after that write, so its successor need not be durable.
  return std::exchange(state_, state) == TreeState::kWriting ? Status() : file_->sync_data();
}

void ClosedMarker::remove() {
  removed_ = true;
  unlink_closed_file(directory_fd_);
}

void ClosedMarker::remove_all() {
  for (const std::atomic<int>& slot : marked_directories) {
    if (const int used = slot; used != 0) unlink_closed_file(used - 1);
  }
}

bool ClosedMarker::claim_slot() {
  for (std::atomic<int>& slot : marked_directories) {
    if (slot_ != nullptr || directory_fd_ < 0) break;
    if (int unused = 0; slot.compare_exchange_strong(unused, directory_fd_ + 1)) slot_ = &slot;
  }
  return slot_ != nullptr;
}

// The attributes reveal that a program has copied or changed the file. They exclude the device
// number, which a reboot can change. The checksum covers the pages that the scrub does not verify.
Result<Bytes> ClosedMarker::describe(TreeState state) const {
  const std::string name = directory_ + "/" + kDataFile;
  const int fd = ::openat(directory_fd_, kDataFile, O_RDONLY | O_CLOEXEC);
  struct statx info{};
  // LMDB's fdatasync() does not make the modification time durable.
  const bool is_known = fd >= 0 && (state == TreeState::kWriting || ::fsync(fd) == 0) &&
                        ::statx(fd, "", AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_BTIME, &info) == 0;
  const int saved_errno = errno;
  if (fd >= 0) ::close(fd);
  if (!is_known) return std::unexpected(system_error("cannot sync or stat " + name, saved_errno));
  Bytes marker;
  Encoder encoder(marker);
  encoder.u8(std::to_underlying(state));
  encoder.u8(unfinished_writes_);
  encoder.u64(info.stx_ino);
  encoder.u64(static_cast<std::uint64_t>(info.stx_btime.tv_sec));  // inode numbers are reused
  encoder.u32(info.stx_btime.tv_nsec);
  if (state != TreeState::kWriting) {
    encoder.u64(info.stx_size);
    encoder.u64(static_cast<std::uint64_t>(info.stx_mtime.tv_sec));
    encoder.u32(info.stx_mtime.tv_nsec);
  }
  if (state == TreeState::kClosed) {
    const auto check = check_pages(disk_, name, CheckScope::kRoots);
    KV_TRY(check);
    encoder.u32(check->roots_checksum);
  }
  marker.resize(kClosedFileBytes);
  return marker;
}

}  // namespace kvcluster::storage
