// Tests for stream and consumer group behavior that the differential tests against Redis cannot
// observe.
#include <gmock/gmock.h>

#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine_fixture.hpp"
#include "kv/rdb/payload.hpp"

namespace kvcluster::kv {
namespace {

using testing::HasSubstr;

class Streams : public ::testing::Test {
 public:
  ~Streams() override { EXPECT_TRUE(machine.hash_is_consistent()); }

 protected:
  std::string run(const std::string& line) { return machine.run_line(line); }
  void add(int count) {
    for (int i = 0; i < count; ++i) machine.run({"XADD", "s", "0-*", "f", "v"});
  }
  void deliver(int count) {
    add(count);
    run("XGROUP CREATE s g 0");
    while (run("XREADGROUP GROUP g ann STREAMS s >").starts_with('{')) continue;
  }
  // Frees all garbage and returns the number of pages left, excluding the page counter.
  std::uint64_t live_pages() {
    while (machine.state.next_expiry()) machine.advance_time(1000);
    std::uint64_t count = 0;
    machine.table.scan(Space::kPage, "", [&](BytesView, BytesView) { return ++count > 0; });
    return count - 1;
  }
  Machine machine;
};

TEST_F(Streams, IdsFollowWallClockMonotonically) {
  EXPECT_EQ(run("XADD s * f v"), "\"1700000000000-0\"");
  EXPECT_EQ(run("XADD s * f v"), "\"1700000000000-1\"");
  machine.advance_time(5);
  EXPECT_EQ(run("XADD s * f v"), "\"1700000000005-0\"");
  Bytes step_back;
  StateMachine::encode_wall_offset_entry(machine.clock_ms, -1000, step_back);
  machine.apply(step_back);
  EXPECT_EQ(run("XADD s * f v"), "\"1700000000005-1\"");
  EXPECT_EQ(run("XADD t * f v"), "\"1699999999005-0\"");
}

TEST_F(Streams, IdExhaustion) {
  run("XADD s 18446744073709551615-18446744073709551615 f v");
  EXPECT_THAT(run("XADD s * f v"), HasSubstr("exhausted"));
  EXPECT_EQ(run("XREAD STREAMS s $"), "nil");
}

TEST_F(Streams, ApproximateTrimRemovesWholeBlocks) {
  add(450);
  EXPECT_EQ(run("XTRIM s MAXLEN ~ 351"), "0");
  EXPECT_EQ(run("XTRIM s MAXLEN ~ 0 LIMIT 150"), "100");
  EXPECT_EQ(run("XTRIM s MINID ~ 0-333"), "200");
  EXPECT_EQ(run("XTRIM s MAXLEN ~ 0"), "150");
  EXPECT_EQ(run("XADD s 0-* f v"), "\"0-451\"");
}

TEST_F(Streams, CopyRenameAndMovePreserveGroups) {
  deliver(300);
  const std::string before = run("XINFO STREAM s FULL COUNT 0");
  EXPECT_EQ(run("COPY s copy"), "1");
  EXPECT_EQ(run("RENAME s moved"), "+OK");
  EXPECT_EQ(run("XINFO STREAM moved FULL COUNT 0"), before);
  run("DEL moved");
  EXPECT_GT(live_pages(), 0U);
  EXPECT_EQ(run("MOVE copy 5"), "1");
  machine.database = 5;
  EXPECT_EQ(run("XINFO STREAM copy FULL COUNT 0"), before);
}

TEST_F(Streams, DeletionFreesPages) {
  for (const char* command : {"DEL s", "PEXPIRE s 5", "SET s x"}) {
    deliver(300);
    run(command);
    EXPECT_EQ(live_pages(), 0U) << command;
  }
}

TEST_F(Streams, BlockedReadResumesFromFullId) {
  run("XADD s 7-3 f v");
  Bytes encoded;
  const std::vector<BytesView> words = {"XREAD", "BLOCK", "0", "STREAMS", "s", "$"};
  ASSERT_TRUE(encode_blocking_request(words, {}, encoded));
  EXPECT_EQ(reply_string(machine.state.read(encoded, 0)), "[2 7 3]");
  Bytes resumed;
  EXPECT_FALSE(encode_resumed_read(encoded, std::vector<std::uint64_t>{7}, resumed));
  ASSERT_TRUE(encode_resumed_read(encoded, std::vector<std::uint64_t>{7, 3}, resumed));
  run("XADD s 7-* f v");
  EXPECT_EQ(reply_string(machine.state.read(resumed, 0)), R"({"s":[["7-4" ["f" "v"]]]})");
  run("SET s x");
  EXPECT_EQ(reply_string(machine.state.read(resumed, 0)), "nil");
}

TEST_F(Streams, IdleTimeUsesClusterTime) {
  deliver(1);
  machine.advance_time(99);
  EXPECT_EQ(run("XPENDING s g - + 9"), R"([["0-1" "ann" 99 1]])");
  EXPECT_EQ(run("XCLAIM s g bob 100 0-1 JUSTID"), "[]");
  machine.advance_time(1);
  EXPECT_EQ(run("XCLAIM s g bob 100 0-1 JUSTID IDLE 7"), R"(["0-1"])");
  EXPECT_EQ(run("XPENDING s g - + 9"), R"([["0-1" "bob" 7 1]])");
  EXPECT_EQ(run("XINFO CONSUMERS s g"), R"([{"name":"ann" "pending":0 "idle":100 "inactive":100} )"
                                        R"({"name":"bob" "pending":1 "idle":0 "inactive":0}])");
}

TEST_F(Streams, LargePendingList) {
  deliver(20'000);
  const std::uint64_t before = machine.state.work();
  EXPECT_EQ(run("XPENDING s g"), R"([20000 "0-1" "0-20000" [["ann" "20000"]]])");
  EXPECT_EQ(run("XACK s g 0-10000"), "1");
  EXPECT_LT(machine.state.work() - before, 64'000U) << "only a few pages should be accessed";
  EXPECT_EQ(run("XGROUP DELCONSUMER s g ann"), "19999");
  EXPECT_EQ(run("XGROUP DESTROY s g"), "1");
  run("XTRIM s MAXLEN 0");
  EXPECT_EQ(live_pages(), 0U);
}

TEST_F(Streams, OversizedReadDeliversNothing) {
  run("XGROUP CREATE s g $ MKSTREAM");
  for (int i = 0; i < 2; ++i) machine.run({"XADD", "s", "0-*", "f", std::string(3'000'000, 'v')});
  machine.limits.max_memory_bytes = 4U << 20U;
  EXPECT_THAT(run("XREADGROUP GROUP g ann STREAMS s >"), HasSubstr("max-request-memory-bytes"));
  EXPECT_EQ(run("XPENDING s g"), "[0 nil nil nil]");
}

TEST_F(Streams, ManyGroupsWithLongNames) {
  add(3);
  const std::string name(2000, 'n');
  const auto group = [&](int number) { return name + std::to_string(number); };
  for (int i = 0; i < 300; ++i) {
    machine.run({"XGROUP", "CREATE", "s", group(i), "0"});
    machine.run({"XREADGROUP", "GROUP", group(i), name, "STREAMS", "s", ">"});
  }
  for (int i = 0; i < 300; ++i) {
    EXPECT_EQ(machine.run({"XGROUP", "DELCONSUMER", "s", group(i), name}), "3");
    EXPECT_EQ(machine.run({"XGROUP", "DESTROY", "s", group(i)}), "1");
  }
  EXPECT_EQ(live_pages(), 0U);
}

TEST_F(Streams, DumpPreservesDeliveryTimes) {
  deliver(150);
  const std::string quoted = run("DUMP s");
  machine.advance_time(50);
  EXPECT_EQ(machine.run({"RESTORE", "t", "0", quoted.substr(1, quoted.size() - 2)}), "+OK");
  EXPECT_EQ(run("XINFO STREAM t FULL COUNT 0"), run("XINFO STREAM s FULL COUNT 0"));
}

TEST_F(Streams, RestoreCorruptPayload) {
  deliver(2);
  const std::string quoted = run("DUMP s");
  Meter meter;
  const Bytes body(
      rdb::verify_payload(BytesView(quoted).substr(1, quoted.size() - 2), meter)->body);
  for (std::size_t offset = 1; offset < body.size(); ++offset) {
    for (const char byte : {'\0', '\2', '\x7F', '\x81', '\xFF'}) {
      Bytes payload = body;
      payload[offset] = byte;
      rdb::append_footer(payload, meter);
      if (machine.run({"RESTORE", "s", "0", payload, "REPLACE"}) != "+OK") continue;
      run("XAUTOCLAIM s g bob 0 -");
      EXPECT_TRUE(run("XINFO STREAM s FULL").starts_with("{\"length\":2")) << offset;
    }
  }
  run("DEL s");
  EXPECT_EQ(live_pages(), 0U);
}

TEST_F(Streams, KeyExtractionWithGroupNamedStreams) {
  const std::vector<BytesView> words = {"xreadgroup", "NOACK",   "GROUP",  "STREAMS",
                                        "STREAMS",    "STREAMS", "secret", ">"};
  EXPECT_THAT(extract_keys(*find_data_command("xreadgroup"), words),
              testing::ElementsAre("secret"));
}

TEST_F(Streams, DenyOomFlags) {
  EXPECT_TRUE(is_deny_oom(Operation::kStreamAdd));
  EXPECT_FALSE(is_deny_oom(Operation::kStreamTrim));
  Bytes destroy;
  ASSERT_TRUE(encode_words({"XGROUP", "DESTROY", "s", "g"}, destroy));
  EXPECT_FALSE(is_deny_oom(peek_operation(destroy).value()));
}

}  // namespace
}  // namespace kvcluster::kv
