// Tests blocking pops in a session. The client recovers a lost reply by repeating the command, so
// the element must not be redelivered as well.
#include "frontend/pipeline_fixture.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::frontend {
namespace {

class SessionPopTest : public FrontendTest {
 protected:
  SessionPopTest() { view.machine = &machine.state; }

  // Applies the only request of the command, and returns the client's reply.
  Bytes run_write(const Argv& args) {
    EXPECT_EQ(call(args), "");
    const Submitted request = only_request();
    EXPECT_EQ(request.mode, Mode::kWrite);
    reply(request.id, machine.run_encoded(request.encoded, true));
    return received();
  }

  kv::Machine machine;
};

TEST_F(SessionPopTest, DoesNotWaitForAnElement) {
  EXPECT_EQ(run_write({"KV.ONCE", "worker", "1", "BLPOP", "jobs", "0"}), "*-1\r\n");
  EXPECT_EQ(call({"PING"}), "+PONG\r\n");
}

TEST_F(SessionPopTest, PopsOnceAndLeavesNothingToRedeliver) {
  machine.run({"RPUSH", "jobs", "a", "b"});
  for (int attempt = 0; attempt < 2; ++attempt) {
    EXPECT_EQ(run_write({"KV.ONCE", "worker", "1", "BLPOP", "jobs", "0"}),
              "*2\r\n$4\r\njobs\r\n$1\r\na\r\n");
    EXPECT_TRUE(machine.state.keyspace().pending_pops().counts().empty());
    EXPECT_EQ(machine.run({"LRANGE", "jobs", "0", "-1"}), R"(["b"])");
  }
}

}  // namespace
}  // namespace kvcluster::frontend
