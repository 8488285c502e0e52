#include "kv/commands/command_table.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "kv/codec/request.hpp"
#include "kv/commands/encode_request.hpp"

namespace kvcluster::kv {
namespace {

using testing::UnorderedElementsAre;

TEST(CommandTable, SortedAndUnique) {
  EXPECT_TRUE(std::ranges::is_sorted(data_commands(), std::ranges::less_equal{},
                                     [](const DataCommand* command) { return command->name; }));
}

TEST(CommandTable, LookupIsCaseInsensitive) {
  for (const DataCommand* command : data_commands()) {
    std::string upper(command->name);
    std::ranges::transform(upper, upper.begin(), [](char byte) {
      return byte >= 'a' && byte <= 'z' ? static_cast<char>(byte - 'a' + 'A') : byte;
    });
    EXPECT_EQ(find_data_command(command->name), command) << command->name;
    EXPECT_EQ(find_data_command(upper), command) << upper;
  }
}

TEST(CommandTable, UnknownCommand) {
  for (const char* name : {"", "ge", "gett", "ping", "xnosuch", "a-name-longer-than-any-command"}) {
    EXPECT_EQ(find_data_command(name), nullptr) << name;
    EXPECT_FALSE(is_data_command(name)) << name;
  }
}

// Scripting and pub/sub are exempt. Whether a script writes depends on the commands it calls, and a
// published message is logged but writes no key.
TEST(CommandTable, WriteFlagMatchesOperation) {
  for (const DataCommand* command : data_commands()) {
    if (command->group == "scripting" || command->group == "pubsub") continue;
    EXPECT_EQ(command->has(Command::kWrite), command->is_wrapper() || is_write(command->operation))
        << command->name;
    EXPECT_NE(command->has(Command::kWrite), command->has(Command::kReadonly)) << command->name;
  }
}

TEST(CommandTable, EveryCommandHasAHandler) {
  for (const DataCommand* command : data_commands()) {
    EXPECT_NE(find_operation(command->operation) != nullptr, command->is_wrapper())
        << command->name;
  }
}

TEST(CommandTableDeathTest, DuplicateNameIsRefused) {
  CommandIndex index;
  index.add(*find_data_command("get"));
  EXPECT_DEATH(index.add(*find_data_command("get")), "already registered");
}

std::string format_layout(BytesView syntax) {
  const ArgumentLayout layout(syntax);
  return std::to_string(layout.arity) + " " + std::to_string(layout.first_key) + " " +
         std::to_string(layout.last_key) + " " + std::to_string(layout.key_step);
}

// The fields are those of Redis's COMMAND INFO: arity, first key, last key, step.
TEST(ArgumentLayout, DerivedFromSyntax) {
  EXPECT_EQ(format_layout(""), "1 0 0 0");
  EXPECT_EQ(format_layout("key"), "2 1 1 1");
  EXPECT_EQ(format_layout("key value [NX|XX] [EX seconds|KEEPTTL]"), "-3 1 1 1");
  EXPECT_EQ(format_layout("key [key ...]"), "-2 1 -1 1");
  EXPECT_EQ(format_layout("key value [key value ...]"), "-3 1 -1 2");
  EXPECT_EQ(format_layout("key [key ...] timeout"), "-3 1 -2 1");
  EXPECT_EQ(format_layout("key field value [field value ...]"), "-4 1 1 1");
  EXPECT_EQ(format_layout("[section [section ...]]"), "-1 0 0 0");
  EXPECT_EQ(format_layout("key <FROM member|AT x y> [ASC]"), "-4 1 1 1");
  EXPECT_EQ(format_layout("source destination timeout"), "4 1 2 1");
  EXPECT_EQ(format_layout("operation destkey key [key ...]"), "-4 2 -1 1");
  EXPECT_EQ(format_layout("STREAM key"), "-2 2 2 1") << "a subcommand with arguments";
}

TEST(Categories, DerivedFromFlagsAndGroup) {
  EXPECT_THAT(categories(*find_data_command("set")),
              UnorderedElementsAre("@write", "@string", "@slow"));
  EXPECT_THAT(categories(*find_data_command("keys")),
              UnorderedElementsAre("@read", "@keyspace", "@dangerous", "@slow"));
  EXPECT_THAT(categories(*find_data_command("xread")),
              UnorderedElementsAre("@read", "@stream", "@blocking", "@slow"));
  EXPECT_THAT(categories(*find_data_command("eval_ro")),
              UnorderedElementsAre("@scripting", "@slow"));
  EXPECT_THAT(categories(*find_data_command("kv.cas")),
              UnorderedElementsAre("@write", "@string", "@fast"));
}

}  // namespace
}  // namespace kvcluster::kv
