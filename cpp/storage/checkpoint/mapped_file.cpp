#include "storage/checkpoint/mapped_file.hpp"

#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <system_error>
#include <utility>

#include "storage/posix_disk.hpp"

namespace kvcluster::storage {
namespace {

// Linux truncates each request to the device's read-ahead size, by default 128 KiB.
constexpr std::size_t kAdviceBytes = 128U << 10U;
constexpr std::size_t kMaxQueuedRanges = 4096;  // several times the queue of a device

}  // namespace

MappedFile::~MappedFile() {
  {
    const std::scoped_lock lock(mutex_);
    stopping_ = true;
  }
  has_requested_.notify_one();
  has_started_.notify_one();
  if (starter_.joinable()) starter_.join();
  if (finisher_.joinable()) finisher_.join();
}

std::uint64_t MappedFile::file_bytes() const {
  struct stat info{};
  return ::fstat(descriptor_, &info) == 0 ? static_cast<std::uint64_t>(info.st_size) : 0;
}

bool MappedFile::is_resident(BytesView range) const {
  const auto unit = static_cast<std::size_t>(::getpagesize());
  const std::size_t end = offset_of(range) + range.size();
  std::array<unsigned char, 256> flags{};
  for (std::size_t pos = offset_of(range) / unit * unit; pos < end; pos += flags.size() * unit) {
    const auto pages = std::span(flags).first(std::min(flags.size(), (end - pos - 1) / unit + 1));
    char* const begin = const_cast<char*>(map_.data()) + pos;
    if (::mincore(begin, pages.size() * unit, pages.data()) != 0) return true;
    if (std::ranges::any_of(pages, [](unsigned int page) { return (page & 1U) == 0; }))
      return false;
  }
  return true;
}

// Unlike madvise(), posix_fadvise() does not take the lock of the address space.
void MappedFile::read_ahead(BytesView range) const {
  if (offset_of(range) >= map_.size()) return;
  for (std::size_t pos = 0; pos < range.size(); pos += kAdviceBytes) {
    const BytesView part = range.substr(pos, kAdviceBytes);
    ::posix_fadvise(descriptor_, static_cast<off_t>(offset_of(part)),
                    static_cast<off_t>(part.size()), POSIX_FADV_WILLNEED);
  }
}

void MappedFile::load(BytesView range) const {
  const auto unit = static_cast<std::size_t>(::getpagesize());
  const volatile char* const map = map_.data();
  const std::size_t end = offset_of(range) + range.size();
  for (std::size_t pos = offset_of(range) / unit * unit; pos < end && !stopping_; pos += unit) {
    [[maybe_unused]] const char byte = map[pos];
  }
}

void MappedFile::request(std::span<const BytesView> ranges) {
  std::unique_lock lock(mutex_);
  for (const BytesView range : ranges) {
    if (requested_.size() < kMaxQueuedRanges) requested_.try_emplace(range.end(), range);
  }
  try {
    if (!finisher_.joinable()) finisher_ = std::thread(&MappedFile::finish_reads, this);
    if (!starter_.joinable()) starter_ = std::thread(&MappedFile::start_reads, this);
  } catch (const std::system_error&) {  // the process has reached its limit of threads
    for (const auto& [end, range] : std::exchange(requested_, {})) read_ahead(range);
  }
  lock.unlock();
  has_requested_.notify_one();
}

void MappedFile::start_reads() {
  static_cast<void>(::pthread_setname_np(::pthread_self(), "page-requests"));
  std::unique_lock lock(mutex_);
  for (;;) {
    has_requested_.wait(lock, [this] { return stopping_ || !requested_.empty(); });
    if (stopping_) return;
    Queue batch = std::exchange(requested_, {});
    // The rest of a large value goes into the next batch, so that it does not delay other keys.
    for (auto& [end, range] : batch) {
      if (range.size() > kAdviceBytes) requested_.emplace(end, range.substr(kAdviceBytes));
      range = range.substr(0, kAdviceBytes);
    }
    lock.unlock();
    for (const auto& [end, range] : batch) read_ahead(range);
    lock.lock();
    for (const auto& [end, range] : batch) {
      if (started_.size() < kMaxQueuedRanges) started_.try_emplace(range.end(), range);
    }
    has_started_.notify_one();
  }
}

void MappedFile::finish_reads() {
  static_cast<void>(::pthread_setname_np(::pthread_self(), "page-loads"));
  std::unique_lock lock(mutex_);
  for (;;) {
    has_started_.wait(lock, [this] { return stopping_ || !started_.empty(); });
    if (stopping_) return;
    const Queue batch = std::exchange(started_, {});
    lock.unlock();
    for (const auto& [end, range] : batch) load(range);
    lock.lock();
  }
}

Status check_residency_reports() {
  void* const untouched = ::mmap(nullptr, 1, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (untouched == MAP_FAILED) return std::unexpected(system_error("mmap failed", errno));
  unsigned char flags = 1;
  const int error = ::mincore(untouched, 1, &flags) == 0 ? 0 : errno;
  ::munmap(untouched, 1);
  if (error != 0) return std::unexpected(system_error("mincore failed", error));
  if ((flags & 1U) != 0) return fail(ErrorCode::kIo, "mincore reports every page as resident");
  return {};
}

}  // namespace kvcluster::storage
