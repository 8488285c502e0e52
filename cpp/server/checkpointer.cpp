#include "server/checkpointer.hpp"

#include <pthread.h>

#include <utility>
#include <variant>

#include "server/clock.hpp"
#include "server/logging/crash_reporter.hpp"

namespace kvcluster::server {

namespace {

constexpr std::size_t kMaxQueuedJobs = 1024;

}  // namespace

Checkpointer::Checkpointer(storage::Store& store, std::size_t chunk_bytes, ReportCallback report)
    : report_(std::move(report)),
      worker_(store, chunk_bytes,
              [this] {
                const std::scoped_lock lock(mutex_);
                return should_preallocate_ && !stopping_ && queue_.empty();
              }),
      thread_([this] { run(); }) {}

Checkpointer::~Checkpointer() {
  {
    const std::scoped_lock lock(mutex_);
    stopping_ = true;
    queue_.clear();
  }
  ready_.notify_one();
  thread_.join();
}

Status Checkpointer::push(node::CheckpointerJob job) {
  if (std::holds_alternative<node::PreallocateSpare>(job)) should_preallocate_ = true;
  {
    const std::scoped_lock lock(mutex_);
    if (queue_.size() >= kMaxQueuedJobs) {
      return fail(ErrorCode::kLimitExceeded, "the checkpointer queue is full");
    }
    queue_.push_back(std::move(job));
  }
  ready_.notify_one();
  return {};
}

void Checkpointer::run() {
  static_cast<void>(::pthread_setname_np(::pthread_self(), "checkpointer"));
  const CrashReporter crash_reporter;
  while (auto job = next_job()) {
    const Instant begin = monotonic_now();
    auto report = worker_.perform(std::move(*job));
    if (!report) continue;
    if (auto* const written = std::get_if<node::CheckpointWritten>(&*report)) {
      written->elapsed = monotonic_now() - begin;
    }
    const auto* const backup = std::get_if<node::BackupChunkRead>(&*report);
    const bool is_chunk = backup != nullptr
                              ? !backup->data.empty()
                              : std::holds_alternative<node::SnapshotChunkRead>(*report);
    report_(std::move(*report));
    if (is_chunk) worker_.encode_ahead();
  }
}

std::optional<node::CheckpointerJob> Checkpointer::next_job() {
  std::unique_lock lock(mutex_);
  ready_.wait(lock, [this] { return stopping_ || !queue_.empty(); });
  if (stopping_) return std::nullopt;
  node::CheckpointerJob job = std::move(queue_.front());
  queue_.pop_front();
  return job;
}

}  // namespace kvcluster::server
