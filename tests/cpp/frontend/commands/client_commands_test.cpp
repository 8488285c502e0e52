// Tests for CLIENT INFO and CLIENT PAUSE.
#include <gmock/gmock.h>

#include "frontend/pipeline_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using ::testing::HasSubstr;

TEST_F(FrontendTest, ClientInfoShowsMultiAndPendingReplies) {
  EXPECT_THAT(call({"CLIENT", "INFO"}), HasSubstr(" cmd=client|info user=default redir=-1 "));
  send_bytes("GET a\r\nMULTI\r\nSET a 1\r\nPING\r\n");
  const Bytes line = parts().registry.describe(1);
  EXPECT_THAT(line, HasSubstr(" flags=x "));
  EXPECT_THAT(line, HasSubstr(" multi=2 "));
  EXPECT_THAT(line, HasSubstr(" oll=4 omem=23 "));
}

TEST_F(FrontendTest, ClientInfoShowsTrackingAndBlocking) {
  const node::ChangeRing ring(1U << 12U);
  view.ring = &ring;
  send_bytes("CLIENT TRACKING ON BCAST REDIRECT 1\r\nXREAD BLOCK 0 STREAMS room 0\r\n");
  EXPECT_THAT(parts().registry.describe(1), HasSubstr(" flags=btB "));
  EXPECT_THAT(parts().registry.describe(1), HasSubstr(" redir=1 "));
}

class WritePauseTest : public FrontendTest {
 protected:
  // Sends `commands` on a new connection, with writes paused only for the last command. Returns
  // true if that command is delayed.
  bool is_delayed(const std::vector<Argv>& commands) {
    wire::OutputBuffer output;
    Connection other(2, "127.0.0.1:2", parts(), output);
    for (const Argv& args : commands) {
      parts().registry.end_pause();
      if (&args == &commands.back()) call({"CLIENT", "PAUSE", "1000", "WRITE"});
      Bytes input;
      wire::encode_command(args, input);
      if (other.feed(input) == 0) return true;
    }
    return false;
  }
};

TEST_F(WritePauseTest, DelaysWritesAndPublish) {
  for (const Argv& args : {Argv{"SET", "a", "1"},
                           {"PUBLISH", "c", "m"},
                           {"EVAL", "return 1", "0"},
                           {"KV.ONCE", "c", "1", "INCR", "a"}}) {
    EXPECT_TRUE(is_delayed({args})) << args[0];
  }
  EXPECT_TRUE(is_delayed({{"MULTI"}, {"GET", "a"}, {"INCR", "a"}, {"EXEC"}}));
  EXPECT_TRUE(is_delayed({{"MULTI"}, {"INCR", "a"}, {"KV.ONCE", "c", "1", "EXEC"}}));
}

TEST_F(WritePauseTest, AllowsReadsAndInvalidCommands) {
  for (const Argv& args : {Argv{"GET", "a"},
                           {"SET", "a"},
                           {"FUNCTION", "LIST"},
                           {"EVAL", "#!lua flags=no-writes\nreturn 1", "0"}}) {
    EXPECT_FALSE(is_delayed({args})) << args[0];
  }
  EXPECT_FALSE(is_delayed({{"MULTI"}, {"GET", "a"}, {"PING"}, {"EXEC"}}));
}

}  // namespace
}  // namespace kvcluster::frontend
