// Tests for the option validation shared by the command line, the Python bindings and tests.
#include "settings/node_options.hpp"

#include <gtest/gtest.h>

#include <string>

#include "raft/configuration.hpp"

namespace kvcluster::settings {
namespace {

NodeOptions valid_options() {
  NodeOptions options;
  options.id = NodeId(1);
  options.data_dir = "data";
  return options;
}

std::string validate(const NodeOptions& options) {
  const Status status = check(options);
  if (status) return "accepted";
  EXPECT_EQ(status.error().code, ErrorCode::kInvalidArgument);
  return status.error().context;
}

bool contains(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

TEST(NodeOptionsCheck, AcceptsSingleNodeDefaults) {
  EXPECT_EQ(validate(valid_options()), "accepted");
}

TEST(NodeOptionsCheck, NonLoopbackHostRequiresPassword) {
  for (const std::string host : {"10.0.0.1", "kv1.local", "127.example.com", "0.0.0.0",
                                 "::", "127.0.0.1,10.0.0.1", "::1 -::*"}) {
    NodeOptions options = valid_options();
    options.host = host;
    options.advertise = "kv1.local";
    EXPECT_TRUE(contains(validate(options), "requires a password")) << host;
    options.password = "secret";
    EXPECT_EQ(validate(options), "accepted") << host;
  }
}

TEST(NodeOptionsCheck, NodeWithoutPasswordStillNeedsPeerSecretAndCannotJoin) {
  NodeOptions options = valid_options();
  options.host = "10.0.0.1";
  options.allow_no_password = true;
  EXPECT_EQ(validate(options), "accepted");
  options.peers = {{NodeId(2), "10.0.0.2", 9001}};
  EXPECT_TRUE(contains(validate(options), "--peer-secret-file"));
  options.peer_secret = std::string(32, 'x');
  EXPECT_EQ(validate(options), "accepted");
  options.peers.clear();
  options.join = "10.0.0.2:9001";
  EXPECT_TRUE(contains(validate(options), "refuses membership changes"));
}

TEST(NodeOptionsCheck, LoopbackHostNeedsNoPassword) {
  for (const std::string host : {"127.0.0.1", "127.1.2.3", "::1", "localhost", "127.0.0.1 -::1"}) {
    NodeOptions options = valid_options();
    options.host = host;
    EXPECT_EQ(validate(options), "accepted") << host;
  }
}

TEST(NodeOptionsCheck, OneReachableHostIsAdvertisedAndRequiresPeerSecret) {
  NodeOptions options = valid_options();
  options.host = "127.0.0.1 -10.0.0.9 10.0.0.1";
  options.password = "secret";
  options.join = "10.0.0.2:9001";
  EXPECT_EQ(options.advertised_host(), "10.0.0.1");
  EXPECT_TRUE(contains(validate(options), "--peer-secret-file"));
}

TEST(NodeOptionsCheck, NodeWithOnlyUnixSocketHasNoPeers) {
  NodeOptions options = valid_options();
  options.no_plain_port = true;
  EXPECT_TRUE(contains(validate(options), "requires --tls-port or --unixsocket"));
  options.unixsocket = "socket";
  EXPECT_EQ(validate(options), "accepted");
  options.join = "9002";
  EXPECT_TRUE(contains(validate(options), "need a TCP port"));
  options.unixsocketperm = "778";
  EXPECT_TRUE(contains(validate(options), "octal"));
}

TEST(NodeOptionsCheck, TlsPortNeverDropsRequirementSilently) {
  NodeOptions options = valid_options();
  options.tls_port = 0;
  EXPECT_TRUE(contains(validate(options), "requires --tls-cert-file"));
  options.tls_cert_file = options.tls_key_file = "node.pem";
  EXPECT_TRUE(contains(validate(options), "--tls-ca-file"));
  options.tls_auth_clients = TlsAuthClients::kNo;
  EXPECT_EQ(validate(options), "accepted");
  options.given_settings = {"tls"};
  EXPECT_TRUE(contains(validate(options), "--tls required conflicts"));
}

TEST(NodeOptionsCheck, WildcardHostRequiresAdvertise) {
  NodeOptions options = valid_options();
  options.host = "0.0.0.0";
  options.password = "secret";
  EXPECT_TRUE(contains(validate(options), "advertise"));
  options.advertise = "::";
  EXPECT_TRUE(contains(validate(options), "cannot advertise"));
}

TEST(NodeOptionsCheck, RejectsLongHostName) {
  NodeOptions options = valid_options();
  options.advertise = std::string(256, 'h');
  EXPECT_TRUE(contains(validate(options), "255"));
}

TEST(NodeOptionsCheck, RequiresIdAndDataDirectory) {
  NodeOptions no_id = valid_options();
  no_id.id = kNoNode;
  EXPECT_TRUE(contains(validate(no_id), "node ID"));
  NodeOptions no_directory = valid_options();
  no_directory.data_dir.clear();
  EXPECT_TRUE(contains(validate(no_directory), "data directory"));
}

TEST(NodeOptionsCheck, RejectsInvalidPeers) {
  NodeOptions options = valid_options();
  options.peers = {{NodeId(1), "127.0.0.1", 9001}};
  EXPECT_TRUE(contains(validate(options), "itself as a peer"));
  options.peers = {{NodeId(2), "127.0.0.1", 0}};
  EXPECT_TRUE(contains(validate(options), "port"));
  options.peers = {{NodeId(2), "127.0.0.1", 9002}, {NodeId(2), "127.0.0.1", 9003}};
  EXPECT_TRUE(contains(validate(options), "twice"));
}

TEST(NodeOptionsCheck, RejectsTooManyMembers) {
  NodeOptions options = valid_options();
  for (std::uint64_t id = 2; id <= raft::kMaxMembers + 1; ++id) {
    options.peers.push_back({NodeId(id), "127.0.0.1", 9000});
  }
  EXPECT_TRUE(contains(validate(options), "at most"));
  options.peers.pop_back();
  EXPECT_EQ(validate(options), "accepted");
}

TEST(NodeOptionsCheck, RejectsInvalidHeartbeatInterval) {
  NodeOptions options = valid_options();
  options.heartbeat_interval = options.election_timeout.min;
  EXPECT_TRUE(contains(validate(options), "heartbeat"));
  options.heartbeat_interval = Duration::zero();
  EXPECT_TRUE(contains(validate(options), "heartbeat"));
}

}  // namespace
}  // namespace kvcluster::settings
