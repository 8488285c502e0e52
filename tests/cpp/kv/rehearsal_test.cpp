#include "kv/machine/rehearsal.hpp"

#include <fmt/format.h>

#include <string>

#include "kv/cold_table.hpp"
#include "kv/command_samples.hpp"
#include "kv/paged_checkpoint.hpp"

namespace kvcluster::kv {
namespace {

struct ColdMachine : BasicMachine<ColdTable> {
  static constexpr std::uint64_t kSeed = 7;

  ColdMachine() { state.set_progress(nullptr); }  // no time limit

  // Repeats a rehearsal until it meets no cold record, and returns the number of waits.
  int waits_for(const auto& work) {
    const Digests before = state.digests();
    for (int waits = 0;; ++waits) {
      Rehearsal rehearsal(state, limits, rehearsal_scripts);
      work(rehearsal);
      EXPECT_EQ(state.digests(), before);
      if (!rehearsal.met_cold_record()) return waits;
      disk_reads += table.complete_reads();
    }
  }
  // Runs a request on evicted data, after its rehearsals. Returns the number of waits.
  int run_cold_request(BytesView request) {
    const bool is_write = inspect_request(request).value().is_write;
    table.evict();
    const int waits = waits_for([&](Rehearsal& rehearsal) {
      if (!is_write) return rehearsal.run_request(request, kSeed);
      rehearsal.run_entry(state.applied().next(), {.time = clock_ms, .request = request});
      rehearsal.run_reclaim(clock_ms, Executor::kEntryBudget);
    });
    reply = reply_string(
        is_write ? run_encoded(request, true)
                 : state.try_read(request, {.random_seed = kSeed}, limits, &scripts).value());
    EXPECT_EQ(table.blocking_reads, 0U);
    return waits;
  }
  int run_cold(const Words& words) { return run_cold_request(encode_all({words})[0]); }
  void repeat(int count, std::string_view line) {
    for (int i = 2; i < count + 2; ++i) run(expand_members(fmt::format(fmt::runtime(line), i)));
  }

  script::LuaEngine rehearsal_scripts;
  std::size_t disk_reads = 0;
  std::string reply;
};

TEST(RehearsalTest, FindsTheRecordsOfEveryCommand) {
  for (const char* create :
       {"SET {} 1", "RPUSH {} v", "HSET {} f 1", "SADD {} m", "ZADD {} 1 m", "XADD {} 1 f v"}) {
    for (const Sample& sample : samples()) {
      if (sample.command.starts_with("KV.HASH")) continue;  // it has no keys, and may read all data
      SCOPED_TRACE(sample.command + " after " + create);
      ColdMachine machine;
      for (const char key : BytesView("dghikl")) {
        machine.run_line(fmt::format(fmt::runtime(create), key));
        machine.run_line(fmt::format("EXPIRE {} 1000", key));
      }
      machine.run_cold(split_command(sample.command));
    }
  }
}

TEST(RehearsalTest, FindsThePagesOfLargeCollections) {
  const Checkpoint checkpoint;
  for (const char* command : kPagedCommands) {
    SCOPED_TRACE(command);
    ColdMachine machine;
    static_cast<MapTable&>(machine.table) = checkpoint.table;
    ASSERT_TRUE(machine.state.restore(checkpoint.meta));
    EXPECT_GT(machine.run_cold(expand_members(command)), 0);
    EXPECT_FALSE(machine.reply.starts_with('-')) << machine.reply;
  }
}

TEST(RehearsalTest, RequestsIndependentKeysTogether) {
  ColdMachine machine;
  machine.repeat(4, "SET k{} v");
  EXPECT_EQ(machine.run_cold({"MGET", "k2", "k3", "k4"}), 1);
  EXPECT_EQ(
      machine.run_cold({"EVAL_RO", "return redis.call('MGET', unpack(KEYS))", "2", "k2", "k3"}), 1);
  Bytes watch;
  encode_revisions(std::vector<BytesView>{"k2", "k3"}, watch);
  EXPECT_EQ(machine.run_cold_request(watch), 1);
  machine.repeat(4, "RPUSH ids {}");
  EXPECT_EQ(machine.run_cold({"SORT_RO", "ids", "GET", "k*"}), 2);
  Bytes transaction;
  ASSERT_TRUE(encode_transaction(std::vector{machine.watch("k2")},
                                 Machine::encode_all({{"GET", "k3"}, {"APPEND", "k4", "w"}}), {},
                                 transaction));
  EXPECT_EQ(machine.run_cold_request(transaction), 1);
  EXPECT_EQ(machine.reply, R"(["v" 2])");
}

TEST(RehearsalTest, ReadsAheadForARangeButNotForALookup) {
  ColdMachine machine;
  machine.repeat(3000, "RPUSH list #{}");
  const int waits = machine.run_cold({"LINDEX", "list", "1500"});
  EXPECT_EQ(machine.disk_reads, static_cast<std::size_t>(waits));
  EXPECT_LT(machine.run_cold({"LRANGE", "list", "0", "-1"}), 16);
  EXPECT_GT(machine.disk_reads, 1000U);
}

TEST(RehearsalTest, RequestsExpiredKeysAndGarbageTogether) {
  ColdMachine machine;
  machine.repeat(500, "SET k{} v PX 10");
  machine.repeat(300, "RPUSH list #{}");
  machine.run_line("PEXPIRE list 10");
  machine.table.evict();
  const auto purge = [&](Rehearsal& rehearsal) {
    rehearsal.run_reclaim(machine.clock_ms + 20, Executor::kPurgeBudget);
  };
  EXPECT_LT(machine.waits_for(purge), 10);
  machine.advance_time(20);
  EXPECT_EQ(machine.state.keyspace().key_count(), 0U);
  EXPECT_FALSE(machine.state.keyspace().is_freeing());
  EXPECT_EQ(machine.table.blocking_reads, 0U);
}

TEST(RehearsalTest, RequestsExpiredSessionsTogether) {
  constexpr WallMillis kYearMs = 365ULL * 24 * 3600 * 1000;
  ColdMachine machine;
  machine.repeat(200, "KV.ONCE client{} 1 SET k v");
  machine.table.evict();
  const auto purge = [&](Rehearsal& rehearsal) {
    rehearsal.run_reclaim(machine.clock_ms + kYearMs, Executor::kPurgeBudget);
  };
  EXPECT_LT(machine.waits_for(purge), 4);
  machine.advance_time(kYearMs);
  EXPECT_EQ(machine.state.session_count(), 0U);
  EXPECT_EQ(machine.table.blocking_reads, 0U);
}

TEST(RehearsalTest, CountsNothing) {
  ColdMachine machine;
  machine.run_line("SET k v");
  KeyUsage& usage = machine.state.keyspace().usage();
  usage.update(EvictionPolicy::Order::kLfu, machine.state.applied(), 1);
  machine.run_cold({"EVAL", "return redis.call('GET', 'k')", "0"});
  EXPECT_EQ(machine.state.counters().hits, 1U);
  EXPECT_EQ(usage.report_bytes(), sizeof(std::uint64_t));
}

TEST(RehearsalTest, StopsAtTheLimitsOfTheRequest) {
  ColdMachine machine;
  machine.repeat(3000, "RPUSH list #{}");
  machine.limits.max_memory_bytes = 10'000;
  machine.run_cold({"LRANGE", "list", "0", "-1"});
  EXPECT_TRUE(machine.reply.contains("max-request-memory-bytes")) << machine.reply;
  EXPECT_LT(machine.disk_reads, 100U);
}

}  // namespace
}  // namespace kvcluster::kv
