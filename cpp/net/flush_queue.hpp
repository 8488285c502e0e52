// Batches socket writes per event loop iteration. All output of an iteration is flushed together,
// with one system call per connection.
//
//   for (;;) {
//     io.run_one();
//     io.poll();  // ready handlers fill the output buffers
//     ... run the replica ...
//     flush_queue.flush();
//   }
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <cstddef>
#include <functional>
#include <vector>

#include "wire/traffic.hpp"

namespace kvcluster::net {

class FlushQueue;

// An object whose output is flushed at the end of the event loop iteration.
class Flushable {
 public:
  Flushable(const Flushable&) = delete;
  Flushable& operator=(const Flushable&) = delete;
  virtual ~Flushable();

 protected:
  explicit Flushable(FlushQueue& flush_queue) : flush_queue_(&flush_queue) {}
  // Schedules flush() for the end of this iteration. Cheap and idempotent.
  void schedule_flush();
  // Like schedule_flush(), but this object is flushed before those that did not call this method.
  void schedule_early_flush();
  [[nodiscard]] FlushQueue& flush_queue() const { return *flush_queue_; }

 private:
  friend class FlushQueue;
  virtual void flush() = 0;

  FlushQueue* flush_queue_;
  bool scheduled_ = false;
  bool is_early_ = false;
};

// Must outlive every open connection that uses it.
class FlushQueue {
 public:
  static constexpr std::size_t kFlushesPerReport = 64;

  FlushQueue() = default;
  ~FlushQueue();
  FlushQueue(const FlushQueue&) = delete;
  FlushQueue& operator=(const FlushQueue&) = delete;

  // Flushes the scheduled objects in the order in which they were scheduled, the early ones first.
  void flush();
  [[nodiscard]] bool empty() const { return scheduled_.empty(); }

  // Called after every kFlushesPerReport objects of one flush(), because writing to thousands of
  // sockets can outlast an election timeout. May schedule further flushes.
  std::function<void()> on_progress;

  // Totals of all connections on this event loop.
  wire::Traffic client_traffic;
  wire::Traffic peer_traffic;

 private:
  friend class Flushable;
  void flush_scheduled(bool only_early);

  std::vector<Flushable*> scheduled_;  // an entry is null if its object was destroyed
  bool has_early_ = false;
};

}  // namespace kvcluster::net
