// Busy records are hashed late, and busy pages reach the table late. Nobody can tell.
#include "kv/unsettled_records.hpp"

#include "base/random.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

bool is_unsettled(const Machine& machine, BytesView key) {
  return UnsettledRecords::contains(
      machine.table.get_noted(Space::kData, TableKey({}, key).view()).value());
}

TEST(UnsettledRecords, ABusyRecordIsHashedWhenTheHashIsAskedFor) {
  Machine machine;
  machine.run({"INCR", "n"});
  EXPECT_FALSE(is_unsettled(machine, "n"));
  machine.run({"INCR", "n"});
  EXPECT_TRUE(is_unsettled(machine, "n"));
  EXPECT_TRUE(machine.hash_is_exact());
  EXPECT_FALSE(is_unsettled(machine, "n"));
}

TEST(UnsettledRecords, ALongRecordAndAQuietOneAreHashedAtOnce) {
  Machine machine;
  for (const char* key : {"long", "long", "quiet", "quiet"}) machine.run({"INCR", key});
  machine.run({"APPEND", "long", std::string(2000, 'x')});
  EXPECT_FALSE(is_unsettled(machine, "long"));
  for (int i = 0; i < 1000; ++i) machine.pass(1);
  machine.run({"INCR", "quiet"});
  EXPECT_FALSE(is_unsettled(machine, "quiet"));
  EXPECT_TRUE(machine.hash_is_exact());
}

// A node that replays its log, or lags, is not asked for its hash.
TEST(UnsettledRecords, TheyDoNotPileUpWhileNobodyAsks) {
  Machine machine;
  for (int i = 0; i < 6; ++i) {
    ASSERT_EQ(machine.run({"EVAL",
                           "for i = 1, 6000 do redis.call('mset', 'k', 1, 'k', 2) "
                           "redis.call('del', 'k') end",
                           "0"}),
              "nil");
    EXPECT_LE(machine.state.unsettled(), 32U << 10U);
  }
  EXPECT_GT(machine.state.unsettled(), 16U << 10U);
  EXPECT_TRUE(machine.hash_is_exact());
}

TEST(UnsettledRecords, ALongPageCountsByItsBytesAlsoWhenItWasShortBefore) {
  Machine machine;
  machine.run({"RPUSH", "l", std::string(600, 'v')});
  EXPECT_TRUE(machine.state.nearly_settled());
  machine.run({"LSET", "l", "0", std::string(2U << 20U, 'v')});
  EXPECT_GE(machine.state.unsettled(), 2048U);
  machine.state.settle(2000);
  EXPECT_TRUE(machine.state.nearly_settled());
  EXPECT_TRUE(machine.hash_is_exact());
}

TEST(UnsettledRecords, AStatusShowsTheLastDigestsWhileMuchIsUnsettled) {
  Machine machine;
  const Digests before = machine.state.digests();
  machine.run({"RPUSH", "l", std::string(2U << 20U, 'v')});
  const Digests shown = machine.state.recent_digests();
  EXPECT_EQ(shown, (Digests{before.index, before.history, before.state, 1}));
  EXPECT_FALSE(machine.state.nearly_settled());
  machine.state.settle(0);
  EXPECT_EQ(machine.state.recent_digests().index, machine.state.applied());
}

TEST(UnsettledRecords, APeekGivesTheDigestsAndSettlesNothing) {
  Machine machine;
  for (int i = 0; i < 100; ++i) {  // the counts of the list's branch are newer than the table's
    machine.run({"RPUSH", "list", std::string(50, 'v')});
    machine.run({"MSET", "again", "1", "again", "2", "gone", "1", "gone", "2"});
    machine.run({"DEL", "gone", i % 2 == 0 ? "again" : "gone"});
  }
  const std::size_t unsettled = machine.state.unsettled();
  const Digests peeked = machine.state.peek_digests();
  EXPECT_EQ(machine.state.unsettled(), unsettled);
  EXPECT_TRUE(is_unsettled(machine, "again"));
  EXPECT_EQ(peeked.state, machine.state.recompute_state_digest());
  EXPECT_EQ(peeked, machine.state.digests());
}

// By its size the table knows how much a checkpoint will need of a disk that is nearly full.
TEST(UnsettledRecords, TheTableDoesNotGrowWhenTheyAreSettled) {
  Machine machine;
  const auto bytes_of_pages = [&] {
    std::size_t bytes = 0;
    machine.table.scan(Space::kPage, {}, [&](BytesView, BytesView page) {
      bytes += page.size();
      return true;
    });
    return bytes;
  };
  for (int i = 0; i < 5000; ++i) machine.run({"RPUSH", "l", "element"});
  const std::size_t before = bytes_of_pages();
  EXPECT_TRUE(machine.hash_is_exact());
  EXPECT_EQ(bytes_of_pages(), before);
}

Words busy_command(Random& random) {
  const std::string name = std::to_string(random.below(300));
  const std::string value(random.chance(1, 50) ? 3000 : random.below(200), 'v');
  const std::string changes =
      "for i = 1, 20 do redis.call('lpush', 'l', ARGV[1]) redis.call('rpop', 'l') "
      "redis.call('zincrby', 'z', i, ARGV[2]) redis.call('incr', 'n') end ";
  if (random.chance(1, 1000)) return {"FLUSHALL"};
  if (random.chance(1, 500)) return {"DEL", "n", "l"};
  if (random.chance(1, 1000)) return {"EVAL", changes + "string.rep('x', 2e9)", "0", value, name};
  if (random.chance(1, 50)) return {"EVAL", changes, "0", value, name};
  const Words usual[] = {{"INCR", "n"},
                         {"SET", "s", value, "PX", "60000"},
                         {"LPUSH", "l", value, value},
                         {"RPOP", "l"},
                         {"LSET", "l", "0", value},
                         {"LINDEX", "l", "1"},
                         {"HSET", "h", name, value},
                         {"HDEL", "h", name},
                         {"ZINCRBY", "z", "7", name},
                         {"ZRANK", "z", name}};
  return usual[random.below(std::size(usual))];
}

TEST(UnsettledRecords, WhenTheHashIsAskedForChangesNoReplyAndNoByte) {
  for (std::uint64_t seed = 1; seed <= 3; ++seed) {
    Random random(seed);
    Machine always;
    Machine seldom;
    for (int step = 0; step < 4000; ++step) {
      const Words command = busy_command(random);
      ASSERT_EQ(seldom.run(command), always.run(command)) << "seed " << seed << ", step " << step;
      const Digests digests = always.state.digests();
      if (random.chance(1, 20)) seldom.state.settle(random.below(seldom.state.unsettled() + 1));
      if (!random.chance(1, 200)) continue;
      Bytes meta;  // as for a checkpoint
      seldom.state.encode_meta(meta);
      ASSERT_TRUE(seldom.table == always.table) << "seed " << seed << ", step " << step;
      ASSERT_EQ(seldom.state.digests(), digests) << "seed " << seed << ", step " << step;
      ASSERT_TRUE(seldom.hash_is_exact()) << "seed " << seed << ", step " << step;
      ASSERT_EQ(seldom.state.keyspace().changed_bytes(), always.state.keyspace().changed_bytes());
    }
    EXPECT_EQ(seldom.state.full_digest(), always.state.full_digest()) << "seed " << seed;
  }
}

}  // namespace
}  // namespace kvcluster::kv
