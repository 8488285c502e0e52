#include "kvstore/signals.hpp"

#include <pthread.h>

#include <array>
#include <cstdlib>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::kvstore {
namespace {

constexpr int kWakeUp = SIGUSR1;
constexpr std::array kIgnored = {SIGPIPE, SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF, SIGIO, SIGPWR};
// Shells report termination by a signal as 128 plus the signal number.
constexpr int kSignalExitBase = 128;

}  // namespace

Signals::Signals() {
  for (const int signal : kIgnored) std::signal(signal, SIG_IGN);
  sigemptyset(&signals_);
  for (const int signal : {SIGTERM, SIGINT, SIGHUP, kWakeUp}) sigaddset(&signals_, signal);
  KV_CHECK(pthread_sigmask(SIG_BLOCK, &signals_, nullptr) == 0, "pthread_sigmask failed");
}

void Signals::stop() {
  if (!thread_.joinable()) return;
  stop_requested_ = true;
  pthread_kill(thread_.native_handle(), kWakeUp);
  thread_.join();
}

void Signals::watch(std::function<void()> on_stop, std::function<void()> on_reload) {
  KV_CHECK(!thread_.joinable(), "watch() was called twice");
  thread_ = std::thread([this, on_stop = std::move(on_stop), on_reload = std::move(on_reload)] {
    bool stopping = false;
    while (!stop_requested_) {
      int signal = 0;
      if (sigwait(&signals_, &signal) != 0 || signal == kWakeUp) continue;
      if (signal == SIGHUP) {
        on_reload();
        continue;
      }
      if (!std::exchange(stopping, true)) {
        on_stop();
      } else if (signal == SIGINT) {
        std::_Exit(kSignalExitBase + signal);
      }
    }
  });
}

}  // namespace kvcluster::kvstore
