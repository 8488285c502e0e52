// A background thread that runs node::CheckpointWorker jobs in order and reports the results to the
// event loop.
//
// The queue stays short: Raft reads one snapshot chunk per peer and stores one chunk at a time, and
// only one checkpoint is in progress.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <thread>

#include "base/result.hpp"
#include "base/time.hpp"
#include "node/checkpoint/checkpoint_worker.hpp"
#include "storage/store.hpp"

namespace kvcluster::server {

class Checkpointer {
 public:
  // Called on the checkpointer's thread.
  using ReportCallback = std::function<void(node::CheckpointerReport)>;

  // `store` must outlive the thread.
  Checkpointer(storage::Store& store, std::size_t chunk_bytes, ReportCallback report);
  // Finishes the current job, discards the queued ones and joins the thread.
  ~Checkpointer();
  Checkpointer(const Checkpointer&) = delete;
  Checkpointer& operator=(const Checkpointer&) = delete;

  // Errors: kLimitExceeded if the queue is full.
  [[nodiscard]] Status push(node::CheckpointerJob job);
  // Stops preallocating a spare WAL segment until the next such job. Called when the WAL has
  // writes.
  void cancel_preallocation() { should_preallocate_ = false; }

 private:
  void run();
  // Blocks until a job is available. Returns nullopt if the thread should exit.
  [[nodiscard]] std::optional<node::CheckpointerJob> next_job();

  ReportCallback report_;

  std::mutex mutex_;
  std::condition_variable ready_;
  std::deque<node::CheckpointerJob> queue_;  // guarded by mutex_
  bool stopping_ = false;                    // guarded by mutex_
  std::atomic<bool> should_preallocate_ = false;

  // Accessed only by thread_.
  node::CheckpointWorker worker_;

  std::thread thread_;  // declared last, because it uses the other members
};

}  // namespace kvcluster::server
