// The last log line of a process that crashes while it applies an entry.
#include "server/logging/crash_reporter.hpp"

#include <gmock/gmock.h>
#include <sys/resource.h>

#include <fstream>
#include <functional>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <thread>

#include "base/check.hpp"
#include "kv/codec/request.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/table/map_table.hpp"
#include "replica/apply/apply_entry.hpp"
#include "storage/temporary_directory.hpp"

namespace kvcluster::server {
namespace {

class CrashReporterDeathTest : public ::testing::Test, kv::ChangeObserver {
 protected:
  CrashReporterDeathTest() {
    options.id = NodeId(3);
    options.log_file = directory_.file("log");
  }

  // Applies a SET as entry 2 and runs `bug` in the middle of it. Aborts if the bug returns.
  void apply_with(std::function<void()> bug) {
    const rlimit no_core_dump{};
    ::setrlimit(RLIMIT_CORE, &no_core_dump);
    bug_ = std::move(bug);
    const auto log = NodeLog::open(options).value();
    std::thread([&] {
      const CrashReporter reporter(*log);
      kv::MapTable table;
      kv::StateMachine state(table);
      state.set_observer(this);
      replica::apply_entry(state, {Term(1), Index(1), raft::EntryKind::kNoop, {}});
      for (int i = 0; i < 1000; ++i) log->info("a queued line", {});
      replica::apply_entry(state, {Term(1), Index(2), raft::EntryKind::kCommand, set_payload()});
      std::abort();
    }).join();
  }

  [[nodiscard]] std::string last_line() const {
    std::ifstream file(options.log_file);
    std::string last;
    for (std::string line; std::getline(file, line);) last = line;
    return last;
  }

  void expect_report(const std::string& signal) const {
    EXPECT_THAT(last_line(), ::testing::HasSubstr("Z critical node 3: crashed with " + signal +
                                                  " while applying entry 2 (command set, user "
                                                  "alice)"));
  }

  settings::NodeOptions options;
  Bytes user = "alice";

 private:
  [[nodiscard]] Slice set_payload() const {
    const std::vector<BytesView> args = {"SET", "key", "value"};
    Bytes request;
    KV_CHECK(kv::encode_request(args, {}, request, {.logged_user = user}),
             "cannot encode the command");
    Bytes payload;
    encode(kv::CommandEntry{.time = 1, .request = request}, payload);
    return Slice::of(std::move(payload));
  }

  void changed(const kv::Change& /*change*/) override { bug_(); }
  void flushed() override {}
  void applied(Index /*index*/) override {}
  void restored(Index /*index*/) override {}

  storage::testing::TemporaryDirectory directory_;
  std::function<void()> bug_;
};

// The volatile accesses keep the compiler from turning the recursion into a loop.
[[gnu::noinline]] void overflow_stack() {
  volatile char frame[1024] = {};
  if (frame[0] == 0) overflow_stack();
  frame[1] = 1;
}

TEST_F(CrashReporterDeathTest, ReportsFailedCheck) {
  EXPECT_DEATH(apply_with([] { KV_CHECK(false, "a bug"); }), "a bug");
  expect_report("SIGABRT");
}

TEST_F(CrashReporterDeathTest, ReportsUncaughtException) {
  EXPECT_DEATH(apply_with([] { throw std::length_error("a bug"); }), "");
  expect_report("SIGABRT");
}

TEST_F(CrashReporterDeathTest, ReportsStackOverflow) {
  EXPECT_DEATH(apply_with(overflow_stack), "");
  expect_report("SIGSEGV");
}

TEST_F(CrashReporterDeathTest, NoReportForCrashBetweenEntries) {
  EXPECT_EXIT(apply_with([] {}), ::testing::KilledBySignal(SIGABRT), "");
  EXPECT_THAT(last_line(), ::testing::Not(::testing::HasSubstr("crashed")));
}

TEST_F(CrashReporterDeathTest, WritesValidJsonForAnyUserName) {
  options.log_format = settings::LogFormat::kJson;
  user = "a\"\\\n\xFF";
  EXPECT_DEATH(apply_with([] { ::raise(SIGBUS); }), "");
  const auto line = nlohmann::json::parse(last_line());
  EXPECT_EQ(line["event"], "crashed");
  EXPECT_EQ(line["index"], 2);
  EXPECT_EQ(line["command"], "set");
  EXPECT_EQ(line["user"], "a????");
}

}  // namespace
}  // namespace kvcluster::server
