// What a peer may send that is broken, or means harm: its connection ends, the node goes on.
#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "replica/replica_cluster.hpp"
#include "wire/random_peer_message.hpp"

namespace kvcluster::replica {
namespace {

class Nonsense : public ::testing::Test {
 protected:
  Nonsense() : leader(cluster.wait_for_leader()), victim(cluster.other_than(leader)) {
    cluster.call(leader, {"SET", "k", "v"});
    cluster.run_ms(100);
  }

  [[nodiscard]] Status send(raft::Body body, std::uint64_t from, Term term) {
    return cluster.at(victim).receive(
        cluster.now(), NodeId(from),
        raft::Message{NodeId(from), NodeId(victim), term, std::move(body)});
  }
  [[nodiscard]] const raft::Core& core() { return cluster.at(victim).core(); }
  // What its own leader would send next, with this payload.
  [[nodiscard]] raft::AppendEntries entry_of(std::string payload,
                                             raft::EntryKind kind = raft::EntryKind::kCommand) {
    const raft::EntryId last = core().status().last_log;
    return {.prev = last,
            .commit_index = last.index,
            .read_round = 0,
            .entries = {{core().term(), last.index.next(), kind, Slice::of(std::move(payload))}}};
  }

  ReplicaCluster cluster{3};
  std::uint64_t leader;
  std::uint64_t victim;
};

TEST_F(Nonsense, ACommandThatNobodyCouldApplyIsNotTakenIntoTheLog) {
  const Index last = core().last_index();
  for (const std::string payload :
       {"", "short", "level \x01\x09", "level \x01\x09 and then garbage"}) {
    const Status taken = send(entry_of(payload), leader, core().term());
    EXPECT_EQ(taken.has_value(), payload.size() == 8) << payload;
  }
  EXPECT_FALSE(send(entry_of("garbage", raft::EntryKind::kConfiguration), leader, core().term()));
  EXPECT_FALSE(send(entry_of("garbage", raft::EntryKind::kGenesis), leader, core().term()));
  EXPECT_EQ(core().last_index(), last.next());
}

TEST_F(Nonsense, ASecondLeaderOfATermIsNotFollowed) {
  const std::uint64_t other = 6 - leader - victim;
  EXPECT_FALSE(send(raft::AppendEntries{}, other, core().term()));
  std::swap(leader, victim);
  EXPECT_FALSE(send(raft::AppendEntries{}, other, core().term()));
}

TEST_F(Nonsense, AnotherHistoryThanTheCommittedOneIsNotTaken) {
  raft::AppendEntries request = entry_of("");
  request.prev.term = request.prev.term.next();
  request.entries.clear();
  EXPECT_FALSE(send(request, leader, core().term().next()));
}

TEST_F(Nonsense, ATermThatNoClusterReachesIsNotTakenOver) {
  const Term term = core().term();
  EXPECT_FALSE(send(raft::AppendEntries{}, leader, Term(UINT64_MAX)));
  EXPECT_FALSE(send(raft::RequestVote{}, leader, Term(UINT64_MAX)));
  EXPECT_EQ(core().term(), term);
}

// With a disk that is always quick.
void end_turn(Replica& replica, Instant now) {
  do {
    const Output out = replica.end_turn(now, 0);
    for (const raft::PersistBatch& batch : out.persist) replica.persisted(now, batch.sequence);
  } while (replica.apply(now));
}

// Any message in any state: refused or taken, and no invariant breaks.
TEST(NonsenseOfAllKinds, EndsNoNode) {
  std::uint64_t refused = 0;
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    ReplicaCluster cluster(3);
    wire::RandomPeerMessage random(seed);
    Random choice(seed);
    const std::uint64_t leader = cluster.wait_for_leader();
    cluster.call(leader, {"SET", "k", "v"});
    const std::uint64_t victim = choice.chance(1, 2) ? leader : cluster.other_than(leader);
    const std::uint64_t from = victim % 3 + 1;
    Replica& replica = cluster.at(victim);
    for (int i = 0; i < 400; ++i) {
      PeerMessage message = random.next();
      if (auto* of_raft = std::get_if<raft::Message>(&message)) {
        of_raft->from = NodeId(from);
        of_raft->to = NodeId(victim);
        const raft::CoreStatus now = replica.core().status();
        if (choice.chance(9, 10)) of_raft->term = now.term.plus(choice.below(2));
        if (auto* append = std::get_if<raft::AppendEntries>(&of_raft->body)) {
          // Near enough to the truth to be taken now and then.
          append->prev = choice.chance(1, 2) ? now.last_log : raft::EntryId{Term(1), Index(1)};
          raft::EntryId at = append->prev;
          for (raft::Entry& entry : append->entries) {
            at = {choice.chance(1, 2) ? at.term : of_raft->term, at.index.next()};
            entry.term = at.term;
            entry.index = at.index;
          }
        }
      }
      if (!replica.receive(cluster.now(), NodeId(from), std::move(message))) ++refused;
      if (choice.chance(1, 4)) end_turn(replica, cluster.now());
    }
  }
  EXPECT_GT(refused, 100U);
}

}  // namespace
}  // namespace kvcluster::replica
