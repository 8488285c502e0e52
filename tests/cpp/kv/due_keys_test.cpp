// Every read whose reply depends on a key or field that is due asks to be run again.
#include <set>

#include "kv/commands/command_table.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

// Each list creates the key `k`, of which all or a part expires after 100 ms.
const std::vector<Words> kExpiringValues = {
    {"SET k 1 PX 100"},
    {"PFADD k 0", "PEXPIRE k 100"},
    {"RPUSH k 0", "PEXPIRE k 100"},
    {"SADD k 0", "PEXPIRE k 100"},
    {"GEOADD k 0 0 0", "PEXPIRE k 100"},
    {"XADD k 1 0 0", "XGROUP CREATE k 0 0", "PEXPIRE k 100"},
    {"HSET k 0 0", "HPEXPIRE k 100 FIELDS 1 0"},
    {"HSET k 0 0 1 1", "HPEXPIRE k 100 FIELDS 1 0"},
};
// Every command is tried with all of these arguments.
constexpr const char* kReadArguments[] = {"",
                                          "0",
                                          "k",
                                          "k 0",
                                          "k 9",
                                          "k k",
                                          "k z",
                                          "1 k",
                                          "k 0 0",
                                          "k 0 9",
                                          "k - +",
                                          "k FIELDS 1 0",
                                          "k GET u8 0",
                                          "k 0 0 1 km",
                                          "k 0 1 km",
                                          "k FROMMEMBER 0 BYRADIUS 1 km",
                                          "STREAMS k 0",
                                          "STREAM k",
                                          "ENCODING k",
                                          "USAGE k",
                                          "return(redis.call('EXISTS','k')) 0",
                                          "exists 0"};

TEST(DueKeys, EveryReadThatDependsOnDueDataRunsAgain) {
  std::set<BytesView> untested;
  for (const DataCommand* command : data_commands()) {
    if (command->has(Command::kReadonly)) untested.insert(command->name);
  }
  constexpr WallMillis kDeadline = kStartMs + 100;
  for (const Words& value : kExpiringValues) {
    Machine machine;
    machine.run({"FUNCTION", "LOAD",
                 "#!lua name=lib\nredis.register_function{function_name='exists', "
                 "flags={'no-writes'}, callback=function() return redis.call('EXISTS','k') end}"});
    for (const std::string& line : value) machine.run_line(line);
    for (const DataCommand* command : data_commands()) {
      for (const char* arguments : kReadArguments) {
        const std::string line = Bytes(command->name) + " " + arguments;
        Bytes request;
        const auto info = encode_words(split_command(line), request);
        if (!info || info->is_write) continue;
        const auto read = [&](WallMillis expired_by, WallMillis due_by) {
          return machine.state.try_read(request, {expired_by, due_by, kDeadline}, {},
                                        &machine.scripts);
        };
        const auto before = read(0, kDeadline - 1);
        const auto after = read(kDeadline, kDeadline);
        ASSERT_TRUE(before && after) << line;
        if (*before == *after) continue;
        untested.erase(command->name);
        EXPECT_FALSE(read(0, kDeadline)) << line << " after " << value.front();
      }
    }
  }
  // DBSIZE and KV.HASH count expired keys until they are freed. EVALSHA_RO runs like EVAL_RO.
  EXPECT_EQ(untested, (std::set<BytesView>{"dbsize", "evalsha_ro", "kv.hash"}));
}

TEST(DueKeys, ReadsOfOtherKeysAndFieldsDoNotRunAgain) {
  Machine machine;
  for (const char* line : {"SET due 1 PX 100", "SET later 1 PX 101", "HSET h due 1 kept 1",
                           "HPEXPIRE h 100 FIELDS 1 due"}) {
    machine.run_line(line);
  }
  for (const char* line : {"GET later", "GET missing", "HGET h kept", "EXISTS h", "KEYS *r"}) {
    Bytes request;
    ASSERT_TRUE(encode_words(split_command(line), request));
    EXPECT_TRUE(machine.state.try_read(request, {.due_by = kStartMs + 100})) << line;
  }
}

}  // namespace
}  // namespace kvcluster::kv
