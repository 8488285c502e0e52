#include "storage/checkpoint/mapped_file.hpp"

#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <system_error>
#include <tuple>
#include <utility>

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
  changed_.notify_one();
  if (thread_.joinable()) thread_.join();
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

void MappedFile::request(std::span<const BytesView> ranges) {
  std::unique_lock lock(mutex_);
  for (const BytesView range : ranges) {
    if (queue_.size() < kMaxQueuedRanges) queue_.try_emplace(range.data() + range.size(), range);
  }
  try {
    if (!thread_.joinable()) thread_ = std::thread(&MappedFile::run, this);
  } catch (const std::system_error&) {  // the process has reached its limit of threads
    for (const auto& [end, range] : std::exchange(queue_, {})) read_ahead(range);
  }
  lock.unlock();
  changed_.notify_one();
}

void MappedFile::wait_for(BytesView range) const {
  char last = 0;
  std::ignore =
      ::pread(descriptor_, &last, 1, static_cast<off_t>(offset_of(range) + range.size() - 1));
}

void MappedFile::run() {
  static_cast<void>(::pthread_setname_np(::pthread_self(), "page-requests"));
  std::unique_lock lock(mutex_);
  for (;;) {
    changed_.wait(lock, [this] { return stopping_ || !queue_.empty(); });
    if (stopping_) return;
    const auto batch = std::exchange(queue_, {});
    // The rest of a large value goes into the next batch, so that it does not delay other keys.
    for (const auto& [end, range] : batch) {
      if (range.size() > kAdviceBytes) queue_.emplace(end, range.substr(kAdviceBytes));
    }
    lock.unlock();
    for (const auto& [end, range] : batch) read_ahead(range.substr(0, kAdviceBytes));
    lock.lock();
  }
}

}  // namespace kvcluster::storage
