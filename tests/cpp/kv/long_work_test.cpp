// Tests that long-running commands report progress.
#include <utility>

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

class LongCommands : public testing::Test, ProgressReporter {
 protected:
  LongCommands() {
    machine.state.set_progress(this);
    machine.limits.max_execution_time = std::chrono::seconds(1);
  }
  Instant report_progress() override { return Instant(std::chrono::milliseconds(++reports)); }

  Machine machine;
  int reports = 0;
};

TEST_F(LongCommands, ScriptReportsProgress) {
  for (const char* loop :
       {"while true do end", "local s = ('x'):rep(1e5) while true do local twice = s .. s end",
        "while true do redis.call('set', 'k', 'v') end",
        "string.find(('a'):rep(1e4), ('a*'):rep(9) .. 'b')"}) {
    reports = 0;
    EXPECT_TRUE(machine.run({"EVAL", loop, "0"}).contains("max-execution-time-ms")) << loop;
    EXPECT_GE(reports, 50) << loop;
  }
}

TEST_F(LongCommands, LargeCollectionReportsProgress) {
  Words add = {"SADD", "s"};
  for (int i = 0; i < 2000; ++i) add.push_back(std::to_string(i));
  machine.run(add);
  reports = 0;
  machine.run({"SRANDMEMBER", "s", "-20000"});
  EXPECT_GE(reports, 50);
}

TEST_F(LongCommands, EachLargeValueReportsProgress) {
  const std::string large(std::size_t{1} << 20U, 'x');
  machine.run({"MSET", "a", large, "b", large, "c", large});
  EXPECT_GE(std::exchange(reports, 0), 3);
  machine.run({"BITOP", "OR", "d", "a", "b", "c"});
  EXPECT_GE(reports, 4);
}

TEST_F(LongCommands, ShortCommandReportsNothing) {
  machine.run({"HSET", "h", "f", "v"});
  EXPECT_EQ(reports, 0);
}

}  // namespace
}  // namespace kvcluster::kv
