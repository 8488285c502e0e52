// Tests for the HELP subcommands and COMMAND GETKEYSANDFLAGS.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "frontend/commands/command_docs.hpp"
#include "frontend/pipeline_fixture.hpp"

namespace kvcluster::frontend {
namespace {

TEST(Commands, LocalAndDataCommandsHaveDistinctNames) {
  for (const kv::Command* command : all_commands()) {
    EXPECT_EQ(find_command(command->name), command) << command->name;
  }
}

TEST_F(FrontendTest, HelpDescribesEverySubcommand) {
  for (const kv::Command* command : all_commands()) {
    for (const Bytes& name : kv::subcommands(*command)) {
      const Bytes help = kv::lower_case(call({command->name, "HELP"}));
      EXPECT_TRUE(help.contains(fmt::format("\n+{} ", name)) ||
                  help.contains(fmt::format("\n+{}\r", name)))
          << command->name << " " << name;
    }
  }
  EXPECT_TRUE(call({"command", "help"}).contains("+COMMAND <subcommand> "));
}

TEST_F(FrontendTest, HelpWorksInSessionsAndTransactions) {
  const Bytes help = call({"XGROUP", "HELP"});
  EXPECT_EQ(call({"KV.ONCE", "client", "1", "XGROUP", "HELP"}), help);
  send_bytes("MULTI\r\nXGROUP HELP\r\nEXEC\r\n");
  EXPECT_EQ(received(), "+OK\r\n+QUEUED\r\n*1\r\n" + help);
}

TEST_F(FrontendTest, HelpTakesNoArguments) {
  EXPECT_EQ(call({"XINFO", "HELP", "x"}),
            "-ERR wrong number of arguments for 'xinfo|help' command\r\n");
}

TEST_F(FrontendTest, HelpIsAnOrdinaryArgumentElsewhere) {
  EXPECT_EQ(call({"ECHO", "help"}), "$4\r\nhelp\r\n");
}

TEST_F(FrontendTest, GetkeysandflagsPairsKeysWithFlags) {
  EXPECT_EQ(call({"COMMAND", "GETKEYSANDFLAGS", "TYPE", "k"}),
            "*1\r\n*2\r\n$1\r\nk\r\n*1\r\n+RO\r\n");
  EXPECT_EQ(call({"COMMAND", "GETKEYSANDFLAGS", "MSETEX", "2", "k", "v"}),
            "-ERR Invalid arguments specified for command\r\n");
}

TEST_F(FrontendTest, KeyFlagsDescribeEachKey) {
  const auto flags_of = [](const Argv& args) {
    Bytes text;
    for (const FlaggedKey& key : flagged_keys(*find_command(args[0]), args)) {
      text += fmt::format("{}({})", key.key, fmt::join(key.flags, " "));
    }
    return text;
  };
  EXPECT_EQ(flags_of({"SET", "a", "1", "GET"}), "a(RW access update)");
  EXPECT_EQ(flags_of({"MSETEX", "2", "a", "1", "b", "2", "EX", "9"}), "a(OW update)b(OW update)");
  EXPECT_EQ(flags_of({"LMOVE", "a", "b", "LEFT", "LEFT"}), "a(RW access delete)b(RW insert)");
  EXPECT_EQ(flags_of({"RENAMENX", "a", "b"}), "a(RW access delete)b(OW insert)");
  EXPECT_EQ(flags_of({"SORT", "a", "STORE", "b"}), "a(RO access)b(OW update)");
  EXPECT_EQ(flags_of({"XGROUP", "DESTROY", "a", "g"}), "a(RW delete)");
  EXPECT_EQ(flags_of({"DEL", "a"}), "a(RM delete)");
  EXPECT_EQ(flags_of({"EVAL", "", "1", "a"}), "a(RW access update)");
}

}  // namespace
}  // namespace kvcluster::frontend
