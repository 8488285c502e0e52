// LMDB's map of its file: which pages are in memory, and reading the others ahead of their use.
//
// Thread-safety: all methods may be called concurrently.
#pragma once

#include <atomic>
#include <bit>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <span>
#include <thread>

#include "base/bytes.hpp"
#include "base/result.hpp"

namespace kvcluster::storage {

class MappedFile {
 public:
  // The descriptor and the map must outlive this object. An empty `map` disables all hints.
  MappedFile(int descriptor, BytesView map, std::size_t page_bytes)
      : descriptor_(descriptor), map_(map), page_bytes_(page_bytes) {}
  ~MappedFile();
  MappedFile(const MappedFile&) = delete;
  MappedFile& operator=(const MappedFile&) = delete;

  [[nodiscard]] int descriptor() const { return descriptor_; }
  // LMDB's page size, which may differ from the kernel's.
  [[nodiscard]] std::size_t page_bytes() const { return page_bytes_; }
  [[nodiscard]] std::uint64_t file_bytes() const;
  // The part of the map that the file covers now.
  [[nodiscard]] BytesView contents() const { return map_.substr(0, file_bytes()); }
  [[nodiscard]] std::size_t offset_of(BytesView range) const {
    return std::bit_cast<std::uintptr_t>(range.data()) - std::bit_cast<std::uintptr_t>(map_.data());
  }

  [[nodiscard]] bool is_resident(BytesView range) const;
  // Starts reading `range`, if it is in the map. The call does not wait for the data, but it may
  // wait for free memory and for a slot in the device's queue.
  void read_ahead(BytesView range) const;
  // Returns when `range` is in memory. Some file systems, such as ZFS, read ahead only into a cache
  // of their own, so that nothing but an access to the map brings a page in.
  void load(BytesView range) const;
  // Leaves read_ahead() and load() to two threads, and so never waits. The first thread starts the
  // reads of new requests while the second waits for the disk. Drops the ranges if a queue is full.
  void request(std::span<const BytesView> ranges);

 private:
  // Ranges by their end, which identifies a repeated request even after a part has been read.
  using Queue = std::map<const char*, BytesView>;

  void start_reads();
  void finish_reads();

  int descriptor_;
  BytesView map_;
  std::size_t page_bytes_;

  std::atomic<bool> stopping_ = false;  // set while `mutex_` is held
  std::mutex mutex_;                    // guards the members below
  Queue requested_;
  Queue started_;
  std::condition_variable has_requested_;
  std::condition_variable has_started_;
  // The first request starts these threads.
  std::thread starter_;
  std::thread finisher_;
};

// Checks that the kernel reports which pages are cached. Otherwise MappedFile reports all pages as
// resident. Errors: kIo.
[[nodiscard]] Status check_residency_reports();

}  // namespace kvcluster::storage
