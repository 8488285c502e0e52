// Tests in which an attacker with most of a member's credentials impersonates that member.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <limits>
#include <memory>
#include <string>
#include <tuple>
#include <variant>
#include <vector>

#include "server/fake_peer.hpp"

namespace kvcluster::server {
namespace {

using ::testing::HasSubstr;

constexpr const char* kSecret = "an oak, a harbour, eleven spoons";
constexpr int kKeys = 10;

class NodeForgery : public FakePeerTest {
 protected:
  void SetUp() override {
    configure = [](settings::NodeOptions& options) { options.peer_secret = kSecret; };
    start_all();
    write(leader(), "key", kKeys, "value");
    ASSERT_TRUE(eventually([&] { return converged(kKeys); }));
    term = status(leader()).core.term;
    forged_term = Term(term.value() + 1000);  // Real elections never reach this term.
  }
  // Returns the hello that node 2 would send to node 1.
  [[nodiscard]] replica::Hello node_2_hello() {
    replica::Hello forged = hello(2, 1);
    forged.cluster_id = status(1).cluster_id;
    forged.incarnation = incarnation(2);
    forged.run_id = 7;
    return forged;
  }
  // Returns node 1's reason for rejecting `forged`, or an empty string if it sends none.
  [[nodiscard]] std::string rejection_reason(const replica::Hello& forged) {
    const auto greeting = FakePeer(port(1), forged, kSecret).read_greeting();
    const auto* refused = std::get_if<wire::Refusal>(&greeting);
    return refused == nullptr ? std::string() : refused->message;
  }
  // Accepts node 1's connection to node 2, skipping any connections from node 3.
  [[nodiscard]] static std::unique_ptr<FakePeer> accept_from_node_1(
      const FakePeerListener& listener) {
    for (;;) {
      auto link = FakePeer::accept(listener.socket(), kSecret);
      const auto greeting = link->read_greeting();
      const auto* peer_hello = std::get_if<replica::Hello>(&greeting);
      if (peer_hello == nullptr || peer_hello->from == NodeId(1)) return link;
    }
  }
  // Returns how many times node 1 has accepted a peer as node 2.
  [[nodiscard]] std::size_t connection_count() const {
    const std::string needle = "node 2 connected";
    const std::string log = read_log(1);
    std::size_t count = 0;
    for (std::size_t pos = log.find(needle); pos != std::string::npos;
         pos = log.find(needle, pos + 1)) {
      ++count;
    }
    return count;
  }
  // Checks that the cluster kept its data, accepts writes and did not adopt the forged term.
  void expect_healthy() {
    write(leader(), "more", 1, "value");
    EXPECT_TRUE(eventually([&] { return converged(kKeys + 1); }));
    for (const auto& [id, node] : nodes) EXPECT_LT(status(id).core.term, forged_term);
  }

  Term term;
  Term forged_term;
};

TEST_F(NodeForgery, WrongSecretGetsNoReply) {
  FakePeer peer(port(1), node_2_hello(), "a lamp, a river, two hundred mules");
  EXPECT_TRUE(peer.wait_closed());
  expect_healthy();
}

TEST_F(NodeForgery, SecretAloneDoesNotGrantMembership) {
  replica::Hello forged = node_2_hello();
  forged.cluster_id = {1, 2, 3};
  EXPECT_THAT(rejection_reason(forged), HasSubstr("cluster"));
  forged = node_2_hello();
  forged.from = NodeId(9);
  EXPECT_THAT(rejection_reason(forged), HasSubstr("does not know member 9"));
  forged = node_2_hello();
  forged.from = NodeId(1);
  forged.to = NodeId(2);  // reflects node 1's own hello back to it
  EXPECT_THAT(rejection_reason(forged), HasSubstr("this is node 1, not node 2"));
  expect_healthy();
}

// The hello looks like that of a member with a wiped disk. The peer is kept waiting, and its
// messages are ignored.
TEST_F(NodeForgery, IgnoresPeerWithWrongIncarnation) {
  stop(2);
  replica::Hello forged = hello(2, 1);
  forged.cluster_id = status(1).cluster_id;
  FakePeer peer(port(1), forged, kSecret);
  std::ignore = peer.read_greeting();
  peer.send(raft::Message{NodeId(2), NodeId(1), forged_term, raft::AppendEntries{}});
  peer.send(raft::Message{NodeId(2), NodeId(1), forged_term, raft::RequestVote{}});
  peer.send("this is not a frame");
  EXPECT_TRUE(peer.wait_closed());
  start(2);
  expect_healthy();
}

// An invalid message, even from a fully connected member, must close the connection without
// crashing the node.
TEST_F(NodeForgery, InvalidMessageOnlyClosesConnection) {
  const replica::Hello forged = node_2_hello();
  stop(2);
  const Term max_term(std::numeric_limits<std::uint64_t>::max());
  const Term newer_term(term.value() + 10);  // above the term of any leader elected without node 2
  const auto garbage = [](raft::EntryKind kind) {
    return raft::Entry{Term(1), Index(1), kind, Slice::copy_of("eight bytes, and then garbage")};
  };
  raft::AppendEntries command;
  command.entries = {garbage(raft::EntryKind::kCommand)};
  raft::AppendEntries configuration;
  configuration.entries = {garbage(raft::EntryKind::kConfiguration)};
  raft::AppendEntries committed;
  committed.commit_index = Index(std::numeric_limits<std::uint64_t>::max());
  const std::vector<replica::PeerMessage> invalid_messages = {
      raft::Message{NodeId(2), NodeId(1), max_term, raft::RequestVote{}},
      raft::Message{NodeId(2), NodeId(1), max_term, raft::AppendEntries{}},
      raft::Message{NodeId(2), NodeId(1), newer_term, command},
      raft::Message{NodeId(2), NodeId(1), newer_term, configuration},
      raft::Message{NodeId(2), NodeId(1), newer_term, committed},
      raft::Message{NodeId(3), NodeId(1), term, raft::AppendEntries{}},
      replica::Forward{1, Slice::copy_of("no request")},
  };
  {
    const FakePeerListener listener(port(2));
    const auto link = accept_from_node_1(listener);
    Bytes greeting;
    wire::encode(forged, greeting);
    link->send(greeting);
    for (const replica::PeerMessage& message : invalid_messages) {
      const std::size_t before = connection_count();
      FakePeer peer(port(1), forged, kSecret);
      ASSERT_TRUE(peer.is_accepted());
      ASSERT_TRUE(eventually([&] { return connection_count() > before; }));
      peer.send(message);
      peer.send("this is not a frame");
      EXPECT_TRUE(peer.wait_closed());
    }
  }
  EXPECT_TRUE(eventually_logs(1, "malformed command entry"));
  start(2);
  expect_healthy();
}

}  // namespace
}  // namespace kvcluster::server
