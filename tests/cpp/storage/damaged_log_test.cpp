// Tests the startup of a cluster's only voter after damage to its log or checkpoint.
#include "storage/wal/damaged_log.hpp"

#include "storage/log_recovery.hpp"
#include "storage/wal/wal_format.hpp"
#include "storage/wal/wal_recovery.hpp"
#include "storage/wal_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

class DamagedLogTest : public WalTest {
 protected:
  static constexpr std::uint64_t kCheckpoint = 25;
  static constexpr std::uint64_t kLast = 44;

  static std::uint64_t term_of(std::uint64_t index) { return 1 + index / 10; }
  static Bytes payload_of(std::uint64_t index) { return "<" + std::to_string(index) + ">"; }

  // Each new term replaces an entry of the previous one.
  void SetUp() override {
    options.segment_bytes = 2048;
    create_and_open();
    write(vote_batch(vote(1, 1)));
    for (std::uint64_t index = 1; index <= kLast; ++index) {
      const std::uint64_t term = term_of(index);
      if (index % 10 == 0) {
        write(batch({entry(term - 1, index, "replaced")}));
        write(vote_batch(vote(term, 1)));
      }
      write(replace_batch(index, {entry(term, index, payload_of(index))}));
      if (index == kCheckpoint) covered = wal->durable_position();
    }
    ASSERT_TRUE(wal->write_mark());
    state.applied = {Term(term_of(kCheckpoint)), Index(kCheckpoint)};
    state.genesis = "genesis";
    state.members_of = [](BytesView) {
      return raft::Configuration{{{NodeId(1), raft::MemberRole::kVoter, {}, ""}}};
    };
  }

  void damage_entry(std::uint64_t index) {
    const auto sequences = list_segments(disk).value();
    for (const std::uint64_t sequence : sequences) {
      const std::size_t offset = disk.contents(segment(sequence)).find(payload_of(index));
      if (offset != Bytes::npos) disk.flip_bit(segment(sequence), offset, 0);
    }
  }

  void expect_complete(const Result<LogRecovery>& result) const {
    ASSERT_TRUE(result) << result.error().message();
    const raft::Restored& restored = result->restored;
    EXPECT_FALSE(result->marker);
    EXPECT_EQ(restored.hard_state.current_term, Term(term_of(kLast)));
    EXPECT_EQ(restored.hard_state.voted_for, NodeId(1));
    EXPECT_LE(restored.log_base.index, state.applied.index);
    std::uint64_t index = restored.log_base.index.value();
    for (const raft::Entry& found : restored.entries)
      EXPECT_EQ(found.payload.view(), payload_of(++index));
    EXPECT_EQ(index, kLast);
  }

  CheckpointState state;
  WalPosition covered;
};

TEST_F(DamagedLogTest, StartsWithEverythingOrStopsAfterAnyBitFlip) {
  const auto sequences = list_segments(disk).value();
  ASSERT_GE(sequences.size(), 4U);
  for (const std::uint64_t sequence : sequences) {
    const std::string name = segment(sequence);
    for (std::size_t offset = 0; offset < disk.contents(name).size() && !HasFailure(); ++offset) {
      SCOPED_TRACE(name + ", byte " + std::to_string(offset));
      const auto copy = disk.clone();
      copy->flip_bit(name, offset, static_cast<unsigned>(offset % 8));
      const auto result = recover_log(*copy, options, identity, state);
      if (result || WalPosition{sequence, offset} < covered || offset < kSegmentStartBytes) {
        expect_complete(result);
        EXPECT_TRUE(scan_log(*copy, identity));
      } else {
        EXPECT_EQ(result.error().code, ErrorCode::kCorruption);
        EXPECT_EQ(list_segments(*copy).value(), sequences);
      }
    }
  }
}

TEST_F(DamagedLogTest, ReportsIntactPrefixAndEnd) {
  damage_entry(3);
  damage_entry(35);
  const DamagedLog log = read_damaged_log(disk, state.applied.index).value();
  EXPECT_EQ(log.last().index, Index(34));
  EXPECT_EQ(log.end, wal->last());
  EXPECT_FALSE(log.completes(state.applied));
}

TEST_F(DamagedLogTest, StopsIfNewestSegmentIsUnreadable) {
  const std::string name = segment(wal->durable_position().sequence);
  disk.overwrite(name, 0, Bytes(disk.contents(name).size(), '\0'));
  EXPECT_FALSE(recover_log(disk, options, identity, state));
}

TEST_F(DamagedLogTest, SurvivesPowerLossAtEveryStepOfRewrite) {
  disk.crash_without_loss();
  damage_entry(3);
  bool finished = false;
  for (std::uint64_t step = 0; !finished; ++step) {
    ASSERT_LT(step, 1000U);
    for (std::uint64_t seed = 0; seed < 10; ++seed) {
      SCOPED_TRACE("step " + std::to_string(step) + ", seed " + std::to_string(seed));
      const auto copy = disk.clone();
      copy->fail_from(copy->operations() + step);
      finished = recover_log(*copy, options, identity, state).has_value();
      copy->crash(seed);
      expect_complete(recover_log(*copy, options, identity, state));
    }
  }
}

TEST_F(DamagedLogTest, DiscardsCorruptCheckpointOnlyIfLogIsComplete) {
  state.applied = {};
  state.corruption = "the checkpoint is corrupt";
  const auto copy = disk.clone();
  const auto result = recover_log(*copy, options, identity, state);
  ASSERT_NO_FATAL_FAILURE(expect_complete(result));
  EXPECT_TRUE(result->discarded);

  ASSERT_TRUE(wal->compact(Index(kCheckpoint)));
  EXPECT_FALSE(recover_log(disk, options, identity, state));
}

}  // namespace
}  // namespace kvcluster::storage::testing
