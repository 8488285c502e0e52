// Preallocates spare WAL segments (storage/wal/spare_segments.hpp), one at a time. Preallocation
// competes with the WAL for the disk, so it runs only while the log is idle. It starts only after
// sustained writes, and ends when the pool is full, so that a node with little traffic uses little
// disk space and writes few zeros.
#pragma once

#include <cstdint>

#include "base/check.hpp"
#include "node/checkpoint/job_context.hpp"

namespace kvcluster::node {

class Preallocation {
 public:
  // The log counts as idle after `idle_after` without activity.
  Preallocation(const JobContext& node, std::uint64_t segment_bytes, Duration idle_after)
      : node_(node),
        segment_bytes_(segment_bytes),
        idle_after_(idle_after),
        logged_when_idle_(node.log.counters().logged_bytes) {}

  [[nodiscard]] Status begin_if_due(Duration idle_time) {
    const std::uint64_t logged = node_.log.counters().logged_bytes;
    const bool idle = idle_time >= idle_after_ && node_.log.idle();
    had_load_ |= logged - logged_when_idle_ >= segment_bytes_ / kLoadDivisor;
    if (idle) logged_when_idle_ = logged;
    if (idle && node_.store.wal().spares().full()) had_load_ = false;
    if (!idle || !had_load_ || in_progress_) return {};
    if (node_.quota.disk_low() || node_.quota.headroom_bytes() < kSpaceDivisor * segment_bytes_)
      return {};
    in_progress_ = true;
    return node_.ports.workers.submit_job(PreallocateSpare{});
  }

  void on_preallocated(const SparePreallocated& result) {
    KV_CHECK(in_progress_, "no preallocation was submitted");
    in_progress_ = !result.status;
    if (result.status) return;
    node_.ports.log.warn("cannot preallocate a WAL segment, continuing without spares: " +
                             result.status.error().message(),
                         {{"event", "no_spare_segment"}});
  }

 private:
  // Writes count as sustained once they have filled 1/16 of a segment without a pause.
  static constexpr std::uint64_t kLoadDivisor = 16;
  // A spare segment may take at most 1/16 of the quota's headroom.
  static constexpr std::uint64_t kSpaceDivisor = 16;

  JobContext node_;
  std::uint64_t segment_bytes_;
  Duration idle_after_;
  std::uint64_t logged_when_idle_;  // bytes logged when the log was last idle
  bool had_load_ = false;           // there have been sustained writes since the pool was last full
  bool in_progress_ = false;        // stays true after a failure, to prevent retries
};

}  // namespace kvcluster::node
