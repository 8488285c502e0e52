// Tests for SYNC, as redis-cli --rdb uses it.
#include "frontend/clients_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::seconds;
using ::testing::EndsWith;

class RdbTransfer : public ClientsTest {
 protected:
  TestClient& start() {
    *view.rdb = {};
    return connect_with("REPLCONF capa eof rdb-only 1; SYNC");
  }
  void produce(BytesView chunk) {
    view.rdb->chunk = chunk;
    run();
  }
};

TEST_F(RdbTransfer, FileIsSentBetweenDelimiters) {
  const TestClient& client = start();
  advance(seconds(100));  // a slow export is not the client's fault
  view.rdb->chunk = "one";
  EXPECT_LE(clients.next_poll(), view.time);
  run();
  produce("two");
  view.rdb->result = node::Exported{};
  EXPECT_LE(clients.next_poll(), view.time);
  run();
  const Bytes delimiter = client.received.substr(5, 40);
  EXPECT_EQ(client.received, "$EOF:" + delimiter + "\r\nonetwo" + delimiter);
  EXPECT_FALSE(client.is_open);
}

TEST_F(RdbTransfer, EarlyFailureIsAnErrorReply) {
  TestClient& client = start();
  view.rdb->result = fail(ErrorCode::kUnavailable, "too many exports");
  EXPECT_EQ(replies(client), "-ERR too many exports");
  EXPECT_FALSE(client.is_open);
}

TEST_F(RdbTransfer, LateFailureOmitsTheDelimiter) {
  for (const ErrorCode code : {ErrorCode::kCorruption, ErrorCode::kDiskFull}) {
    const TestClient& client = start();
    produce("one");
    view.rdb->result = fail(code, "failed");
    run();
    EXPECT_THAT(client.received, EndsWith("\r\none"));
    EXPECT_FALSE(client.is_open);
    EXPECT_EQ(hits("disk_space"), code == ErrorCode::kDiskFull ? 1U : 0U);
  }
}

TEST_F(RdbTransfer, ExportIsReleasedWhenItsClientLeaves) {
  disconnect(start());
  EXPECT_TRUE(clients.on_end_of_input(start().id));
  start().output.close();
  run();
  EXPECT_EQ(view.rdb.use_count(), 1);
}

TEST_F(RdbTransfer, ClientThatStopsReadingTimesOut) {
  for (const auto& [idle_timeout, timeout] : {std::pair(0, 60), {5, 5}, {100, 60}}) {
    options.client_limits.idle_timeout = seconds(idle_timeout);
    TestClient& client = connect();
    client.reads = false;
    call(client, "REPLCONF capa eof rdb-only 1; SYNC");
    produce("one");
    advance(seconds(timeout - 1));
    ASSERT_TRUE(client.is_open);
    client.output.consume(1);
    run();
    advance(seconds(timeout - 1));
    EXPECT_TRUE(client.is_open);
    advance(seconds(1));
    EXPECT_FALSE(client.is_open);
    EXPECT_EQ(view.rdb->chunk, "one") << "a chunk waits until the output is empty";
  }
  EXPECT_EQ(hits("backups"), 3U);
}

}  // namespace
}  // namespace kvcluster::frontend
