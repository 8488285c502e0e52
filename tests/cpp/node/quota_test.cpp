#include "node/quota.hpp"

namespace kvcluster::node {
namespace {

constexpr std::uint64_t kMegabyte = 1'000'000;

// A node with 800 MB of data needs 800 MB for a checkpoint, 900 MB for a compaction and 80 MB for
// the log.
class QuotaTest : public ::testing::Test {
 protected:
  bool exceeded_with_free(std::uint64_t megabytes) {
    usage.free_bytes = megabytes * kMegabyte;
    quota.update(usage);
    return quota.disk_full();
  }

  Quota quota{{.min_free_bytes = 80 * kMegabyte}};
  Quota::Usage usage{.file_bytes = 800 * kMegabyte, .live_bytes = 800 * kMegabyte};
};

TEST_F(QuotaTest, ReservesSpaceForCheckpointAndCompaction) {
  EXPECT_FALSE(exceeded_with_free(1780));
  EXPECT_TRUE(exceeded_with_free(1779));
  EXPECT_TRUE(quota.disk_full());
  EXPECT_TRUE(quota.compaction_fits());
}

TEST_F(QuotaTest, LeavesMarginAboveLimit) {
  usage.data_bytes = 500 * kMegabyte;
  EXPECT_FALSE(exceeded_with_free(1980));
  EXPECT_TRUE(exceeded_with_free(1979));
  EXPECT_EQ(quota.disk_space().limit_bytes, 0U);
  EXPECT_EQ(quota.disk_space().hard_limit_bytes / kMegabyte, 549U);
  exceeded_with_free(1779);
  EXPECT_EQ(quota.disk_space().hard_limit_bytes, usage.data_bytes);
}

TEST_F(QuotaTest, ThrottlesWritesBeforeTheirCheckpointFillsTheDisk) {
  EXPECT_FALSE(exceeded_with_free(2580));
  EXPECT_FALSE(quota.needs_throttling(100 * kMegabyte));
  EXPECT_TRUE(quota.needs_throttling(101 * kMegabyte));
  EXPECT_FALSE(exceeded_with_free(1780));
  EXPECT_FALSE(quota.needs_throttling(kMegabyte));
  EXPECT_TRUE(exceeded_with_free(1779));
  EXPECT_FALSE(quota.needs_throttling(101 * kMegabyte));
}

TEST_F(QuotaTest, WritesResumeWithHysteresis) {
  EXPECT_TRUE(exceeded_with_free(1779));
  EXPECT_TRUE(exceeded_with_free(1789));
  EXPECT_FALSE(exceeded_with_free(1790));
}

TEST_F(QuotaTest, FirstRefusalNamesTheSpaceAtWhichWritesResume) {
  EXPECT_TRUE(exceeded_with_free(1779));
  EXPECT_EQ(quota.required_bytes(), 1790 * kMegabyte);
}

TEST_F(QuotaTest, ReservesSpaceForColocatedNodes) {
  usage.nodes = 3;
  EXPECT_FALSE(exceeded_with_free(5180));
  EXPECT_TRUE(exceeded_with_free(5179));
}

TEST_F(QuotaTest, LargeDatasetCanUseAlmostHalfOfDisk) {
  usage.file_bytes = usage.live_bytes = 46'000 * kMegabyte;
  EXPECT_FALSE(exceeded_with_free(54'000));
}

TEST_F(QuotaTest, FreePagesCountForDataButNotLog) {
  usage.live_bytes = kMegabyte;
  EXPECT_FALSE(exceeded_with_free(80));
  EXPECT_TRUE(exceeded_with_free(79));
}

TEST_F(QuotaTest, RunningCompactionDoesNotBlockWrites) {
  EXPECT_FALSE(exceeded_with_free(1800));
  usage.compacting = true;
  EXPECT_FALSE(exceeded_with_free(1000));
  EXPECT_TRUE(exceeded_with_free(79));
}

TEST_F(QuotaTest, CompactsWhileCopyStillFits) {
  usage.file_bytes = 2 * usage.live_bytes;
  exceeded_with_free(2000);
  EXPECT_FALSE(quota.needs_compaction());
  exceeded_with_free(1000);
  EXPECT_TRUE(quota.needs_compaction() && quota.compaction_fits());
  exceeded_with_free(800);
  EXPECT_FALSE(quota.compaction_fits());
}

TEST_F(QuotaTest, CheckpointsBeforeExceedingQuota) {
  usage.checkpoint_bytes = 100 * kMegabyte;
  EXPECT_FALSE(exceeded_with_free(3000));
  EXPECT_FALSE(quota.needs_checkpoint(0));
  EXPECT_FALSE(exceeded_with_free(2400));
  EXPECT_TRUE(quota.needs_checkpoint(0));
  EXPECT_TRUE(exceeded_with_free(2000));
}

TEST_F(QuotaTest, MeasuresMoreOftenNearLimit) {
  exceeded_with_free(100'000);
  EXPECT_FALSE(quota.is_stale(kMegabyte, kMegabyte));
  exceeded_with_free(1800);
  EXPECT_FALSE(quota.is_stale(0, 0));
  EXPECT_TRUE(quota.is_stale(kMegabyte, 0));
  EXPECT_TRUE(quota.is_stale(0, kMegabyte));
}

}  // namespace
}  // namespace kvcluster::node
