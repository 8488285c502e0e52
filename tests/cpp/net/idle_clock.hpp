// Makes the timeouts of real threads and sockets independent of the machine's speed.
//
// While an IdleClock exists, one of the system's clocks advances by kStep and then waits until
// every thread of the process has been idle. A thread that computes, or that waits for a processor
// or the disk, therefore causes no timeout. A reply that never comes still does.
//
// The kernel does not see this clock. Do not replace CLOCK_MONOTONIC if a thread loops on a
// condition variable with a timeout, because its deadline would always be in the past.
#pragma once

#include <chrono>
#include <ctime>
#include <thread>

namespace kvcluster::net {

class IdleClock {
 public:
  // A round trip between two threads can take a few steps, and must fit into an election timeout.
  static constexpr auto kStep = std::chrono::milliseconds(10);

  // Requires: no other IdleClock exists.
  explicit IdleClock(clockid_t replaced = CLOCK_MONOTONIC);
  ~IdleClock();
  IdleClock(const IdleClock&) = delete;
  IdleClock& operator=(const IdleClock&) = delete;

  // Moves the clock forward at once.
  static void skip(std::chrono::nanoseconds time);

 private:
  std::jthread thread_;
};

}  // namespace kvcluster::net
