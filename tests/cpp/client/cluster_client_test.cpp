#include "client/cluster_client.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <vector>

#include "client/child_process.hpp"
#include "client/fake_node.hpp"
#include "net/idle_clock.hpp"

namespace kvcluster::client {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

using Script = std::vector<std::string>;

Options options_for(std::vector<Address> nodes) {
  Options options;
  options.nodes = std::move(nodes);
  options.timeouts = {.call = std::chrono::seconds(20), .attempt = std::chrono::milliseconds(100)};
  return options;
}

std::string moved_to(const Address& address) { return "-MOVED 12182 " + address.text() + "\r\n"; }

class ClusterClientTest : public testing::Test {
  net::IdleClock idle_clock_;
};

TEST_F(ClusterClientTest, ReusesConnection) {
  FakeNode node(Script{"+OK\r\n", ":1\r\n"});
  ClusterClient client(options_for({node.address()}));
  EXPECT_EQ(client.call({"SET", "k", "v"}, CommandKind::kWrite), kv::Reply::ok());
  EXPECT_EQ(client.call({"DEL", "k"}, CommandKind::kWrite), kv::Reply::integer(1));
}

TEST_F(ClusterClientTest, FollowsRedirectToUnknownNode) {
  FakeNode leader(Script{"+OK\r\n"});
  FakeNode follower(Script{moved_to(leader.address())});
  ClusterClient client(options_for({follower.address()}));
  EXPECT_EQ(client.call({"SET", "k", "v"}, CommandKind::kWrite), kv::Reply::ok());
}

TEST_F(ClusterClientTest, FailsOverOnConnectionRefused) {
  auto unused = ReservedPort::reserve();
  ASSERT_TRUE(unused);
  FakeNode node(Script{"+OK\r\n"});
  ClusterClient client(options_for({{"127.0.0.1", unused->number()}, node.address()}));
  EXPECT_EQ(client.call({"SET", "k", "v"}, CommandKind::kWrite), kv::Reply::ok());
}

TEST_F(ClusterClientTest, FailsOverOnMaxClients) {
  FakeNode full({}, "-ERR max number of clients reached\r\n");
  FakeNode node(Script{"+OK\r\n"});
  ClusterClient client(options_for({full.address(), node.address()}));
  EXPECT_EQ(client.call({"SET", "k", "v"}, CommandKind::kWrite), kv::Reply::ok());
}

TEST_F(ClusterClientTest, RefusedHandshakeLeavesALostWriteUnknown) {
  FakeNode one(Script{FakeNode::kDisconnect});
  FakeNode two({}, "-DENIED This node runs in protected mode\r\n");
  ClusterClient client(options_for({one.address(), two.address()}));
  const auto reply = client.call({"KV.ONCE", "app", "1", "INCR", "k"}, CommandKind::kWriteOnce);
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kTimeout);
  EXPECT_THAT(reply.error().context, HasSubstr("DENIED"));
}

TEST_F(ClusterClientTest, ConnectFailsFastIfUnreachable) {
  auto unused = ReservedPort::reserve();
  ASSERT_TRUE(unused);
  const auto connected = ClusterClient(options_for({{"127.0.0.1", unused->number()}})).connect();
  ASSERT_FALSE(connected);
  EXPECT_EQ(connected.error().code, ErrorCode::kUnavailable);
  EXPECT_THAT(connected.error().context, HasSubstr("Connection refused"));
}

TEST_F(ClusterClientTest, DoesNotRetryPlainWriteAfterDisconnect) {
  FakeNode one(Script{FakeNode::kDisconnect});
  FakeNode two(Script{"+OK\r\n"});
  ClusterClient client(options_for({one.address(), two.address()}));
  const auto reply = client.call({"INCR", "k"}, CommandKind::kWrite);
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kTimeout);
  EXPECT_THAT(two.commands(), IsEmpty());
}

TEST_F(ClusterClientTest, ReadFailsOverOnTimeout) {
  FakeNode one(Script{FakeNode::kNoReply});
  FakeNode two(Script{"$1\r\nv\r\n"});
  ClusterClient client(options_for({one.address(), two.address()}));
  EXPECT_EQ(client.call({"GET", "k"}, CommandKind::kRead), kv::Reply::bulk("v"));
}

// The retry is safe because the first node hangs before the command is sent.
TEST_F(ClusterClientTest, PlainWriteFailsOverOnHandshakeTimeout) {
  FakeNode one(Script{FakeNode::kNoReply});
  FakeNode two(Script{"+OK\r\n", "+OK\r\n"});
  auto options = options_for({one.address(), two.address()});
  options.password = "secret";
  ClusterClient client(options);
  EXPECT_EQ(client.call({"SET", "k", "v"}, CommandKind::kWrite), kv::Reply::ok());
}

TEST_F(ClusterClientTest, AuthenticatesBeforeFirstCommand) {
  FakeNode node(Script{"+OK\r\n", "+PONG\r\n"});
  auto options = options_for({node.address()});
  options.password = "secret";
  ClusterClient client(options);
  EXPECT_EQ(client.call({"PING"}, CommandKind::kRead), kv::Reply::simple("PONG"));
  EXPECT_THAT(node.commands(), ElementsAre("AUTH secret", "PING"));
}

TEST_F(ClusterClientTest, DoesNotRetryWrongPassword) {
  FakeNode one(Script{"-WRONGPASS invalid username-password pair\r\n"});
  FakeNode two;
  auto options = options_for({one.address(), two.address()});
  options.password = "wrong";
  EXPECT_EQ(ClusterClient(options).call({"SET", "k", "v"}, CommandKind::kWrite),
            kv::Reply::error("WRONGPASS invalid username-password pair"));
  EXPECT_THAT(two.commands(), IsEmpty());
}

TEST_F(ClusterClientTest, SendsPasswordInHello) {
  FakeNode node(Script{"%1\r\n+proto\r\n:3\r\n", "%1\r\n+role\r\n+leader\r\n"});
  auto options = options_for({node.address()});
  options.resp3 = true;
  options.password = "secret";
  ClusterClient client(options);
  EXPECT_EQ(client.call({"KV.STATUS"}, CommandKind::kRead),
            kv::Reply::map({{kv::Reply::simple("role"), kv::Reply::simple("leader")}}));
  EXPECT_THAT(node.commands(), ElementsAre("HELLO 3 AUTH default secret", "KV.STATUS"));
}

TEST_F(ClusterClientTest, NonRespServerIsUnavailable) {
  FakeNode node({}, "HTTP/1.1 400 Bad Request\r\n");
  auto options = options_for({node.address()});
  options.timeouts.call = std::chrono::milliseconds(100);
  ClusterClient client(options);
  const auto reply = client.call({"SET", "k", "v"}, CommandKind::kWrite);
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kUnavailable);
  EXPECT_THAT(reply.error().context, HasSubstr("invalid RESP"));
}

TEST_F(ClusterClientTest, MalformedReplyMeansUnknownOutcome) {
  FakeNode node(Script{"+OK\r\n", "HTTP/1.1 400 Bad Request\r\n"});
  ClusterClient client(options_for({node.address()}));
  ASSERT_TRUE(client.call({"SET", "k", "u"}, CommandKind::kWrite));
  const auto reply = client.call({"SET", "k", "v"}, CommandKind::kWrite);
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kTimeout);
  EXPECT_THAT(reply.error().context, HasSubstr("invalid RESP"));
}

}  // namespace
}  // namespace kvcluster::client
