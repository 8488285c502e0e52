// Tests the advice of a single node that cannot start.
#include "node/node_fixture.hpp"
#include "testing/disk/flat_tree.hpp"

namespace kvcluster::node {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

TEST_F(NodeTest, DamagedSingleNodeNamesItsDumpOrBackup) {
  first().options.checkpoints.dump_file = "/Al's data/dump.rdb";
  first().options.replica.raft.retained_log_bytes = 0;
  start();
  for (int i = 0; i < 6; ++i) call({"SET", "key", Bytes(100'000, 'v')});
  scheduler().request();
  run();
  ASSERT_TRUE(storage::corrupt_checkpoint(first().disk, 4000));

  const auto names_backup =
      AllOf(HasSubstr("`kvcluster recover data`"),
            HasSubstr("`kvcluster restore BACKUP --replace --data-dir data --id 1`"));
  EXPECT_THAT(error_of(first().start()), AllOf(names_backup, Not(HasSubstr("dump.rdb"))));
  first().dumped_at = 1'800'000'000'000;
  EXPECT_THAT(
      error_of(first().start()),
      AllOf(names_backup, HasSubstr("/Al's data/dump.rdb from 2027-01-15 08:00:00 UTC"),
            HasSubstr(
                "`kvcluster restore '/Al'\\''s data/dump.rdb' --replace --data-dir data --id 1`")));
}

}  // namespace
}  // namespace kvcluster::node
