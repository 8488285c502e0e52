// A library for LD_PRELOAD that replaces each sync with a wait of FIXED_SYNC_US microseconds.
// Nothing becomes durable, so it is only for benchmarks.
#include <sys/prctl.h>
#include <unistd.h>

#include <cstdlib>

extern "C" int fsync(int /*descriptor*/) {
  static const int duration_us = std::atoi(std::getenv("FIXED_SYNC_US"));
  // The default slack would lengthen the wait by 50 microseconds.
  const int slack_ns = prctl(PR_GET_TIMERSLACK);
  prctl(PR_SET_TIMERSLACK, 1);
  usleep(duration_us);
  prctl(PR_SET_TIMERSLACK, slack_ns);
  return 0;
}

extern "C" int fdatasync(int descriptor) { return fsync(descriptor); }
