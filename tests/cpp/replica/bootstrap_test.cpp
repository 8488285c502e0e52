#include "replica/bootstrap.hpp"

#include <gtest/gtest.h>

namespace kvcluster::replica {
namespace {

raft::Incarnation incarnation(std::uint8_t number) {
  raft::Incarnation value{};
  value.fill(number);
  return value;
}

ClusterId cluster(std::uint8_t number) {
  ClusterId id{};
  id.fill(number);
  return id;
}

Bootstrap::Options options(std::uint64_t self, bool force = false) {
  Bootstrap::Options given;
  given.self = NodeId(self);
  given.incarnation = incarnation(static_cast<std::uint8_t>(self));
  for (std::uint64_t id = 1; id <= 3; ++id) {
    given.members.push_back(
        {NodeId(id), raft::MemberRole::kVoter, {}, "127.0.0.1:900" + std::to_string(id)});
  }
  given.force = force;
  given.new_cluster_id = cluster(static_cast<std::uint8_t>(100 + self));
  return given;
}

Hello hello(std::uint64_t from, std::uint64_t to) {
  Hello said;
  said.from = NodeId(from);
  said.to = NodeId(to);
  said.incarnation = incarnation(static_cast<std::uint8_t>(from));
  said.members = {NodeId(1), NodeId(2), NodeId(3)};
  return said;
}

GenesisOffer offer(const Genesis& genesis) { return {genesis, {}, genesis.configuration}; }

TEST(Bootstrap, TheLowestIdMakesTheGenesisOnceAllAreReachableAndEmpty) {
  Bootstrap bootstrap(options(1));
  EXPECT_FALSE(bootstrap.genesis());
  ASSERT_TRUE(bootstrap.peer_hello(hello(2, 1)));
  EXPECT_FALSE(bootstrap.genesis());
  ASSERT_TRUE(bootstrap.peer_hello(hello(3, 1)));
  ASSERT_TRUE(bootstrap.genesis());
  EXPECT_EQ(bootstrap.genesis()->cluster_id, cluster(101));
  EXPECT_EQ(bootstrap.genesis()->configuration.find(NodeId(3))->incarnation, incarnation(3));
}

// It would be let in, and refused at its next start.
TEST(Bootstrap, AGenesisWithOtherMembersIsRefused) {
  Bootstrap bootstrap(options(2));
  Genesis genesis{cluster(7), {}, {options(2).members}};
  genesis.configuration.members[1].incarnation = incarnation(2);
  Genesis other = genesis;
  other.configuration.members.pop_back();
  const Status refused = bootstrap.offered(offer(other));
  ASSERT_FALSE(refused);
  EXPECT_NE(refused.error().context.find("has the members 1,2, and node 2 was started with 1,2,3"),
            std::string::npos);
  EXPECT_TRUE(bootstrap.offered(offer(genesis)));
}

TEST(Bootstrap, OthersNeverMakeOne) {
  Bootstrap bootstrap(options(2));
  ASSERT_TRUE(bootstrap.peer_hello(hello(1, 2)));
  ASSERT_TRUE(bootstrap.peer_hello(hello(3, 2)));
  EXPECT_FALSE(bootstrap.genesis());
  EXPECT_NE(bootstrap.why().find("waiting for node 1 to form it"), std::string::npos);
}

TEST(Bootstrap, AMemberThatWentAwayAgainDoesNotCountAsReachable) {
  Bootstrap bootstrap(options(1));
  ASSERT_TRUE(bootstrap.peer_hello(hello(2, 1)));
  bootstrap.peer_lost(NodeId(2));
  ASSERT_TRUE(bootstrap.peer_hello(hello(3, 1)));
  EXPECT_FALSE(bootstrap.genesis());
  EXPECT_NE(bootstrap.why().find("node(s) 2"), std::string::npos);
}

// Otherwise a member of a living cluster could be drawn into a second one.
TEST(Bootstrap, MakesNoSecondClusterWhenAMemberBelongsToOneAlready) {
  Bootstrap bootstrap(options(1));
  ASSERT_TRUE(bootstrap.peer_hello(hello(2, 1)));
  Hello member = hello(3, 1);
  member.cluster_id = cluster(9);
  ASSERT_TRUE(bootstrap.peer_hello(member));
  EXPECT_FALSE(bootstrap.genesis());
}

TEST(Bootstrap, RefusesAPeerThatWasToldOtherMembers) {
  Bootstrap bootstrap(options(1));
  Hello other = hello(2, 1);
  other.members = {NodeId(2), NodeId(3), NodeId(4)};
  const Status status = bootstrap.peer_hello(other);
  ASSERT_FALSE(status);
  EXPECT_EQ(status.error().code, ErrorCode::kWrongIdentity);
  EXPECT_NE(status.error().context.find("same --peers"), std::string::npos);
}

TEST(Bootstrap, RefusesAStranger) {
  Bootstrap bootstrap(options(1));
  EXPECT_FALSE(bootstrap.peer_hello(hello(7, 1)));
}

TEST(Bootstrap, AcceptsAnOfferThatNamesItsIncarnation) {
  Bootstrap maker(options(1));
  ASSERT_TRUE(maker.peer_hello(hello(2, 1)));
  ASSERT_TRUE(maker.peer_hello(hello(3, 1)));
  Bootstrap taker(options(2));
  ASSERT_TRUE(taker.offered(offer(*maker.genesis())));
  EXPECT_EQ(taker.genesis(), maker.genesis());
}

TEST(Bootstrap, RefusesAnOfferThatKnowsAnotherIncarnationOfIt) {
  Bootstrap maker(options(1));
  ASSERT_TRUE(maker.peer_hello(hello(2, 1)));
  ASSERT_TRUE(maker.peer_hello(hello(3, 1)));
  Bootstrap::Options emptied = options(2);
  emptied.incarnation = incarnation(77);
  Bootstrap taker(emptied);
  const Status status = taker.offered(offer(*maker.genesis()));
  ASSERT_FALSE(status);
  EXPECT_NE(status.error().context.find("emptied"), std::string::npos);
  EXPECT_FALSE(taker.genesis());
}

constexpr Predecessor kBackup = {{9}, {Term(4), Index(70)}, Index(50)};

Bootstrap::Options with_backup(std::uint64_t self) {
  Bootstrap::Options given = options(self);
  given.predecessor = kBackup;
  return given;
}

Hello hello_with_backup(std::uint64_t from, std::uint64_t to) {
  Hello said = hello(from, to);
  said.log_end = kBackup.last.index;
  return said;
}

TEST(Bootstrap, WhoHoldsABackupMakesTheGenesisWhateverItsId) {
  Bootstrap maker(with_backup(3));
  Bootstrap lowest(options(1));
  ASSERT_TRUE(maker.peer_hello(hello(1, 3)));
  ASSERT_TRUE(lowest.peer_hello(hello(2, 1)));
  EXPECT_FALSE(maker.genesis());
  ASSERT_TRUE(maker.peer_hello(hello(2, 3)));
  ASSERT_TRUE(lowest.peer_hello(hello_with_backup(3, 1)));
  EXPECT_FALSE(lowest.genesis());
  EXPECT_NE(lowest.why().find("waiting for node 3 to form it"), std::string::npos);
  ASSERT_TRUE(maker.genesis());
  EXPECT_EQ(maker.genesis()->predecessor, kBackup);
  EXPECT_EQ(maker.genesis()->entry(), (raft::EntryId{Term(5), Index(71)}));
}

// Not even one that was told to go ahead forms a cluster without the data.
TEST(Bootstrap, NobodyFormsAClusterBesideABackup) {
  Bootstrap forced(options(1, true));
  ASSERT_TRUE(forced.peer_hello(hello_with_backup(3, 1)));
  EXPECT_FALSE(forced.genesis());
}

TEST(Bootstrap, OfTwoBackupsNoneIsChosen) {
  Bootstrap bootstrap(with_backup(1));
  ASSERT_TRUE(bootstrap.peer_hello(hello_with_backup(2, 1)));
  ASSERT_TRUE(bootstrap.peer_hello(hello(3, 1)));
  EXPECT_FALSE(bootstrap.genesis());
  EXPECT_NE(bootstrap.why().find("nodes 1,2 each hold a backup"), std::string::npos);
}

TEST(Bootstrap, ABackupIsNotGivenUpForAClusterThatWasFormedWithoutIt) {
  Genesis genesis{cluster(7), {}, {options(2).members}};
  genesis.configuration.members[1].incarnation = incarnation(2);
  Bootstrap holder(with_backup(2));
  const Status refused = holder.offered(offer(genesis));
  ASSERT_FALSE(refused);
  EXPECT_NE(refused.error().context.find("without it"), std::string::npos);
}

TEST(Genesis, SkipsToItsMinimumIndex) {
  Genesis genesis{cluster(7), {1}, {options(2).members}, kBackup};
  genesis.predecessor->min_index = Index(5000);
  EXPECT_EQ(genesis.entry(), (raft::EntryId{Term(5), Index(5000)}));
}

TEST(Genesis, IsReadAsItWasWritten) {
  Genesis genesis{cluster(7), {1}, {options(2).members}};
  for (const std::optional<Predecessor>& predecessor : {std::optional<Predecessor>(), {kBackup}}) {
    genesis.predecessor = predecessor;
    Bytes encoded;
    encode(genesis, encoded);
    EXPECT_EQ(encoded.front(), predecessor ? 2 : 1);
    const auto decoded = decode_genesis(encoded);
    ASSERT_TRUE(decoded);
    EXPECT_EQ(*decoded, genesis);
    EXPECT_FALSE(decode_genesis(BytesView(encoded).substr(0, encoded.size() - 1)));
  }
}

TEST(Bootstrap, TakesThePlaceOfADataDirectoryThatWasLost) {
  Genesis genesis{cluster(7), {}, {options(2).members}};
  GenesisOffer given = offer(genesis);
  given.configuration.members[1].incarnation = incarnation(77);
  given.floor = {Term(3), Index(40)};
  Bootstrap::Options emptied = options(2);
  emptied.incarnation = incarnation(77);
  Bootstrap taker(emptied);
  ASSERT_TRUE(taker.offered(given));
  EXPECT_EQ(taker.genesis(), genesis);
  EXPECT_EQ(taker.place(), given);
}

TEST(Bootstrap, ForceNeedsAMajorityAndLeavesTheUnreachableUnclaimed) {
  Bootstrap bootstrap(options(2, true));
  EXPECT_FALSE(bootstrap.genesis());
  ASSERT_TRUE(bootstrap.peer_hello(hello(3, 2)));
  ASSERT_TRUE(bootstrap.genesis());
  EXPECT_EQ(bootstrap.genesis()->configuration.find(NodeId(2))->incarnation, incarnation(2));
  EXPECT_EQ(bootstrap.genesis()->configuration.find(NodeId(3))->incarnation, incarnation(3));
  EXPECT_EQ(bootstrap.genesis()->configuration.find(NodeId(1))->incarnation, raft::Incarnation{});
}

TEST(Bootstrap, AMemberWhosePlaceIsUnclaimedTakesTheOffer) {
  Bootstrap maker(options(2, true));
  ASSERT_TRUE(maker.peer_hello(hello(3, 2)));
  Bootstrap late(options(1));
  ASSERT_TRUE(late.offered(offer(*maker.genesis())));
  EXPECT_EQ(late.genesis(), maker.genesis());
}

class AdmissionTest : public testing::Test {
 protected:
  AdmissionTest() {
    for (std::uint64_t id = 1; id <= 3; ++id) {
      configuration.members.push_back(
          {NodeId(id), raft::MemberRole::kVoter, incarnation(static_cast<std::uint8_t>(id)), ""});
    }
  }
  Admission::Verdict verdict(const Hello& said) {
    return admit(said, NodeId(1), cluster(1), configuration).verdict;
  }
  Hello member(std::uint64_t from) {
    Hello said = hello(from, 1);
    said.cluster_id = cluster(1);
    return said;
  }
  raft::Configuration configuration;
};

TEST_F(AdmissionTest, WelcomesAMember) {
  EXPECT_EQ(verdict(member(2)), Admission::Verdict::kWelcome);
}

TEST_F(AdmissionTest, OffersTheGenesisToAKnownMemberThatIsStillEmpty) {
  EXPECT_EQ(verdict(hello(2, 1)), Admission::Verdict::kOfferGenesis);
}

TEST_F(AdmissionTest, KnowsAMemberThatComesBackWithAnotherDataDirectory) {
  Hello emptied = hello(2, 1);
  emptied.incarnation = incarnation(99);
  EXPECT_EQ(verdict(emptied), Admission::Verdict::kReplace);
  Hello foreign = member(2);
  foreign.incarnation = incarnation(99);
  const Admission admission = admit(foreign, NodeId(1), cluster(1), configuration);
  EXPECT_EQ(admission.verdict, Admission::Verdict::kRefuse);
  EXPECT_NE(admission.sentence.find("another data directory"), std::string::npos);
}

TEST_F(AdmissionTest, RefusesAnotherClusterAStrangerItselfAndAWrongAddress) {
  Hello foreign = member(2);
  foreign.cluster_id = cluster(2);
  EXPECT_EQ(verdict(foreign), Admission::Verdict::kRefuse);
  EXPECT_EQ(verdict(member(9)), Admission::Verdict::kRefuse);
  EXPECT_EQ(verdict(member(1)), Admission::Verdict::kRefuse);
  Hello misdirected = member(2);
  misdirected.to = NodeId(3);
  EXPECT_EQ(verdict(misdirected), Admission::Verdict::kRefuse);
}

TEST_F(AdmissionTest, BindsAMemberThatWasUnknownAtTheGenesis) {
  configuration.members[1].incarnation = {};
  EXPECT_EQ(verdict(hello(2, 1)), Admission::Verdict::kClaim);
}

TEST(Genesis, SurvivesEncoding) {
  Bootstrap bootstrap(options(2, true));
  ASSERT_TRUE(bootstrap.peer_hello(hello(3, 2)));
  Bytes encoded;
  encode(*bootstrap.genesis(), encoded);
  const auto decoded = decode_genesis(encoded);
  ASSERT_TRUE(decoded);
  EXPECT_EQ(*decoded, *bootstrap.genesis());
}

TEST(Genesis, RefusesEveryTruncation) {
  Bootstrap bootstrap(options(2, true));
  ASSERT_TRUE(bootstrap.peer_hello(hello(3, 2)));
  Bytes encoded;
  encode(*bootstrap.genesis(), encoded);
  for (std::size_t size = 0; size < encoded.size(); ++size) {
    EXPECT_FALSE(decode_genesis(BytesView(encoded).substr(0, size))) << size;
  }
  EXPECT_FALSE(decode_genesis(encoded + "x"));
}

}  // namespace
}  // namespace kvcluster::replica
