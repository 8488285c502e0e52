// What a command means for a stream, and where it lies in the input.
#include <gtest/gtest.h>

#include <vector>

#include "frontend/commands/local_commands.hpp"
#include "frontend/proxied/command_kind.hpp"
#include "frontend/proxied/input_span.hpp"
#include "kv/commands/command_table.hpp"

namespace kvcluster::frontend {
namespace {

TEST(Classification, KindFollowsFromTheCommandAndItsArguments) {
  const std::vector<std::pair<std::vector<BytesView>, CommandKind>> table = {
      {{"nosuchcommand"}, CommandKind::kNone},
      {{"get", "k"}, CommandKind::kData},
      {{"blpop", "k", "0"}, CommandKind::kData},
      {{"publish", "c", "m"}, CommandKind::kData},
      {{"exec"}, CommandKind::kTransaction},
      {{"watch", "k"}, CommandKind::kTransaction},
      {{"subscribe", "c"}, CommandKind::kSubscription},
      {{"punsubscribe"}, CommandKind::kSubscription},
      {{"reset"}, CommandKind::kSubscription},
      {{"kv.watch", "p"}, CommandKind::kKeyWatch},
      {{"kv.unwatch"}, CommandKind::kKeyWatch},
      {{"multi"}, CommandKind::kLocal},
      {{"select", "1"}, CommandKind::kLocal},
      {{"client", "list"}, CommandKind::kLocal},
      {{"client", "kill", "id", "1"}, CommandKind::kNode},
      {{"acl", "setuser", "ann"}, CommandKind::kLocal},
      {{"acl", "log"}, CommandKind::kLocal},
      {{"acl", "log", "RESET"}, CommandKind::kNode},
      {{"config", "help"}, CommandKind::kLocal},
      {{"config", "set", "session-timeout", "70"}, CommandKind::kLocal},
      {{"config", "set", "session-timeout", "70", "maxclients", "5"}, CommandKind::kNode},
      {{"shutdown"}, CommandKind::kNode},
  };
  for (const auto& [args, kind] : table) {
    const kv::Command* command = find_local_command(args[0]);
    if (command == nullptr) command = kv::find_data_command(args[0]);
    EXPECT_EQ(classify(command, args), kind) << testing::PrintToString(args);
  }
}

TEST(Classification, OriginFollowsFromThePositionOfTheCommandsEnd) {
  wire::StreamHello hello;
  hello.place.start = 100;
  hello.place.answered = 110;
  hello.sent = 125;
  InputSpan span(hello);
  span.begin_command(30);
  EXPECT_EQ(span.origin(), Origin::kState);
  span.consume(30, /*is_state_complete=*/true);
  for (const Origin origin : {Origin::kReplayed, Origin::kInDoubt, Origin::kNew}) {
    span.begin_command(10);
    EXPECT_EQ(span.origin(), origin) << span.end();
    EXPECT_EQ(span.is_first_unanswered(), origin == Origin::kInDoubt);
    span.end_command();
    span.consume(10, /*is_state_complete=*/true);
  }
  EXPECT_EQ(span.begin(), 130U);
}

}  // namespace
}  // namespace kvcluster::frontend
