#include "server/logging/crash_reporter.hpp"

#include <algorithm>
#include <array>
#include <mutex>
#include <string_view>
#include <utility>

#include "base/check.hpp"
#include "kv/commands/describe_entry.hpp"
#include "replica/apply/apply_entry.hpp"
#include "storage/checkpoint/closed_marker.hpp"

namespace kvcluster::server {
namespace {

constexpr std::size_t kSignalStackBytes = 256U << 10U;

struct FatalSignal {
  int number;
  std::string_view name;
  struct sigaction previous{};
};

constinit std::array<FatalSignal, 5> fatal_signals = {{{SIGABRT, "SIGABRT"},
                                                       {SIGBUS, "SIGBUS"},
                                                       {SIGFPE, "SIGFPE"},
                                                       {SIGILL, "SIGILL"},
                                                       {SIGSEGV, "SIGSEGV"}}};

constinit thread_local NodeLog* crash_log = nullptr;

void on_fatal_signal(int number, siginfo_t* info, void* /*context*/) {
  storage::ClosedMarker::remove_all();
  const FatalSignal& fatal = *std::ranges::find(fatal_signals, number, &FatalSignal::number);
  NodeLog* const log = std::exchange(crash_log, nullptr);
  const raft::Entry* const entry = replica::entry_being_applied();
  if (log != nullptr && entry != nullptr) {
    const auto [command, user] = replica::describe_entry(*entry);
    log->write_crash(fatal.name, entry->index, command, user);
  }
  ::sigaction(number, &fatal.previous, nullptr);
  // A hardware fault recurs on return, so a core dump or a sanitizer gets the original address.
  const bool is_fault = info->si_code > 0;
  if (!is_fault) ::raise(number);
}

void install_fatal_signal_handlers() {
  struct sigaction action{};
  action.sa_sigaction = on_fatal_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  for (FatalSignal& fatal : fatal_signals) {
    KV_CHECK(::sigaction(fatal.number, &action, &fatal.previous) == 0, "sigaction failed");
  }
}

}  // namespace

CrashReporter::CrashReporter(NodeLog& log) : CrashReporter() { crash_log = &log; }

CrashReporter::CrashReporter() : signal_stack_(kSignalStackBytes) {
  static std::once_flag installed;
  std::call_once(installed, install_fatal_signal_handlers);
  stack_t stack{};
  stack.ss_sp = signal_stack_.data();
  stack.ss_size = signal_stack_.size();
  KV_CHECK(::sigaltstack(&stack, &previous_stack_) == 0, "sigaltstack failed");
}

CrashReporter::~CrashReporter() {
  crash_log = nullptr;
  ::sigaltstack(&previous_stack_, nullptr);
}

}  // namespace kvcluster::server
