#include "node/checkpoint/exports.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "node/checkpoint/job_context.hpp"

namespace kvcluster::node {

Exports::~Exports() {
  for (const Job& job : jobs_) {
    if (const auto progress = job.progress.lock())
      progress->result = fail(ErrorCode::kClosed, "this node has stopped serving");
  }
}

std::shared_ptr<Export> Exports::begin(ExportTarget target) {
  auto progress = std::make_shared<Export>();
  if (std::ranges::count(jobs_, target, &Job::target) < kMaxClients) {
    jobs_.push_back({target, node_.state.applied(), progress});
  } else {
    progress->result =
        fail(ErrorCode::kLimitExceeded,
             fmt::format("too many RDB transfers in progress on this node (limit {}). Retry later",
                         kMaxClients),
             LimitKind::kBackups);
  }
  return progress;
}

void Exports::process(Index checkpoint) {
  for (auto job = jobs_.begin(); job != jobs_.end();)
    job = advance(*job, checkpoint) ? jobs_.erase(job) : job + 1;
}

bool Exports::advance(Job& job, Index checkpoint) {
  const auto progress = job.progress.lock();
  if (!progress) {
    if (job.worker) job.worker->cancel({ErrorCode::kClosed, "the client has disconnected"});
    return !job.worker || job.worker->result().has_value();
  }
  if (!job.worker) {
    if (checkpoint < job.min_index) return false;
    auto worker =
        node_.ports.workers.start_export({.target = job.target,
                                          .checkpoint = node_.store.table().base().environment(),
                                          .wall_ms = node_.ports.machine.wall(),
                                          .min_free_bytes = node_.quota.required_bytes(),
                                          .is_paced = is_paced_});
    if (!worker) {
      progress->result = std::unexpected(std::move(worker).error());
      return true;
    }
    job.worker = std::move(*worker);
  }
  if (progress->chunk.empty()) progress->chunk = job.worker->take_chunk();
  const auto& result = progress->result = job.worker->result();
  if (result && !*result && result->error().code == ErrorCode::kCorruption)
    throw kv::CorruptRecord(result->error().context);
  if (result && *result && !(*result)->warning.empty())
    node_.ports.log.warn((*result)->warning, {{"event", "rdb_not_portable"}});
  return result.has_value();
}

void Exports::abort_for_space() {
  for (const Job& job : jobs_) {
    if (job.worker)
      job.worker->cancel({ErrorCode::kDiskFull, "this node is running out of disk space"});
  }
}

bool Exports::needs_checkpoint() const {
  return std::ranges::any_of(jobs_, [](const Job& job) { return job.worker == nullptr; });
}

bool Exports::any_active() const {
  return std::ranges::any_of(jobs_, [](const Job& job) { return job.worker != nullptr; });
}

}  // namespace kvcluster::node
