#include "node/peers/bootstrap.hpp"

#include <gtest/gtest.h>

namespace kvcluster::node {
namespace {

raft::Incarnation incarnation(std::uint8_t number) {
  raft::Incarnation value{};
  value.fill(number);
  return value;
}

replica::ClusterId cluster(std::uint8_t number) {
  replica::ClusterId id{};
  id.fill(number);
  return id;
}

Bootstrap::Options options(std::uint64_t self, bool force = false) {
  Bootstrap::Options result;
  result.self = NodeId(self);
  result.incarnation = incarnation(static_cast<std::uint8_t>(self));
  for (std::uint64_t id = 1; id <= 3; ++id) {
    result.members.push_back(
        {NodeId(id), raft::MemberRole::kVoter, {}, "127.0.0.1:900" + std::to_string(id)});
  }
  result.force = force;
  result.new_cluster_id = cluster(static_cast<std::uint8_t>(100 + self));
  return result;
}

replica::Hello hello(std::uint64_t from, std::uint64_t to) {
  replica::Hello message;
  message.from = NodeId(from);
  message.to = NodeId(to);
  message.incarnation = incarnation(static_cast<std::uint8_t>(from));
  message.members = {NodeId(1), NodeId(2), NodeId(3)};
  return message;
}

replica::GenesisOffer offer(const replica::Genesis& genesis) {
  return {genesis, {}, genesis.configuration};
}

TEST(Bootstrap, LowestIdCreatesGenesisWhenAllAreReachable) {
  Bootstrap bootstrap(options(1));
  EXPECT_FALSE(bootstrap.genesis());
  ASSERT_TRUE(bootstrap.on_hello(hello(2, 1)));
  EXPECT_FALSE(bootstrap.genesis());
  ASSERT_TRUE(bootstrap.on_hello(hello(3, 1)));
  ASSERT_TRUE(bootstrap.genesis());
  EXPECT_EQ(bootstrap.genesis()->cluster_id, cluster(101));
  EXPECT_EQ(bootstrap.genesis()->configuration.find(NodeId(3))->incarnation, incarnation(3));
}

// Otherwise the node would join successfully but fail on its next start.
TEST(Bootstrap, RejectsGenesisWithDifferentMembers) {
  Bootstrap bootstrap(options(2));
  replica::Genesis genesis{cluster(7), {}, {options(2).members}};
  genesis.configuration.members[1].incarnation = incarnation(2);
  replica::Genesis other = genesis;
  other.configuration.members.pop_back();
  const Status status = bootstrap.on_offer(offer(other));
  ASSERT_FALSE(status);
  EXPECT_NE(status.error().context.find("has members 1,2, but node 2 was started with 1,2,3"),
            std::string::npos);
  EXPECT_TRUE(bootstrap.on_offer(offer(genesis)));
}

TEST(Bootstrap, HigherIdDoesNotCreateGenesis) {
  Bootstrap bootstrap(options(2));
  ASSERT_TRUE(bootstrap.on_hello(hello(1, 2)));
  ASSERT_TRUE(bootstrap.on_hello(hello(3, 2)));
  EXPECT_FALSE(bootstrap.genesis());
  EXPECT_NE(bootstrap.wait_reason().find("waiting for node 1 to form it"), std::string::npos);
}

TEST(Bootstrap, DisconnectedPeerIsNotReachable) {
  Bootstrap bootstrap(options(1));
  ASSERT_TRUE(bootstrap.on_hello(hello(2, 1)));
  bootstrap.on_peer_lost(NodeId(2));
  ASSERT_TRUE(bootstrap.on_hello(hello(3, 1)));
  EXPECT_FALSE(bootstrap.genesis());
  EXPECT_NE(bootstrap.wait_reason().find("node(s) 2"), std::string::npos);
}

// Otherwise a member of an existing cluster could become part of a second cluster.
TEST(Bootstrap, NoGenesisIfPeerHasCluster) {
  Bootstrap bootstrap(options(1));
  ASSERT_TRUE(bootstrap.on_hello(hello(2, 1)));
  replica::Hello member = hello(3, 1);
  member.cluster_id = cluster(9);
  ASSERT_TRUE(bootstrap.on_hello(member));
  EXPECT_FALSE(bootstrap.genesis());
}

TEST(Bootstrap, RejectsPeerWithDifferentMembers) {
  Bootstrap bootstrap(options(1));
  replica::Hello other = hello(2, 1);
  other.members = {NodeId(2), NodeId(3), NodeId(4)};
  const Status status = bootstrap.on_hello(other);
  ASSERT_FALSE(status);
  EXPECT_EQ(status.error().code, ErrorCode::kWrongIdentity);
  EXPECT_NE(status.error().context.find("same --peers"), std::string::npos);
}

TEST(Bootstrap, RejectsUnknownPeer) {
  Bootstrap bootstrap(options(1));
  EXPECT_FALSE(bootstrap.on_hello(hello(7, 1)));
}

TEST(Bootstrap, AcceptsOfferWithMatchingIncarnation) {
  Bootstrap creator(options(1));
  ASSERT_TRUE(creator.on_hello(hello(2, 1)));
  ASSERT_TRUE(creator.on_hello(hello(3, 1)));
  Bootstrap joiner(options(2));
  ASSERT_TRUE(joiner.on_offer(offer(*creator.genesis())));
  EXPECT_EQ(joiner.genesis(), creator.genesis());
}

TEST(Bootstrap, RejectsOfferWithDifferentIncarnation) {
  Bootstrap creator(options(1));
  ASSERT_TRUE(creator.on_hello(hello(2, 1)));
  ASSERT_TRUE(creator.on_hello(hello(3, 1)));
  Bootstrap::Options wiped = options(2);
  wiped.incarnation = incarnation(77);
  Bootstrap joiner(wiped);
  const Status status = joiner.on_offer(offer(*creator.genesis()));
  ASSERT_FALSE(status);
  EXPECT_NE(status.error().context.find("wiped"), std::string::npos);
  EXPECT_FALSE(joiner.genesis());
}

constexpr replica::Predecessor kBackup = {{9}, {Term(4), Index(70)}, Index(50)};

Bootstrap::Options with_backup(std::uint64_t self) {
  Bootstrap::Options result = options(self);
  result.predecessor = kBackup;
  return result;
}

replica::Hello hello_with_backup(std::uint64_t from, std::uint64_t to) {
  replica::Hello message = hello(from, to);
  message.log_end = kBackup.last.index;
  return message;
}

TEST(Bootstrap, RestoredNodeCreatesGenesis) {
  Bootstrap creator(with_backup(3));
  Bootstrap lowest(options(1));
  ASSERT_TRUE(creator.on_hello(hello(1, 3)));
  ASSERT_TRUE(lowest.on_hello(hello(2, 1)));
  EXPECT_FALSE(creator.genesis());
  ASSERT_TRUE(creator.on_hello(hello(2, 3)));
  ASSERT_TRUE(lowest.on_hello(hello_with_backup(3, 1)));
  EXPECT_FALSE(lowest.genesis());
  EXPECT_NE(lowest.wait_reason().find("waiting for node 3 to form it"), std::string::npos);
  ASSERT_TRUE(creator.genesis());
  EXPECT_EQ(creator.genesis()->predecessor, kBackup);
  EXPECT_EQ(creator.genesis()->entry(), (raft::EntryId{Term(5), Index(71)}));
}

// Even a forced bootstrap must not form a cluster without the restored data.
TEST(Bootstrap, ForcedNodeDefersToRestoredPeer) {
  Bootstrap forced(options(1, true));
  ASSERT_TRUE(forced.on_hello(hello_with_backup(3, 1)));
  EXPECT_FALSE(forced.genesis());
}

TEST(Bootstrap, NoGenesisWithTwoRestoredNodes) {
  Bootstrap bootstrap(with_backup(1));
  ASSERT_TRUE(bootstrap.on_hello(hello_with_backup(2, 1)));
  ASSERT_TRUE(bootstrap.on_hello(hello(3, 1)));
  EXPECT_FALSE(bootstrap.genesis());
  EXPECT_NE(bootstrap.wait_reason().find("nodes 1,2 were each restored from a backup"),
            std::string::npos);
}

TEST(Bootstrap, RestoredNodeRejectsUnrelatedGenesis) {
  replica::Genesis genesis{cluster(7), {}, {options(2).members}};
  genesis.configuration.members[1].incarnation = incarnation(2);
  Bootstrap restored(with_backup(2));
  const Status status = restored.on_offer(offer(genesis));
  ASSERT_FALSE(status);
  EXPECT_NE(status.error().context.find("without it"), std::string::npos);
}

TEST(Genesis, StartsAtMinIndex) {
  replica::Genesis genesis{cluster(7), {1}, {options(2).members}, kBackup};
  genesis.predecessor->min_index = Index(5000);
  EXPECT_EQ(genesis.entry(), (raft::EntryId{Term(5), Index(5000)}));
}

TEST(Genesis, RoundTripWithAndWithoutPredecessor) {
  replica::Genesis genesis{cluster(7), {1}, {options(2).members}};
  for (const std::optional<replica::Predecessor>& predecessor :
       {std::optional<replica::Predecessor>(), {kBackup}}) {
    genesis.predecessor = predecessor;
    Bytes encoded;
    encode(genesis, encoded);
    EXPECT_EQ(encoded.front(), predecessor ? 2 : 1);
    const auto decoded = replica::decode_genesis(encoded);
    ASSERT_TRUE(decoded);
    EXPECT_EQ(*decoded, genesis);
    EXPECT_FALSE(replica::decode_genesis(BytesView(encoded).substr(0, encoded.size() - 1)));
  }
}

TEST(Bootstrap, ReplacesLostDataDirectory) {
  replica::Genesis genesis{cluster(7), {}, {options(2).members}};
  replica::GenesisOffer replacement = offer(genesis);
  replacement.configuration.members[1].incarnation = incarnation(77);
  replacement.floor = {Term(3), Index(40)};
  Bootstrap::Options wiped = options(2);
  wiped.incarnation = incarnation(77);
  Bootstrap joiner(wiped);
  ASSERT_TRUE(joiner.on_offer(replacement));
  EXPECT_EQ(joiner.genesis(), genesis);
  EXPECT_EQ(joiner.replacement_offer(), replacement);
}

TEST(Bootstrap, ForceRequiresMajorityAndLeavesOthersUnbound) {
  Bootstrap bootstrap(options(2, true));
  EXPECT_FALSE(bootstrap.genesis());
  ASSERT_TRUE(bootstrap.on_hello(hello(3, 2)));
  ASSERT_TRUE(bootstrap.genesis());
  EXPECT_EQ(bootstrap.genesis()->configuration.find(NodeId(2))->incarnation, incarnation(2));
  EXPECT_EQ(bootstrap.genesis()->configuration.find(NodeId(3))->incarnation, incarnation(3));
  EXPECT_EQ(bootstrap.genesis()->configuration.find(NodeId(1))->incarnation, raft::Incarnation{});
}

TEST(Bootstrap, UnboundMemberAcceptsOffer) {
  Bootstrap creator(options(2, true));
  ASSERT_TRUE(creator.on_hello(hello(3, 2)));
  Bootstrap late(options(1));
  ASSERT_TRUE(late.on_offer(offer(*creator.genesis())));
  EXPECT_EQ(late.genesis(), creator.genesis());
}

class AdmissionTest : public testing::Test {
 protected:
  AdmissionTest() {
    for (std::uint64_t id = 1; id <= 3; ++id) {
      configuration.members.push_back(
          {NodeId(id), raft::MemberRole::kVoter, incarnation(static_cast<std::uint8_t>(id)), ""});
    }
  }
  Admission::Verdict verdict(const replica::Hello& message) {
    return admit(message, NodeId(1), cluster(1), configuration).verdict;
  }
  replica::Hello member(std::uint64_t from) {
    replica::Hello message = hello(from, 1);
    message.cluster_id = cluster(1);
    return message;
  }
  raft::Configuration configuration;
};

TEST_F(AdmissionTest, AcceptsMember) { EXPECT_EQ(verdict(member(2)), Admission::Verdict::kAccept); }

TEST_F(AdmissionTest, OffersGenesisToEmptyMember) {
  EXPECT_EQ(verdict(hello(2, 1)), Admission::Verdict::kOfferGenesis);
}

TEST_F(AdmissionTest, DetectsChangedDataDirectory) {
  replica::Hello wiped = hello(2, 1);
  wiped.incarnation = incarnation(99);
  EXPECT_EQ(verdict(wiped), Admission::Verdict::kReplace);
  replica::Hello foreign = member(2);
  foreign.incarnation = incarnation(99);
  const Admission admission = admit(foreign, NodeId(1), cluster(1), configuration);
  EXPECT_EQ(admission.verdict, Admission::Verdict::kRefuse);
  EXPECT_NE(admission.message.find("different data directory"), std::string::npos);
}

TEST_F(AdmissionTest, RejectsWrongClusterSenderOrRecipient) {
  replica::Hello foreign = member(2);
  foreign.cluster_id = cluster(2);
  EXPECT_EQ(verdict(foreign), Admission::Verdict::kRefuse);
  EXPECT_EQ(verdict(member(9)), Admission::Verdict::kRefuse);
  EXPECT_EQ(verdict(member(1)), Admission::Verdict::kRefuse);
  replica::Hello misdirected = member(2);
  misdirected.to = NodeId(3);
  EXPECT_EQ(verdict(misdirected), Admission::Verdict::kRefuse);
}

TEST_F(AdmissionTest, BindsUnboundMember) {
  configuration.members[1].incarnation = {};
  EXPECT_EQ(verdict(hello(2, 1)), Admission::Verdict::kBind);
}

TEST(Genesis, RoundTripWithUnboundMember) {
  Bootstrap bootstrap(options(2, true));
  ASSERT_TRUE(bootstrap.on_hello(hello(3, 2)));
  Bytes encoded;
  encode(*bootstrap.genesis(), encoded);
  const auto decoded = replica::decode_genesis(encoded);
  ASSERT_TRUE(decoded);
  EXPECT_EQ(*decoded, *bootstrap.genesis());
}

TEST(Genesis, RejectsTruncatedInputAndTrailingBytes) {
  Bootstrap bootstrap(options(2, true));
  ASSERT_TRUE(bootstrap.on_hello(hello(3, 2)));
  Bytes encoded;
  encode(*bootstrap.genesis(), encoded);
  for (std::size_t size = 0; size < encoded.size(); ++size) {
    EXPECT_FALSE(replica::decode_genesis(BytesView(encoded).substr(0, size))) << size;
  }
  EXPECT_FALSE(replica::decode_genesis(encoded + "x"));
}

TEST(Genesis, RejectsMalformedConfiguration) {
  Bytes members;
  raft::encode(raft::Configuration{}, members);
  Bytes encoded;
  encode(replica::Genesis{}, encoded);
  encoded.replace(encoded.size() - members.size(), members.size(), members.size(), '\xFF');
  EXPECT_FALSE(replica::decode_genesis(encoded));
}

TEST(Genesis, IsFirstEntryOfNewCluster) {
  EXPECT_EQ(replica::Genesis{}.entry(), (raft::EntryId{Term(1), Index(1)}));
}

TEST(Bootstrap, UnlistedPeerIsToleratedOnlyIfItHasCluster) {
  Bootstrap bootstrap(options(1));
  replica::Hello unlisted = hello(4, 1);
  EXPECT_FALSE(bootstrap.on_hello(unlisted));
  unlisted.cluster_id = cluster(7);
  EXPECT_TRUE(bootstrap.on_hello(unlisted));
}

TEST(Bootstrap, DelayedHelloDoesNotHideClusterOfPeer) {
  Bootstrap bootstrap(options(1));
  replica::Hello member = hello(2, 1);
  member.cluster_id = cluster(7);
  for (const replica::Hello& message : {member, hello(2, 1), hello(3, 1)})
    ASSERT_TRUE(bootstrap.on_hello(message));
  EXPECT_FALSE(bootstrap.genesis());
}

TEST(Bootstrap, OfferDoesNotReplaceOwnGenesis) {
  Bootstrap bootstrap(options(1));
  ASSERT_TRUE(bootstrap.on_hello(hello(2, 1)));
  ASSERT_TRUE(bootstrap.on_hello(hello(3, 1)));
  EXPECT_EQ(bootstrap.wait_reason(), "this node is forming the cluster");
  ASSERT_TRUE(bootstrap.on_offer(offer({cluster(7), {}, {options(1).members}})));
  EXPECT_EQ(bootstrap.genesis()->cluster_id, cluster(101));
}

TEST(Bootstrap, OfferAfterRemovalAdmitsOnlyRemainingMembers) {
  replica::GenesisOffer shrunk = offer({cluster(7), {}, {options(1).members}});
  shrunk.configuration.members.pop_back();
  EXPECT_TRUE(Bootstrap(options(2)).on_offer(shrunk));
  EXPECT_FALSE(Bootstrap(options(3)).on_offer(shrunk));
}

TEST_F(AdmissionTest, RestoredNodeAndOldClusterStayApart) {
  replica::Hello restored = hello(2, 1);
  restored.incarnation = incarnation(9);
  restored.log_end = Index(5);
  EXPECT_EQ(verdict(restored), Admission::Verdict::kRefuse);

  Bootstrap::Options with_backup = options(1);
  with_backup.predecessor.emplace();
  Bootstrap bootstrap(with_backup);
  ASSERT_TRUE(bootstrap.on_hello(member(2)));
  EXPECT_TRUE(bootstrap.wait_reason().contains("node 2 still has the data of another cluster"));
  EXPECT_TRUE(bootstrap.wait_reason().contains("dump away"));
}

TEST_F(AdmissionTest, OnlyEntriesAndSnapshotsIdentifyLeader) {
  const auto is_from_leader = [](raft::Body body) {
    const replica::PeerMessage messages[] = {replica::Busy{},
                                             raft::Message{{}, {}, {}, std::move(body)}};
    return has_leader_message(messages);
  };
  EXPECT_TRUE(is_from_leader(raft::AppendEntries{}));
  EXPECT_TRUE(is_from_leader(raft::InstallSnapshot{}));
  EXPECT_FALSE(is_from_leader(raft::RequestVote{}));
}

}  // namespace
}  // namespace kvcluster::node
