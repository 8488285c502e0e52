// The WAL writer thread. It performs group commit: it writes all queued batches with one write and
// one sync, and then reports the durable index.
//
// The thread has exclusive access to the Wal while it has work. The event loop may use the Wal only
// after all queued batches have been reported durable.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>

#include "base/result.hpp"
#include "node/log_writer.hpp"
#include "storage/wal/persist_order.hpp"
#include "storage/wal/wal.hpp"

namespace kvcluster::server {

class WalThread {
 public:
  // Called on the WAL thread after every sync, and when the log has failed.
  using ReportCallback = std::function<void(node::LogWritten)>;

  // `wal` must outlive the thread.
  WalThread(storage::Wal& wal, ReportCallback report);
  // Writes the queued jobs, unless the WAL has failed, and joins the thread.
  ~WalThread();
  WalThread(const WalThread&) = delete;
  WalThread& operator=(const WalThread&) = delete;

  // Queues a job. Raft flow control (Config::max_uncommitted_bytes and max_inflight_bytes) keeps
  // the queue far below its limit, so a full queue indicates a bug.
  // Errors: kLimitExceeded if the queue is full.
  [[nodiscard]] Status push(storage::WriterJob job);

 private:
  void run();
  // Returns false if the thread should exit.
  bool wait_for_work();

  storage::Wal& wal_;
  ReportCallback report_;

  std::mutex mutex_;
  std::condition_variable ready_;
  std::deque<storage::WriterJob> queue_;  // guarded by mutex_
  std::size_t queued_bytes_ = 0;          // guarded by mutex_; excludes work_
  bool stopping_ = false;                 // guarded by mutex_

  std::deque<storage::WriterJob> work_;  // accessed only by thread_
  std::thread thread_;                   // declared last, because it uses the other members
};

}  // namespace kvcluster::server
