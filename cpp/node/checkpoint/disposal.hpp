// Frees the memtables, checkpoint files and WAL segments that a checkpoint, compaction or snapshot
// has replaced. That is too slow for the event loop, so the worker does it. A file that a backup or
// an outgoing snapshot still reads is held here until its readers have finished or were aborted.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "node/ports.hpp"

namespace kvcluster::node {

class Disposal {
 public:
  explicit Disposal(Workers& workers) : workers_(workers) {}

  [[nodiscard]] Status dispose(Result<storage::OldLayers> layers) {
    if (!layers) return std::unexpected(std::move(layers).error());
    if (is_read(*layers)) {
      held_.push_back(
          {.base = std::move(layers->base), .file_bytes = std::exchange(layers->file_bytes, 0)});
    }
    return submit(std::move(*layers));
  }
  // Frees the held files that have no readers, or all held files if `readers_aborted`.
  [[nodiscard]] Status release_held(bool readers_aborted) {
    for (storage::OldLayers& file : std::exchange(held_, {})) {
      if (is_read(file) && !readers_aborted) {
        held_.push_back(std::move(file));
      } else {
        KV_TRY(submit(std::move(file)));
      }
    }
    return {};
  }
  void on_disposed(const Disposed& disposed) {
    KV_CHECK(disposed.file_bytes <= deleting_bytes_, "more was freed than was submitted");
    deleting_bytes_ -= disposed.file_bytes;
  }

  [[nodiscard]] Status remove_segments(storage::SpareSegments& spares, bool is_idle) {
    if (is_idle) spares.shrink();
    if (removes_segments_ || !spares.has_obsolete()) return {};
    removes_segments_ = true;
    return workers_.submit_job(RemoveSegments{});
  }
  [[nodiscard]] Status on_segments_removed(const SegmentsRemoved& removed) {
    removes_segments_ = false;
    return removed.status;
  }

  [[nodiscard]] bool removes_segments() const { return removes_segments_; }
  [[nodiscard]] bool is_deleting() const { return deleting_bytes_ > 0; }
  [[nodiscard]] bool holds_files() const { return !held_.empty(); }
  [[nodiscard]] bool has_readers() const { return std::ranges::any_of(held_, is_read); }
  [[nodiscard]] std::uint64_t held_bytes() const {
    std::uint64_t bytes = 0;
    for (const storage::OldLayers& file : held_) bytes += file.file_bytes;
    return bytes;
  }

 private:
  static bool is_read(const storage::OldLayers& file) { return file.base.use_count() > 1; }
  [[nodiscard]] Status submit(storage::OldLayers layers) {
    deleting_bytes_ += layers.file_bytes;
    return workers_.submit_job(Dispose{std::move(layers)});
  }

  Workers& workers_;
  std::vector<storage::OldLayers> held_;
  std::uint64_t deleting_bytes_ = 0;  // size of the files in the worker's queue
  bool removes_segments_ = false;
};

}  // namespace kvcluster::node
