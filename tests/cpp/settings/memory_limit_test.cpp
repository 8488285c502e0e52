#include "settings/memory_limit.hpp"

#include <gtest/gtest.h>

#include <fstream>

#include "settings/memory_budget.hpp"
#include "storage/temporary_directory.hpp"

namespace kvcluster::settings {
namespace {

class MemoryLimit : public ::testing::Test {
 protected:
  void write(const char* name, const char* text) const {
    std::filesystem::create_directories((root / name).parent_path());
    std::ofstream(root / name) << text;
  }

  storage::testing::TemporaryDirectory directory;
  std::filesystem::path root = directory.path();
};

TEST_F(MemoryLimit, UnlimitedWithoutCgroups) { EXPECT_EQ(read_memory_limit(root), SIZE_MAX); }

TEST_F(MemoryLimit, UsesLowestAncestorLimit) {
  write("proc/self/cgroup", "0::/a/b\n");
  write("sys/fs/cgroup/memory.max", "9000\n");
  write("sys/fs/cgroup/a/memory.max", "4000\n");
  write("sys/fs/cgroup/a/b/memory.max", "max\n");
  EXPECT_EQ(read_memory_limit(root), 4000U);
}

TEST_F(MemoryLimit, CgroupV1InContainer) {
  write("proc/self/cgroup", "3:cpu:/\n2:memory:/not/mounted\n");
  write("sys/fs/cgroup/memory/memory.limit_in_bytes", "5000\n");
  EXPECT_EQ(read_memory_limit(root), 5000U);
}

TEST(MemoryBudget, LeavesClientsAtLeastAnEighth) {
  for (std::size_t total = 8U << 20U; total <= std::size_t{1} << 40U; total += total / 3) {
    EXPECT_GE(MemoryBudget{total}.client_bytes, total / 8);
    EXPECT_LT(MemoryBudget{total}.client_bytes, total);
  }
  EXPECT_EQ(MemoryBudget{256U << 20U}.client_bytes >> 20U, 38U);
  EXPECT_EQ(MemoryBudget{2048U << 20U}.client_bytes, 507U << 20U);
}

TEST(MemoryBudget, SavedRepliesGetA64thUpTo32MiB) {
  EXPECT_EQ(MemoryBudget{256U << 20U}.saved_reply_bytes, 4U << 20U);
  EXPECT_EQ(MemoryBudget{std::size_t{1} << 40U}.saved_reply_bytes, 32U << 20U);
}

TEST(MemoryBudget, MessageHistoryGetsA64thUpTo16MiB) {
  EXPECT_EQ(MemoryBudget{256U << 20U}.message_history_bytes, 4U << 20U);
  EXPECT_EQ(MemoryBudget{std::size_t{1} << 40U}.message_history_bytes, 16U << 20U);
}

TEST(MemoryBudget, OldVersionsGetA64thUpTo32MiB) {
  EXPECT_EQ(MemoryBudget{256U << 20U}.old_version_bytes, 4U << 20U);
  EXPECT_EQ(MemoryBudget{std::size_t{1} << 40U}.old_version_bytes, 32U << 20U);
}

TEST(MemoryBudget, CheckpointsGrowWithMemory) {
  for (std::size_t total = 8U << 20U; total <= std::size_t{1} << 40U; total *= 2) {
    EXPECT_GE(MemoryBudget{2 * total}.memtable_bytes, 2 * MemoryBudget{total}.memtable_bytes);
    EXPECT_GE(MemoryBudget{2 * total}.replay_bytes, 2 * MemoryBudget{total}.replay_bytes);
  }
}

}  // namespace
}  // namespace kvcluster::settings
