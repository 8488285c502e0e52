// What a long pipeline costs in round trips, in memory and in the waits of other clients. Each test
// runs with its client on the leader and on a follower.
#include <iterator>
#include <sstream>

#include "kv/commands/command_table.hpp"
#include "replica/ordering/pipeline_window.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

class PipelinesTest : public testing::TestWithParam<bool> {
 protected:
  using Words = std::vector<std::string>;
  static constexpr std::size_t kReplyBytes = 8U << 20U;
  static constexpr const char* kFastScript = "EVAL return(redis.call('INCR','n')) 0";
  // Exceeds the limit below. It then uses up a batch of dry runs, like a script that runs long.
  static constexpr const char* kSlowScript = "EVAL return(string.rep('x',2e5)) 0";

  PipelinesTest() {
    cluster.at(leader).set_limits({.max_request_bytes = 100'000});
    cluster.run_ms(100);
  }

  static Words split(const std::string& line) {
    std::istringstream in(line);
    return {std::istream_iterator<std::string>(in), {}};
  }
  // Returns a valid call of the command that is a write, or an empty string.
  static std::string write_of(const kv::Command& command) {
    for (const char* arguments : {"k",
                                  "k 1",
                                  "k 1 1",
                                  "k 1 1 1",
                                  "",
                                  "0 1",
                                  "k 0",
                                  "1 k LEFT",
                                  "1 k MIN",
                                  "1 1 k LEFT",
                                  "1 1 k MIN",
                                  "k k LEFT LEFT",
                                  "k k LEFT LEFT 1",
                                  "k BEFORE 1 1",
                                  "k FIELDS 1 f",
                                  "k 1 FIELDS 1 f",
                                  "k FIELDS 1 f v",
                                  "k EX 1 FIELDS 1 f",
                                  "k EX 1",
                                  "k - +",
                                  "OR k k",
                                  "k SET u8 0 1",
                                  "k STORE k",
                                  "k 0 0 1 km STORE k",
                                  "k m 1 km STORE k",
                                  "k k FROMMEMBER m BYRADIUS 1 km",
                                  "k 1 1 1 1",
                                  "k IDS 1 1",
                                  "k g IDS 1 1",
                                  "k MAXLEN 1",
                                  "DELCONSUMER k g c",
                                  "GROUP g c STREAMS k >",
                                  "FLUSH",
                                  "FINISH",
                                  "c 1 RPOP k",
                                  "1 k v",
                                  "k 0 0"}) {
      std::string line = std::string(command.name) + " " + arguments;
      const Words words = split(line);
      Bytes request;
      const auto info =
          kv::encode_request(std::vector<BytesView>(words.begin(), words.end()), {}, request);
      if (info && info->is_write) return line;
    }
    return {};
  }

  // Repeats the lines on the current connection, and returns the ID of the last request.
  std::uint64_t submit(const Words& lines, std::size_t count) {
    std::uint64_t last = 0;
    for (std::size_t i = 0; i < count; ++i)
      last = cluster.submit(node, split(lines[i % lines.size()]), connection);
    return last;
  }
  // Returns the number of round trips between nodes until the request completes.
  int await(std::uint64_t request) {
    for (const std::uint64_t id : {1U, 2U, 3U}) cluster.iterate(id);
    int hops = 0;
    for (; hops < 5000 && !cluster.completions.contains(request); ++hops) cluster.run_hop(delay);
    EXPECT_EQ(cluster.completions.at(request).outcome, Completion::Outcome::kReplied);
    return (hops + 1) / 2;
  }
  // A single write takes one round trip on the leader, and two on a follower. Reads may cost a
  // follower one more in all.
  void expect_time_of_three_writes(const Words& lines) {
    ++connection;
    const int on_follower = lines[0].starts_with("GET ") ? 7 : 6;
    EXPECT_LE(await(submit(lines, 1000)), GetParam() ? 3 : on_follower) << lines[0];
    cluster.run_ms(10);
    cluster.completions.clear();
  }
  // Returns the number of large replies that are built for a client that stops reading at the first
  // one. Many small replies precede them.
  std::size_t forced_replies(const std::string& small, const Words& large, bool in_one_pipeline) {
    const std::string value(kReplyBytes / 64, 'x');
    cluster.call(leader, {"SET", "large", value});
    ++connection;
    const std::uint64_t last_small = submit({small}, 3000);
    if (!in_one_pipeline) await(last_small);
    const std::uint64_t last = submit(large, 3000);
    await(last_small);
    cluster.slow_clients = {connection};
    cluster.run_ms(100);
    const auto count = std::ranges::count_if(cluster.completions, [&](const auto& each) {
      return each.first > last_small && memory_of(each.second.reply) >= value.size();
    });
    cluster.slow_clients.clear();
    await(last);
    cluster.completions.clear();
    return static_cast<std::size_t>(count);
  }

  ReplicaCluster cluster{3, true, 0, kReplyBytes};
  const std::uint64_t leader = cluster.wait_for_leader();
  const std::uint64_t node = GetParam() ? leader : cluster.other_than(leader);
  std::uint64_t connection = 10;
  Duration delay = std::chrono::milliseconds(1);  // of one message
};

TEST_P(PipelinesTest, EveryWriteTakesFewRoundTrips) {
  for (const kv::DataCommand* command : kv::data_commands()) {
    const std::string line = write_of(*command);
    EXPECT_FALSE(line.empty() && command->has(kv::Command::kWrite)) << command->name;
    if (line.empty()) continue;
    expect_time_of_three_writes({line});
    cluster.call(leader, {"FLUSHALL"});
  }
}

TEST_P(PipelinesTest, ScriptsPopsAndReadsTakeFewRoundTrips) {
  for (const int delay_ms : {1, 10}) {
    delay = std::chrono::milliseconds(delay_ms);
    expect_time_of_three_writes({kFastScript});
    expect_time_of_three_writes({"LPUSH list " + std::string(100, 'x')});
    expect_time_of_three_writes({"RPOP list"});
    expect_time_of_three_writes({"GET n", "INCR n"});
    expect_time_of_three_writes({"GET n", kFastScript});
  }
}

TEST_P(PipelinesTest, RepliesThatTurnLargeAreBounded) {
  delay = std::chrono::milliseconds(10);
  for (const Words& large : {Words{"GETEX large PERSIST"}, Words{"GET large", "INCR n"}}) {
    EXPECT_LE(forced_replies("RPOP list", large, /*in_one_pipeline=*/true), 1024U);
    EXPECT_LE(forced_replies("RPOP list", large, /*in_one_pipeline=*/false), 256U);
  }
}

TEST_P(PipelinesTest, FastNetworkKeepsWindowSmall) {
  delay = std::chrono::microseconds(100);
  EXPECT_LE(forced_replies("RPOP list", {"GETEX large PERSIST"}, /*in_one_pipeline=*/true), 256U);
}

TEST_P(PipelinesTest, ScriptsThatTurnSlowDoNotDelayOtherClients) {
  const std::uint64_t last_fast = submit({kFastScript}, 300);
  const std::uint64_t last = submit({kSlowScript, kFastScript}, 200);
  await(last_fast);
  for (const std::uint64_t other : {1U, 2U, 3U}) {
    for (const char* line : {"SET k v", "EVAL return 0"})
      EXPECT_LE(await(cluster.submit(other, split(line))), 3) << line << " on node " << other;
  }
  EXPECT_FALSE(cluster.completions.contains(last));
  await(last);
  for (std::uint64_t id = last_fast + 1; id < last; ++id)
    EXPECT_LT(cluster.completions.at(id).index, cluster.completions.at(id + 1).index);
}

TEST_P(PipelinesTest, OvertakenWritesRunOnceAfterLinkReset) {
  const std::uint64_t last_fast = submit({kFastScript}, 20);
  const std::uint64_t last = submit({kSlowScript, kFastScript}, 200);
  await(last_fast);
  cluster.reset_link(leader, cluster.other_than(leader));
  await(cluster.submit(node, {"SET", "k", "v"}));
  EXPECT_FALSE(cluster.completions.contains(last));
  await(last);
  cluster.run_ms(100);
  EXPECT_EQ(cluster.call(leader, {"GET", "n"}).reply, bulk("120"));
}

INSTANTIATE_TEST_SUITE_P(OnLeader, PipelinesTest, testing::Bool());

TEST(PipelineWindow, SlowWritesStartOneSecondInAdvance) {
  PipelineWindow window;
  window.on_latency(std::chrono::seconds(2), /*position=*/100);
  EXPECT_EQ(window.max_writes(), 50U);
  window.on_latency(std::chrono::seconds(2), /*position=*/1);
  EXPECT_EQ(window.max_writes(), PipelineWindow::kInitialSize);
}

TEST(PipelineWindow, LittleMemoryKeepsWindowSmall) {
  PipelineWindow window;
  window.on_latency(std::chrono::milliseconds(10), /*position=*/1);
  for (int i = 0; i < 1000; ++i) window.grow(/*max_bytes=*/1U << 20U);
  EXPECT_EQ(window.size(), PipelineWindow::kBaseSize);
}

TEST(PipelineWindow, OccasionalLargeRepliesKeepWindowSmall) {
  PipelineWindow window;
  window.fit(/*reply_bytes=*/1000, /*max_bytes=*/1000);
  for (int i = 0; i < 9; ++i) window.grow(/*max_bytes=*/1000);
  EXPECT_EQ(window.size(), 10U);
}

}  // namespace
}  // namespace kvcluster::replica
