// A pool of files for future WAL segments. They are recycled segments or files that were
// preallocated while the log was idle. A recycled segment may be shorter than the full size,
// because the log moves on when a batch does not fit.
//
// Growing a segment makes the next sync wait for the file system's journal. All nodes have the same
// log, so without spares they would all stall at the same entry.
//
// Deleting a segment takes tens of milliseconds, so the log hands all retired segments to the pool.
// It needs as many again before the next checkpoint. The files that are not reused become
// *obsolete*, and another thread deletes them.
//
// Thread-safety: all methods may run concurrently with the thread that uses the Wal.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

class SpareSegments {
 public:
  struct Spare {
    std::string name;       // file name until it is renamed to a segment
    bool recycled = false;  // true if it contains stale records
    std::uint64_t bytes = 0;
  };

  // An idle log keeps up to `max_spares` files of `segment_bytes` each. `disk` must outlive this
  // object.
  SpareSegments(Disk& disk, std::uint64_t segment_bytes, std::size_t max_spares)
      : disk_(disk), segment_bytes_(segment_bytes), max_spares_(max_spares) {}

  // Adds a file left by a previous process to the pool, or deletes it if it is unusable or not
  // needed.
  [[nodiscard]] Status adopt(const std::string& name);
  // Adds a retired segment, even if the pool is full. It is obsolete unless it has between half and
  // all of the full size.
  void add_retired(std::string name, std::uint64_t bytes);
  // Creates and syncs one zero-filled spare unless the pool is full. Polls `should_continue` every
  // few milliseconds and returns success early if it is false. The next call resumes the work.
  // Calls must not overlap.
  // Errors: any error from Disk. The partial file is deleted, and the log remains usable.
  [[nodiscard]] Status preallocate(const std::function<bool()>& should_continue = {});

  // Removes a spare of at least `min_bytes` from the pool and returns it, if there is one.
  [[nodiscard]] std::optional<Spare> take(std::uint64_t min_bytes = 0);
  [[nodiscard]] bool has(std::uint64_t min_bytes) const;
  // Makes the spares beyond `max_spares` obsolete.
  void shrink();
  [[nodiscard]] bool has_obsolete() const;
  // Stops once it has freed `max_bytes`.
  [[nodiscard]] Status remove_obsolete(std::uint64_t max_bytes = UINT64_MAX);
  // Deletes all spare and obsolete segments to free disk space.
  [[nodiscard]] Status remove_all();
  [[nodiscard]] std::size_t count() const;
  // The size of all spare and obsolete segments.
  [[nodiscard]] std::uint64_t file_bytes() const;
  [[nodiscard]] bool full() const { return count() >= max_spares_; }

 private:
  [[nodiscard]] bool is_reusable(std::uint64_t bytes) const {
    return segment_bytes_ / 2 <= bytes && bytes <= segment_bytes_;
  }
  void add(Spare spare);
  [[nodiscard]] std::optional<Spare> take_obsolete();
  [[nodiscard]] Result<std::string> unused_name() const;
  [[nodiscard]] Status fill(const std::function<bool()>& should_continue);

  Disk& disk_;
  std::uint64_t segment_bytes_;
  std::size_t max_spares_;
  std::uint64_t filled_ = 0;  // bytes written to the partial file; used only by preallocate()
  mutable std::mutex mutex_;
  std::vector<Spare> spares_;    // guarded by mutex_
  std::vector<Spare> obsolete_;  // guarded by mutex_
};

}  // namespace kvcluster::storage
