// The figures of INFO, and SAVE and BGSAVE.
#include <gmock/gmock.h>

#include "frontend/pipeline_fixture.hpp"

namespace kvcluster::frontend {
namespace {

class FrontendInfo : public FrontendTest {
 protected:
  Bytes field(const Bytes& name) {
    (void)received();
    const Bytes info = call({"INFO", "all"});
    const std::size_t line = info.find("\n" + name + ":");
    if (line == Bytes::npos) return "missing";
    const std::size_t begin = line + name.size() + 2;
    return info.substr(begin, info.find('\r', begin) - begin);
  }
  void complete_catch_up() {
    reply(only_request().id, kv::Reply::integer(0));
    resume();
  }
};

TEST_F(FrontendInfo, CommandThatWaitsForCatchUpIsCountedOnce) {
  view.set_leader(2);
  send({"BGSAVE"});
  EXPECT_TRUE(view.saves.empty());
  complete_catch_up();
  EXPECT_EQ(received(), "+Background saving started\r\n");
  EXPECT_EQ(view.saves.size(), 1U);
  EXPECT_EQ(counters().commands, 1U);
  EXPECT_EQ(counters().reads, 0U);
}

TEST_F(FrontendInfo, SaveDelaysLaterCommands) {
  view.set_leader(2);
  send_bytes("SAVE\r\nLASTSAVE\r\n");
  complete_catch_up();
  EXPECT_EQ(received(), "");
  view.node_activity.saves.completed_at = 42'000;
  reply(view.saves.at(0).value(), kv::Reply::ok());
  resume();
  EXPECT_EQ(received(), "+OK\r\n:42\r\n");
}

TEST_F(FrontendInfo, PendingSavesAreBounded) {
  view.node_activity.saves.pending = node::Saves::kMaxPending;
  EXPECT_EQ(call({"BGSAVE"}), "-ERR Background save already in progress\r\n");
  EXPECT_EQ(field("rdb_bgsave_in_progress"), "1");
}

TEST_F(FrontendInfo, InvalidArgumentFailsButWrongArityRejects) {
  send_bytes("SET k v EX never\r\nSET k\r\nNOSUCH\r\n");
  EXPECT_EQ(field("total_commands_processed"), "1");
  EXPECT_THAT(field("cmdstat_set"), ::testing::EndsWith("rejected_calls=1,failed_calls=1"));
  EXPECT_EQ(field("errorstat_ERR"), "count=3");
}

TEST_F(FrontendInfo, ErrorCodesAreSanitizedAndBounded) {
  CommandStats& stats = parts().stats.command_stats;
  stats.add_error("A:#\nB text");
  for (int code = 0; code < 1000; ++code) stats.add_error(std::to_string(code) + " text");
  stats.add_error("A:#\nB text");
  EXPECT_EQ(stats.errors().size(), CommandStats::kMaxErrorCodes);
  EXPECT_EQ(field("errorstat_A___B"), "count=2");
  call({"CONFIG", "RESETSTAT"});
  EXPECT_EQ(field("errorstat_A___B"), "missing");
}

TEST_F(FrontendInfo, RatesFollowRecentLoad) {
  const auto run_two_seconds = [this](std::uint64_t commands_per_ms) {
    for (int ms = 0; ms < 2000; ++ms) {
      counters().commands += commands_per_ms;
      view.node_activity.clients.in.add(1024 * commands_per_ms);
      parts().stats.sampler.sample_if_due(view, parts().stats,
                                          view.time += std::chrono::milliseconds(1));
    }
  };
  run_two_seconds(3);
  EXPECT_EQ(field("instantaneous_ops_per_sec"), "3000");
  EXPECT_EQ(field("instantaneous_input_kbps"), "3000.00");
  run_two_seconds(0);
  EXPECT_EQ(field("instantaneous_ops_per_sec"), "0");
}

TEST(LatencyHistogramTest, QuantilesAreAtMostOneEighthTooHigh) {
  for (Duration exact(1); exact < LatencyHistogram::kMaxDuration;
       exact += exact / 9 + Duration(1)) {
    LatencyHistogram histogram;
    histogram.add(exact);
    histogram.add(std::chrono::hours(24));
    EXPECT_GE(histogram.quantile(500), exact);
    EXPECT_LE(histogram.quantile(500), exact + exact / 8);
    EXPECT_EQ(histogram.quantile(990), LatencyHistogram::kMaxDuration);
  }
}

}  // namespace
}  // namespace kvcluster::frontend
