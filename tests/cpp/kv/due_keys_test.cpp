// Every read whose reply depends on a key or field that is due asks to be run again.
#include <set>

#include "kv/commands/command_table.hpp"
#include "kv/read_samples.hpp"

namespace kvcluster::kv {
namespace {

TEST(DueKeys, EveryReadThatDependsOnDueDataRunsAgain) {
  std::set<BytesView> untested;
  for (const DataCommand* command : data_commands()) {
    if (command->has(Command::kReadonly)) untested.insert(command->name);
  }
  constexpr WallMillis kDeadline = kStartMs + 100;
  for (const Words& value : kExpiringValues) {
    Machine machine;
    machine.run({"FUNCTION", "LOAD", kExistsLibrary});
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
