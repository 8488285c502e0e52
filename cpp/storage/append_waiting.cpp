#include "storage/append_waiting.hpp"

#include <utility>

namespace kvcluster::storage {

Result<Appended> append_waiting(Wal& wal, std::deque<WriterJob>& waiting) {
  Appended done;
  while (!waiting.empty()) {
    auto* const batch = std::get_if<raft::PersistBatch>(&waiting.front());
    Status status =
        batch != nullptr ? wal.append(*batch) : wal.compact(std::get<Index>(waiting.front()));
    if (!status && status.error().code == ErrorCode::kDiskFull) {
      const std::size_t segments = wal.segment_count();
      status = wal.compact(compactable_ahead(waiting, wal.last().index));
      if (status && wal.segment_count() < segments) continue;  // there may be room now
      done.disk_full = status.has_value();
      if (done.disk_full) break;
    }
    if (!status) return std::unexpected(std::move(status).error());
    if (batch != nullptr) {
      done.batches.push_back(std::move(*batch));
    } else {
      ++done.compactions;
    }
    waiting.pop_front();
  }
  done.disk_full |= wal.disk_full();
  return done;
}

}  // namespace kvcluster::storage
