// LMDB's map of its file: which pages are in memory, and reading the others ahead of their use.
//
// Thread-safety: all methods may be called concurrently.
#pragma once

#include <bit>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <span>
#include <thread>

#include "base/bytes.hpp"

namespace kvcluster::storage {

class MappedFile {
 public:
  // The descriptor and the map must outlive this object. An empty `map` disables all hints.
  MappedFile(int descriptor, BytesView map, std::size_t page_bytes)
      : descriptor_(descriptor), map_(map), page_bytes_(page_bytes) {}
  ~MappedFile();
  MappedFile(const MappedFile&) = delete;
  MappedFile& operator=(const MappedFile&) = delete;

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
  // Leaves read_ahead() to a thread, and so never waits. Drops the ranges if the queue is full.
  void request(std::span<const BytesView> ranges);
  // Returns when the last page of `range` has been read.
  void wait_for(BytesView range) const;

 private:
  void run();

  int descriptor_;
  BytesView map_;
  std::size_t page_bytes_;

  std::mutex mutex_;  // guards the members below
  std::condition_variable changed_;
  // Ranges by their end, which identifies a repeated request even after a part has been read.
  std::map<const char*, BytesView> queue_;
  bool stopping_ = false;
  std::thread thread_;  // started by the first request
};

}  // namespace kvcluster::storage
