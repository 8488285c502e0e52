#include "server/wal_thread.hpp"

#include <pthread.h>

#include <utility>
#include <variant>
#include <vector>

#include "kv/codec/request.hpp"
#include "server/clock.hpp"
#include "server/logging/crash_reporter.hpp"

namespace kvcluster::server {

namespace {

constexpr std::size_t kMaxWalJobs = 1'000'000;
// Raft's flow control can exceed each of its byte limits by one request of the maximum size.
constexpr std::size_t kMaxQueuedBytes = 4 * kv::kMaxRequestLimit;

std::size_t payload_bytes(const storage::WriterJob& job) {
  const auto* const batch = std::get_if<raft::PersistBatch>(&job);
  std::size_t bytes = 0;
  if (batch == nullptr) return bytes;
  for (const raft::Entry& entry : batch->entries) bytes += entry.payload.size();
  return bytes;
}

}  // namespace

WalThread::WalThread(storage::Wal& wal, ReportCallback report)
    : wal_(wal), report_(std::move(report)), thread_([this] { run(); }) {}

WalThread::~WalThread() {
  {
    const std::scoped_lock lock(mutex_);
    stopping_ = true;
  }
  ready_.notify_one();
  thread_.join();
}

Status WalThread::push(storage::WriterJob job) {
  const std::size_t bytes = payload_bytes(job);
  {
    const std::scoped_lock lock(mutex_);
    if (queue_.size() >= kMaxWalJobs || queued_bytes_ + bytes > kMaxQueuedBytes) {
      return fail(ErrorCode::kLimitExceeded, "the WAL writer queue is full");
    }
    queue_.push_back(std::move(job));
    queued_bytes_ += bytes;
  }
  ready_.notify_one();
  return {};
}

bool WalThread::wait_for_work() {
  std::unique_lock lock(mutex_);
  ready_.wait(lock, [this] { return stopping_ || !queue_.empty(); });
  work_.swap(queue_);
  queued_bytes_ = 0;
  return !work_.empty();
}

void WalThread::run() {
  static_cast<void>(::pthread_setname_np(::pthread_self(), "wal-writer"));
  const CrashReporter crash_reporter;
  while (wait_for_work()) {
    std::vector<raft::PersistBatch> synced;  // freed here to keep that cost off the event loop
    node::LogWritten report = node::write_jobs(wal_, work_, monotonic_now, synced);
    const bool failed = report.error.has_value();
    report_(std::move(report));
    if (failed) return;  // a WAL failure is fatal, so cancel the queue
  }
}

}  // namespace kvcluster::server
