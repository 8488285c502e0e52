// A store that has lost its checkpoint, or gives it up, keeps what it needs to take it from its
// peers.
#include <gmock/gmock.h>

#include "storage/store_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::HasSubstr;

using StoreRepairTest = StoreTest;
INSTANTIATE_TEST_SUITE_P(, StoreRepairTest, kEveryKind, name_of_kind);
using StoreInMemoryTest = StoreTest;
INSTANTIATE_TEST_SUITE_P(, StoreInMemoryTest, ::testing::Values(Kind::kMemory), name_of_kind);

TEST_P(StoreRepairTest, AHoleBetweenCheckpointAndLogIsRepairedFromThePeers) {
  open();
  write_entries(1, 1, 200, 200);
  checkpoint(meta_at(150));
  ASSERT_TRUE(opened.store->wal().compact(Index(150)).has_value());
  opened = {};
  // The checkpoint of an older copy.
  remove("checkpoint-1");
  remove("CURRENT");
  ASSERT_TRUE(CheckpointStore::create(disk(), options.environment).has_value());
  open();
  EXPECT_THAT(opened.damage, HasSubstr("the checkpoint ends at entry 0"));
  ASSERT_TRUE(opened.mark.has_value());
  EXPECT_EQ(opened.mark->floor, (raft::EntryId{Term(1), Index(200)}));
  EXPECT_TRUE(opened.restored.entries.empty());
}

TEST_P(StoreRepairTest, AMissingCheckpointIsRepairedFromThePeers) {
  open();
  write(vote_batch(vote(3, 2)));
  write_entries(1, 1, 4);
  opened = {};
  remove("CURRENT");
  open();
  EXPECT_THAT(opened.damage, HasSubstr("CURRENT"));
  ASSERT_TRUE(opened.mark.has_value());
  EXPECT_EQ(opened.mark->floor, (raft::EntryId{Term(1), Index(4)}));
  EXPECT_EQ(opened.restored.hard_state, vote(3, 2));
  EXPECT_EQ(opened.restored.repair_floor, opened.mark->floor);
}

// Whenever the power fails: all is there, or the floor binds; and the vote stays.
TEST_P(StoreInMemoryTest, WhatIsOutdatedMakesRoomOnADiskWithoutAByteLeft) {
  options.wal.entry_reserve_bytes = 0;
  open();
  write(vote_batch(vote(3, 2)));
  write_entries(1, 1, 200, 200);
  opened.store->table().put(kv::Space::kData, "key", Bytes(30'000, 'v'));
  checkpoint(meta_at(150));
  for (std::uint64_t operations = 0;; ++operations) {
    SCOPED_TRACE(operations);
    opened = {};
    const auto copy = memory.clone();
    options.disk = copy.get();
    open();
    const std::uint64_t capacity = UINT64_MAX - copy->free_bytes();
    copy->set_capacity(capacity);
    copy->fail_from(copy->operations() + operations);
    const bool noted = opened.store->drop_outdated(0, 0).has_value();
    opened = {};
    const bool done = noted && Store::open(options).has_value();
    const std::uint64_t free = copy->free_bytes();
    copy->crash(operations);
    open();
    ASSERT_FALSE(HasFatalFailure());
    EXPECT_EQ(opened.damage, "");
    EXPECT_EQ(opened.restored.hard_state, vote(3, 2));
    if (noted || opened.mark) {
      EXPECT_EQ(opened.restored.repair_floor, (raft::EntryId{Term(1), Index(200)}));
    } else {
      EXPECT_EQ(opened.restored.entries.size(), 200U);
      EXPECT_EQ(opened.restored.applied, Index(150));
    }
    opened = {};
    if (!done) continue;
    EXPECT_GT(free, capacity * 3 / 4) << "nothing stands aside";
    break;
  }
}

// Two nodes under repair are a majority: what they acknowledge may be nowhere else.
TEST_P(StoreRepairTest, ARestartKeepsWhatARepairHasRegained) {
  const raft::EntryId floor{Term(1), Index(200)};
  for (const bool outdated : {true, false}) {
    SCOPED_TRACE(outdated);
    open();
    if (outdated) write_entries(1, 1, 200, 200);
    ASSERT_TRUE(outdated ? opened.store->drop_outdated(1U << 20U, 0)
                         : opened.store->begin_repair(opened.mark.value()));
    open();
    EXPECT_TRUE(opened.restored.entries.empty());
    EXPECT_FALSE(opened.store->table().get(kv::Space::kData, "key").has_value());
    write_entries(1, 1, 20);
    opened.store->table().put(kv::Space::kData, "key", "regained");
    checkpoint(meta_at(15));
    open();
    EXPECT_EQ(opened.restored.repair_floor, floor);
    EXPECT_EQ(opened.restored.entries.size(), 20U);
    EXPECT_EQ(opened.restored.applied, Index(15));
    EXPECT_EQ(opened.store->table().get(kv::Space::kData, "key"), "regained");
  }
}

TEST_P(StoreRepairTest, DamageToWhatWasRegainedBeginsTheRepairAnew) {
  open();
  write_entries(1, 1, 4);
  ASSERT_TRUE(opened.store->drop_outdated(1U << 20U, 0));
  open();
  write_entries(1, 1, 20);
  opened = {};
  remove("CURRENT");
  open();
  EXPECT_THAT(opened.damage, HasSubstr("CURRENT"));
  EXPECT_EQ(opened.restored.repair_floor, (raft::EntryId{Term(1), Index(20)}));
  EXPECT_TRUE(opened.restored.entries.empty());
}

TEST_P(StoreRepairTest, WhatIsOutdatedStaysWhereANewLogWouldNotFit) {
  options.wal.reserve_bytes = 1U << 16U;
  options.wal.segment_bytes = 1U << 20U;
  open();
  write_entries(1, 1, 4);
  const Status noted = opened.store->drop_outdated(0, 0);
  ASSERT_FALSE(noted.has_value());
  EXPECT_EQ(noted.error().code, ErrorCode::kDiskFull);
  open();
  EXPECT_EQ(opened.restored.entries.size(), 4U);
}

TEST_P(StoreRepairTest, WhoJoinedLaterKnowsWhomToAskWhenItsCheckpointIsLost) {
  options.told_members.members = {{NodeId(1), raft::MemberRole::kVoter, {}, {}}};
  options.members_of = [](BytesView) { return raft::Configuration{}; };
  open();
  ASSERT_TRUE(opened.store->set_cluster({5}).has_value());
  write_entries(1, 1, 4);
  CheckpointMeta meta = meta_at(4);
  meta.configuration = {};
  for (const std::uint64_t id : {1U, 2U, 3U}) {
    meta.configuration.members.push_back({NodeId(id), raft::MemberRole::kVoter, {}, "host:1"});
  }
  checkpoint(meta);
  open();
  opened = {};
  remove("CURRENT");
  open();
  ASSERT_TRUE(opened.mark.has_value());
  EXPECT_EQ(opened.mark->genesis, "genesis");
  EXPECT_EQ(opened.restored.configuration, meta.configuration);
}

TEST_P(StoreRepairTest, AMissingCheckpointOfAnEmptyNodeIsMadeAnew) {
  open();
  opened = {};
  remove("CURRENT");
  open();
  EXPECT_FALSE(opened.mark.has_value()) << "nobody was promised anything";
  EXPECT_EQ(opened.store->wal().last(), raft::EntryId{});
}

}  // namespace
}  // namespace kvcluster::storage::testing
