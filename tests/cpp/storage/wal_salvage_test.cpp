// Tests salvage of a corrupt log. A node must either recover its term, vote and last acknowledged
// entry ID, or fail with the file name and offset of the corruption.
#include "storage/wal/wal_salvage.hpp"

#include <gmock/gmock.h>

#include "base/random.hpp"
#include "storage/directory/quarantine.hpp"
#include "storage/log_recovery.hpp"
#include "storage/wal/wal_format.hpp"
#include "storage/wal_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::HasSubstr;

class WalSalvageTest : public WalTest {
 protected:
  // The state that salvage must preserve.
  struct AckedState {
    raft::HardState hard_state;
    raft::EntryId last;
  };

  [[nodiscard]] AckedState acked_state() const {
    raft::HardState state = wal->hard_state();
    state.commit_index = {};
    return {state, wal->last()};
  }

  // Writes random votes, appends and truncations, then the mark that an idle log would write.
  void run_workload(int steps, std::uint64_t seed) {
    Random random(seed);
    for (int i = 0; i < steps; ++i) {
      const std::uint64_t term = wal->hard_state().current_term.value();
      const std::uint64_t last = wal->last().index.value();
      if (term == 0 || random.chance(1, 5)) {
        write(vote_batch(vote(term + 1, 1 + random.below(3))));
      } else if (last > wal->base().index.value() + 2 && random.chance(1, 6)) {
        write(replace_batch(last, {entry(term, last, Bytes(random.below(300), 'r'))}));
      } else {
        write(batch({entry(term, last + 1, Bytes(random.below(300), 'a')),
                     entry(term, last + 2, Bytes(random.below(300), 'b'))}));
      }
    }
    ASSERT_TRUE(wal->write_mark().has_value());
  }

  [[nodiscard]] std::vector<std::string> segments() {
    std::vector<std::string> names;
    const auto listed = disk.list("wal");
    for (const std::string& name : *listed) {
      if (name.starts_with("segment-")) names.push_back("wal/" + name);
    }
    return names;
  }

  // Expects recovery to keep the term and vote. The log must be either complete, or empty with its
  // repair floor at the last acknowledged entry.
  void expect_recovery(MemoryDisk& corrupt, const AckedState& acked) {
    CheckpointState state;
    state.genesis = "genesis";
    const auto result = recover_log(corrupt, options, identity, state);
    ASSERT_TRUE(result.has_value()) << result.error().message();
    const raft::HardState& hard_state = result->restored.hard_state;
    EXPECT_EQ(hard_state.current_term, acked.hard_state.current_term);
    EXPECT_EQ(hard_state.voted_for, acked.hard_state.voted_for);
    if (result->marker) {
      EXPECT_EQ(result->marker->floor, acked.last);
      EXPECT_EQ(result->restored.repair_floor, acked.last);
      EXPECT_TRUE(result->restored.entries.empty());
      EXPECT_EQ(result->wal->last(), raft::EntryId{});
      EXPECT_THAT(result->corruption, HasSubstr("wal/segment-"));
      EXPECT_THAT(result->corruption, HasSubstr("offset"));
      EXPECT_EQ(result->marker->cause, result->corruption);
    } else {
      EXPECT_EQ(result->wal->last(), acked.last);
      EXPECT_TRUE(result->corruption.empty());
    }
  }
};

TEST_F(WalSalvageTest, BitFlipPreservesTermVoteAndFloor) {
  create_and_open();
  run_workload(60, 1);
  ASSERT_GE(wal->segment_count(), 2U);
  const AckedState acked = acked_state();
  int repaired = 0;
  for (const std::string& name : segments()) {
    const std::size_t used = disk.contents(name).find_last_not_of('\0') + 1;
    for (std::size_t offset = 0; offset < used; ++offset) {
      SCOPED_TRACE(name + ", byte " + std::to_string(offset));
      const auto copy = disk.clone();
      copy->flip_bit(name, offset, static_cast<unsigned>(offset % 8));
      const bool corrupt = !Wal::open(*copy, options, identity).has_value();
      ASSERT_NO_FATAL_FAILURE(expect_recovery(*copy, acked));
      if (corrupt) ++repaired;
      if (HasFailure()) return;
    }
  }
  EXPECT_GT(repaired, 8000);
}

TEST_F(WalSalvageTest, ZeroedSectorBeforeLastMark) {
  create_and_open();
  run_workload(60, 2);
  const AckedState acked = acked_state();
  const std::vector<std::string> names = segments();
  for (const std::string& name : names) {
    const std::size_t used = disk.contents(name).find_last_not_of('\0') + 1;
    const std::size_t end = name == names.back() ? used - kMarkBytes : used;
    for (std::size_t offset = 0; offset + 512 <= end; offset += 512) {
      SCOPED_TRACE(name + ", byte " + std::to_string(offset));
      const auto copy = disk.clone();
      copy->overwrite(name, offset, Bytes(512, '\0'));
      ASSERT_NO_FATAL_FAILURE(expect_recovery(*copy, acked));
    }
  }
}

TEST_F(WalSalvageTest, MissingMiddleSegment) {
  create_and_open();
  run_workload(120, 3);
  ASSERT_GE(wal->segment_count(), 3U);
  const AckedState acked = acked_state();
  const std::vector<std::string> names = segments();
  for (std::size_t i = 1; i + 1 < names.size(); ++i) {
    const auto copy = disk.clone();
    ASSERT_TRUE(copy->remove(names[i]).has_value());
    ASSERT_NO_FATAL_FAILURE(expect_recovery(*copy, acked));
  }
}

TEST_F(WalSalvageTest, NewSegmentStoresHardStateTwice) {
  create_and_open();
  write(vote_batch(vote(4, 3)));
  write(batch({entry(4, 1)}));
  ASSERT_TRUE(wal->reset({Term(4), Index(9)}, vote(5, 2)).has_value());
  const std::string name = segments().back();
  for (std::size_t offset = 0; offset < kSegmentStartBytes; ++offset) {
    SCOPED_TRACE(offset);
    const auto copy = disk.clone();
    copy->flip_bit(name, offset, 5);
    const auto salvaged = salvage_log(*copy, identity);
    ASSERT_TRUE(salvaged.has_value()) << salvaged.error().message();
    EXPECT_EQ(salvaged->hard_state, vote(5, 2));
    EXPECT_EQ(salvaged->floor, (raft::EntryId{Term(4), Index(9)}));
  }
}

TEST_F(WalSalvageTest, FailsWithoutHeaderOrMarks) {
  create_and_open();
  run_workload(8, 4);
  const std::string name = segments().back();
  disk.overwrite(name, 0, Bytes(disk.contents(name).size(), '\0'));
  const auto result = recover_log(disk, options, identity, {});
  ASSERT_FALSE(result.has_value());
  EXPECT_EQ(result.error().code, ErrorCode::kCorruption);
  EXPECT_THAT(result.error().context, HasSubstr(name));
  EXPECT_THAT(result.error().context, HasSubstr("offset 0"));
  EXPECT_THAT(result.error().context, HasSubstr("must not vote"));
}

TEST_F(WalSalvageTest, RejectsForeignLog) {
  create_and_open();
  run_workload(8, 5);
  disk.flip_bit(segments().front(), kSegmentStartBytes + 3, 1);
  const WalIdentity other{NodeId(2), {9}};
  const auto salvaged = salvage_log(disk, other);
  ASSERT_FALSE(salvaged.has_value());
  EXPECT_EQ(salvaged.error().code, ErrorCode::kWrongIdentity);
}

TEST_F(WalSalvageTest, IgnoresForgedMarkInPayload) {
  create_and_open();
  write(vote_batch(vote(1, 1)));
  const std::uint64_t offset = wal->appended_position().offset + kMarkBytes + kRecordHeaderBytes;
  Bytes forged;
  std::uint32_t chain = 0;
  encode_mark(1, {offset, vote(9, 3), {Term(9), Index(900)}}, offset, forged, chain);
  write(batch({entry(1, 1, forged)}));
  ASSERT_TRUE(wal->write_mark().has_value());
  const AckedState acked = acked_state();
  disk.flip_bit(segment(1), kSegmentStartBytes + 5, 0);
  ASSERT_NO_FATAL_FAILURE(expect_recovery(disk, acked));
}

TEST_F(WalSalvageTest, IgnoresForgedMarkInLastPayload) {
  create_and_open();
  write(vote_batch(vote(1, 1)));
  const std::uint64_t offset = wal->appended_position().offset + kMarkBytes + kRecordHeaderBytes;
  Bytes forged;
  std::uint32_t chain = 0;
  encode_mark(1, {offset, vote(9, 3), {Term(9), Index(900)}}, offset, forged, chain);
  write(batch({entry(1, 1, forged)}));  // no mark follows
  const AckedState acked = acked_state();
  disk.flip_bit(segment(1), kSegmentStartBytes + 5, 0);
  ASSERT_NO_FATAL_FAILURE(expect_recovery(disk, acked));
}

// Corrupt segments are kept for inspection until the repair completes.
TEST_F(WalSalvageTest, QuarantinesCorruptSegments) {
  create_and_open();
  run_workload(40, 8);
  wal.reset();
  const std::string name = segments().front();
  disk.flip_bit(name, kSegmentStartBytes + 9, 2);
  const Bytes corrupt = disk.contents(name);
  CheckpointState state;
  state.genesis = "genesis";
  ASSERT_TRUE(recover_log(disk, options, identity, state).has_value());
  const std::string quarantined = "wal/damaged-" + name.substr(4);
  EXPECT_EQ(disk.contents(quarantined), corrupt);
  ASSERT_TRUE(recover_log(disk, options, identity, state).has_value());
  EXPECT_EQ(disk.contents(quarantined), corrupt)
      << "the quarantined segment must survive a restart";
  ASSERT_TRUE(remove_quarantined(disk).has_value());
  disk.crash(1);
  EXPECT_FALSE(disk.exists(quarantined).value());
}

TEST_F(WalSalvageTest, SingleNodeFailsWithoutModifyingLog) {
  create_and_open();
  run_workload(10, 9);
  wal.reset();
  disk.flip_bit(segment(1), disk.contents(segment(1)).find("aaaa"), 2);
  const Bytes corrupt = disk.contents(segment(1));
  CheckpointState state;
  state.genesis = "genesis";
  state.members_of = [](BytesView) {
    return raft::Configuration{{{NodeId(1), raft::MemberRole::kVoter, {}, ""}}};
  };
  const auto result = recover_log(disk, options, identity, state);
  ASSERT_FALSE(result.has_value());
  EXPECT_EQ(result.error().code, ErrorCode::kCorruption);
  EXPECT_THAT(result.error().context, HasSubstr("wal/segment-0000000001, offset "));
  EXPECT_THAT(result.error().context, HasSubstr("no peer"));
  EXPECT_EQ(disk.contents(segment(1)), corrupt);
  EXPECT_EQ(read_repair_marker(disk).value(), std::nullopt);
}

// A vote that was torn before its sync was never sent. Salvage must not confuse it with the vote
// cast after the restart.
TEST_F(WalSalvageTest, IgnoresVoteFromTornWrite) {
  create_and_open();
  write(vote_batch(vote(1, 1)));
  write(batch({entry(1, 1)}));
  const std::uint64_t hole = wal->appended_position().offset;
  options.write_buffer_bytes = 1;
  open();
  // Write three batches without a sync. The later marks repeat the vote from the first batch.
  ASSERT_TRUE(wal->append(vote_batch(vote(2, 3))).has_value());
  ASSERT_TRUE(wal->append(batch({entry(2, 2, Bytes(700, 'x'))})).has_value());
  ASSERT_TRUE(wal->append(batch({entry(2, 3)})).has_value());
  wal.reset();
  disk.flip_bit(segment(1), hole + kMarkBytes + 4, 0);  // torn
  open();
  ASSERT_EQ(recovered.hard_state, vote(1, 1));
  write(vote_batch(vote(2, 2)));
  const AckedState acked = acked_state();
  disk.flip_bit(segment(1), kSegmentStartBytes + 5, 0);
  ASSERT_NO_FATAL_FAILURE(expect_recovery(disk, acked));
}

TEST_F(WalSalvageTest, RandomCrashesAndCorruption) {
  options.write_buffer_bytes = 600;
  for (std::uint64_t seed = 1; seed <= 150; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    Random random(seed);
    disk.wipe();
    create_and_open();
    for (int crash = 0; crash < 4; ++crash) {
      run_workload(1 + static_cast<int>(random.below(15)), random.next());
      // Leave writes in flight when the power fails.
      const raft::HardState state = wal->hard_state();
      const std::uint64_t term = state.current_term.value() + 1;
      raft::PersistBatch update = vote_batch(vote(term, 1 + random.below(3)));
      update.entries.push_back(entry(term, wal->last().index.value() + 1, Bytes(500, 'u')));
      ASSERT_TRUE(wal->append(update).has_value());
      ASSERT_TRUE(
          wal->append(batch({entry(term, update.entries[0].index.value() + 1, Bytes(500, 'v'))}))
              .has_value());
      wal.reset();
      disk.crash(random.next());
      ASSERT_NO_FATAL_FAILURE(open());
    }
    run_workload(1 + static_cast<int>(random.below(15)), random.next());
    const AckedState acked = acked_state();
    const std::vector<std::string> names = segments();
    const std::string& newest = names.back();
    const std::uint64_t last_mark = wal->appended_position().offset - kMarkBytes;
    for (std::uint64_t i = 1 + random.below(3); i > 0; --i) {
      const std::string& name = names[random.below(names.size())];
      const std::uint64_t end = name == newest ? last_mark : disk.contents(name).size();
      const std::uint64_t offset = random.below(end);
      disk.overwrite(name, offset,
                     Bytes(std::min<std::uint64_t>(1 + random.below(64), end - offset), 'D'));
    }
    ASSERT_NO_FATAL_FAILURE(expect_recovery(disk, acked));
  }
}

TEST_F(WalSalvageTest, CrashAtEveryStepOfSalvage) {
  create_and_open();
  run_workload(40, 6);
  const AckedState acked = acked_state();
  wal.reset();
  disk.flip_bit(segments().front(), kSegmentStartBytes + 9, 2);
  const std::uint64_t first = disk.operations();
  const auto reference = disk.clone();
  ASSERT_NO_FATAL_FAILURE(expect_recovery(*reference, acked));
  const std::uint64_t last = reference->operations();
  ASSERT_GT(last, first + 8);
  for (std::uint64_t step = first; step <= last; ++step) {
    for (std::uint64_t seed = 0; seed < 4; ++seed) {
      SCOPED_TRACE("operation " + std::to_string(step) + ", seed " + std::to_string(seed));
      const auto copy = disk.clone();
      copy->fail_from(step);
      CheckpointState state;
      state.genesis = "genesis";
      static_cast<void>(recover_log(*copy, options, identity, state));
      copy->crash(seed);
      const auto restarted = recover_log(*copy, options, identity, state);
      ASSERT_TRUE(restarted.has_value()) << restarted.error().message();
      ASSERT_TRUE(restarted->marker.has_value());
      EXPECT_EQ(restarted->marker->floor, acked.last);
      EXPECT_THAT(restarted->marker->cause, HasSubstr("offset"));
      EXPECT_EQ(restarted->restored.hard_state.current_term, acked.hard_state.current_term);
      EXPECT_EQ(restarted->restored.hard_state.voted_for, acked.hard_state.voted_for);
    }
  }
}

TEST_F(WalSalvageTest, EntriesAckedDuringRepairRaiseFloor) {
  create_and_open();
  run_workload(10, 7);
  disk.flip_bit(segments().front(), kSegmentStartBytes + 9, 2);
  CheckpointState state;
  state.genesis = "genesis";
  wal.reset();
  auto result = recover_log(disk, options, identity, state);
  ASSERT_TRUE(result.has_value() && result->marker);
  wal = std::move(result->wal);
  const std::uint64_t term = result->restored.hard_state.current_term.value() + 3;
  write(vote_batch(vote(term, 0)));
  write(batch({entry(term, 1), entry(term, 2)}));
  wal.reset();
  result = recover_log(disk, options, identity, state);
  ASSERT_TRUE(result.has_value() && result->marker);
  EXPECT_EQ(result->marker->floor, (raft::EntryId{Term(term), Index(2)}));
  EXPECT_TRUE(result->restored.entries.empty());
}

TEST_F(WalSalvageTest, StartsAsLearnerWithoutGenesis) {
  create_and_open();
  write(vote_batch(vote(1, 1)));
  write(batch({entry(1, 1)}));
  disk.flip_bit(segment(1), kSegmentStartBytes + 9, 2);
  ASSERT_TRUE(wal->write_mark().has_value());
  CheckpointState state;
  state.configured_members.members = {{NodeId(1), raft::MemberRole::kVoter, {}, ""},
                                      {NodeId(2), raft::MemberRole::kVoter, {}, "127.0.0.1:9002"}};
  const auto result = recover_log(disk, options, identity, state);
  ASSERT_TRUE(result.has_value()) << result.error().message();
  ASSERT_TRUE(result->marker.has_value());
  EXPECT_TRUE(result->marker->genesis.empty());
  EXPECT_FALSE(result->restored.configuration.is_voter(NodeId(1)));
  EXPECT_TRUE(result->restored.configuration.is_voter(NodeId(2)));
}

TEST_F(WalSalvageTest, ConfiguredMembersCanChangeWithoutGenesis) {
  create_and_open();
  write(vote_batch(vote(1, 1)));
  write(batch({entry(1, 1)}));
  disk.flip_bit(segment(1), kSegmentStartBytes + 9, 2);
  ASSERT_TRUE(wal->write_mark().has_value());
  CheckpointState state;
  for (const std::uint64_t peer : {4U, 2U}) {
    state.configured_members.members = {
        {NodeId(1), raft::MemberRole::kVoter, {}, ""},
        {NodeId(peer), raft::MemberRole::kVoter, {}, "127.0.0.1:9002"}};
    const auto result = recover_log(disk, options, identity, state);
    ASSERT_TRUE(result.has_value()) << result.error().message();
    EXPECT_TRUE(result->restored.configuration.is_voter(NodeId(peer)));
    EXPECT_EQ(result->restored.configuration.members.size(), 2U);
  }
}

}  // namespace
}  // namespace kvcluster::storage::testing
