// Handles signals on a dedicated thread.
//
// The first SIGTERM or SIGINT starts a graceful shutdown, and a later SIGINT exits immediately. As
// in Redis, a later SIGTERM does nothing, because supervisors repeat it during the last dump.
// SIGHUP triggers a reload, for example after log rotation. Other signals that would terminate the
// process, such as SIGPIPE and SIGUSR1, are ignored.
#pragma once

#include <atomic>
#include <csignal>
#include <functional>
#include <thread>

namespace kvcluster::kvstore {

class Signals {
 public:
  // Blocks the signals in the calling thread. New threads inherit the mask, so construct this
  // object before starting any.
  Signals();
  ~Signals() { stop(); }
  Signals(const Signals&) = delete;
  Signals& operator=(const Signals&) = delete;

  // Starts the signal thread, which runs both callbacks. Call at most once.
  void watch(std::function<void()> on_stop, std::function<void()> on_reload);
  // Joins the signal thread. No callback runs afterwards, and the signals stay blocked. Idempotent.
  void stop();

 private:
  sigset_t signals_{};
  std::atomic<bool> stop_requested_ = false;
  std::thread thread_;
};

}  // namespace kvcluster::kvstore
