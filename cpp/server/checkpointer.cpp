#include "server/checkpointer.hpp"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include "server/clock.hpp"

namespace kvcluster::server {

namespace {

constexpr std::size_t kMaxQueuedJobs = 1024;
constexpr Duration kShortestRest = std::chrono::microseconds(250);
constexpr Duration kLongestRest = std::chrono::milliseconds(50);

// A peer or a client waits for it, or a disk that is nearly full. When the node needs a checkpoint,
// it calls hurry().
bool is_awaited(const node::CheckpointerJob& job) {
  return std::holds_alternative<raft::SnapshotRead>(job) ||
         std::holds_alternative<raft::SnapshotStore>(job) ||
         std::holds_alternative<node::BackupRead>(job) ||
         std::holds_alternative<node::HoldRoom>(job);
}

}  // namespace

Checkpointer::Checkpointer(storage::Store& store, std::size_t chunk_bytes, Report report)
    : report_(std::move(report)),
      worker_(store, chunk_bytes,
              {.rest = [this] { rest(); },
               .go_on =
                   [this] {
                     const std::scoped_lock lock(mutex_);
                     return spare_wanted_ && !stopping_ && queue_.empty();
                   }}),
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
  if (std::holds_alternative<node::MakeSpare>(job)) spare_wanted_ = true;
  {
    const std::scoped_lock lock(mutex_);
    if (queue_.size() >= kMaxQueuedJobs) {
      return fail(ErrorCode::kLimitExceeded, "the checkpointer's queue is over its bound");
    }
    queue_.push_back(std::move(job));
  }
  ready_.notify_one();
  return {};
}

void Checkpointer::run() {
  static_cast<void>(::pthread_setname_np(::pthread_self(), "checkpointer"));
  while (auto job = next_job()) {
    hurried_ = false;
    const Instant begin = rested_ = monotonic_now();
    auto report = worker_.perform(std::move(*job));
    if (!report) continue;
    if (auto* const written = std::get_if<node::CheckpointWritten>(&*report)) {
      written->took = monotonic_now() - begin;
    }
    report_(std::move(*report));
  }
}

std::optional<node::CheckpointerJob> Checkpointer::next_job() {
  for (;;) {
    const Instant next_review = spare_memory_.review(monotonic_now());
    std::unique_lock lock(mutex_);
    const auto is_called = [this] { return stopping_ || !queue_.empty(); };
    if (!ready_.wait_for(lock, next_review - monotonic_now(), is_called)) continue;
    if (stopping_) return std::nullopt;
    node::CheckpointerJob job = std::move(queue_.front());
    queue_.pop_front();
    return job;
  }
}

// For as long as this thread has worked, unless somebody waits for what is queued behind.
void Checkpointer::rest() {
  const Duration busy = std::min(monotonic_now() - rested_, kLongestRest);
  if (busy < kShortestRest) return;
  spare_memory_.review(monotonic_now());
  if (!hurried_) {
    std::unique_lock lock(mutex_);
    ready_.wait_for(lock, busy,
                    [this] { return stopping_ || std::ranges::any_of(queue_, is_awaited); });
  }
  rested_ = monotonic_now();
}

}  // namespace kvcluster::server
