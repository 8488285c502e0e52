// Logs the index, command and user of the entry that a thread was applying when it crashed.
//
// Such an entry usually crashes every node, and again at each restart. An operator needs its index
// for `kvcluster recover --skip`. A failed KV_CHECK and an uncaught exception both raise SIGABRT,
// so one signal handler covers all kinds of crashes.
//
// A damaged page can cause any crash, so the handler also makes the next start check all pages.
#pragma once

#include <csignal>
#include <vector>

#include "server/logging/node_log.hpp"

namespace kvcluster::server {

// Covers the constructing thread until it is destroyed on that thread. The first instance installs
// process-wide signal handlers, which pass each signal on to the previous handler.
class CrashReporter {
 public:
  // Requires: `log` outlives this object, and the thread has no other reporter.
  explicit CrashReporter(NodeLog& log);
  // For a thread that applies no entries.
  CrashReporter();
  ~CrashReporter();
  CrashReporter(const CrashReporter&) = delete;
  CrashReporter& operator=(const CrashReporter&) = delete;

 private:
  std::vector<char> signal_stack_;  // lets the handler run after a stack overflow
  stack_t previous_stack_{};
};

}  // namespace kvcluster::server
