#include "storage/checkpoint/scrub.hpp"

#include <gmock/gmock.h>

#include "base/random.hpp"
#include "storage/checkpoint_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

class ScrubTest : public CheckpointTest {
 protected:
  static constexpr int kKeys = 100;

  void SetUp() override {
    CheckpointTest::SetUp();
    scrub.emplace(*store);
    for (int i = 0; i < kKeys; ++i) put("key" + std::to_string(i), Bytes(100, 'v'));
    write(current_meta());
  }

  // Returns a meta record with the table's current digest.
  CheckpointMeta current_meta(FeatureLevel level = kSecondLevel) {
    kv::Meter meter;
    CheckpointMeta meta = meta_at(++index);
    const kv::Meta state = kv::decode_meta(meta.state_machine)->meta;
    meta.state_machine.clear();
    kv::encode(state, {},
               kv::recompute_state_checksum(*table, kv::parts_of(state), {}, level, meter),
               meta.state_machine);
    return meta;
  }

  void write(const CheckpointMeta& meta) {
    const CheckpointJob job{table->freeze(), meta, table->environment_number()};
    ASSERT_TRUE(scrub->before_checkpoint(job).has_value());
    ASSERT_TRUE(store->write(job).has_value());
    ASSERT_TRUE(table->checkpoint_done().has_value());
  }

  void expect_corruption(const std::string& message) {
    const auto progress = scrub->step(1U << 20U);
    ASSERT_FALSE(progress.has_value());
    EXPECT_EQ(progress.error().code, ErrorCode::kCorruption);
    EXPECT_THAT(progress.error().context, ::testing::HasSubstr(message));
  }

  std::optional<Scrub> scrub;
  std::uint64_t index = 0;
};

TEST_F(ScrubTest, ToleratesCheckpointsBetweenSteps) {
  Random random(1);
  int passes = 0;
  for (int step = 1; step <= 100; ++step) {
    if (step % 23 == 0) table->clear();
    for (int i = 0; i < 30; ++i) {
      const auto space = static_cast<kv::Space>(random.below(kv::kSpaceCount));
      table->put(space, std::to_string(random.below(30)), Bytes(random.below(100), 'w'));
      table->erase(space, std::to_string(random.below(30)));
    }
    write(current_meta());
    const auto progress = scrub->step(1);
    ASSERT_TRUE(progress.has_value()) << progress.error().message();
    if (!progress->done) continue;
    ++passes;
    scrub.emplace(*store);
  }
  EXPECT_GT(passes, 2);
}

TEST_F(ScrubTest, ToleratesNewFeatureLevel) {
  write(current_meta(kFirstLevel));
  ASSERT_FALSE(scrub->step(1000).value().done);
  put("key0", "changed");
  write(current_meta(kSecondLevel));
  EXPECT_TRUE(scrub->step(1U << 20U).value().done);
}

TEST_F(ScrubTest, FinishesWhenAppendsOutpaceScan) {
  for (int steps = 0; !scrub->step(1000).value().done; ++steps) {
    ASSERT_LT(steps, 12);
    for (int i = 0; i < 50; ++i) put("z" + std::to_string(1000 + 50 * steps + i), Bytes(100, 'v'));
    write(current_meta());
  }
}

TEST_F(ScrubTest, DoesNotBlockPageReuse) {
  ASSERT_FALSE(scrub->step(1).value().done);
  for (int i = 0; i < 10; ++i) write(current_meta());
  const std::size_t before = read_pages().size();
  for (int i = 0; i < 50; ++i) write(current_meta());
  EXPECT_LT(read_pages().size(), 2 * before);
}

TEST_F(ScrubTest, DetectsBadRecordWrittenBehindCursor) {
  ASSERT_FALSE(scrub->step(1000).value().done);
  const CheckpointMeta meta = current_meta();
  put("key0", "not in the digest");
  write(meta);
  expect_corruption("do not match the state checksum");
}

TEST_F(ScrubTest, ResumesWhetherOrNotLastCheckpointWasCommitted) {
  for (const bool committed : {true, false}) {
    scrub.emplace(*store);
    ASSERT_FALSE(scrub->step(8000).value().resumed);
    put("key0", std::to_string(index));
    const CheckpointMeta meta = current_meta();
    const CheckpointJob job{table->freeze(), meta, table->environment_number()};
    ASSERT_TRUE(scrub->before_checkpoint(job) && (!committed || store->write(job)));
    open();
    const Scrub::StepResult rest = scrub.emplace(*store).step(3000).value();
    EXPECT_TRUE(rest.resumed && rest.done);
  }
}

TEST_F(ScrubTest, StartsAgainAfterUnseenCheckpointOrDamagedPosition) {
  ASSERT_FALSE(scrub->step(8000).value().done);
  put("key0", "changed");
  checkpoint(current_meta());
  EXPECT_FALSE(scrub.emplace(*store).step(8000).value().resumed);
  ASSERT_TRUE(disk->open("checkpoint-1/scrub", OpenMode::kExisting).value()->write_at(20, "bad"));
  EXPECT_FALSE(scrub.emplace(*store).step(8000).value().resumed);
}

TEST_F(ScrubTest, ResumedPassDetectsBadRecordInItsFirstPart) {
  const CheckpointMeta meta = current_meta();
  put("key0", "not in the digest");
  write(meta);
  ASSERT_FALSE(scrub->step(1000).value().done);
  ASSERT_TRUE(scrub.emplace(*store).step(1).value().resumed);
  expect_corruption("do not match the state checksum");
  EXPECT_FALSE(scrub.emplace(*store).step(1).value().resumed);
}

TEST_F(ScrubTest, DetectsChecksumMismatch) {
  const auto file = disk->open(kDataPath, OpenMode::kExisting);
  ASSERT_TRUE((*file)->write_at(read_pages().find("key99v") + 10, "x").has_value());
  expect_corruption("checksum");
}

}  // namespace
}  // namespace kvcluster::storage::testing
